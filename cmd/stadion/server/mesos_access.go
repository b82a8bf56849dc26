package server

import (
	"context"
	"time"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/offers"
)

const (
	// accessPollInterval is the longest time until the server notices that launches wait for a check of Mesos.
	accessPollInterval = 250 * time.Millisecond
	// accessInterval is the interval between checks of Mesos while their result is known.
	accessInterval = 10 * time.Second
)

// accessChecker is implemented by a Driver whose engine can show secrets to anonymous users.
type accessChecker interface {
	CheckAccess(context.Context) (offers.AccessChecked, error)
}

// watchMesosAccess reports to the state machine whether Mesos requires credentials, until ctx is canceled.
func (t *term) watchMesosAccess(ctx context.Context) {
	checker, canCheck := t.drivers[core.Mesos].(accessChecker)
	if !canCheck || !t.opts.Machine.Offers.Secrets.RequiresProtectedMesos() {
		return
	}

	isUnknown := func(snap *state.Snapshot) bool { return snap.Connection(core.Mesos).Access == nil }
	var dueAt time.Time
	for ctxtime.Sleep(ctx, accessPollInterval) && t.sleepUntil(ctx, dueAt, isUnknown) {
		result, err := checker.CheckAccess(ctx)
		if err != nil {
			continue // The lost connection is reported separately.
		}
		t.loop.Post(machine.EngineEvent{Engine: core.Mesos, Event: result})
		dueAt = time.Now().Add(accessInterval)
	}
}

// sleepUntil waits until dueAt, or until isNeeded is true for the latest snapshot. It returns false if ctx is canceled first.
func (t *term) sleepUntil(ctx context.Context, dueAt time.Time, isNeeded func(*state.Snapshot) bool) bool {
	wait, cancel := context.WithDeadline(ctx, dueAt)
	defer cancel()

	for snap := t.loop.Snapshot(); !isNeeded(snap); snap = t.loop.Snapshot() {
		// Without the pause, every batch of a busy scheduler would wake this goroutine.
		if !ctxtime.Sleep(wait, accessPollInterval) || !t.loop.AwaitChange(wait, snap) {
			break
		}
	}
	return ctx.Err() == nil
}
