package assess

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/core/format"
	"stadion/core/lazyregexp"
	"stadion/marathonapi/types"
	"stadion/offers"
)

// check finds one kind of problem that a move to Kubernetes can cause.
type check struct {
	name        string
	run         func(*inspection)
	needsNoSpec bool // also applies to a definition that could not be decoded
}

// checks lists all checks. Findings of the same severity appear in this order.
var checks = []check{
	{name: "invalid-definition", run: checkValidity, needsNoSpec: true},
	{name: "unsupported", run: checkTranslation},
	{name: "rejected-by-cluster", run: checkRejection},
	{name: "persistent-volume", run: checkPersistentVolumes},

	{name: "mesos-api", run: checkMesosAPI},
	{name: "docker-socket", run: checkDockerSocket},
	{name: "docker-watcher", run: checkDockerWatchers},
	{name: "docker-bridge", run: checkDockerBridge},
	{name: "host-path", run: checkHostPaths},
	{name: "no-image", run: checkImages},
	{name: "local-service", run: checkLocalServices},
	{name: "agent-address", run: checkAgentAddress},
	{name: "log-driver", run: checkLogDriver},

	{name: "mesos-dns-name", run: checkNames(mesosName)},
	{name: "dcos-name", run: checkNames(dcosName, vipName)},
	{name: "dcos-host", run: checkDCOSHosts},
	{name: "consul-name", run: checkNames(consulName)},
	{name: "weave-name", run: checkWeaveNames},
	{name: "short-name", run: checkShortNames},
	{name: "other-framework", run: checkForeignNames},
	{name: "registry-name", run: checkRegistryNames},
	{name: "called-by-name", run: checkCallers},
	{name: "vip", run: checkVIPs},
	{name: "container-address", run: checkContainerAddresses},
	{name: "container-port", run: checkContainerPorts},
	{name: "registrator", run: checkRegistrator},
	{name: "admin-router", run: checkAdminRouter},

	{name: "reserved-role", run: checkRoles},
	{name: "constraint", run: checkConstraints},
	{name: "resources", run: checkResources},
	{name: "secret", run: checkSecrets},
	{name: "external-volume", run: checkExternalVolumes},
	{name: "registry-login", run: checkRegistryLogin},

	{name: "duplicate-id", run: checkDuplicates, needsNoSpec: true},
	{name: "dropped-setting", run: checkDroppedSettings},
	{name: "ephemeral-data", run: checkEphemeralData},
	{name: "interruption", run: checkInterruption},
	{name: "no-health-check", run: checkHealthChecks},
	{name: "fixed-host-port", run: checkFixedHostPorts},
	{name: "load-balancer", run: checkLoadBalancerLabels},
	{name: "fetch", run: checkArtifacts},
}

const (
	note      = types.SeverityNote
	attention = types.SeverityAttention
	blocker   = types.SeverityBlocker

	maxListed = 5 // the number of IDs or names that one sentence lists
)

// inspection holds the inputs and the findings of one check on one subject.
type inspection struct {
	*subject
	entry    *entry
	env      *Environment
	graph    *graph
	findings []types.Finding
	steps    []types.SetupStep
}

func (in *inspection) report(severity types.Severity, field, reason, remedy string, commands ...string) {
	in.findings = append(in.findings,
		types.Finding{Severity: severity, Field: field, Reason: reason, Remedy: remedy, Commands: commands})
}

// redactLimitations returns a copy of a list without credentials.
func (in *inspection) redactLimitations(list offers.Limitations) (redacted offers.Limitations) {
	for _, l := range list {
		l.Reason, l.Remedy = in.redactMessage(l.Reason), in.redactMessage(l.Remedy)
		redacted = append(redacted, l)
	}
	return redacted
}

func checkValidity(in *inspection) {
	if reason := in.entry.Invalid; reason != "" {
		in.report(blocker, "", format.Sentence(in.redactMessage(reason)),
			`Correct the definition. "stadion validate FILE" shows the details.`)
	}
	if rules := in.entry.Violations; rules != "" {
		in.report(attention, "", "The definition violates a validation rule. "+format.Sentence(in.redactMessage(rules)),
			"Correct the definition, because Stadion may reject the next change to it.")
	}
}

func checkTranslation(in *inspection) {
	for _, l := range in.redactLimitations(in.unsupported) {
		remedy := cmp.Or(l.Remedy, "change the definition, or keep it on Mesos")

		// The reason often starts with a name from the definition, so it is not capitalized.
		in.report(blocker, l.Field, l.Reason+".", format.Sentence(remedy))
	}
}

// harmlessSetting matches the fields whose dropped or changed setting cannot break a program. All other warnings of the
// translation need attention, including those that are added later.
var harmlessSetting = lazyregexp.New(`^check$|\.(attach|blkio-weight|cgroup-parent|cpu-shares|detach|expose|health-.*|` +
	`label|label-file|memory-reservation|memory-swappiness|name|no-healthcheck|quiet|restart|rm|sig-proxy|stop-timeout)$`)

