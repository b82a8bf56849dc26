package server

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/observed"
	"stadion/offers"
)

const (
	// listTasksTimeout limits how long a subscription waits for the list of running tasks.
	listTasksTimeout = 20 * time.Second
	// coldListTimeout replaces listTasksTimeout if the state is probably current.
	coldListTimeout = 3 * time.Second
	// adoptionTimeout limits how long the API of a restored state waits for an engine. It covers the fence's probation.
	adoptionTimeout = 8 * time.Second
	// firstCheckTimeout limits how long that API then waits for the checks of the adopted tasks.
	firstCheckTimeout = 2 * time.Second
	// coldStartPeriod is the time for which a server cannot vouch for the history of etcd, not counting the wait for the
	// previous leader's lease.
	coldStartPeriod = time.Minute
	reviewPoll      = 50 * time.Millisecond
)

// taskLister is a driver that can list the running tasks of the framework.
type taskLister interface {
	RunningTasks(context.Context) ([]offers.RunningTask, error)
}

// withRunningTasks adds the list of running tasks to a Subscribed event if the state may lack some of them. The scheduler
// thus receives the list before any offer or status update.
//
// The list is complete, because the previous scheduler cannot launch further tasks after this server has subscribed.
func (t *term) withRunningTasks(engine core.Engine, e offers.Subscribed) offers.Subscribed {
	snap := t.loop.Snapshot()
	stored := snap.Connection(engine)
	needsReview := !t.gates[engine].IsReviewed() || engine == core.Mesos && snap.IsAdoptionPending()
	e.IsColdStart = !needsReview && t.isColdStart && stored.MasterURL == "" // The URL is set by the term's first subscription.
	timeout := listTasksTimeout
	switch {
	case needsReview:
		go t.markReviewed(engine)
	case e.IsColdStart && engine == core.Mesos: // The claim on Mesos does not reveal a rollback within the last term.
		timeout = coldListTimeout
	default:
		return e
	}
	lister, canList := t.drivers[engine].(taskLister)
	if !canList || engine == core.Mesos && stored.FrameworkID != e.FrameworkID { // A new Mesos framework has no tasks.
		return e
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var err error
	e.Running, err = lister.RunningTasks(ctx)
	if err != nil {
		t.log.Warn("cannot list the running tasks; tasks that the state lacks may be reported as unknown instead of "+
			"being adopted", zap.Error(err))
	}
	e.IsUnfamiliar = needsReview
	return e
}

// markReviewed waits until the effects of a subscription are durable, and then records that the next leader need not
// list the engine's tasks again.
func (t *term) markReviewed(engine core.Engine) {
	for {
		select {
		case <-t.finished:
			return
		case <-time.After(reviewPoll):
		}
		snap := t.loop.Snapshot()
		if snap.Connection(engine).Connected && t.gates[engine].MarkReviewed(context.Background()) == nil {
			return
		}
	}
}

// enginesToAdoptFrom returns the engines on which the loaded state may list tasks that have been replaced. Neither an import
// nor a restore through the API has such tasks, because both have just read the current ones.
func (t *term) enginesToAdoptFrom(loaded *state.Snapshot) (engines []core.Engine) {
	if t.restoring != nil || loaded.IsAdoptionPending() || loaded.InstanceCount() == 0 {
		return nil
	}
	for engine, gate := range t.gates {
		if !gate.IsReviewed() && loaded.Connection(engine).FrameworkID != "" {
			engines = append(engines, engine)
		}
	}
	return engines
}

// awaitAdoption delays the API until the running tasks of the engines have been adopted and checked, or until a timeout.
// Load balancers meanwhile keep their routes. They would otherwise switch to the terminated tasks of a backup.
func (t *term) awaitAdoption(ctx context.Context, engines []core.Engine) {
	if len(engines) == 0 {
		return
	}
	await := func(timeout time.Duration, isDone func(*state.Snapshot) bool) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		for ctx.Err() == nil && len(t.fatal) == 0 && !isDone(t.loop.Snapshot()) {
			time.Sleep(reviewPoll)
		}
	}
	await(adoptionTimeout, func(snap *state.Snapshot) bool {
		return !slices.ContainsFunc(engines, func(e core.Engine) bool { return !snap.Connection(e).Connected })
	})
	await(firstCheckTimeout, func(snap *state.Snapshot) bool {
		for i := range snap.Instances() {
			if i.IsLaunched() && !i.Spec.IsRun() && observed.AvailabilityOf(&snap.View, i) == core.Unproven {
				return false
			}
		}
		return true
	})
}
