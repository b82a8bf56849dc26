package reach

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/marathonapi/types"
)

const (
	maxTypoEdits    = 2
	maxComparedVIPs = 500 // for one missing name

	agentRemedy = `unless DC/OS does, run "sudo stadion setup --agent" on each agent`
)

// nameServers returns the gateways that serve DNS to the tasks of the definition.
func (k *check) nameServers() []*types.GatewayServices {
	return slices.DeleteFunc(slices.Clone(k.Gateways), func(g *types.GatewayServices) bool {
		return g.DNSDomain == "" || g.IsInCluster != k.isOnKubernetes()
	})
}

func hasVIPs(g *types.GatewayServices) bool     { return g.HasVIPs }
func hasMesosDNS(g *types.GatewayServices) bool { return g.HasMesosDNS }
func isEmbedded(g *types.GatewayServices) bool  { return g.IsEmbedded }

// checkOwnVIPs reports the VIPs of the definition that have an address instead of a name. A named VIP is checked for its callers,
// because it depends on where they run.
func (k *check) checkOwnVIPs() {
	mayRunDCOS := k.HasMesos && !slices.ContainsFunc(k.Gateways, isEmbedded) && !slices.ContainsFunc(k.Gateways, hasVIPs)
	if mayRunDCOS {
		return
	}

	for _, vip := range discovery.VIPsOf(k.spec) {
		servesVIP := func(g *types.GatewayServices) bool {
			network, err := netip.ParsePrefix(g.VIPNetwork)
			return g.HasVIPs && (err != nil || network.Contains(vip.Addr))
		}
		if vip.Name == "" && !slices.ContainsFunc(k.Gateways, servesVIP) {
			k.report("", fmt.Sprintf("nothing serves the VIP %s:%d", vip.Addr, vip.Port),
				fmt.Sprintf("give it a name, such as /%s:%d", k.spec.SpecID().Name(), vip.Port))
		}
	}
}

// checkMentionedNames reports the names of Mesos-DNS and DC/OS that the definition uses and that its tasks cannot resolve.
func (k *check) checkMentionedNames() {
	if problem, remedy := k.ProblemOfAgents(k.spec); problem != "" {
		k.report("", problem, remedy)
	}

	servers := k.nameServers()
	domain := discovery.DefaultDomain
	if len(servers) > 0 {
		domain = servers[0].DNSDomain
	}

	for _, m := range discovery.FindMentions(k.spec, domain) {
		parsed, _ := discovery.ParseName(m.Name, k.Framework, domain)
		name := parsed.Callee()
		isDoubtful := name == discovery.NoApp && !m.IsHost()
		if isDoubtful || k.checkMemberName(m, name) || !m.IsLiteral() {
			continue
		}

		field, _, _ := strings.Cut(m.Field, ".")
		if obstacle, remedy := k.findObstacle(m.Name, servers); obstacle != "" {
			k.report(field, "the name "+m.Name+" does not resolve, because "+obstacle, remedy)
			continue
		}

		// The name of the framework itself leads to the servers.
		isOfOtherFramework := name == discovery.NoApp && m.Name != k.Framework+"."+domain
		if isOfOtherFramework && !k.HasMesos && !slices.ContainsFunc(servers, hasMesosDNS) {
			k.report(field, "the name "+m.Name+" belongs to Mesos or to another framework, which this cluster does not have", "replace it")
		}

		if name != discovery.NoApp && len(servers) > 0 && !k.isOwnSuspendedMember(name) {
			k.checkDefined(field, name, m)
		}
	}
}

// checkDefined reports a mention whose short name no app has, or whose port its VIP does not have.
func (k *check) checkDefined(field, name string, m discovery.Mention) {
	if !k.HasName(name) {
		reason, remedy := k.describeMissingName(name)
		k.add(Problem{Field: field, MissingName: name,
			Message: "the name " + m.Name + " does not resolve, because " + reason, Remedy: remedy})
		return
	}

	calledPort := m.LiteralPort()
	address := name + ":" + calledPort
	if !discovery.IsVIPCallee(name) || calledPort == "" || k.HasName(address) {
		return
	}

	var ports []string
	for _, vip := range k.VisibleVIPs() {
		if port, isSameName := strings.CutPrefix(vip, name+":"); isSameName {
			ports = append(ports, port)
		}
	}

	remedy := "correct the port"
	if len(ports) > 0 {
		remedy = "use the " + describe("port", ports)
	}
	k.add(Problem{Field: field, MissingName: address, Message: fmt.Sprintf("the VIP %s has no port %s", m.Name, calledPort),
		Remedy: remedy + ", or give a port the VIP " + address})
}

// findSimilarVIP returns the visible VIP of which a name is probably a misspelling, without its slash, or "" if there is none.
func (k *check) findSimilarVIP(name string) string {
	// In a large cluster, only the neighbors in the alphabet are compared.
	vips := k.VisibleVIPs()
	position, _ := slices.BinarySearch(vips, name)
	vips = vips[max(position-maxComparedVIPs/2, 0):min(position+maxComparedVIPs/2, len(vips))]
	if len(vips) == 0 {
		return ""
	}

	names := make([]string, len(vips))
	for n, vip := range vips {
		names[n], _, _ = strings.Cut(vip, ":")
	}

	// Two edits turn any short name into any other.
	nearest, edits := core.NearestName(name, names)
	if edits > min(maxTypoEdits, len(name)/3) {
		return ""
	}
	return strings.TrimPrefix(nearest, discovery.VIPPrefix)
}

func (k *check) describeMissingName(name string) (reason, remedy string) {
	if !discovery.IsVIPCallee(name) {
		return "no app has that name", "deploy the app, or correct the name"
	}

	remedy = "give a port the label VIP_0=" + name + ":PORT"
	if similar := k.findSimilarVIP(name); similar != "" {
		remedy = "use the similar name " + discovery.VIPHost(similar, k.Framework) + ", or " + remedy
	}
	return "no app has that VIP", remedy
}

// findObstacle returns the reason why the tasks of the definition cannot resolve any name like host, with its remedy. It
// returns "" if they can, or if Mesos-DNS may serve them.
func (k *check) findObstacle(host string, servers []*types.GatewayServices) (reason, remedy string) {
	if k.isOnKubernetes() {
		if len(servers) == 0 && !k.HasMesos {
			return "no gateway serves DNS in Kubernetes", "check the chart's value gateway.enabled and the gateway's pods"
		}
		return "", ""
	}

	if len(servers) == 1 && servers[0].IsEmbedded {
		if len(core.Images(k.spec)) == 0 {
			return `"stadion dev" provides it only in containers`, "give the app an image"
		}
		return "", ""
	}

	if !strings.HasSuffix(host, "."+discovery.VIPZone) {
		return "", ""
	}
	if !slices.ContainsFunc(k.Gateways, hasVIPs) {
		return "no gateway serves VIPs", agentRemedy
	}
	return "", ""
}
