package agent

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"

	"stadion/core/ctxtime"
)

// defaultGrace is the time between SIGTERM and SIGKILL for a task without a kill policy.
const defaultGrace = 3 * time.Second

// killCause is the reason for killing a task. It determines which status updates are emitted.
type killCause string

const (
	causeCall         killCause = "call"       // a KILL call, or another task in the group failed
	causeHealth       killCause = "health"     // too many consecutive health check failures
	causeCompletion   killCause = "completion" // max_completion_time expired
	causeLimit        killCause = "limit"      // another task exceeded a limit of the shared executor
	causeRegistration killCause = "silence"    // a custom executor did not register in time
)

// killRequest is a request to kill a task. It is checkpointed so that a restarted agent still sends SIGKILL on time.
type killRequest struct {
	Cause killCause     `json:"cause"`
	At    time.Time     `json:"at"`    // time of the first request, when the grace period starts
	Grace time.Duration `json:"grace"` // a later request can only shorten it
}

// task holds the state of a task from its launch to its terminal status. mu guards the fields below it, and rootPID is
// atomic. All other fields may be modified only by the goroutine that calls run or resume.
type task struct {
	agent         *Agent
	fw            mesos.FrameworkInfo
	frameworkID   string
	agentID       string
	info          mesos.TaskInfo
	group         *group              // nil unless the task has a default executor
	custom        *mesos.ExecutorInfo // nil unless the task has a custom executor
	owner         *task               // the other task that owns the custom executor, if any
	launchedAt    time.Time
	containerID   string
	sandbox       string
	user          account
	checkpointDir string

	runner      runner
	runningAt   time.Time
	lastState   mesos.TaskState
	healthy     *bool                  // last health that was reported
	check       *mesos.CheckStatusInfo // last check result that was reported
	everHealthy bool                   // the health check has succeeded at least once
	failures    uint32                 // consecutive health check failures
	activeKill  *killRequest           // the kill request that the task has acted on, if any
	terminated  bool                   // the terminal status has been emitted or suppressed

	launchCtx     context.Context // canceled when the task is killed, to interrupt fetching
	cancelLaunch  context.CancelFunc
	wake          chan struct{}  // capacity 1; signals that killRequest or silent has changed
	done          chan struct{}  // closed on termination, after which finalStatus may be read
	finalStatus   statusParts    // the terminal status
	diskViolation *diskViolation // set when the task exceeds its disk quota

	rootPID atomic.Int64 // PID of the shim or the main process; 0 until the task has started

	mu          sync.Mutex
	killRequest *killRequest
	silent      bool // kill immediately, without a status update
}

func (t *task) key() taskKey { return taskKey{t.frameworkID, t.info.TaskID.Value} }

// executorID returns the ID of the task's default or custom executor. A command executor has the same ID as its task.
func (t *task) executorID() string {
	switch {
	case t.group != nil:
		return t.group.exec.info.ExecutorID.Value
	case t.custom != nil:
		return t.custom.ExecutorID.Value
	}
	return t.info.TaskID.Value
}

func (t *task) executorPID() int {
	if t.runner == nil {
		return 0
	}
	return t.runner.pid()
}

func (t *task) usesCheckpointing() bool { return t.fw.Checkpoint != nil && *t.fw.Checkpoint }

// grace returns the time between SIGTERM and SIGKILL. It uses the grace period of override if that is set, then the
// grace period of the task's kill policy, and otherwise defaultGrace.
func (t *task) grace(override *mesos.KillPolicy) time.Duration {
	for _, p := range []*mesos.KillPolicy{override, t.info.KillPolicy} {
		if p != nil && p.GracePeriod != nil {
			return max(0, time.Duration(p.GracePeriod.Nanoseconds))
		}
	}
	return defaultGrace
}

// kill requests that the task be killed. It is safe to call from any goroutine. The grace period starts with the first
// call, and later calls can only shorten it.
func (t *task) kill(cause killCause, grace time.Duration) {
	t.mu.Lock()
	if t.killRequest == nil {
		t.killRequest = &killRequest{Cause: cause, At: time.Now(), Grace: grace}
	} else {
		t.killRequest.Grace = min(t.killRequest.Grace, grace)
	}
	t.saveCheckpoint(killFile, *t.killRequest)
	t.mu.Unlock()

	t.cancelLaunch()
	t.wakeUp()
}

// killSilently kills the task immediately, without a status update.
func (t *task) killSilently() {
	t.mu.Lock()
	t.silent = true
	t.mu.Unlock()
	t.cancelLaunch()
	t.wakeUp()
}

