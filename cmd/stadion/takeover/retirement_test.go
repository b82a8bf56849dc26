package takeover

import (
	"io"
	"slices"
	"testing"

	"stadion/core/state"
	"stadion/leader/store"
)

// storeInPhase returns a store with the record and the baseline of a takeover.
func storeInPhase(t *testing.T, p phase) *store.Store {
	t.Helper()
	s := store.NewMemory().Open(store.Options{})
	if err := (&record{Fence: &fenceRecord{}}).setPhase(t.Context(), s, p); err != nil {
		t.Fatal(err)
	}
	if err := storeBaseline(t.Context(), s, &state.New().View); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestRetirementRequiresStadionInCharge(t *testing.T) {
	for p, want := range map[phase]string{
		phasePending:   "has not taken over",
		phaseActive:    "",
		phaseStopping:  "handing the cluster back",
		phaseReverting: "revert has not finished",
		phaseReverted:  "has not taken over",
	} {
		s := storeInPhase(t, p)
		expectError(t, string(p), SetRetirement(t.Context(), s, "m1", Retiring), want)

		// A retirement that has lost the race against a revert must be able to clean up.
		expectError(t, string(p), SetRetirement(t.Context(), s, "m1", NotRetired), "")
	}
}

func TestOnlyAFinishedRetirementEndsTheWayBack(t *testing.T) {
	ctx, s := t.Context(), storeInPhase(t, phaseActive)
	for _, step := range []struct {
		host       string
		progress   Retirement
		revertErr  string
		hasWayBack bool
	}{
		{"m1", Retiring, "has begun on m1;", true},
		{"m2", Retiring, "has begun on m1, m2;", true},
		{"m1", NotRetired, "has begun on m2;", true},
		{"m2", Retired, "retired on m2, so the takeover cannot be reverted", false},
		{"m1", NotRetired, "retired on m2, so the takeover cannot be reverted", false},
	} {
		expectError(t, "record", SetRetirement(ctx, s, step.host, step.progress), "")
		expectError(t, "revert", Revert(ctx, RevertOptions{Store: s, Force: true, Out: io.Discard}), step.revertErr)

		unfinished, err := ListUnfinishedRetirements(ctx, s)
		if err != nil || slices.Contains(unfinished, step.host) != (step.progress == Retiring) {
			t.Errorf("after %s is %q, ListUnfinishedRetirements returns %v and %v", step.host, step.progress, unfinished, err)
		}

		wayBack, err := ReadWayBack(ctx, s, Options{})
		if err != nil || (wayBack != nil) != step.hasWayBack {
			t.Errorf("after %s is %q, ReadWayBack returns %v and %v", step.host, step.progress, wayBack, err)
		}
	}

	// The current leader learns of the retirement when the watch returns.
	expectError(t, "watch", WatchRecord(ctx, s), "")
}
