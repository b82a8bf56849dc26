package assess

import (
	"fmt"
	"slices"

	"stadion/marathonapi/types"
)

// The setup steps on which a verdict can depend.
var (
	stepGateway = types.SetupStep{
		Name:   "gateway",
		Action: "Run stadion gateway in the cluster, and as the name server of the Mesos agents.",
	}
	stepDNSForward = types.SetupStep{
		Name:   "dns-forward",
		Action: "Start the servers with --kubernetes_dns_service, or let CoreDNS forward mesos and thisdcos.directory to the gateway.",
	}
	stepVIPNetwork = types.SetupStep{
		Name:   "vip-network",
		Action: "Run stadion gateway --vip_network on every Mesos agent.",
	}
	stepNodeGateways = types.SetupStep{
		Name:   "node-gateways",
		Action: "Run stadion gateway on every Kubernetes node, so that the nodes serve service ports and virtual hosts.",
	}
	stepRoutes = types.SetupStep{
		Name:   "container-routes",
		Action: "Route between the networks of Mesos containers and the pod network.",
	}
	stepPullSecret = types.SetupStep{
		Name:   "pull-secret",
		Action: "Create an image pull Secret, and name it in --kubernetes_image_pull_secrets.",
	}
	stepFetchImage = types.SetupStep{
		Name:   "fetch-image",
		Action: "Start the servers with --kubernetes_image, so that pods can download artifacts.",
	}
)

// setupSteps lists all steps in the order in which reports show them.
var setupSteps = []types.SetupStep{stepGateway, stepDNSForward, stepVIPNetwork, stepNodeGateways,
	stepRoutes, stepPullSecret, stepFetchImage}

// require records setup steps that the verdict depends on. A check calls it when it omits or downgrades a finding on
// the assumption that these steps have been done.
// It omits the steps that are known to be done.
func (in *inspection) require(steps ...types.SetupStep) {
	for _, step := range steps {
		if !in.env.isDone(step) {
			in.steps = append(in.steps, step)
		}
	}
}

// advise requires setup steps, and adds a note about them unless all of them are done.
func (in *inspection) advise(field, reason, remedy string, steps ...types.SetupStep) {
	before := len(in.steps)
	in.require(steps...)
	if len(in.steps) > before {
		in.report(note, field, reason, remedy)
	}
}

// AddGateways records the services that the running gateways report.
func (env *Environment) AddGateways(gateways []*types.GatewayServices) {
	var servesPods, servesTasks bool
	for _, g := range gateways {
		switch {
		case g.DNSDomain == "":
			// Callers cannot use a gateway that serves no names.
		case g.IsInCluster:
			servesPods = true
		default:
			servesTasks = true
			env.Installed.HasVIPs = env.Installed.HasVIPs || g.HasVIPs
		}
	}

	env.HasGateway = servesPods && servesTasks
	env.Installed.HasGateway = env.HasGateway
}

// isDone reports whether the servers' flags or the gateways' reports show that a setup step has been done.
func (env *Environment) isDone(step types.SetupStep) bool {
	switch step {
	case stepGateway:
		return env.Installed.HasGateway
	case stepDNSForward:
		return env.Installed.HasPodDNS
	case stepVIPNetwork:
		return env.Installed.HasVIPs
	case stepPullSecret:
		return env.HasPullSecrets
	case stepFetchImage:
		return env.HasFetchImage
	}
	return false
}

// sortedSteps returns the distinct steps in the order of setupSteps.
func sortedSteps(steps []types.SetupStep) []types.SetupStep {
	return slices.DeleteFunc(slices.Clone(setupSteps), func(s types.SetupStep) bool { return !slices.Contains(steps, s) })
}

// describeSetup returns one line for each setup step that at least one item requires. The line includes the number of
// items that require the step.
func describeSetup(a *types.Assessment) (lines []string) {
	for _, step := range setupSteps {
		count := 0
		for _, item := range a.Items {
			if slices.Contains(item.Requires, step) {
				count++
			}
		}
		if count > 0 {
			lines = append(lines, fmt.Sprintf("%s (required by %d): %s", step.Name, count, step.Action))
		}
	}
	return lines
}
