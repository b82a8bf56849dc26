package machine

import (
	"cmp"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/observed"
	"stadion/offers"
)

const firstProbeMs = 5000 // maximum delay before the first health probe, as in Marathon

// machineForHealth lists the methods of Machine that the healthChecker uses.
type machineForHealth interface {
	// specFor returns the definition that an instance runs.
	specFor(i *core.Instance) (core.RunSpec, bool)
	// putInstance stores an instance.
	putInstance(i *core.Instance)
	// markDirty queues a spec for reconciliation.
	markDirty(spec core.PathID)
	// killToRestart kills the tasks of an instance, which is then relaunched.
	killToRestart(i *core.Instance, reason string)
	// killQueueOf returns the queue from which the kill of an instance is sent.
	killQueueOf(i *core.Instance) *killQueue
	// isConnected reports whether the scheduler is subscribed to an engine.
	isConnected(e core.Engine) bool

	// The remaining methods distinguish failing tasks from an outage of the leader's network (check_outage.go).

	// markResponding starts tracking a check on the assumption that it gets responses.
	markResponding(i *core.Instance, k probeKey)
	// trackCheck records the result of an active probe.
	trackCheck(i *core.Instance, k probeKey, outcome ProbeOutcome)
	// untrackCheck stops tracking a check.
	untrackCheck(k probeKey)
	// canKillUnhealthy reports whether an instance may be killed now that one of its checks has failed too often.
	canKillUnhealthy(i *core.Instance, k probeKey, hc core.HealthCheck, outcome ProbeOutcome) bool
}

// healthChecker starts and stops the probes of health checks and readiness checks (readiness.go), records their results,
// and kills the instances that fail too often.
type healthChecker struct {
	*shared
	machine machineForHealth

	activeProbes map[probeKey]bool // the probes that the server is running
}

func newHealthChecker(s *shared, machine machineForHealth) *healthChecker {
	return &healthChecker{shared: s, machine: machine, activeProbes: make(map[probeKey]bool)}
}

// probeKey identifies a running probe.
type probeKey struct {
	instance  core.InstanceID
	check     int
	readiness bool
}

// appFor returns the definition that an instance runs. It returns false for a pod or an unknown spec.
func (h *healthChecker) appFor(i *core.Instance) (*core.App, bool) {
	s, ok := h.machine.specFor(i)
	if !ok {
		return nil, false
	}
	a, ok := s.(*core.App)
	return a, ok
}

// HealthProbe returns the probe for the health check with index n of a running instance.
func HealthProbe(app *core.App, i *core.Instance, n int) Probe {
	hc := &app.HealthChecks[n]
	host, port := observed.ProbeAddress(app, i, hc.PortIndex, hc.Port)
	p := Probe{
		Instance:   i.ID,
		Task:       i.Tasks[0].ID,
		Check:      n,
		Protocol:   hc.Protocol,
		Host:       host,
		Port:       port,
		IntervalMs: int64(hc.IntervalSeconds) * 1000,
		TimeoutMs:  int64(hc.TimeoutSeconds) * 1000,
		Ignore1xx:  hc.IgnoreHTTP1xx != nil && *hc.IgnoreHTTP1xx,
	}
	if hc.Path != nil {
		p.Path = *hc.Path
	}
	if hc.Protocol == "TCP" {
		p.BehindProxy = observed.AddressBehindProxy(app, i, host, port)
	}
	return p
}

