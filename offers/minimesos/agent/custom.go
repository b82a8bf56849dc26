package agent

import (
	"fmt"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

// lostExecutorStatus is the status in a FAILURE event when the exit status of the executor is unknown.
const lostExecutorStatus = -1

// Custom executors run as processes, but this agent has no executor API, so they cannot register. Their tasks stay in
// TASK_STAGING until the executor exits, is killed, or reaches its registration timeout. The first task of an executor
// is called its owner. The owner starts and supervises the process, and the executor's other tasks wait for the owner
// to terminate.

// joinExecutor links t to the task that owns its custom executor. If the executor has no owner yet, t becomes the
// owner. The caller must hold a.mu.
func (a *Agent) joinExecutor(t *task) {
	key := taskKey{t.frameworkID, t.executorID()}
	if owner := a.customExecutors[key]; owner != nil {
		t.owner = owner
		t.sandbox = owner.sandbox
		return
	}
	a.customExecutors[key] = t
}

// awaitOwner handles a task whose custom executor is owned by another task. It returns when the owner terminates, when
// this task is killed or when the agent stops. In the first two cases, it reports this task's terminal status.
func (t *task) awaitOwner() {
	for {
		select {
		case <-t.owner.done:
			status := t.owner.finalStatus
			if status.state == mesos.TASK_KILLED {
				status = executorTerminated()
			}
			t.reportTerminal(status)
			return
		case <-t.agent.ctx.Done():
			return
		case <-t.wake:
			if request, silent := t.killState(); request != nil || silent {
				t.reportTerminal(killedBeforeDelivery())
				return
			}
		}
	}
}

// reportCustomExit reports the exit of a custom executor and then the terminal status of its task. Mesos uses the same
// order (recording 23).
func (t *task) reportCustomExit(rec exitRecord) {
	if _, silent := t.killState(); !silent && t.agent.ctx.Err() == nil {
		status := int32(rec.Status)
		if rec.lost {
			status = lostExecutorStatus
		}
		t.agent.executorDone(t.frameworkID, t.executorID(), status)
	}

	switch {
	case t.diskViolation != nil:
		t.reportTerminal(t.diskLimitStatus(statusParts{}))
	case t.wasKilledFor(causeRegistration):
		t.reportTerminal(agentStatus(mesos.TASK_FAILED, mesos.REASON_EXECUTOR_REGISTRATION_TIMEOUT,
			"Executor did not register within "+FormatDuration(t.agent.cfg.ExecutorRegistrationTimeout)))
	case t.activeKill != nil:
		t.reportTerminal(killedBeforeDelivery())
	default:
		t.reportTerminal(executorTerminated())
	}
}

// FormatDuration formats a duration in the largest unit that fits, as Mesos does, for example "1.5mins".
func FormatDuration(d time.Duration) string {
	for _, u := range []struct {
		name string
		size time.Duration
	}{{"weeks", 7 * 24 * time.Hour}, {"days", 24 * time.Hour}, {"hrs", time.Hour}, {"mins", time.Minute},
		{"secs", time.Second}} {
		if d >= u.size {
			return fmt.Sprintf("%.15g%s", float64(d)/float64(u.size), u.name)
		}
	}
	return fmt.Sprintf("%.15gms", float64(d)/float64(time.Millisecond))
}
