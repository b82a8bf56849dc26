package machine

import (
	"stadion/core"
	"stadion/core/state"
	"stadion/leader/observed"
)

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
	h.machine.putInstance(ready)
	h.recordAvailability(i.ID, h.availabilityOf(i))
}