// startProbes starts the health and readiness checks that the server runs against a running instance.
func (h *healthChecker) startProbes(i *core.Instance) {
	if i.AwaitsPorts {
		h.startPortProbe(i)
		return
	}

	app, ok := h.appFor(i)
	if !ok {
		return
	}

	if len(app.HealthChecks) > 0 && h.state.Health(i.ID) == nil {
		h.state.PutHealth(i.ID, &state.HealthResults{Results: make([]state.HealthResult, len(app.HealthChecks))})
	}

	for n, hc := range app.HealthChecks {
		key := probeKey{instance: i.ID, check: n}
		if !hc.IsRunByServer() || h.activeProbes[key] {
			continue
		}

		p := HealthProbe(app, i, n)
		p.InitialDelayMs = h.firstProbeDelayMs(i, p.IntervalMs)
		h.activeProbes[key] = true
		if _, checked := h.state.LastAlive(i.ID); checked {
			// Assume that the check got responses under the previous leader. Only such checks are tracked, so a leader
			// that cannot reach any task would otherwise never detect the outage.
			h.machine.markResponding(i, key)
		}
		h.batch.Probes = append(h.batch.Probes, p)
	}

	h.startReadinessProbes(i, app)
}

// firstProbeDelayMs returns the delay before the first probe of a health check with the given interval.
func (h *healthChecker) firstProbeDelayMs(i *core.Instance, intervalMs int64) int64 {
	wasAlreadyRunning := h.now.Sub(i.ActiveSince) > ms(intervalMs)
	if !wasAlreadyRunning || intervalMs <= 0 {
		return min(intervalMs, firstProbeMs)
	}

	// For an instance that was already running, as after a failover, spread the first probes over the interval.
	delay := h.random.Int64N(intervalMs)
	if h.availabilityOf(i) == core.Unproven { // The instance cannot serve before this probe.
		return delay % firstProbeMs
	}
	return delay
}

// retargetProbes restarts the probes of an instance whose IP address has changed. This is needed because an agent may
// report the address only after the task has started running.
func (h *healthChecker) retargetProbes(i *core.Instance) {
	if i.AwaitsPorts {
		h.startPortProbe(i)
		return
	}

	app, ok := h.appFor(i)
	if !ok {
		return
	}

	for n := range app.HealthChecks {
		delete(h.activeProbes, probeKey{instance: i.ID, check: n})
	}
	for n := range app.ReadinessChecks {
		delete(h.activeProbes, probeKey{instance: i.ID, check: n, readiness: true})
	}

	h.startProbes(i)
}

// probeNow runs the health and readiness checks of an instance at once, unless they have already passed. It is called
// when the engine reports that the instance is serving, so that a deployment does not wait for the next interval.
func (h *healthChecker) probeNow(i *core.Instance) {
	if i.Condition != core.Running {
		return
	}
	if hasPassed := h.state.Health(i.ID).Aggregate() == core.Healthy && !h.isAwaitingReadiness(i); hasPassed {
		return
	}

	first := len(h.batch.Probes)
	h.retargetProbes(i)
	for n := range h.batch.Probes[first:] {
		h.batch.Probes[first+n].InitialDelayMs = 0
	}
}

// isAwaitingReadiness reports whether a readiness probe of the instance is active.
func (h *healthChecker) isAwaitingReadiness(i *core.Instance) bool {
	return h.activeProbes[probeKey{instance: i.ID, readiness: true}]
}

// restoreHealth restores the health that an instance had in the previous term or before it became unreachable.
// Otherwise, an upgrade would treat the instance as unhealthy and kill it first.
func (h *healthChecker) restoreHealth(i *core.Instance) {
	if alive, known := h.state.LastAlive(i.ID); known {
		h.seedHealth(i, alive)
	}
	h.seedExecutorHealth(i)
}

// stopProbes stops all probes of an instance. The last results stay visible while its task is being killed or is
// unreachable.
func (h *healthChecker) stopProbes(i *core.Instance) {
	if i.AwaitsPorts {
		h.stopProbe(probeKey{instance: i.ID, readiness: true})
	}

	app, ok := h.appFor(i)
	if !ok {
		return
	}

	for n := range app.HealthChecks {
		h.stopProbe(probeKey{instance: i.ID, check: n})
	}
	for n := range app.ReadinessChecks {
		h.stopProbe(probeKey{instance: i.ID, check: n, readiness: true})
	}
}

