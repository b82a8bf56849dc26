package assess

import (
	"fmt"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/core/format"
	"stadion/core/lazyregexp"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/types"
	"stadion/offers"
)

const installGateway = `Install the gateway on both engines, as described under "Migrate from Mesos to Kubernetes" in the manual.`

// checkNames returns a check that examines the DNS names of the given kinds that the subject calls. Pods can resolve
// such a name only if the cluster's DNS forwards the name's zone.
func checkNames(kinds ...nameKind) func(*inspection) {
	return func(in *inspection) {
		for _, r := range in.references {
			if !slices.Contains(kinds, r.kind) {
				continue
			}

			isServed, remedy := in.env.HasGateway, installGateway
			if r.kind == consulName {
				isServed, remedy = false, "Forward the zone consul from the cluster's DNS to Consul."
			}
			isResolved, isChecked := in.env.Zones[r.zone]
			if isServed {
				in.require(stepsToResolve(isResolved)...)
			}

			forward := fmt.Sprintf("Forward the zone %s in the configuration of the cluster's DNS.", r.zone)
			name := r.displayName()
			switch {
			case r.kind == vipName && in.parameter("dns") != "":
				in.report(attention, r.Field, fmt.Sprintf("Only the cluster's DNS gives pods a usable address for %s, but the "+
					"Docker parameter dns replaces it.", name), "Remove the parameter.")
			case isChecked && !isResolved && isServed:
				in.report(attention, r.Field, fmt.Sprintf("The cluster's DNS does not resolve %s.", name), forward)
			case isChecked && !isResolved:
				in.report(attention, r.Field, fmt.Sprintf("The cluster's DNS does not resolve %s.", name), remedy)
			case isServed && isChecked:
				// The name is served and is known to resolve.
			case isServed:
				in.advise(r.Field, fmt.Sprintf("The program uses %s, which pods resolve through the cluster's DNS.", name),
					forward, stepsToResolve(false)...)
			case isResolved && r.kind != vipName:
				// A name that resolves needs no finding, unless it is a VIP, whose address works only on a Mesos agent.
			default:
				in.report(attention, r.Field, fmt.Sprintf("The program uses %s, which pods cannot resolve.", name), remedy)
			}
		}
	}
}

// stepsToResolve returns the setup steps after which pods can use the gateway's names. isForwarded is set if the cluster's
// DNS is known to resolve the zone already.
func stepsToResolve(isForwarded bool) []types.SetupStep {
	if isForwarded {
		return []types.SetupStep{stepGateway}
	}
	return []types.SetupStep{stepGateway, stepDNSForward}
}

func checkWeaveNames(in *inspection) {
	const remedy = "Declare the ports of the services, and call them by their Mesos-DNS names or VIPs."
	for _, r := range in.references {
		if r.kind == weaveName {
			in.report(attention, r.Field, fmt.Sprintf("%s is a name in Weave's DNS, which pods neither join nor query.",
				r.displayName()), remedy)
		}
	}

	// Weave attaches every container on the bridge, and images call their neighbors by short names.
	group := in.entry.Path.Parent().TopLevel()
	isOnBridge := in.isDocker && !in.isHostNetwork
	groupUsesWeave := group != core.Root && in.graph.weaveGroups[group]
	if len(in.findings) == 0 && isOnBridge && groupUsesWeave {
		in.report(attention, "", "Other containers of its group have names in Weave's DNS, so its image probably calls them "+
			"there. Pods neither join nor query Weave.", remedy)
	}
}

// checkShortNames reports host names that only the agent's search domains or its /etc/hosts can resolve.
func checkShortNames(in *inspection) {
	if in.parameter("dns-search") != "" {
		return // Pods get the same search domains.
	}

	for _, t := range in.texts {
		for w := range t.Words() {
			if isShortHost(w) && !in.hasHostAlias(w.Name) && !strings.EqualFold(in.parameter("hostname"), w.Name) {
				in.report(attention, t.Field, "The program uses a host name without a domain. The agent's search domains or "+
					"its /etc/hosts resolve that name, and pods have neither.",
					"Use the full name, or add the Docker parameter dns-search or add-host.")
			}
		}
	}
}

