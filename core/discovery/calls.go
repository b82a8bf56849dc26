package discovery

import (
	"slices"
	"strconv"
	"strings"

	"stadion/core"
)

// A callee identifies the target of a call. It is the DNS name of an app without its domain, such as "db-shop", the name of a VIP
// after a slash, or one of these values.
const (
	AnyApp = "*"  // a placeholder hides which app is called
	AnyVIP = "/*" // a placeholder hides which VIP is called
	NoApp  = "."  // the name belongs to Mesos or to another framework
)

// VIPPrefix begins each callee that is a VIP.
const VIPPrefix = "/"

// maxSecretHostsBytes limits the result of JoinHosts, which is stored with each instance.
const maxSecretHostsBytes = 1024

// Callee returns the target of the calls to a mentioned name, given the framework's name and the domain of Mesos-DNS.
func (m Mention) Callee(framework, domain string) string {
	name, _ := ParseName(m.Name, framework, domain)
	isIncomplete := m.isIncomplete()

	// A variable can hold the bare zone of the VIPs, from which the program builds their names.
	if strings.HasSuffix(m.Name, VIPZone) && (isIncomplete || name.Kind == VIPName && name.Short == "") {
		return AnyVIP
	}

	if isIncomplete {
		return AnyApp
	}
	return name.Callee()
}

// Callee returns the app or VIP that a complete name refers to, or NoApp.
func (n Name) Callee() string {
	switch {
	case n.Short == "":
		return NoApp
	case n.Kind == VIPName:
		return VIPPrefix + n.Short
	}
	return n.Short
}

// CalledAs returns the callees that can lead to an app or pod, including AnyApp and, if it has a VIP, AnyVIP. A named VIP also
// appears with its port, as in "/db:5432". The names of members are included.
func CalledAs(spec core.RunSpec) (callees []string) {
	for _, spelling := range Spellings(spec.SpecID().Hostname()) {
		callees = append(callees, WithMemberNames(spec, spelling)...)
	}
	callees = append(callees, AnyApp)

	for _, vip := range VIPsOf(spec) {
		callees = append(callees, AnyVIP)
		if vip.Name == "" {
			continue
		}
		for _, name := range WithMemberNames(spec, vip.Name) {
			callees = append(callees, VIPPrefix+name, VIPPrefix+name+":"+strconv.Itoa(int(vip.Port)))
		}
	}
	return callees
}

// isIncomplete reports whether a shell or a program supplies the beginning of the name.
func (m Mention) isIncomplete() bool {
	isSuffix := strings.HasPrefix(m.Name, ".") && m.Variable != "no_proxy" // That variable lists zones, and calls nothing.
	return isSuffix || m.followsPlaceholder() || strings.HasSuffix(m.Before, "$")
}

// IsVIPCallee reports whether a result of Mention.Callee is a VIP.
func IsVIPCallee(callee string) bool { return strings.HasPrefix(callee, VIPPrefix) }

// JoinHosts returns the names of Mesos-DNS and DC/OS in a text such as a secret, separated by spaces. The result contains nothing
// else of the text. If it would be long, it consists of incomplete names that stand for all apps and VIPs.
func JoinHosts(text string) string {
	var hosts []string
	for _, m := range (Setting{Value: text}).Mentions(DefaultDomain) {
		if m.isIncomplete() {
			m.Name = "." + strings.TrimLeft(m.Name, ".")
		}
		hosts = append(hosts, m.Name)
	}

	slices.Sort(hosts)
	joined := strings.Join(slices.Compact(hosts), " ")
	if len(joined) > maxSecretHostsBytes {
		return ".any." + DefaultDomain + " .any." + VIPZone
	}
	return joined
}