// dropPassedChecks removes the successful health check results of a terminated task, so that load balancers do not
// consider the task alive. Failed results are kept until the next launch.
func (h *healthChecker) dropPassedChecks(i *core.Instance) {
	h.state.DropLastAlive(i.ID)
	old := h.state.Health(i.ID)
	if old == nil {
		return
	}

	failed := &state.HealthResults{Results: make([]state.HealthResult, len(old.Results))}
	for n, r := range old.Results {
		if !r.Alive {
			failed.Results[n] = r
		}
	}
	h.state.PutHealth(i.ID, failed)
}

func (h *healthChecker) stopProbe(k probeKey) {
	if h.activeProbes[k] {
		delete(h.activeProbes, k)
		h.machine.untrackCheck(k)
		h.batch.Probes = append(h.batch.Probes, Probe{Stop: true, Readiness: k.readiness, Instance: k.instance, Check: k.check})
	}
}

// seedHealth initializes an instance's health results with its last known health, for example from the previous term.
// The next probe replaces these results.
func (h *healthChecker) seedHealth(i *core.Instance, alive bool) {
	app, ok := h.appFor(i)
	if !ok || len(app.HealthChecks) == 0 || i.Condition != core.Running {
		return
	}

	results := &state.HealthResults{Results: make([]state.HealthResult, len(app.HealthChecks)), Seeded: true}
	for n := range results.Results {
		results.Results[n] = state.HealthResult{Reported: true, Alive: alive}
	}
	h.state.PutHealth(i.ID, results)
}

// seedExecutorHealth restores the results of the executor's health checks from the task's last status. The executor
// reports only changes, so a new leader would otherwise have no results until the health changes.
func (h *healthChecker) seedExecutorHealth(i *core.Instance) {
	app, ok := h.appFor(i)
	if !ok || len(app.HealthChecks) == 0 {
		return
	}
	status := i.Tasks[0].Status
	if status == nil || status.Healthy == core.HealthUnknown {
		return
	}

	results := &state.HealthResults{Results: make([]state.HealthResult, len(app.HealthChecks)), Seeded: true}
	if old := h.state.Health(i.ID); old != nil {
		copy(results.Results, old.Results)
	}
	for n, hc := range app.HealthChecks {
		if !hc.IsRunByServer() {
			results.Results[n] = state.HealthResult{Reported: true, Alive: status.Healthy == core.Healthy}
		}
	}
	h.state.PutHealth(i.ID, results)
}

// handleHealthReport records the result of a probe. It ignores a result that arrives after the task has stopped
// running.
func (h *healthChecker) handleHealthReport(r HealthReport) {
	i, ok := h.state.Instance(r.Instance)
	if !ok || i.Condition != core.Running || i.Tasks[0].ID != r.Task {
		return
	}
	app, ok := h.appFor(i)
	if !ok || r.Check >= len(app.HealthChecks) {
		return
	}

	if r.Check == 0 && h.passesEngineCheck(i) {
		r.Outcome = ProbeHealthy
		h.machine.untrackCheck(probeKey{instance: i.ID}) // The result says nothing about the leader's network.
	} else if key := (probeKey{instance: i.ID, check: r.Check}); h.activeProbes[key] && r.Outcome != ProbeNotSent {
		h.machine.trackCheck(i, key, r.Outcome)
	}

	before := h.availabilityOf(i)
	h.recordHealthResult(i, app, r)
	h.recordAvailability(i.ID, before)
}

