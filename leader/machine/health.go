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

// probeKey identifies a running probe.
type probeKey struct {
	instance  core.InstanceID
	check     int
	readiness bool
}

// appFor returns the definition that an instance runs. It returns false for a pod or an unknown spec.
func (m *Machine) appFor(i *core.Instance) (*core.App, bool) {
	s, ok := m.specFor(i)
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
	return p
}

// startProbes starts the health and readiness checks that the server runs against a running instance.
func (m *Machine) startProbes(i *core.Instance) {
	app, ok := m.appFor(i)
	if !ok {
		return
	}

	if len(app.HealthChecks) > 0 && m.state.Health(i.ID) == nil {
		m.state.PutHealth(i.ID, &state.HealthResults{Results: make([]state.HealthResult, len(app.HealthChecks))})
	}

	for n, hc := range app.HealthChecks {
		key := probeKey{instance: i.ID, check: n}
		if !hc.IsRunByServer() || m.activeProbes[key] {
			continue
		}

		p := HealthProbe(app, i, n)
		p.InitialDelayMs = m.firstProbeDelayMs(i, p.IntervalMs)
		m.activeProbes[key] = true
		if _, checked := m.state.LastAlive(i.ID); checked {
			// Assume that the check got responses under the previous leader. Only such checks are tracked, so a leader
			// that cannot reach any task would otherwise never detect the outage.
			m.markResponding(i, key)
		}
		m.batch.Probes = append(m.batch.Probes, p)
	}

	m.startReadinessProbes(i, app)
}

// firstProbeDelayMs returns the delay before the first probe of a health check with the given interval.
func (m *Machine) firstProbeDelayMs(i *core.Instance, intervalMs int64) int64 {
	wasAlreadyRunning := m.now.Sub(i.ActiveSince) > ms(intervalMs)
	if !wasAlreadyRunning || intervalMs <= 0 {
		return min(intervalMs, firstProbeMs)
	}

	// For an instance that was already running, as after a failover, spread the first probes over the interval.
	delay := m.random.Int64N(intervalMs)
	if m.availabilityOf(i) == core.Unproven { // The instance cannot serve before this probe.
		return delay % firstProbeMs
	}
	return delay
}

// retargetProbes restarts the probes of an instance whose IP address has changed. This is needed because an agent may
// report the address only after the task has started running.
func (m *Machine) retargetProbes(i *core.Instance) {
	app, ok := m.appFor(i)
	if !ok {
		return
	}

	for n := range app.HealthChecks {
		delete(m.activeProbes, probeKey{instance: i.ID, check: n})
	}
	for n := range app.ReadinessChecks {
		delete(m.activeProbes, probeKey{instance: i.ID, check: n, readiness: true})
	}

	m.startProbes(i)
}

// probeNow runs the health and readiness checks of an instance at once, unless they have already passed. It is called
// when the engine reports that the instance is serving, so that a deployment does not wait for the next interval.
func (m *Machine) probeNow(i *core.Instance) {
	if i.Condition != core.Running {
		return
	}
	if hasPassed := m.state.Health(i.ID).Aggregate() == core.Healthy && !m.isAwaitingReadiness(i); hasPassed {
		return
	}

	first := len(m.batch.Probes)
	m.retargetProbes(i)
	for n := range m.batch.Probes[first:] {
		m.batch.Probes[first+n].InitialDelayMs = 0
	}
}

// isAwaitingReadiness reports whether a readiness probe of the instance is active.
func (m *Machine) isAwaitingReadiness(i *core.Instance) bool {
	return m.activeProbes[probeKey{instance: i.ID, readiness: true}]
}

// restoreHealth restores the health that an instance had in the previous term or before it became unreachable.
// Otherwise, an upgrade would treat the instance as unhealthy and kill it first.
func (m *Machine) restoreHealth(i *core.Instance) {
	if alive, known := m.state.LastAlive(i.ID); known {
		m.seedHealth(i, alive)
	}
	m.seedExecutorHealth(i)
}

