package server

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/leader/loop"
	"stadion/leader/machine"
	"stadion/leader/observed"
	"stadion/offers"
)

const (
	listTasksTimeout = 20 * time.Second
	// inheritTimeout limits how long the API of a recovered state waits for an engine. It covers the probation and the list.
	inheritTimeout = 30 * time.Second
	// firstCheckTimeout limits how long that API then waits for the checks of the inherited tasks.
	firstCheckTimeout = 5 * time.Second
	recoveryPoll      = 50 * time.Millisecond
)

// taskLister is a driver that can list the running tasks of the framework.
type taskLister interface {
	RunningTasks(context.Context) ([]offers.RunningTask, error)
}

// listTasks returns the running tasks of an engine, or nil if it cannot list them.
func (t *term) listTasks(engine core.Engine) []offers.RunningTask {
	lister, canList := t.drivers[engine].(taskLister)
	if !canList {
		return nil
	}

	ctx, cancel := context.WithTimeout(t.scope.ctx, listTasksTimeout)
	defer cancel()
	running, err := lister.RunningTasks(ctx)
	if err != nil && t.scope.ctx.Err() == nil {
		t.log.Warn("cannot list the running tasks; tasks that the state lacks remain unknown", zap.Error(err))
	}
	return running
}

// withRunningTasks adds the list of running tasks to a Subscribed event if the state may lack some of them. The scheduler
// thus receives the list before any offer or status update.
func (t *term) withRunningTasks(engine core.Engine, e offers.Subscribed) offers.Subscribed {
	e.CanListTasks = true
	e.IsUnfamiliar = t.gates[engine].IsUnfamiliar()
	if e.IsUnfamiliar {
		e.Running = t.listTasks(engine)
	}
	return e
}

// listingCaller is a loop.Caller that responds to offers.ListTasks, of which at most one is pending.
type listingCaller struct {
	term   *term
	engine core.Engine
	next   loop.Caller
}

// Send passes all other calls to the next caller.
func (c listingCaller) Send(calls []offers.Call) {
	n := slices.Index(calls, offers.Call(offers.ListTasks{}))
	if n >= 0 {
		calls = slices.Concat(calls[:n], calls[n+1:])
		c.term.scope.start(func(context.Context) {
			list := offers.TaskList{Running: c.term.listTasks(c.engine)}
			c.term.loop.Post(machine.EngineEvent{Engine: c.engine, Event: list})
		})
	}
	c.next.Send(calls)
}

// areEnginesConnected reports whether the subscriptions to all enabled engines have been committed.
func (t *term) areEnginesConnected() bool {
	return !slices.ContainsFunc(t.opts.Engines, func(e Engine) bool { return !t.loop.Snapshot().Connection(e.Name).Connected })
}

// awaitInheritance delays the API until the running tasks have been inherited and checked, or until a timeout. Load
// balancers meanwhile keep their routes. They would otherwise switch to the terminated tasks of a backup.
func (t *term) awaitInheritance(ctx context.Context) {
	await := func(timeout time.Duration, isDone func() bool) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		for ctx.Err() == nil && len(t.fatal) == 0 && !isDone() {
			time.Sleep(recoveryPoll)
		}
	}

	await(inheritTimeout, t.areEnginesConnected)
	await(firstCheckTimeout, func() bool {
		snap := t.loop.Snapshot()
		for i := range snap.Instances() {
			if i.IsLaunched() && !i.Spec.IsRun() && observed.AvailabilityOf(&snap.View, i) == core.Unproven {
				return false
			}
		}
		return true
	})
}

// finishRecovery records the end of a recovery once the tasks of all engines have been inherited.
func (t *term) finishRecovery(ctx context.Context) {
	for ctx.Err() == nil && t.fence.Record().IsRecovering {
		if t.areEnginesConnected() {
			_ = t.fence.FinishRecovery(ctx) // The next iteration tries again.
		}
		time.Sleep(recoveryPoll)
	}
}
