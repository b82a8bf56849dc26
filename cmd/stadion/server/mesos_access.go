package server

import (
	"context"
	"time"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/leader/machine"
	"stadion/offers"
)

const (
	// accessPollInterval is the interval at which the server notices that launches wait for a check of Mesos.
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

	var checkedAt time.Time
	for ctxtime.Sleep(ctx, accessPollInterval) {
		if t.loop.Snapshot().Connection(core.Mesos).Access != nil && time.Since(checkedAt) < accessInterval {
			continue
		}
		result, err := checker.CheckAccess(ctx)
		if err != nil {
			continue // The lost connection is reported separately.
		}
		t.loop.Post(machine.EngineEvent{Engine: core.Mesos, Event: result})
		checkedAt = time.Now()
	}
}