// passesEngineCheck reports whether the engine runs a copy of the instance's first health check, and that copy passes. It
// then overrides the server's probe, which a network policy or a service mesh may block. During a move it does not, because
// the server's probe is the only evidence that callers outside the new engine can reach the instance.
func (h *healthChecker) passesEngineCheck(i *core.Instance) bool {
	if i.Agent.Engine == core.Mesos {
		return false
	}

	// While the engine is disconnected, its last report may be outdated.
	isPassing := i.Healthy == core.Healthy && i.NotReadyStatus() == nil
	if !isPassing || !h.machine.isConnected(i.Agent.Engine) {
		return false
	}

	d, isDeploying := h.state.DeploymentOf(i.Spec)
	if isDeploying && d.IsMove() && i.Version >= d.Version {
		return false
	}

	// If the app has a check for the executor, the reported health is the result of that check and not of a copy.
	app, isApp := h.appFor(i)
	return isApp && app.HasHealthChecks() &&
		!slices.ContainsFunc(app.HealthChecks, func(hc core.HealthCheck) bool { return !hc.IsRunByServer() })
}

// recordEngineCheck records a success of the engine's copy of a health check, without waiting for the server's probe.
func (h *healthChecker) recordEngineCheck(i *core.Instance) {
	if h.passesEngineCheck(i) {
		app, _ := h.appFor(i)
		h.recordHealthResult(i, app, HealthReport{Outcome: ProbeHealthy})
	}
}

// recordHealthResult records the result of one health check, publishes the resulting events, and kills the instance if
// the check has failed too often.
func (h *healthChecker) recordHealthResult(i *core.Instance, app *core.App, r HealthReport) {
	check, outcome, cause := r.Check, r.Outcome, r.Cause
	hc := app.HealthChecks[check]
	old := h.state.Health(i.ID)
	results := &state.HealthResults{Results: make([]state.HealthResult, len(app.HealthChecks))}
	if old != nil {
		copy(results.Results, old.Results)
		results.Seeded = old.Seeded
	}

	previous := results.Results[check]
	result := previous
	if hasOnlySeed := results.Seeded && previous.LastSuccess == 0 && previous.LastFailure == 0; hasOnlySeed {
		result = state.HealthResult{Alive: previous.Alive}
	}

	// The grace period ends with the first success, which may have happened in the previous term.
	hasPassedBefore := result.FirstSuccess != 0 || (results.Seeded && previous.Alive)
	isInGracePeriod := !hasPassedBefore && h.now < i.ActiveSince.Add(ms(int64(hc.GracePeriodSeconds)*1000))
	healthy := outcome == ProbeHealthy
	switch {
	case healthy:
		result = withSuccess(result, h.now)
	case outcome == ProbeNotSent && (i.WasAvailable || !isInGracePeriod):
		return // Only a starting instance records the cause, which explains why its deployment waits.
	case outcome == ProbeIgnored || isInGracePeriod:
		addsNothing := outcome == ProbeIgnored || previous.GraceCause == cause
		if previous.Reported && addsNothing {
			return
		}
		result = previous // As in Marathon, a first result that is ignored still creates a record, which is empty and not alive.
		result.GraceCause = cause
	default:
		h.publish("failed_health_check_event", i.Spec, core.HealthCheckFailed{AppID: i.Spec, TaskID: i.ID, HealthCheck: hc})
		result = withFailure(result, h.now, cause)
	}
	result.Reported = true
	result.ByEngine = !hc.IsRunByServer()

	results.Results[check] = result
	h.state.PutHealth(i.ID, results)
	if healthy && hc.IsRunByServer() {
		h.trackHealthyTime(i, app, check, previous, result)
	}

	if previous.Alive != result.Alive {
		h.publish("health_status_changed_event", i.Spec,
			core.HealthStatusChanged{AppID: i.Spec, InstanceID: i.ID, Version: i.Version, Alive: result.Alive})
	}
	if health := results.Aggregate(); health != old.Aggregate() {
		if health == core.Healthy && previous.FirstSuccess == 0 && !results.Seeded {
			h.measure(TaskHealthy, i.ActiveSince)
		}
		h.publish("instance_health_changed_event", i.Spec,
			core.InstanceHealthChanged{InstanceID: i.ID, RunSpecID: i.Spec, Healthy: health.Ptr(), RunSpecVersion: i.Version})
		h.machine.markDirty(i.Spec)
	}

	// The next leader can restore the executor's results from the task's status, but the server's results need a record.
	if slices.ContainsFunc(app.HealthChecks, core.HealthCheck.IsRunByServer) {
		h.state.SetLastAlive(i.ID, results.Aggregate() == core.Healthy)
	}

	// The executor kills a task that fails one of its own checks.
	if healthy || !hc.IsRunByServer() {
		return
	}
	if r.IsInDoubt { // The decision is made again at the next failure.
		return
	}

	// As in Marathon, maxConsecutiveFailures failures are still tolerated. Existing definitions are tuned for that.
	hasFailedTooOften := hc.MaxConsecutiveFailures > 0 && result.ConsecutiveFailures > hc.MaxConsecutiveFailures
	key := probeKey{instance: i.ID, check: check}
	if hasFailedTooOften && !h.isFirstCheckInterval(hc) && h.machine.canKillUnhealthy(i, key, hc, outcome) {
		h.killUnhealthy(i, cmp.Or(previous.LastFailureCause, cause))
	}
}

