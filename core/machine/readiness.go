package machine

import (
	"slices"

	"stadion/core"
	"stadion/core/observed"
	"stadion/core/state"
	"stadion/deployments"
)

// startReadinessProbes starts the readiness checks of the running instances that count toward an action's target. Older
// instances are not probed, because nothing depends on their results and Marathon's API does not show such results.
// While canaries wait, the replacements of stable instances are probed too.
func (m *Machine) startReadinessProbes(a core.Action, v *deployments.SpecView) {
	app, ok := v.Target.(*core.App)
	if !ok || len(app.ReadinessChecks) == 0 && v.Canary == nil {
		return
	}
	for _, i := range v.Instances {
		isAwaited := a.CountsTowardTarget(v.Target, i) || v.Canary != nil
		if !isAwaited || i.Condition != core.Running || i.Goal != core.GoalRunning || v.Ready(i) {
			continue
		}
		instanceApp, ok := m.appFor(i)
		if !ok {
			continue
		}
		for n, rc := range instanceApp.ReadinessChecks {
			key := probeKey{instance: i.ID, check: n, readiness: true}
			if m.activeProbes[key] {
				continue
			}
			m.activeProbes[key] = true
			host, port := readinessTarget(instanceApp, i, rc.PortName)
			m.b.Probes = append(m.b.Probes, Probe{Readiness: true, Instance: i.ID, Task: i.Tasks[0].ID, Check: n,
				Name: rc.Name, Protocol: rc.Protocol,
				Host: host, Port: port, Path: rc.Path, ReadyStatusCodes: rc.HTTPStatusCodesForReady,
				PreserveResponse: rc.PreserveLastResponse,
				IntervalMs:       int64(rc.IntervalSeconds) * 1000, TimeoutMs: int64(rc.TimeoutSeconds) * 1000})
		}
	}
}

// probeFinishedSpec keeps running the readiness checks of a spec that has finished its action while the step continues.
// Until the step ends, load balancers send no traffic to a task of the current version that has no result.
func (m *Machine) probeFinishedSpec(id core.PathID) {
	if spec, exists := m.st.Spec(id); exists && spec.HasReadinessChecks() {
		a := core.Action{Kind: core.ActionScale, Spec: id, Version: spec.SpecVersion()}
		m.startReadinessProbes(a, m.specView(a, nil))
	}
}

// readinessTarget returns the host and port number for a named port. The port number is 0 if there is no such port.
func readinessTarget(app *core.App, i *core.Instance, name string) (string, int) {
	if n := app.PortIndex(name); n >= 0 {
		return observed.ProbeAddress(app, i, &n, nil)
	}
	return "", 0
}

// handleReadinessReport records the result of a readiness probe. Probing stops at the first ready result.
func (m *Machine) handleReadinessReport(r ReadinessReport) {
	key := probeKey{instance: r.Instance, check: 0, readiness: true}
	i, ok := m.st.Instance(r.Instance)
	if !ok || !m.activeProbes[key] || len(i.Tasks) == 0 || i.Tasks[0].ID != r.Task {
		return
	}
	m.st.SetReadiness(state.Readiness{Name: r.Name, Task: r.Task, Instance: r.Instance, Ready: r.Ready, At: m.now,
		LastStatus: r.Status, ContentType: r.ContentType, Body: r.Body})
	if r.Ready {
		m.stopProbe(key)
		m.markDirty(i.Spec)
	}
	m.markTargetDirty(i.Spec)
}

// stopReadinessProbes stops the readiness checks of a spec when no action needs them anymore. It also discards their
// results, which belong to the action's deployment. The argument ended is the ID of the deployment whose step has ended, or
// empty for a drain.
func (m *Machine) stopReadinessProbes(id core.PathID, ended string) {
	if d, isLocked := m.st.DeploymentOf(id); isLocked && d.ID != ended && m.st.HasFinished(d, id) {
		if _, isCurrent := d.CurrentActionOn(id); isCurrent {
			return // see probeFinishedSpec
		}
	}
	if !slices.ContainsFunc(m.st.SpecVersions(id), core.RunSpec.HasReadinessChecks) {
		return // avoids visiting thousands of instances unnecessarily
	}
	for i := range m.st.InstancesOf(id) {
		m.stopProbe(probeKey{instance: i.ID, check: 0, readiness: true})
		for _, t := range i.Tasks {
			m.st.DropReadiness(t.ID)
		}
	}
}
