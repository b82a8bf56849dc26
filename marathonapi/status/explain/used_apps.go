package explain

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/marathonapi/routing"
	"stadion/offers"
)

// newUsageTest returns a function that reports whether the spec depends on or calls another app or pod that the user may view.
// Calls are known only from the addresses in the definition, its files and its secrets.
func (s *situation) newUsageTest() func(core.RunSpec) bool {
	dependencies := s.listDependencies()

	var called map[string]bool // Parsing the definition is slow, and often no other app has changed.
	return func(other core.RunSpec) bool {
		id := other.SpecID()
		if id == s.Spec || !s.canView(id) {
			return false
		}
		if slices.ContainsFunc(dependencies, id.IsWithin) {
			return true
		}

		if called == nil {
			called = s.findCalledAddresses()
		}
		return len(called) > 0 && slices.ContainsFunc(listAddresses(other), func(address string) bool { return called[address] })
	}
}

// listDependencies returns the apps and groups that the spec or a group above it depends on, and the app that it is bound to.
func (s *situation) listDependencies() []core.PathID {
	ids := slices.Clone(s.spec.DependsOn())
	if target, isBound := core.TargetOf(s.spec); isBound {
		ids = append(ids, target)
	}

	for id := s.Spec; id != core.Root; {
		id = id.Parent()
		group, _ := s.view.Group(id)
		ids = append(ids, group.Dependencies...)
	}
	return ids
}

// findCalledAddresses returns the addresses that the spec mentions, in the form of listAddresses.
func (s *situation) findCalledAddresses() map[string]bool {
	settings := discovery.SettingsWithFiles(s.spec)
	for _, source := range s.cfg.Secrets.ReadSources(offers.SecretsOf(s.spec)) {
		if status, _ := s.view.SecretStatus(source.String()); source.IsInScopeOf(s.Spec) {
			settings = append(settings, discovery.Setting{Value: status.Hosts})
		}
	}

	called := map[string]bool{}
	domain := cmp.Or(s.view.CommonNameSettings().Domain, discovery.DefaultDomain)
	for _, setting := range settings {
		for _, m := range setting.Mentions(domain) {
			called[m.Callee(s.cfg.FrameworkName, domain)] = true
		}

		for w := range setting.Words() {
			if !w.IsHost() {
				continue
			}

			called["//"+w.Name] = true
			called["//"+w.Name+":"+w.LiteralPort()] = true
			if isLoadBalancer(w.Name) {
				called[":"+w.LiteralPort()] = true
			}
		}
	}

	// A placeholder could stand for any app.
	delete(called, discovery.AnyApp)
	delete(called, discovery.AnyVIP)
	return called
}

// isLoadBalancer reports whether a host probably serves the service ports. Another host can use the same number for anything.
func isLoadBalancer(host string) bool {
	return host == "localhost" || host == "127.0.0.1" || strings.Contains(host, "marathon-lb") || strings.Contains(host, "gateway")
}

// listAddresses returns the results of discovery.CalledAs for an app or pod, its hosts and numeric VIPs after two slashes, and its
// service ports after a colon.
func listAddresses(spec core.RunSpec) []string {
	addresses := discovery.CalledAs(spec)
	for _, route := range routing.DeclaredHosts(spec) {
		host, _, _ := strings.Cut(route, "/")
		addresses = append(addresses, "//"+host)
	}
	for _, vip := range discovery.VIPsOf(spec) {
		if vip.Name == "" {
			addresses = append(addresses, "//"+vip.Addr.String()+":"+strconv.Itoa(int(vip.Port)))
		}
	}

	if app, isApp := spec.(*core.App); isApp {
		for _, port := range app.ServicePorts() {
			addresses = append(addresses, ":"+strconv.Itoa(port))
		}
	}
	return addresses
}