func checkDCOSHosts(in *inspection) {
	for _, r := range in.references {
		if r.kind == dcosHost {
			in.report(attention, r.Field, fmt.Sprintf("The name %s belongs to the machines of DC/OS. The gateway does not serve "+
				"it, and the machines will be switched off after the migration.", r.displayName()),
				"Call the service by a name that does not depend on DC/OS and that pods can resolve.")
		}
	}
}

// customMesosDomain matches the name of an app on a Mesos-DNS server with a domain such as mesos.example.com.
var customMesosDomain = lazyregexp.New(`(?i)(^|\.)marathon\.(slave\.)?mesos\.[a-z]`)

func checkForeignNames(in *inspection) {
	for _, t := range in.texts {
		if customMesosDomain.MatchString(t.Value) {
			in.report(attention, t.Field, "The program uses a Mesos-DNS name with a custom domain, which the "+
				"gateway does not serve.", "Use the name that ends in marathon.mesos.")
		}
	}

	for _, r := range in.references {
		if r.kind == foreignName {
			in.report(attention, r.Field, fmt.Sprintf("%s does not belong to the framework %s, so the gateway does not "+
				"serve it to pods.", r.displayName(), in.env.Framework),
				"Give that service a name that pods can resolve, and use the new name in the definition.")
		}
	}
}

// agentRegistry matches an image whose registry is reached on the agent itself.
var agentRegistry = lazyregexp.New(`^(localhost|127\.[\d.]+|\[::1\]|` + bridgeGateway + `)(:\d+)?/`)

func checkRegistryNames(in *inspection) {
	for _, image := range in.images {
		if registry := agentRegistry.FindString(image.Value); registry != "" {
			in.report(attention, image.Field, fmt.Sprintf("The registry %s is an address of the Mesos agent itself.",
				strings.TrimSuffix(registry, "/")), "Serve the registry at that address on every node, or use its DNS name.")
		}
	}

	for _, r := range findReferences(in.images, in.env.Framework) {
		in.report(attention, r.Field, fmt.Sprintf("The registry is %s. Nodes pull images without using the cluster's DNS.",
			r.displayName()), "Make the nodes' own resolver serve this name, or use another name for the registry.")
	}
}

// describeEntries formats the IDs of entries as a list for use in a sentence. It does not reveal the IDs of hidden
// entries.
func describeEntries(entries []*entry) string {
	ids := visibleIDs(entries)
	if slices.ContainsFunc(entries, func(e *entry) bool { return e.IsHidden }) {
		ids = append(ids, "apps that you may not view")
	}
	return format.List(ids, maxListed)
}

// describeCallers returns a sentence that lists the definitions that call the subject through names of the given kinds.
// It returns "" if there are no such callers.
func (in *inspection) describeCallers(kinds ...nameKind) string {
	var callers []*entry
	for _, kind := range kinds {
		callers = append(callers, in.entry.callersByKind[kind]...)
	}
	if len(callers) == 0 {
		return ""
	}
	return " It is called by " + describeEntries(callers) + "."
}

// hasOwnNameAsVirtualHost reports whether a load balancer serves the app under the app's own DNS name. That name leads
// to the machines of the app, so the load balancer must run there.
func (in *inspection) hasOwnNameAsVirtualHost() bool {
	var hosts []setting
	for _, e := range routing.AllEntrances(routing.StateWithoutTasks(in.spec)) {
		for _, route := range e.Routes {
			hosts = append(hosts, setting{Value: route.Host})
		}
	}
	return slices.ContainsFunc(findReferences(hosts, in.env.Framework), func(r reference) bool {
		return slices.Contains(in.graph.byAddress[r.target], in.entry)
	})
}