func (t *task) wakeUp() {
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

// killState returns a copy of the kill request, or nil if there is none. The second result is true if the task is being
// killed silently, which means without a status update.
func (t *task) killState() (*killRequest, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.killRequest == nil {
		return nil, t.silent
	}
	o := *t.killRequest
	return &o, t.silent
}

// run launches a new task and supervises it until it terminates.
func (t *task) run() {
	defer t.agent.cleanUpTask(t)
	if t.owner != nil {
		t.awaitOwner()
		return
	}

	if status := t.prepare(); status != nil {
		t.reportTerminal(*status)
		return
	}
	spec, err := t.spec()
	if err != nil && !errors.Is(err, errMissingValue) {
		t.reportTerminal(launchFailed(err.Error()))
		return
	}

	if t.group == nil {
		t.awaitExecutorStart()
		if t.agent.ctx.Err() != nil {
			return // after a restart, the agent reports the task as failed, because the task never reached its executor
		}
		if status := t.reportStarting(); status != nil {
			t.reportTerminal(*status)
			return
		}
	}
	if err != nil && t.group == nil {
		// The error is errMissingValue. In Mesos, a command without a value crashes the executor (recording 06 in
		// compat-tests/mesosproto/FACTS.md).
		t.reportTerminal(executorTerminated())
		return
	}

	started, err := t.startRunner(spec)
	if err != nil {
		t.reportTerminal(launchFailed(err.Error()))
		return
	}
	t.runner = started
	t.supervise()
}

// spec returns the task's process spec. It is empty for a task that runs in Docker.
func (t *task) spec() (processSpec, error) {
	if t.inDocker() {
		return processSpec{}, nil
	}
	return t.addMounts(commandSpec(t.command(), t.sandbox, t.baseEnvironment(), t.user))
}

// addMounts adds the task's mounts to spec. It passes a non-nil err through unchanged.
func (t *task) addMounts(spec processSpec, err error) (processSpec, error) {
	if err != nil {
		return spec, err
	}
	spec.Mounts, err = t.mounts()
	return spec, err
}

// awaitExecutorStart simulates the time that Mesos needs to start the executor. It returns early if the task is killed or
// the agent stops.
func (t *task) awaitExecutorStart() {
	if left := time.Until(t.launchedAt.Add(t.agent.cfg.ExecutorStartDelay)); left > 0 && t.custom == nil {
		ctxtime.Sleep(t.launchCtx, left)
	}
}

// reportStarting emits TASK_STARTING and returns nil. If the task has already been killed, it emits nothing and returns
// the terminal status for the caller to report. A task with a custom executor stays in TASK_STAGING.
func (t *task) reportStarting() *statusParts {
	request, silent := t.killState()
	if silent || request != nil {
		status := killedBeforeDelivery()
		return &status
	}
	if t.custom != nil {
		t.saveCheckpoint(stateFile, stateRecord{State: mesos.TASK_STAGING})
		return nil
	}

	detail := containerFull
	if t.group != nil {
		detail = containerOnly
	}
	t.emit(statusParts{
		state:     mesos.TASK_STARTING,
		source:    mesos.SOURCE_EXECUTOR,
		check:     emptyCheck(t.info.Check),
		container: detail,
	})
	return nil
}

// supervise emits TASK_RUNNING for a started task and runs its checks until the task exits or the agent stops.
func (t *task) supervise() {
	t.rootPID.Store(int64(t.executorPID()))
	if t.custom == nil && t.lastState != mesos.TASK_RUNNING && t.lastState != mesos.TASK_KILLING {
		t.runningAt = time.Now()
		t.check = emptyCheck(t.info.Check)
		t.emit(statusParts{
			state:     mesos.TASK_RUNNING,
			source:    mesos.SOURCE_EXECUTOR,
			check:     t.check,
			container: containerFull,
		})
	}

	ctx, cancel := context.WithCancel(t.agent.ctx)
	var helpers sync.WaitGroup
	exited := make(chan exitRecord, 1)
	helpers.Go(func() {
		if rec, err := t.runner.awaitExit(ctx); err == nil {
			exited <- rec
		}
	})

	checkCtx, stopChecks := context.WithCancel(ctx)
	results := make(chan checkResult)
	t.startChecks(checkCtx, &helpers, results)
	violations := make(chan diskViolation)
	t.watchDisk(checkCtx, &helpers, violations)

	rec, ok := t.waitForExit(exited, results, violations, stopChecks)
	cancel()
	stopChecks()
	helpers.Wait()
	if ok {
		t.reportExit(rec)
	}
}

// waitForExit handles kill requests, timeouts and check results until the task exits. ok is false if the agent stops and
// leaves the task running.
func (t *task) waitForExit(exited <-chan exitRecord, results <-chan checkResult, violations <-chan diskViolation,
	stopChecks context.CancelFunc) (rec exitRecord, ok bool) {
	escalate := stoppedTimer()
	defer escalate.Stop()
	deadline := stoppedTimer()
	defer deadline.Stop()

	timeoutCause := causeCompletion
	if t.custom != nil {
		timeoutCause = causeRegistration
		deadline.Reset(t.agent.cfg.ExecutorRegistrationTimeout)
	} else if m := t.info.MaxCompletionTime; m != nil {
		deadline.Reset(time.Until(t.runningAt.Add(time.Duration(m.Nanoseconds))))
	}

	t.wakeUp() // a kill may already have been requested
	for {
		select {
		case rec := <-exited:
			return rec, true
		case <-t.agent.ctx.Done():
			return exitRecord{}, false
		case <-t.wake:
			request, silent := t.killState()
			if silent {
				stopChecks()
				t.runner.signal(syscall.SIGKILL)
			} else if request != nil {
				stopChecks()
				t.executeKill(*request, escalate)
			}
		case <-escalate.C:
			t.runner.signal(syscall.SIGKILL)
		case <-deadline.C:
			// Mesos gives no grace period to a task that has exceeded a time limit.
			t.kill(timeoutCause, 0)
		case r := <-results:
			t.handleCheck(r)
		case violation := <-violations:
			stopChecks()
			t.killForDiskUsage(violation)
		}
	}
}

// executeKill carries out a kill request. On the first request, it emits TASK_KILLING and sends SIGTERM. On every
// request, it sets the escalate timer to the end of the grace period, when SIGKILL is sent. Custom executors and tasks
// that have exceeded a resource limit get SIGKILL immediately.
func (t *task) executeKill(request killRequest, escalate *time.Timer) {
	if t.custom != nil || request.Cause == causeLimit {
		t.activeKill = &request
		t.runner.signal(syscall.SIGKILL)
		return
	}

	if t.activeKill == nil {
		t.activeKill = &request
		if request.Cause != causeCompletion && t.hasCapability(mesos.FrameworkInfo_Capability_TASK_KILLING_STATE) {
			t.emit(statusParts{
				state:     mesos.TASK_KILLING,
				source:    mesos.SOURCE_EXECUTOR,
				check:     emptyCheck(t.info.Check),
				container: containerFull,
			})
		}
		t.runner.signal(syscall.SIGTERM)
	}
	escalate.Reset(time.Until(request.At.Add(request.Grace)))
}

func (t *task) hasCapability(want mesos.FrameworkInfo_Capability_Type) bool {
	for _, c := range t.fw.Capabilities {
		if c.Type == want {
			return true
		}
	}
	return false
}

// wasKilledFor reports whether the task has acted on a kill request with the given cause.
func (t *task) wasKilledFor(cause killCause) bool {
	return t.activeKill != nil && t.activeKill.Cause == cause
}

// reportExit emits the terminal status, based on the process's exit status and the cause of any kill.
func (t *task) reportExit(rec exitRecord) {
	detail := containerFull
	if t.group != nil {
		detail = containerOnly
	}
	p := statusParts{
		source:    mesos.SOURCE_EXECUTOR,
		message:   t.exitMessage(rec.Status),
		check:     emptyCheck(t.info.Check),
		container: detail,
	}

	switch {
	case t.custom != nil:
		t.reportCustomExit(rec)
		return
	case t.diskViolation != nil || t.wasKilledFor(causeLimit):
		t.reportTerminal(t.diskLimitStatus(p))
		return
	case rec.lost:
		t.reportTerminal(executorTerminated())
		return
	case rec.NotStarted != "" && t.activeKill == nil:
		t.reportTerminal(launchFailed(rec.NotStarted))
		return
	case rec.OutOfMemory && t.activeKill == nil && !wantsDocker(t.info.Container): // The Docker executor reports only the exit code.
		t.reportTerminal(t.memoryLimitStatus(p))
		return
	case t.wasKilledFor(causeCompletion):
		p.state = mesos.TASK_FAILED
		p.reason = mesos.REASON_MAX_COMPLETION_TIME_REACHED.Enum()
	case t.activeKill != nil:
		p.state = mesos.TASK_KILLED
	case rec.Status == 0:
		p.state = mesos.TASK_FINISHED
	default:
		p.state = mesos.TASK_FAILED
	}

	unhealthy := t.wasKilledFor(causeHealth)
	if t.group != nil && t.group.exec.markUnhealthy(unhealthy) {
		unhealthy = true
	}
	if unhealthy {
		p.healthy = new(false)
	}
	t.reportTerminal(p)
}

// emit sends a non-terminal status update and records it in the checkpoint.
func (t *task) emit(p statusParts) {
	if _, silent := t.killState(); silent || t.agent.ctx.Err() != nil {
		return // an agent that is stopping reports the state after its restart
	}

	t.agent.emit(t.frameworkID, t.status(p))
	t.lastState = p.state
	t.saveCheckpoint(stateFile, stateRecord{State: t.lastState, RunningAt: t.runningAt, Healthy: t.healthy})
}

// reportTerminal deletes the task's secrets and emits the terminal status, unless the task was killed silently. If the
// state is not TASK_FINISHED, it kills the other tasks in the group. It does nothing while the agent is stopping, because
// the agent reports the status after its restart.
func (t *task) reportTerminal(p statusParts) {
	if t.agent.ctx.Err() != nil {
		return
	}

	t.removeSecrets()
	t.terminated = true
	t.finalStatus = p

	_, silent := t.killState()
	if t.group != nil && !silent && p.state != mesos.TASK_FINISHED {
		defer t.group.killOthers(t)
	}
	if !silent {
		t.agent.emit(t.frameworkID, t.status(p))
	}
	t.lastState = p.state
}

// stoppedTimer returns a timer that does not run until it is reset.
func stoppedTimer() *time.Timer {
	t := time.NewTimer(time.Hour)
	t.Stop()
	return t
}
