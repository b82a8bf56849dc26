package machine

import (
	"stadion/core"
	"stadion/core/state"
	"stadion/leader/observed"
)

// The timing of the probe for an instance's ports.
const (
	portProbeIntervalMs = 500
	portProbeTimeoutMs  = 2000
)

// startPortProbe starts or replaces the probe that waits for a running instance to open its ports.
func (h *healthChecker) startPortProbe(i *core.Instance) {
	ports, reference := observed.AwaitedPorts(&h.state.View, i, h.cfg.RequestedPorts)
	h.probePorts(i, ports, reference)
}

func (h *healthChecker) probePorts(i *core.Instance, ports []observed.AwaitedPort, reference core.TaskID) {
	h.activeProbes[probeKey{instance: i.ID, readiness: true}] = true
	h.batch.Probes = append(h.batch.Probes, Probe{
		Readiness:  true,
		Instance:   i.ID,
		Task:       i.Tasks[0].ID,
		Name:       "ports",
		Protocol:   "TCP",
		Ports:      ports,
		Reference:  reference,
		IntervalMs: portProbeIntervalMs,
		TimeoutMs:  portProbeTimeoutMs,
	})
}

// hasStoppedServing reports whether the reference of a port probe no longer shows which ports are in use.
func (h *healthChecker) hasStoppedServing(task core.TaskID) bool {
	id, _ := task.Instance()
	i, exists := h.state.Instance(id)
	return !exists || !isCurrentTask(i, task) || !observed.IsServing(&h.state.View, i)
}

// hasLostProtection reports whether an instance's version is still wanted, but no longer has a protected release.
func (h *healthChecker) hasLostProtection(i *core.Instance) bool {
	spec, exists := h.state.Spec(i.Spec)
	return exists && spec.SpecVersionInfo().IsUpToDate(i.Version) && !observed.IsGuarded(&h.state.View, i.Spec)
}

// startReadinessProbes starts the readiness checks of a running instance that has not passed them. Unlike in Marathon,
// the checks do not depend on a deployment, because an instance must not serve just because its deployment is gone.
func (h *healthChecker) startReadinessProbes(i *core.Instance, app *core.App) {
	for n, check := range app.ReadinessChecks {
		key := probeKey{instance: i.ID, check: n, readiness: true}
		if i.IsReady || h.activeProbes[key] {
			continue
		}

		h.activeProbes[key] = true
		host, port := readinessTarget(app, i, check.PortName)
		h.batch.Probes = append(h.batch.Probes, Probe{
			Readiness:        true,
			Instance:         i.ID,
			Task:             i.Tasks[0].ID,
			Check:            n,
			Name:             check.Name,
			Protocol:         check.Protocol,
			Host:             host,
			Port:             port,
			Path:             check.Path,
			ReadyStatusCodes: check.HTTPStatusCodesForReady,
			PreserveResponse: check.PreserveLastResponse,
			IntervalMs:       int64(check.IntervalSeconds) * 1000,
			TimeoutMs:        int64(check.TimeoutSeconds) * 1000,
		})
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
func (h *healthChecker) handleReadinessReport(r ReadinessReport) {
	// A result can arrive after its probe was stopped, and must not apply to a later launch of the instance.
	key := probeKey{instance: r.Instance, check: 0, readiness: true}
	i, ok := h.state.Instance(r.Instance)
	if !ok || !h.activeProbes[key] || !isCurrentTask(i, r.Task) {
		return
	}

	// Once the closed ports are known, neither a timeout nor the end of the reference may pass for readiness.
	if len(r.NewlyClosed) > 0 {
		h.probePorts(i, r.NewlyClosed, "")
	} else if r.Reference != "" && h.hasStoppedServing(r.Reference) {
		h.startPortProbe(i)
		return
	}

	// Without a protected release, no deadline would end the wait for a port.
	if i.AwaitsPorts && h.hasLostProtection(i) {
		r.Ready, r.Cause = true, ""
	}

	h.state.SetReadiness(state.Readiness{
		Name:        r.Name,
		Task:        r.Task,
		Instance:    r.Instance,
		Ready:       r.Ready,
		At:          h.now,
		LastStatus:  r.Status,
		ContentType: r.ContentType,
		Body:        r.Body,
		Cause:       r.Cause,
	})
	if !r.Ready {
		return
	}

	h.stopProbe(key)

	// The result is stored with the instance, so that it keeps serving after a failover without another check.
	ready := i.Clone()
	ready.IsReady = true
	ready.AwaitsPorts = false
	h.machine.putInstance(ready)
	h.recordAvailability(i.ID, h.availabilityOf(i))
}