// stopProbes stops all probes of an instance. The last results stay visible while its task is being killed or is
// unreachable.
func (m *Machine) stopProbes(i *core.Instance) {
	app, ok := m.appFor(i)
	if !ok {
		return
	}

	for n := range app.HealthChecks {
		m.stopProbe(probeKey{instance: i.ID, check: n})
	}
	for n := range app.ReadinessChecks {
		m.stopProbe(probeKey{instance: i.ID, check: n, readiness: true})
	}
}

// dropPassedChecks removes the successful health check results of a terminated task, so that load balancers do not
// consider the task alive. Failed results are kept until the next launch.
func (m *Machine) dropPassedChecks(i *core.Instance) {
	m.state.DropLastAlive(i.ID)
	old := m.state.Health(i.ID)
	if old == nil {
		return
	}

	failed := &state.HealthResults{Results: make([]state.HealthResult, len(old.Results))}
	for n, r := range old.Results {
		if !r.Alive {
			failed.Results[n] = r
		}
	}
	m.state.PutHealth(i.ID, failed)
}

func (m *Machine) stopProbe(k probeKey) {
	if m.activeProbes[k] {
		delete(m.activeProbes, k)
		m.untrackCheck(k)
		m.batch.Probes = append(m.batch.Probes, Probe{Stop: true, Readiness: k.readiness, Instance: k.instance, Check: k.check})
	}
}

// seedHealth initializes an instance's health results with its last known health, for example from the previous term.
// The next probe replaces these results.
func (m *Machine) seedHealth(i *core.Instance, alive bool) {
	app, ok := m.appFor(i)
	if !ok || len(app.HealthChecks) == 0 || i.Condition != core.Running {
		return
	}

	results := &state.HealthResults{Results: make([]state.HealthResult, len(app.HealthChecks)), Seeded: true}
	for n := range results.Results {
		results.Results[n] = state.HealthResult{Reported: true, Alive: alive}
	}
	m.state.PutHealth(i.ID, results)
}

// seedExecutorHealth restores the results of the executor's health checks from the task's last status. The executor
// reports only changes, so a new leader would otherwise have no results until the health changes.
func (m *Machine) seedExecutorHealth(i *core.Instance) {
	app, ok := m.appFor(i)
	if !ok || len(app.HealthChecks) == 0 {
		return
	}
	status := i.Tasks[0].Status
	if status == nil || status.Healthy == core.HealthUnknown {
		return
	}

	results := &state.HealthResults{Results: make([]state.HealthResult, len(app.HealthChecks)), Seeded: true}
	if old := m.state.Health(i.ID); old != nil {
		copy(results.Results, old.Results)
	}
	for n, hc := range app.HealthChecks {
		if !hc.IsRunByServer() {
			results.Results[n] = state.HealthResult{Reported: true, Alive: status.Healthy == core.Healthy}
		}
	}
	m.state.PutHealth(i.ID, results)
}

// handleHealthReport records the result of a probe. It ignores a result that arrives after the task has stopped
// running.
func (m *Machine) handleHealthReport(r HealthReport) {
	i, ok := m.state.Instance(r.Instance)
	if !ok || i.Condition != core.Running || i.Tasks[0].ID != r.Task {
		return
	}
	app, ok := m.appFor(i)
	if !ok || r.Check >= len(app.HealthChecks) {
		return
	}

	if r.Check == 0 && m.passesEngineCheck(i) {
		r.Outcome = ProbeHealthy
		m.untrackCheck(probeKey{instance: i.ID}) // The result says nothing about the leader's network.
	} else {
		m.trackCheck(i, probeKey{instance: i.ID, check: r.Check}, r.Outcome)
	}

	before := m.availabilityOf(i)
	m.recordHealthResult(i, app, r.Check, r.Outcome, r.Cause)
	m.recordAvailability(i.ID, before)
}