func checkDroppedSettings(in *inspection) {
	for _, l := range in.redactLimitations(in.dropped) {
		// Other checks report log drivers and registry logins.
		if strings.Contains(l.Field, ".log-") || l.Kind == offers.UnusedRegistryLogin {
			continue
		}

		severity := attention
		if harmlessSetting.MatchString(l.Field) || l.Kind == offers.IgnoredByDockerToo {
			severity = note
		}
		in.report(severity, l.Field, "Kubernetes differs from Mesos: "+l.Reason+".",
			"Check that the app does not rely on this setting.")
	}
}

func checkRejection(in *inspection) {
	if reason := in.entry.Rejection; reason != "" {
		in.report(blocker, "", format.Sentence(in.redactMessage(reason)),
			"Change the definition, or the quota or policy of the namespace.")
	}
}

func checkPersistentVolumes(in *inspection) {
	if in.entry.HasNoData {
		return
	}

	field := "container.volumes"
	if in.spec.IsPod() {
		field = "volumes"
	}

	for _, volume := range core.PersistentVolumes(in.spec) {
		in.report(attention, field, fmt.Sprintf("The data of the persistent volume %s stays on its Mesos agent.", volume.Name),
			"Stop the app and run stadion volume move. See \"Move a stateful app to Kubernetes\" in the manual.")
	}
}

func checkDuplicates(in *inspection) {
	if count := len(in.graph.byID[in.entry.ID]); count > 1 {
		in.report(note, "id", fmt.Sprintf("%d definitions have this ID. Each has its own verdict.", count),
			"Assess only the definition that is deployed.")
	}
}

func checkInterruption(in *inspection) {
	if in.entry.Kind == KindJob || in.spec.IsResident() || !core.StopsBeforeMoving(in.spec) {
		return
	}

	advice := "Move it in a maintenance window, or raise maximumOverCapacity."
	if len(core.SingleWriterVolumes(in.spec)) > 0 {
		advice = "Move it in a maintenance window, because its external volume allows only one writer."
	}
	in.report(note, "upgradeStrategy", "The old instance stops before the new one starts, so the move interrupts the service.", advice)
}

func checkHealthChecks(in *inspection) {
	if in.entry.Kind != KindJob && !in.spec.HasHealthChecks() {
		in.report(note, "healthChecks", "Without a health check, a move can detect only instances that exit.",
			"Add a health check, or test the service after the move.")
	}
}

// kubernetesPorts lists the ports of the kubelet and of kube-proxy.
var kubernetesPorts = []int{10248, 10249, 10250, 10256}

func checkFixedHostPorts(in *inspection) {
	var ports []string
	for _, port := range core.HostPorts(in.spec) {
		if port > 0 {
			ports = append(ports, fmt.Sprint(port))
		}
		if slices.Contains(kubernetesPorts, port) {
			in.report(attention, "", fmt.Sprintf("Kubernetes itself listens on the host port %d.", port), "Use another port.")
		}
		if port == 80 || port == 443 {
			in.report(attention, "", "It serves the web port of its agent. Outside clients still go to that agent, and an "+
				"ingress controller or the gateway often holds the port on the nodes.",
				"Keep the port free on the nodes, and point the DNS records or the load balancer at them.")
		}
	}

	nodes := len(in.usableNodes())
	if len(ports) > 0 && nodes > 0 && in.spec.InstanceCount() > nodes {
		in.report(attention, "instances", fmt.Sprintf("A fixed host port allows one instance per node, so only %d of %d "+
			"instances fit.", nodes, in.spec.InstanceCount()), "Add nodes, or use a dynamic host port.")
	}
	if len(ports) > 0 {
		in.report(note, "", fmt.Sprintf("The fixed host ports (%s) move to the address of a node.",
			format.List(ports, maxListed)),
			"Update callers and firewall rules that use the address of an agent.")
	}
}

// loadBalancerLabel returns the first label that publishes the subject through a load balancer, or "".
func (in *inspection) loadBalancerLabel() string {
	return discovery.FirstRoutingLabel(in.spec.SpecLabels())
}

func checkLoadBalancerLabels(in *inspection) {
	if key := in.loadBalancerLabel(); key != "" {
		in.report(note, "labels."+key, "A load balancer routes to this service. It finds the new instances through "+
			"the API.", "Make sure that the load balancer can reach the host ports of the nodes.")
	}
}

func checkArtifacts(in *inspection) {
	if len(in.artifacts) > 0 {
		in.require(stepFetchImage)
		in.report(note, in.artifacts[0].Field, "An init container downloads the artifacts.",
			"Make sure that pods can reach the URLs.")
	}
}

func isAttention(f types.Finding) bool { return f.Severity == attention }

// containsAny reports whether a text contains any of the substrings. The checks use it to spare most texts a slow pattern, so every
// match of that pattern must contain one of the substrings.
func containsAny(text string, substrings ...string) bool {
	return slices.ContainsFunc(substrings, func(s string) bool { return strings.Contains(text, s) })
}
