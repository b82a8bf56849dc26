package server

import (
	"context"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/offers"
)

const (
	// listTasksTimeout limits how long a subscription waits for the list of running tasks.
	listTasksTimeout = 20 * time.Second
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
	if t.gates[engine].IsReviewed() && (engine != core.Mesos || !snap.IsAdoptionPending()) {
		e.IsColdStart = t.isColdStart && stored.MasterURL == "" // The URL is set by the term's first subscription.
		return e
	}
	go t.markReviewed(engine)
	lister, canList := t.drivers[engine].(taskLister)
	if !canList || engine == core.Mesos && stored.FrameworkID != e.FrameworkID { // A new Mesos framework has no tasks.
		return e
	}
	ctx, cancel := context.WithTimeout(context.Background(), listTasksTimeout)
	defer cancel()
	var err error
	e.Running, err = lister.RunningTasks(ctx)
	if err != nil {
		t.log.Warn("cannot list the running tasks; tasks that the state lacks may be reported as unknown instead of "+
			"being adopted", zap.Error(err))
	}
	e.IsUnfamiliar = true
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