// passesEngineCheck reports whether the engine runs a copy of the instance's first health check, and that copy passes. It
// then overrides the server's probe, which a network policy or a service mesh may block. During a move it does not, because
// the server's probe is the only evidence that callers outside the new engine can reach the instance.
func (m *Machine) passesEngineCheck(i *core.Instance) bool {
	if i.Agent.Engine == core.Mesos {
		return false
	}
	isPassing := i.Healthy == core.Healthy && i.NotReadyStatus() == nil
	if !isPassing || !m.connectionOf(i).connected {
		return false
	}

	d, isDeploying := m.state.DeploymentOf(i.Spec)
	if isDeploying && d.IsMove() && i.Version >= d.Version {
		return false
	}

	app, isApp := m.appFor(i)
	return isApp && app.HasHealthChecks() &&
		!slices.ContainsFunc(app.HealthChecks, func(h core.HealthCheck) bool { return !h.IsRunByServer() })
}

// recordEngineCheck records a success of the engine's copy of a health check, without waiting for the server's probe.
func (m *Machine) recordEngineCheck(i *core.Instance) {
	if m.passesEngineCheck(i) {
		app, _ := m.appFor(i)
		m.recordHealthResult(i, app, 0, ProbeHealthy, "")
	}
}

// recordHealthResult records the result of one health check, publishes the resulting events, and kills the instance if
// the check has failed too often.
func (m *Machine) recordHealthResult(i *core.Instance, app *core.App, check int, outcome ProbeOutcome, cause string) {
	hc := app.HealthChecks[check]
	old := m.state.Health(i.ID)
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
	isInGracePeriod := !hasPassedBefore && m.now < i.ActiveSince.Add(ms(int64(hc.GracePeriodSeconds)*1000))
	healthy := outcome == ProbeHealthy
	switch {
	case healthy:
		result = withSuccess(result, m.now)
	case outcome == ProbeIgnored || isInGracePeriod:
		addsNothing := outcome == ProbeIgnored || previous.GraceCause == cause
		if previous.Reported && addsNothing {
			return
		}
		result = previous // As in Marathon, a first result that is ignored still creates a record, which is empty and not alive.
		result.GraceCause = cause
	default:
		m.publish("failed_health_check_event", i.Spec, core.HealthCheckFailed{AppID: i.Spec, TaskID: i.ID, HealthCheck: hc})
		result = withFailure(result, m.now, cause)
	}
	result.Reported = true
	result.ByEngine = !hc.IsRunByServer()

	results.Results[check] = result
	m.state.PutHealth(i.ID, results)
	if healthy && hc.IsRunByServer() {
		m.trackHealthyTime(i, app, check, previous, result)
	}

	if previous.Alive != result.Alive {
		m.publish("health_status_changed_event", i.Spec,
			core.HealthStatusChanged{AppID: i.Spec, InstanceID: i.ID, Version: i.Version, Alive: result.Alive})
	}
	if health := results.Aggregate(); health != old.Aggregate() {
		if health == core.Healthy && previous.FirstSuccess == 0 && !results.Seeded {
			m.measure(TaskHealthy, i.ActiveSince)
		}
		m.publish("instance_health_changed_event", i.Spec,
			core.InstanceHealthChanged{InstanceID: i.ID, RunSpecID: i.Spec, Healthy: health.Ptr(), RunSpecVersion: i.Version})
		m.markDirty(i.Spec)
	}

	if slices.ContainsFunc(app.HealthChecks, core.HealthCheck.IsRunByServer) {
		m.state.SetLastAlive(i.ID, results.Aggregate() == core.Healthy)
	}

	// The executor kills a task that fails one of its own checks.
	if healthy || !hc.IsRunByServer() {
		return
	}
	hasFailedTooOften := hc.MaxConsecutiveFailures > 0 && result.ConsecutiveFailures > hc.MaxConsecutiveFailures
	if hasFailedTooOften && !m.isFirstCheckInterval(hc) && m.canKillUnhealthy(i, probeKey{instance: i.ID, check: check}, hc, outcome) {
		m.killUnhealthy(i, cmp.Or(previous.LastFailureCause, cause))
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

// isFirstCheckInterval reports whether less than one interval of the check has passed since this server became the
// leader. No instance is killed for failed checks in that period, because the failures may be caused by a problem of
// the new leader.
func (m *Machine) isFirstCheckInterval(hc core.HealthCheck) bool {
	return m.now < m.termStartedAt.Add(ms(int64(hc.IntervalSeconds)*1000))
}

// killUnhealthy kills an instance whose health check has failed too often. The instance is then relaunched.
func (m *Machine) killUnhealthy(i *core.Instance, cause string) {
	if i.IsInherited || m.killQueueOf(i).isPending(i.ID) { // The check of an inherited instance may be outdated.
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
		Timestamp: m.now,
		Version:   i.Version,
	}
	if i.Agent != nil {
		event.Host, event.SlaveID = i.Agent.Host, i.Agent.ID
		failure.Host, failure.SlaveID = i.Agent.Host, i.Agent.ID
	}

	m.publish("unhealthy_instance_kill_event", i.Spec, event)
	m.state.PutFailure(failure)
	m.killToRestart(i, core.KilledUnhealthy)
}

// recordExecutorHealth records the result of the executor's health checks from a status update, if the result has
// changed.
func (m *Machine) recordExecutorHealth(old, updated *core.Instance, taskIndex int, u offers.StatusUpdate) {
	if u.Healthy == core.HealthUnknown || updated.Condition != core.Running {
		return
	}
	if s := old.Tasks[taskIndex].Status; s != nil && s.Healthy == u.Healthy && old.Condition == core.Running {
		return
	}

	app, ok := m.appFor(updated)
	if !ok { // pods have no health results
		return
	}

	outcome := ProbeFailed
	if u.Healthy == core.Healthy {
		outcome = ProbeHealthy
	}
	for n, hc := range app.HealthChecks {
		if !hc.IsRunByServer() {
			m.recordHealthResult(updated, app, n, outcome, u.Message)
		}
	}
}

// publishCheckEvents publishes add_health_check_event for the versions that the current step introduces, and
// remove_health_check_event for the apps that it stops.
func (m *Machine) publishCheckEvents(d *core.Deployment) {
	for _, a := range d.CurrentActions() {
		if a.Kind == core.ActionStop {
			m.publishRemovedChecks(a.Spec)
			continue
		}
		if hasEarlierAction(d, a.Spec) {
			continue
		}

		s, ok := m.state.SpecAt(a.Spec, a.Version)
		if !ok {
			continue
		}
		if app, ok := s.(*core.App); ok {
			for _, hc := range app.HealthChecks {
				m.publish("add_health_check_event", a.Spec,
					core.HealthCheckAdded{AppID: a.Spec, HealthCheck: hc, Version: a.Version})
			}
		}
	}
}

// publishRemovedChecks publishes remove_health_check_event for a removed app, once per check and version. It includes
// the versions whose checks Marathon would still be running. These are the newest version, the versions that have
// instances, and the versions that were replaced since the last periodic task reconciliation.
func (m *Machine) publishRemovedChecks(id core.PathID) {
	versions := m.state.SpecVersions(id)
	if !slices.ContainsFunc(versions, core.RunSpec.HasHealthChecks) {
		return
	}

	inUse := make(map[core.Timestamp]bool)
	for i := range m.state.InstancesOf(id) {
		inUse[i.Version] = true
	}

	reconciledAt := max(m.termStartedAt, m.now.Add(-ms(m.cfg.ReconcileIntervalMs)))
	for n, spec := range versions {
		app, isApp := spec.(*core.App)
		if !isApp {
			continue
		}
		isNewest := n == len(versions)-1
		wasReplacedRecently := !isNewest && versions[n+1].SpecVersion() > reconciledAt
		if isNewest || wasReplacedRecently || inUse[app.Version] {
			for range app.HealthChecks {
				m.publish("remove_health_check_event", id, core.HealthCheckRemoved{AppID: id})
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