// withSuccess returns the result of a check after it has passed once more.
func withSuccess(r state.HealthResult, now core.Timestamp) state.HealthResult {
	r.Alive = true
	r.FirstSuccess = cmp.Or(r.FirstSuccess, now)
	r.LastSuccess = now
	r.PassingSince = min(cmp.Or(r.PassingSince, now), now)
	r.ConsecutiveFailures = 0
	r.GraceCause = ""
	return r
}

// withFailure returns the result of a check after it has failed once more.
func withFailure(r state.HealthResult, now core.Timestamp, cause string) state.HealthResult {
	r.Alive = false
	r.LastFailure = now
	r.LastFailureCause = cause
	r.PassingSince = 0
	r.ConsecutiveFailures++
	r.GraceCause = ""
	return r
}

// trackHealthyTime handles a successful probe of an instance that may be in its minimum healthy time. If the next regular
// probe would come after the end of that time, it is moved forward, so that a long interval does not delay the release.
func (h *healthChecker) trackHealthyTime(i *core.Instance, app *core.App, check int, before, after state.HealthResult) {
	r := h.state.Release(i.Spec)
	target, _ := h.state.Spec(i.Spec)
	if r == nil || !target.SpecVersionInfo().IsUpToDate(i.Version) {
		return
	}

	requiredMs := 1000 * core.Timestamp(r.Conditions().HealthySeconds)
	if before.PassedForMs() >= requiredMs {
		return
	}

	remainingMs := int64(requiredMs - after.PassedForMs())
	switch {
	case remainingMs <= 0:
		h.machine.markDirty(i.Spec)
	case remainingMs < 1000*int64(app.HealthChecks[check].IntervalSeconds):
		first := len(h.batch.Probes)
		delete(h.activeProbes, probeKey{instance: i.ID, check: check})
		h.startProbes(i)
		for n := range h.batch.Probes[first:] {
			h.batch.Probes[first+n].InitialDelayMs = remainingMs
		}
	}
}

// isFirstCheckInterval reports whether less than one interval of the check has passed since this server became the
// leader. No instance is killed for failed checks in that period, because the failures may be caused by a problem of
// the new leader.
func (h *healthChecker) isFirstCheckInterval(hc core.HealthCheck) bool {
	return h.now < h.termStartedAt.Add(ms(int64(hc.IntervalSeconds)*1000))
}

