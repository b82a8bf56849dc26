package gateway

import (
	"cmp"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/gateway/proxy"
	"stadion/marathonapi/gateway/watch"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/types"
)

const (
	// embeddedID is the ID of the gateway in "stadion dev". It contains no port, because the gateway exits together
	// with its server and cannot deregister before the next start chooses other ports.
	embeddedID = "embedded"
	// maxReportedURLs limits the URLs per app in a report, because an app can list any number of hosts.
	maxReportedURLs = 10
	// These limits keep the labels of a team from making the reports too large or too slow. Further URLs are omitted.
	maxURLBytes      = 500
	maxTotalURLBytes = 4 << 20
	// maxCertificateHosts limits the names of a certificate in a report.
	maxCertificateHosts = 3
)

var invalidHostCharacters = regexp.MustCompile(`^\W+|[^\w.:-]+`)

// describer produces the URLs and rates that the gateway reports to the leader. It is not safe for concurrent use.
type describer struct {
	gateway *Gateway
	host    string // this machine's name, or the address on which the gateway listens
	sampler trafficSampler

	// These fields hold the inputs of the URLs that were returned last.
	table               *routing.Table
	httpPort, httpsPort int

	tcpPorts, udpPorts types.PortRanges // see types.GatewayServices
}

// newMember returns the identity under which the gateway registers as a public one, or nil if it serves only an agent.
func (g *Gateway) newMember() *watch.Member {
	c := &g.config
	if c.isAgentOnly() {
		return nil
	}

	hostname, _ := os.Hostname() // identify replaces an unknown name.
	id, host := identify(cmp.Or(c.Hostname, hostname), cmp.Or(c.Proxy.HTTP, c.Proxy.HTTPS, c.AdminAddr, c.DNS.Addr, c.TraefikAddr))

	if c.IsEmbedded {
		id = embeddedID
		host = "localhost"
	}
	if c.Published != nil {
		host = cmp.Or(c.Published.Host, host)
	}

	d := &describer{gateway: g, host: host, sampler: trafficSampler{sampledAt: time.Now()}}
	d.tcpPorts, d.udpPorts = d.servicePortRanges(routing.TCP), d.servicePortRanges(routing.UDP)

	return &watch.Member{
		ID:        id,
		Version:   c.DNS.Version,
		ServesAll: slices.Contains(c.Routing.Groups, routing.AllGroups),
		IsPod:     c.DNS.InCluster,
		Services:  d.services,
		Describe:  d.describe,
		Draining:  func() []core.InstanceID { return g.proxy.DrainingInstances() },
		TakeResponses: func(apps map[core.PathID]bool) map[core.PathID][]core.InstanceResponses {
			return g.proxy.TakeResponses(apps, types.MaxReportedInstances)
		},

		ExpiringCertificate: func() *types.GatewayCertificate { return firstExpiring(g.proxy.Certificates(), time.Now()) },
		Certificates:        func() []types.GatewayCertificate { return listSiteCertificates(g.proxy.Certificates()) },

		Problems:           g.problems.report,
		Reach:              g.reach.report,
		OnReachedElsewhere: g.reach.onReachedElsewhere,
	}
}

// firstExpiring returns the expiring certificate that expires first, or nil if there is none.
func firstExpiring(certificates []proxy.CertificateInfo, now time.Time) (first *types.GatewayCertificate) {
	for _, c := range certificates {
		if !types.IsCertificateExpiring(c.NotBefore, c.NotAfter, now) {
			continue
		}

		expiresAt := core.NewTimestamp(c.NotAfter)
		if first == nil || expiresAt < first.ExpiresAt {
			first = &types.GatewayCertificate{Source: c.Source, ExpiresAt: expiresAt}
		}
	}
	return first
}

// listSiteCertificates returns the value of types.GatewayReport.Certificates, which is never nil.
func listSiteCertificates(certificates []proxy.CertificateInfo) []types.GatewayCertificate {
	// No browser accepts the generated certificate, so its date means nothing.
	certificates = slices.DeleteFunc(certificates, func(c proxy.CertificateInfo) bool { return c.Source == proxy.SelfSigned })
	slices.SortStableFunc(certificates, func(a, b proxy.CertificateInfo) int { return a.NotAfter.Compare(b.NotAfter) })

	list := []types.GatewayCertificate{}
	for _, c := range certificates[:min(len(certificates), types.MaxReportedCertificates)] {
		hosts := format.List(c.Names, maxCertificateHosts)
		list = append(list, types.GatewayCertificate{Source: c.Source, Hosts: hosts, ExpiresAt: core.NewTimestamp(c.NotAfter)})
	}
	return list
}

