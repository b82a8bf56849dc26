package explain

import "stadion/core"

// StatusWithGatewayOutage returns the status of an app or pod, given its status so far and the reason why gateways turn its clients
// away. That reason is empty if they do not.
func StatusWithGatewayOutage(status core.Status, outage string) core.Status {
	if status == core.StatusRunning && outage != "" {
		return core.StatusUnhealthy
	}
	return status
}

// AddGatewayOutage completes an explanation with the reason why gateways turn the clients of the spec away, which may be empty.
func (e *Explanation) AddGatewayOutage(outage string) {
	if outage == "" {
		return
	}

	// The problem of an instance or a deployment keeps its diagnosis.
	status := StatusWithGatewayOutage(e.Status, outage)
	if status == e.Status {
		e.Notes = append(e.Notes, outage)
		return
	}

	e.Status = status
	e.Cause = outage
	e.Text = asClause(outage)
	e.Diagnosis = &core.Diagnosis{
		Headline:   "Its instances are running, but not everything is served.",
		Sentence:   outage,
		Advice:     []core.Advice{{Label: "Show cluster", Verb: core.AdviceShowCluster}},
		Reason:     "gateway",
		HasProblem: true,
	}
}