// killUnhealthy kills an instance whose health check has failed too often. The instance is then relaunched.
func (h *healthChecker) killUnhealthy(i *core.Instance, cause string) {
	if i.IsInherited || h.machine.killQueueOf(i).isPending(i.ID) { // The check of an inherited instance may be outdated.
		return
	}

	cause = cmp.Or(cause, "unknown")
	task := i.Tasks[0].ID
	event := core.UnhealthyKill{AppID: i.Spec, TaskID: task, InstanceID: i.ID, Version: i.Version, Reason: cause}
	failure := &core.TaskFailure{
		AppID:     i.Spec,
		Message:   "Task was killed since health check failed. Reason: " + cause,
		State:     core.TaskKilled,
		TaskID:    task,
		Timestamp: h.now,
		Version:   i.Version,
	}
	if i.Agent != nil {
		event.Host, event.SlaveID = i.Agent.Host, i.Agent.ID
		failure.Host, failure.SlaveID = i.Agent.Host, i.Agent.ID
	}

	h.publish("unhealthy_instance_kill_event", i.Spec, event)
	h.state.PutFailure(failure)
	h.machine.killToRestart(i, core.KilledUnhealthy)
}

// recordExecutorHealth records the result of the executor's health checks from a status update, if the result has
// changed.
func (h *healthChecker) recordExecutorHealth(old, updated *core.Instance, taskIndex int, u offers.StatusUpdate) {
	if u.Healthy == core.HealthUnknown || updated.Condition != core.Running {
		return
	}
	if s := old.Tasks[taskIndex].Status; s != nil && s.Healthy == u.Healthy && old.Condition == core.Running {
		return
	}

	app, ok := h.appFor(updated)
	if !ok { // pods have no health results
		return
	}

	outcome := ProbeFailed
	if u.Healthy == core.Healthy {
		outcome = ProbeHealthy
	}
	for n, hc := range app.HealthChecks {
		if !hc.IsRunByServer() {
			h.recordHealthResult(updated, app, HealthReport{Check: n, Outcome: outcome, Cause: u.Message})
		}
	}
}

// publishCheckEvents publishes add_health_check_event for the versions that the current step introduces, and
// remove_health_check_event for the apps that it stops.
func (h *healthChecker) publishCheckEvents(d *core.Deployment) {
	for _, a := range d.CurrentActions() {
		if a.Kind == core.ActionStop {
			h.publishRemovedChecks(a.Spec)
			continue
		}

		// A new app has both a Start and a Scale action, but its checks are announced only once.
		if hasEarlierAction(d, a.Spec) {
			continue
		}

		s, ok := h.state.SpecAt(a.Spec, a.Version)
		if !ok {
			continue
		}
		if app, ok := s.(*core.App); ok {
			for _, hc := range app.HealthChecks {
				h.publish("add_health_check_event", a.Spec,
					core.HealthCheckAdded{AppID: a.Spec, HealthCheck: hc, Version: a.Version})
			}
		}
	}
}

// publishRemovedChecks publishes remove_health_check_event for a removed app, once per check and version. It includes
// the versions whose checks Marathon would still be running. These are the newest version, the versions that have
// instances, and the versions that were replaced since the last periodic task reconciliation.
func (h *healthChecker) publishRemovedChecks(id core.PathID) {
	versions := h.state.SpecVersions(id)
	if !slices.ContainsFunc(versions, core.RunSpec.HasHealthChecks) {
		return
	}

	inUse := make(map[core.Timestamp]bool)
	for i := range h.state.InstancesOf(id) {
		inUse[i.Version] = true
	}

	reconciledAt := max(h.termStartedAt, h.now.Add(-ms(h.cfg.ReconcileIntervalMs)))
	for n, spec := range versions {
		app, isApp := spec.(*core.App)
		if !isApp {
			continue
		}
		isNewest := n == len(versions)-1
		wasReplacedRecently := !isNewest && versions[n+1].SpecVersion() > reconciledAt
		if isNewest || wasReplacedRecently || inUse[app.Version] {
			for range app.HealthChecks {
				h.publish("remove_health_check_event", id, core.HealthCheckRemoved{AppID: id})
			}
		}
	}
}

// hasEarlierAction reports whether an earlier step of the deployment has an action on the spec.
func hasEarlierAction(d *core.Deployment, id core.PathID) bool {
	for _, s := range d.Steps[:d.CurrentStep-1] {
		if _, touched := s.ActionOn(id); touched {
			return true
		}
	}
	return false
}
