package fence

import (
	"cmp"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// The enumeration in leader/simulation tests the fence together with the scheduler and the store.

func newGate(t *testing.T, r Record, frameworkID string, saveErr error) *Gate {
	t.Helper()
	cfg := Config{Save: func(context.Context, Record) error { return saveErr }, HasQuorum: func() bool { return true }}
	f, err := Begin(t.Context(), cfg, r)
	if err != nil {
		t.Fatal(err)
	}
	return f.NewGate(frameworkID)
}

// holder returns a Reader whose holder sends the given number of heartbeats between two reads.
func holder(generation uint64, presence Presence, heartbeats uint64) Reader {
	h := Holder{Claim: Claim{Generation: generation, Term: int64(generation)}, Presence: presence}
	return func(context.Context) (Holder, error) {
		h.Heartbeat += heartbeats
		return h, nil
	}
}

func TestAdmit(t *testing.T) {
	established := Record{Generation: 5}
	unchecked := Record{Generation: 5, IsRecovering: true, NeedsCheck: true}
	for name, c := range map[string]struct {
		record    Record
		framework string
		read      Reader
		want      error
		takes     time.Duration
	}{
		"failover":                 {established, "fw", holder(5, Connected, 1), nil, 0},
		"hidden claim":             {established, "fw", holder(0, Unknown, 0), nil, 0},
		"lower":                    {established, "fw", holder(4, Connected, 1), nil, 0},
		"higher and stopped":       {established, "fw", holder(6, Disconnected, 0), ErrWaiting, 0},
		"empty store":              {Record{}, "", holder(4, Connected, 0), ErrWaiting, 0},
		"recovery, live holder":    {unchecked, "fw", holder(4, Connected, 1), ErrWaiting, pollInterval},
		"recovery, dead holder":    {unchecked, "fw", holder(4, Connected, 0), nil, silenceTimeout + probationPeriod},
		"recovery, new master":     {unchecked, "fw", holder(4, Recovering, 0), nil, reconnectTimeout + probationPeriod},
		"import, live Marathon":    {unchecked, "fw", holder(0, Connected, 0), ErrOccupied, silenceTimeout},
		"import, stopped Marathon": {unchecked, "fw", holder(0, Disconnected, 0), nil, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			g := newGate(t, c.record, c.framework, nil)
			err := g.Admit(t.Context(), c.read)
			if err == nil { // The server and its driver both call Admit.
				err = cmp.Or(g.Admit(t.Context(), c.read), g.Enter(t.Context(), func() error { return nil }))
			}
			if !errors.Is(err, c.want) || time.Since(start) != c.takes {
				t.Errorf("%s: got %v after %v, want %v after %v", name, err, time.Since(start), c.want, c.takes)
			}
			if errors.Is(err, ErrWaiting) && g.fence.NewGate("fw").Admit(t.Context(), holder(0, Vacant, 0)) == nil {
				t.Errorf("%s: the installation does not wait on its other engine", name)
			}
		})
	}
}

func TestOnlyALeaderOutranksItsOwnGeneration(t *testing.T) {
	for saveErr, want := range map[error]uint64{nil: 6, errors.New("fenced"): 5} {
		g := newGate(t, Record{Generation: 5}, "fw", saveErr)
		err := g.HandleDisplacement(t.Context(), holder(5, Connected, 0))
		if got := g.NextClaim().Generation; got != want || !errors.Is(err, saveErr) {
			t.Errorf("the generation is %d after %v, want %d", got, err, want)
		}
	}
}

func TestRecoveryOutranksKnownGenerationsDespiteASlowClock(t *testing.T) {
	known := Record{}.Recovered(time.Now(), nil).Generation
	past := time.Now().Add(-time.Hour)
	for n, r := range []Record{Record{Generation: known}.Recovered(past, nil), Record{}.Recovered(past, &Check{Generation: known}),
		Record{Winner: &Claim{Generation: known}}.Recovered(past, nil)} {
		if r.Generation <= known || r.Winner != nil {
			t.Errorf("record %d = %+v, want a generation above %d", n, r, known)
		}
	}
}

func TestCheckIgnoresOnlyTheReplacedGeneration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			holder, replaced uint64
			want             error
		}{{4, 4, nil}, {5, 4, ErrOccupied}, {0, 0, ErrOccupied}} {
			_, err := CheckVacant(t.Context(), holder(c.holder, Connected, 1).Ignoring(c.replaced))
			if !errors.Is(err, c.want) {
				t.Errorf("CheckVacant() of generation %d, ignoring %d = %v, want %v", c.holder, c.replaced, err, c.want)
			}
		}
	})
}

func TestGateAcceptsOnlyTheFrameworkOfTheRecovery(t *testing.T) {
	g := newGate(t, Record{}.Recovered(time.Now(), &Check{NewFramework: "new"}), "old", nil)
	if !g.AcceptsFramework("new") || g.AcceptsFramework("other") {
		t.Error("the gate must accept the framework of the checked cluster, and no other one")
	}
}