// identify returns the ID of a gateway with the given first listener, and the host at which clients reach it. The ID stays
// the same across restarts, and differs between the gateways of one machine.
func identify(hostname, address string) (id, host string) {
	host = cmp.Or(invalidHostCharacters.ReplaceAllString(hostname, ""), "localhost")

	listenHost, port, err := net.SplitHostPort(address)
	if err != nil {
		return host, host
	}

	ip, err := netip.ParseAddr(listenHost)
	switch {
	case err != nil || ip.IsUnspecified():
		return host + ":" + port, host
	case ip == netip.IPv6Loopback() || ip.String() == "127.0.0.1":
		return host + ":" + port, ip.String()
	}

	// The address alone is not unique either, because several machines can listen on one floating address.
	ip = ip.WithZone("")
	return host + ":" + ip.String() + ":" + port, ip.String()
}

func (d *describer) describe(needsURLs bool) (urls map[core.PathID][]string, traffic map[core.PathID][]types.VersionTraffic) {
	p := d.gateway.proxy
	if table := d.gateway.Table(); table != nil {
		hasNewRoutes := !table.HasSameRoutes(d.table)
		if hasNewRoutes {
			d.sampler.keepOnly(p.HasBackend)
		}

		httpPort, httpsPort := d.clientPorts()
		hasNewPorts := httpPort != d.httpPort || httpsPort != d.httpsPort
		if needsURLs || hasNewRoutes || hasNewPorts {
			urls = listURLs(table, d.host, httpPort, httpsPort, d.servesPort)
		}
		d.table, d.httpPort, d.httpsPort = table, httpPort, httpsPort
	}

	if now := time.Now(); d.sampler.isDue(now) {
		traffic = d.sampler.sample(p.TakeChangedStats(), now)
	}
	return urls, traffic
}

// servesPort reports whether clients reach a service port through the gateway, or through a Traefik that it configures.
func (d *describer) servesPort(port routing.ServicePort) bool {
	c := &d.gateway.config
	if !c.Published.passes(port) || c.Proxy.ReservedPorts[port.Port] {
		return false
	}
	if c.TraefikAddr != "" {
		return true
	}
	return c.Proxy.ServesPort != nil && c.Proxy.ServesPort(port)
}

// sharedPort returns the number of a shared port, or 0 if it is not open.
func (d *describer) sharedPort(kind proxy.Kind) int {
	addr, isOpen := d.gateway.proxy.Addr(kind).(*net.TCPAddr)
	if !isOpen {
		return 0
	}
	return addr.Port
}

// defaultPorts holds the port that a URL omits, by scheme.
var defaultPorts = map[string]int{"http": 80, "https": 443}

// listURLs returns the URLs of each app. The host argument stands for the gateway in routes without a host of their own.
// A port is 0 if the gateway does not listen on it. If both are 0, Traefik is assumed to serve the default ports.
func listURLs(table *routing.Table, host string, httpPort, httpsPort int,
	servesPort func(routing.ServicePort) bool) map[core.PathID][]string {
	urls := map[core.PathID][]string{}
	totalBytes := 0
	add := func(app core.PathID, scheme, host string, port int, path string) {
		if port != 0 && port != defaultPorts[scheme] {
			host = net.JoinHostPort(host, strconv.Itoa(port))
		} else if strings.Contains(host, ":") {
			host = "[" + host + "]"
		}

		if len(host)+len(path) > maxURLBytes || totalBytes >= maxTotalURLBytes {
			return
		}

		url := scheme + "://" + host + path
		if app != "" && len(urls[app]) < maxReportedURLs && !slices.Contains(urls[app], url) {
			urls[app] = append(urls[app], url)
			totalBytes += len(url)
		}
	}

	redirects := map[string][]routing.Match{}
	for _, match := range table.Redirects {
		redirects[match.Host] = append(redirects[match.Host], match)
	}

	servesOnlyHTTPS := httpPort == 0 && httpsPort != 0
	for _, route := range table.Routes {
		isRedirected := slices.ContainsFunc(redirects[route.Host], func(m routing.Match) bool { return m.Covers(route.Match) })
		if isRedirected || servesOnlyHTTPS {
			add(route.Backend.App, "https", cmp.Or(route.Host, host), httpsPort, route.Path)
		} else {
			add(route.Backend.App, "http", cmp.Or(route.Host, host), httpPort, route.Path)
		}
	}

	for _, route := range table.Passthroughs {
		add(route.Backend.App, "https", route.Host, httpsPort, "")
	}

	for _, port := range table.ServicePorts {
		if !servesPort(port) {
			continue
		}

		scheme := string(port.Protocol)
		if port.Protocol == routing.HTTP && port.CertFile != "" {
			scheme = "https"
		}
		address := host
		if port.Addr.IsValid() && !port.Addr.IsUnspecified() {
			address = port.Addr.String()
		}

		add(port.Backend.App, scheme, address, int(port.Port), "")
	}
	return urls
}
