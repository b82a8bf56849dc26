package reach

import (
	"fmt"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/discovery"
)

// checkMemberName reports a mention of a member's name that does not work, and returns whether it has done so. The short argument is the
// name of an app or VIP, as discovery.Name.Callee returns it.
func (k *check) checkMemberName(m discovery.Mention, short string) bool {
	member, name := discovery.CutMember(strings.TrimPrefix(short, discovery.VIPPrefix))
	isVIP := discovery.IsVIPCallee(short)
	shared := name
	if isVIP {
		shared = discovery.VIPPrefix + name
	}

	isLiteral := member != 0 && m.IsLiteral() && k.HasName(short) && k.HasName(shared)
	hasPlaceholder := strings.HasSuffix(m.Before, strings.ToLower(core.MemberPlaceholder)) && strings.HasPrefix(m.Name, ".")
	if !isLiteral && !hasPlaceholder {
		return false
	}

	field, _, _ := strings.Cut(m.Field, ".")
	if k.isOnKubernetes() {
		return isVIP && k.checkMemberPort(field, name, m.LiteralPort())
	}

	isServed := len(k.nameServers()) > 0
	if isVIP {
		isServed = slices.ContainsFunc(k.Gateways, hasVIPs) || slices.ContainsFunc(k.Gateways, isEmbedded)
	}
	if !isServed {
		k.report(field, "the names of the members of "+name+" do not resolve, because only Stadion's gateway serves them, and "+
			"neither Mesos-DNS nor DC/OS does", `run "sudo stadion setup --agent" on each agent`)
	}
	return !isServed
}

// isOwnSuspendedMember reports whether a short name is that of a member of the definition, which has no instances. Such a name returns
// before the app's next task starts.
func (k *check) isOwnSuspendedMember(short string) bool {
	if !core.HasMembers(k.spec) || k.spec.InstanceCount() > 0 {
		return false
	}

	member, name := discovery.CutMember(strings.TrimPrefix(short, discovery.VIPPrefix))
	if discovery.IsVIPCallee(short) {
		name = discovery.VIPPrefix + name
	}
	return member != 0 && slices.Contains(discovery.CalledAs(k.spec), name)
}

// checkMemberPort reports a call to a port of the definition's own members on which their pods do not listen.
func (k *check) checkMemberPort(field, name, calledPort string) bool {
	if k.state == nil || !core.HasMembers(k.spec) {
		return false
	}

	for _, port := range k.state.Definition.Ports {
		for _, vip := range discovery.ParseVIPs(port.Labels) {
			isCalled := vip.Name == name && fmt.Sprint(vip.Port) == calledPort
			if isCalled && port.ContainerPort != 0 && port.ContainerPort != vip.Port {
				message := fmt.Sprintf("the members of %s do not accept connections on port %d, because on Kubernetes a member's "+
					"name leads directly to its pod", name, vip.Port)
				k.report(field, message, fmt.Sprintf("give the VIP the container port %d", port.ContainerPort))
				return true
			}
		}
	}
	return false
}
