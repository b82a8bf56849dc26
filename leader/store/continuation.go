package store

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/state"
)

// continueAfterRestore applies state.ContinueAfterRestore to the keys of a restore and returns the resulting keys. The
// current keys are nil in a takeover, whose jobs are up to date. Any other restore is a recovery.
func continueAfterRestore(ctx context.Context, restored, current map[string][]byte, now core.Timestamp) (map[string][]byte, error) {
	if current == nil {
		return rewriteState(ctx, restored, func(st *state.State) { st.ContinueAfterRestore(&state.New().View, now) })
	}

	currentState, _, err := (&Archive{pairs: current}).Load(ctx)
	if err != nil { // A restore is the remedy for a state that cannot be loaded, so it must not depend on that state.
		currentState = state.New()
	}
	return rewriteState(ctx, restored, func(st *state.State) {
		st.ContinueAfterRecovery(&currentState.View, now)
		forgetReservedSizes(st)
	})
}

// forgetReservedSizes makes the leader measure the resized reservations again. A reservation may have shrunk since the backup, and
// an upgrade that trusted the stored size would stop a database that has no room to restart.
func forgetReservedSizes(st *state.State) {
	for _, i := range slices.Collect(st.Instances()) {
		if i.Reservation == nil || i.Reservation.Size == nil {
			continue
		}

		reservation := *i.Reservation
		reservation.Size = nil
		reservation.IsResizing = true

		unmeasured := i.Clone()
		unmeasured.Reservation = &reservation
		st.PutInstance(unmeasured)
	}
}

// rewriteState loads the state in the keys of a backup, changes it and returns the resulting keys.
func rewriteState(ctx context.Context, original map[string][]byte, change func(*state.State)) (map[string][]byte, error) {
	inMemory := (&Archive{pairs: original}).Open()
	st, err := inMemory.Load(ctx)
	if err != nil {
		return nil, fmt.Errorf("load the backup: %w", err)
	}

	change(st)
	if err := inMemory.Commit(ctx, inMemory.Seq()+1, st.Flush()); err != nil {
		return nil, fmt.Errorf("encode the changed rows: %w", err)
	}

	pairs := make(map[string][]byte, len(original))
	err = inMemory.scanAll(ctx, inMemory.root, prefixEnd(inMemory.root), func(p keyValue) error {
		pairs[strings.TrimPrefix(p.key, inMemory.root)] = p.value
		return nil
	})
	return pairs, err
}
