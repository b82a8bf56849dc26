package discovery

import (
	"cmp"
	"strings"

	"stadion/core/lazyregexp"
)

// The DNS zones of Mesos-DNS and DC/OS. The names of a framework have the form NAME.FRAMEWORK.ZONE.
const (
	// DefaultDomain is the zone of Mesos-DNS, unless the gateway's --dns_domain sets another one.
	DefaultDomain = "mesos"

	// DCOSZone contains the following zones.
	DCOSZone        = "thisdcos.directory"
	VIPZone         = "l4lb." + DCOSZone
	AutoIPZone      = "autoip.dcos." + DCOSZone
	AgentIPZone     = "agentip.dcos." + DCOSZone
	ContainerIPZone = "containerip.dcos." + DCOSZone
)

// AgentZone returns the zone within a domain of Mesos-DNS in which an app's name resolves to the agents of its tasks.
func AgentZone(domain string) string { return "slave." + domain }

// TaskZones returns the zones in which every app has a name, given the domain of Mesos-DNS.
func TaskZones(domain string) []string {
	return []string{domain, AgentZone(domain), AutoIPZone, AgentIPZone, ContainerIPZone}
}

// FrameworkDomain returns the spelling of a framework's name in DNS names. The default is "marathon".
func FrameworkDomain(framework string) string { return cmp.Or(ToDomain(framework), "marathon") }

// VIPHost returns the DNS name of a named VIP, without a trailing dot.
func VIPHost(name, framework string) string {
	return name + "." + FrameworkDomain(framework) + "." + VIPZone
}

// ZoneOf returns DCOSZone or the given domain of Mesos-DNS if a lower-case host name is in that zone, and "" otherwise.
func ZoneOf(host, domain string) string {
	if _, isDCOS := cutZone(host, DCOSZone); isDCOS {
		return DCOSZone
	}

	isJavaPackage := strings.HasSuffix(host, "org.apache.mesos")
	if strings.HasSuffix(host, "."+domain) && !isJavaPackage {
		return domain
	}
	return ""
}

// NameKind says what a DNS name refers to.
type NameKind int8

// The kinds of names.
const (
	ForeignName NameKind = iota // a task or VIP of another framework
	MasterName                  // the Mesos masters or agents
	AppName                     // an app of this framework
	VIPName                     // a named VIP of this framework
)

// Name is a parsed name of Mesos-DNS or DC/OS.
type Name struct {
	Zone string // the result of ZoneOf
	Kind NameKind
	// Short is the name of the app or VIP, such as "db-shop". It is empty for the other kinds, and for the framework's own
	// domain in a zone, such as marathon.mesos.
	Short string
}

// ParseName parses a lower-case host name or SRV name, given the framework's name and the domain of Mesos-DNS. It returns
// false if the name is in neither zone. It ignores leading dots and hyphens, which remain of ${APP}.marathon.mesos.
func ParseName(host, framework, domain string) (Name, bool) {
	zone := ZoneOf(host, domain)
	if zone == "" {
		return Name{}, false
	}

	host, framework = strings.TrimLeft(host, ".-"), FrameworkDomain(framework)
	if vip, isVIP := cutZone(host, framework+"."+VIPZone); isVIP {
		return Name{Zone: zone, Kind: VIPName, Short: vip}, true
	}
	for _, taskZone := range TaskZones(domain) {
		if app, isApp := cutZone(host, framework+"."+taskZone); isApp {
			return Name{Zone: zone, Kind: AppName, Short: appOfService(app)}, true
		}
	}

	if masterPattern.MatchString(strings.TrimSuffix(host, "."+domain)) {
		return Name{Zone: zone, Kind: MasterName}, true
	}
	return Name{Zone: zone, Kind: ForeignName}, true
}

var masterPattern = lazyregexp.New(`(^|[._])(leader|master\d*|slave)(\._(tcp|udp))?$`)

// appOfService returns the app in an SRV name of the form [_PORT.]_APP._PROTOCOL. It returns other names unchanged.
func appOfService(name string) string {
	if parts := strings.Split(name, "._"); len(parts) > 1 {
		return strings.TrimPrefix(parts[len(parts)-2], "_")
	}
	return name
}

// cutZone removes a zone from the end of a name. The prefix is empty if the name is the zone itself.
func cutZone(name, zone string) (prefix string, isInZone bool) {
	if name == zone {
		return "", true
	}
	return strings.CutSuffix(name, "."+zone)
}