func checkCallers(in *inspection) {
	callers := in.describeCallers(mesosName)
	steps := []types.SetupStep{stepGateway}
	if in.hasOwnNameAsVirtualHost() {
		callers += " The name is also its virtual host."
		steps = append(steps, stepNodeGateways)
	}

	if callers == "" {
		return
	}

	if in.env.HasGateway {
		in.advise("id", "Its DNS name will resolve to a node."+callers,
			"If callers use a service port with this name, make sure that a gateway runs on every node.", steps...)
	} else {
		in.report(attention, "id", "Its DNS name stops resolving when it leaves Mesos."+callers, installGateway)
	}
}

func checkVIPs(in *inspection) {
	const useName = "Give the VIP a name of its own, such as /NAME:PORT, and change the callers."
	for _, vip := range in.vips {
		target := vipAddressOf(vip.Value)
		callers := in.describeCallers(vipName, vipAddress)
		service := in.spec.SpecLabels()["STADION_SERVICE"]
		_, err := discovery.ParseVIP(vip.Value)

		switch {
		case !in.env.HasGateway:
			in.report(attention, vip.Field, fmt.Sprintf("The VIP %s loses its backends when they leave Mesos.%s", vip.Value,
				callers), installGateway)
		case err != nil || !strings.Contains(vip.Field, ".labels."+discovery.VIPLabelPrefix):
			in.report(attention, vip.Field, "The gateway cannot read this VIP label."+callers, "Write it as VIP_0: /NAME:PORT.")
		case target.kind == vipAddress:
			in.report(attention, vip.Field, fmt.Sprintf("Pods cannot use the VIP %s, because it is an IP address.%s",
				vip.Value, callers), useName)
		case in.graph.hasConflictingPorts(target):
			in.report(attention, vip.Field, fmt.Sprintf("Pods cannot use the VIP %s, because apps with different ports "+
				"share its name.%s", vip.Value, callers), useName)
		case service == "none" || service == "headless":
			in.report(attention, vip.Field, fmt.Sprintf("Pods cannot use the VIP %s, because the app has no cluster IP.%s",
				vip.Value, callers), "Remove the label STADION_SERVICE.")
		case isPortNumberTaken(in.spec, vip.Value):
			in.report(attention, vip.Field, fmt.Sprintf("Pods cannot use the VIP %s, because the VIP of an earlier port has "+
				"the same port number.%s", vip.Value, callers), "Give the VIP another port number, and change the callers.")
		default:
			in.advise(vip.Field, fmt.Sprintf("The gateway serves the VIP %s on both engines.%s", vip.Value, callers),
				"Make sure that the gateways on the agents run with --vip_network.", stepGateway, stepDNSForward, stepVIPNetwork)
		}
	}

	if in.env.HasGateway {
		checkCalledVIPs(in)
	}

	for _, r := range in.references {
		if r.kind == vipAddress {
			in.report(attention, r.Field, fmt.Sprintf("The program calls the VIP %s, but pods cannot use a VIP that is an "+
				"IP address.", r.host), useName)
		}
	}
}

// isPortNumberTaken reports whether the port number in a VIP label already belongs to another port of the spec's
// Kubernetes Service. All VIPs of a spec share one cluster IP. If several ports of the spec have VIPs with the same
// port number, only the first of these ports gets that number.
func isPortNumberTaken(spec core.RunSpec, label string) bool {
	vip, err := discovery.ParseVIP(label)
	var taken []string // protocols for which an earlier port already uses the port number
	for _, port := range offers.DeclaredPorts(spec) {
		vips := discovery.ParseVIPs(port.Labels)
		if err == nil && slices.Contains(vips, vip) {
			return slices.ContainsFunc(port.Protocols, func(protocol string) bool { return slices.Contains(taken, protocol) })
		}
		if slices.ContainsFunc(vips, func(other discovery.VIP) bool { return other.Port == vip.Port }) {
			taken = append(taken, port.Protocols...)
		}
	}
	return false
}

