package mesos

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	agent "github.com/mesos/mesos-go/api/v1/lib/agent"
	operator "github.com/mesos/mesos-go/api/v1/lib/master"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/offers"
)

const (
	stopPollInterval = 200 * time.Millisecond
	// killRetryInterval is the time after which StopTasks repeats its KILL calls, which Mesos may have dropped.
	killRetryInterval = 10 * time.Second
	// executorExitTimeout is twice the default of the agent's --executor_shutdown_grace_period.
	executorExitTimeout = 10 * time.Second
)

// ActiveTasks returns the tasks of a framework that have not terminated and are on a registered agent. It does not
// subscribe, so it does not disturb the framework's scheduler. It returns an error if the leading master cannot be read.
func ActiveTasks(ctx context.Context, cfg Config, frameworkID string) (map[core.TaskID]bool, error) {
	call, err := (&operator.Call{Type: operator.Call_GET_TASKS}).Marshal()
	if err != nil {
		return nil, err
	}
	_, response, err := callMaster(ctx, cfg, call)
	if err != nil {
		return nil, fmt.Errorf("list the tasks on Mesos: %w", err)
	}

	active := map[core.TaskID]bool{}
	for _, t := range tasksOf(response, frameworkID) {
		if isActive(t) {
			active[core.TaskID(t.TaskID.Value)] = true
		}
	}
	return active, nil
}

// AwaitedAgents returns the hosts of the agents that have not reregistered since a restart of the master. The master lists none of
// their tasks until they do, or until it declares them unreachable. Like ActiveTasks, it does not subscribe.
func AwaitedAgents(ctx context.Context, cfg Config) (hosts []string, err error) {
	call, err := (&operator.Call{Type: operator.Call_GET_AGENTS}).Marshal()
	if err != nil {
		return nil, err
	}
	_, response, err := callMaster(ctx, cfg, call)
	if err != nil {
		return nil, fmt.Errorf("list the agents on Mesos: %w", err)
	}

	for _, a := range response.GetGetAgents().GetRecoveredAgents() {
		hosts = append(hosts, a.Hostname)
	}
	return hosts, nil
}

// callMaster sends an encoded operator call to the leading master without subscribing. It returns the HTTP response and
// its decoded body.
func callMaster(ctx context.Context, cfg Config, call []byte) (*masterResponse, *operator.Response, error) {
	res, err := requestMaster(ctx, cfg, http.MethodPost, operatorPath, call)
	if err != nil {
		return nil, nil, err
	}
	if res.status != http.StatusOK {
		return nil, nil, res.err()
	}

	var response operator.Response
	if err := response.Unmarshal(res.body); err != nil {
		return nil, nil, err
	}
	return res, &response, nil
}

// tasksOf returns the current and the recently completed tasks of a framework in a response to GET_TASKS.
func tasksOf(response *operator.Response, frameworkID string) []mesos.Task {
	all := response.GetTasks
	tasks := slices.Concat(all.GetPendingTasks(), all.GetTasks(), all.GetCompletedTasks())
	return slices.DeleteFunc(tasks, func(t mesos.Task) bool { return t.FrameworkID.Value != frameworkID })
}

func isActive(t mesos.Task) bool {
	active := []mesos.TaskState{mesos.TASK_STAGING, mesos.TASK_STARTING, mesos.TASK_RUNNING, mesos.TASK_KILLING}
	return slices.Contains(active, t.GetState())
}

// StopTasks subscribes as the given framework, kills the given tasks, and returns when they have terminated and their
// executors have exited. It takes the framework away from any other scheduler, so none may be running. Updates of other
// tasks stay unacknowledged for the next scheduler.
//
// It returns an error if the master rejects the framework. If ctx ends first, the error names the last obstacle.
func StopTasks(ctx context.Context, cfg Config, frameworkID, role string, ids []core.TaskID) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	var d *Driver
	d = New(cfg, func(event offers.Event) {
		switch e := event.(type) {
		case offers.FatalError:
			cancel(errors.New(e.Message))
		case offers.StatusUpdate:
			if len(e.UUID) > 0 && slices.Contains(ids, e.TaskID) {
				d.Send([]offers.Call{offers.Acknowledge{TaskID: e.TaskID, AgentID: e.AgentID, UUID: e.UUID}})
			}
		}
	})
	d.Start(frameworkID, []string{role}, []string{role})
	defer d.Stop(true)

	var tasks []mesos.Task
	var master endpoint
	var nextKill time.Time
	err := poll(ctx, func() error {
		var err error
		master, _, err = d.leadingMaster()
		if err != nil {
			return err
		}
		var response operator.Response
		if err := master.call(ctx, &operator.Call{Type: operator.Call_GET_TASKS}, &response); err != nil {
			return err
		}

		tasks = tasksOf(&response, frameworkID)
		tasks = slices.DeleteFunc(tasks, func(t mesos.Task) bool { return !slices.Contains(ids, core.TaskID(t.TaskID.Value)) })

		var kills []offers.Call
		var running []string
		for _, t := range tasks {
			if isActive(t) {
				kills = append(kills, offers.Kill{TaskID: core.TaskID(t.TaskID.Value), AgentID: t.AgentID.Value})
				running = append(running, t.TaskID.Value)
			}
		}
		if len(running) == 0 {
			return nil
		}

		if time.Now().After(nextKill) {
			d.Send(kills)
			nextKill = time.Now().Add(killRetryInterval)
		}
		return fmt.Errorf("the tasks %v are still running", running)
	})
	if err != nil {
		return err
	}

	// An agent aborts if it gets the ID of a task whose executor still exists (MESOS-9657). An agent that cannot be
	// queried has destroyed the executor when the timeout expires, so the timeout is not an error.
	exiting, stopWaiting := context.WithTimeout(ctx, executorExitTimeout)
	defer stopWaiting()
	for _, t := range tasks {
		_ = poll(exiting, func() error { return checkExecutorExited(exiting, master, t) })
	}
	return context.Cause(ctx)
}

// checkExecutorExited returns an error if the agent still lists the executor of a task, or cannot be queried. The
// master does not track command executors.
func checkExecutorExited(ctx context.Context, master endpoint, t mesos.Task) error {
	host, err := master.agentEndpoint(ctx, t.AgentID.Value)
	if err != nil {
		return err
	}

	var response agent.Response
	if err := host.call(ctx, &agent.Call{Type: agent.Call_GET_EXECUTORS}, &response); err != nil {
		return err
	}

	for _, e := range response.GetExecutors.GetExecutors() {
		id := e.ExecutorInfo.ExecutorID.Value
		if id == t.TaskID.Value || id == t.ExecutorID.GetValue() {
			return fmt.Errorf("the executor %s is still running", id)
		}
	}
	return nil
}

// poll calls check until it returns nil. If ctx ends first, poll returns the cause together with the last error.
func poll(ctx context.Context, check func() error) error {
	for {
		err := check()
		if err == nil {
			return nil
		}

		if !ctxtime.Sleep(ctx, stopPollInterval) {
			return fmt.Errorf("%w: %w", context.Cause(ctx), err)
		}
	}
}
