package explain

import "stadion/core"

// GatewayOutage says why the gateways may not serve the clients of an app or pod. The zero value means that they do.
type GatewayOutage struct {
	// Status is StatusUnhealthy if gateways turn the clients away, and StatusUnknown if that cannot be known.
	Status    core.Status
	Sentences string // they mention no other app
}

// SilentGateways is the outage of a routed app or pod while no registered gateway reports. They may all be down, or may still serve
// their last routes.
var SilentGateways = GatewayOutage{
	Status:    core.StatusUnknown,
	Sentences: "Its requests cannot be observed, because no registered gateway is reporting.",
}

// StatusWithGatewayOutage returns the status of an app or pod, given its status so far.
func StatusWithGatewayOutage(status core.Status, outage GatewayOutage) core.Status {
	if status == core.StatusRunning && outage.Status != "" {
		return outage.Status
	}
	return status
}

// AddGatewayOutage completes an explanation with the outage of its spec.
func (e *Explanation) AddGatewayOutage(outage GatewayOutage) {
	if outage.Status == "" {
		return
	}

	// The problem of an instance or a deployment keeps its diagnosis.
	status := StatusWithGatewayOutage(e.Status, outage)
	if status == e.Status {
		e.Notes = append(e.Notes, outage.Sentences)
		return
	}

	headline := "Its instances are running, but not everything is served."
	if status == core.StatusUnknown {
		headline = "Its instances are running, but may be unreachable for clients."
	}

	e.Status = status
	e.Cause = outage.Sentences
	e.Text = asClause(outage.Sentences)
	e.Diagnosis = &core.Diagnosis{
		Headline:   headline,
		Sentence:   outage.Sentences,
		Advice:     []core.Advice{{Label: "Show cluster", Verb: core.AdviceShowCluster}},
		Reason:     "gateway",
		HasProblem: true,
	}
}