// checkCalledVIPs reports each named VIP that the subject calls and that a pod cannot use even with the gateway.
func checkCalledVIPs(in *inspection) {
	for _, r := range in.references {
		isUnusable := func(e *entry) bool {
			return slices.Contains([]string{"none", "headless"}, e.Specs[0].SpecLabels()["STADION_SERVICE"]) ||
				slices.ContainsFunc(e.subjects[0].vips, func(vip setting) bool {
					return vipAddressOf(vip.Value) == r.target && isPortNumberTaken(e.Specs[0], vip.Value)
				})
		}
		if r.kind == vipName && (in.graph.hasConflictingPorts(r.target) || slices.ContainsFunc(r.callees, isUnusable)) {
			in.report(attention, r.Field, fmt.Sprintf("Pods cannot use the VIP %s of %s.", r.host, describeEntries(r.callees)),
				"Resolve the finding about this VIP in the app that defines it.")
		}
	}
}

// hasConflictingPorts reports whether apps with different sets of VIP ports share the name of a VIP.
func (g *graph) hasConflictingPorts(vip address) bool {
	var portSets []string
	for _, e := range g.byAddress[vip] {
		var ports []string
		for _, label := range e.subjects[0].vips {
			if vipAddressOf(label.Value) == vip {
				ports = append(ports, label.Value[strings.LastIndexByte(label.Value, ':')+1:])
			}
		}
		portSets = append(portSets, strings.Join(sortedSet(ports), ","))
	}
	return len(sortedSet(portSets)) > 1
}

// checkContainerAddresses reports connections to a container's own IP address. The other engine cannot reach such an
// address unless there is a route between the container networks.
func checkContainerAddresses(in *inspection) {
	report := func(field, reason string) {
		if in.env.IsRouted {
			in.require(stepRoutes)
			return
		}
		in.report(attention, field, reason,
			"Route the container networks between the engines, or publish host ports and have the callers use them.")
	}

	registration, _, _ := in.consulRegistration()
	callers := in.describeCallers(mesosName, vipName, consulName)
	mayBeCalled := registration != "" || callers != ""
	isCutOffByBaseline := in.env.IsBaseline && !in.env.IsRouted
	switch {
	case in.entry.Kind == KindJob:
	// A job has no callers.
	case isCutOffByBaseline && (mayBeCalled || in.loadBalancerLabel() != ""):
		in.report(attention, "", "The Pod Security level baseline forbids host ports, so load balancers and callers on Mesos "+
			"would have to reach its pod address."+callers, "Route the pod network to them, and then move it with --anyway.")
	case in.isOverlay:
		report("networks", "It leaves its container network and gets a pod address, which callers on Mesos "+
			"may not be able to reach."+callers)
	case !in.hasHostPorts() && mayBeCalled:
		report("container.portMappings", "It has no host port, so callers on Mesos would have to reach its "+
			"pod address."+callers)
	}

	for _, r := range in.references {
		needsRoute := func(e *entry) bool {
			s := e.subjects[0]
			resolvesToOverlay := r.kind != vipName && s.isOverlay
			return e != in.entry && (resolvesToOverlay || !s.hasHostPorts())
		}
		if r.kind != weaveName && (slices.ContainsFunc(r.callees, needsRoute) || strings.Contains(r.host, ".containerip.")) {
			report(r.Field, fmt.Sprintf("%s resolves to the address of a container, which a pod may not be "+
				"able to reach.", r.displayName()))
		}
	}
}

// checkContainerPorts reports calls that combine an app's DNS name with its container port, where the app uses bridge
// networking. Such a call works only if the name resolves to the container. After a move, the name of a pod with host
// ports resolves to the pod's node instead.
//
// For the same reason, a call that combines the name with a service port requires a gateway on the nodes.
func checkContainerPorts(in *inspection) {
	const remedy = "Call the service through a VIP or a fixed host port, or look up its port in the SRV record."
	for _, r := range in.references {
		for _, callee := range r.callees {
			if port := r.containerPortOf(callee); port != 0 {
				in.report(attention, r.Field, fmt.Sprintf("The program calls %s at the container port %d, but the name will "+
					"resolve to a node, where the port is different.", r.host, port), remedy)
			}
		}
	}

	isProxied := func(r reference) bool {
		return slices.Contains(r.callees, in.entry) && r.isProxiedTo(in.entry)
	}
	usesContainerPort := func(r reference) bool {
		return slices.Contains(r.callees, in.entry) && r.containerPortOf(in.entry) != 0
	}
	for _, caller := range slices.Concat(in.entry.callersByKind[mesosName], in.entry.callersByKind[consulName]) {
		for _, s := range caller.subjects {
			if in.env.HasGateway && slices.ContainsFunc(s.references, isProxied) {
				in.require(stepNodeGateways)
			}
			if slices.ContainsFunc(s.references, usesContainerPort) {
				in.report(attention, "container.portMappings", "Its name will resolve to a node, but callers use the name "+
					"with a container port.", remedy)
				return
			}
		}
	}
}

// containerPortOf returns the port that follows the name in the reference, if the callee listens on that port only
// inside its container. Otherwise, it returns 0.
func (r *reference) containerPortOf(callee *entry) int {
	app, isApp := callee.Specs[0].(*core.App)
	if !isApp || app.Container == nil {
		return 0
	}

	s := callee.subjects[0]
	isOnBridge := !s.isOverlay && !s.isHostNetwork
	resolvesToNode := r.target.kind == mesosName || r.target.kind == consulName
	if !isOnBridge || !resolvesToNode {
		return 0
	}

	port := r.port
	if slices.Contains(core.HostPorts(app), port) || r.isProxiedTo(callee) ||
		!slices.ContainsFunc(app.Container.PortMappings, func(m core.PortMapping) bool { return m.ContainerPort == port }) {
		return 0
	}
	return port
}

// isProxiedTo reports whether the call reaches the callee through a load balancer on the callee's agent. Such a load
// balancer listens on the service ports, and serves virtual hosts on ports 80 and 443.
func (r *reference) isProxiedTo(callee *entry) bool {
	app, isApp := callee.Specs[0].(*core.App)
	if !isApp {
		return false
	}

	port := r.port
	if port != 0 && slices.Contains(core.HostPorts(app), port) {
		return false
	}

	mayBeWebPort := port == 0 || port == 80 || port == 443
	isCalledHost := func(route routing.Match) bool { return mayBeWebPort && (route.Host == r.host || route.Host == "") }
	isCalledPort := func(p routing.ServicePort) bool { return int(p.Port) == port }
	return slices.ContainsFunc(routing.AllEntrances(routing.StateWithoutTasks(app)), func(e routing.Entrance) bool {
		return slices.ContainsFunc(e.Routes, isCalledHost) || slices.ContainsFunc(e.ServicePorts, isCalledPort)
	})
}

func checkRegistrator(in *inspection) {
	if in.entry.Kind == KindJob {
		return
	}

	field, _, _ := in.consulRegistration()
	callers := in.describeCallers(consulName)
	_, hasLabel := in.spec.SpecLabels()["consul"]
	switch {
	case hasLabel:
		in.report(attention, "labels.consul", "The app is registered in Consul, but mesos-consul does not see pods."+callers,
			"Register it with marathon-consul, which reads the API and works on both engines.")
	case field == "" && callers == "":
		return
	case in.isDocker:
		in.report(attention, field, "Registrator watches Docker, so the app disappears from Consul when it moves."+callers,
			"Register its pods with Consul's own tools for Kubernetes, such as the catalog sync of consul-k8s.")
	default:
		in.report(attention, field, "It appears to be in Consul, and Stadion does not register pods there."+callers,
			"Check that the program that registers it also works for pods.")
	}
}

func checkAdminRouter(in *inspection) {
	const label = "DCOS_SERVICE_NAME"
	if name, isSet := in.spec.SpecLabels()[label]; isSet {
		in.report(attention, "labels."+label, fmt.Sprintf("Users reach it through the DC/OS admin router at /service/%s, "+
			"which will be switched off with DC/OS.", name),
			"Publish it with HAPROXY_0_VHOST through the gateway, and add authentication, which the admin router provided.")
	}
}
