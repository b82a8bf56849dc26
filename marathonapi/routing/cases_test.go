package routing

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

// gatewayCase is a file in testdata/cases: the responses of the API, and the behavior that follows from them.
type gatewayCase struct {
	Flags       map[string]any
	Apps        []types.App
	Versions    map[core.PathID]map[string]types.App
	Deployments []types.Deployment
	Started     int // seconds since all tasks started
	Expect      struct {
		HTTP        []httpExpectation
		TCP         []tcpExpectation
		Mode        map[uint16]Protocol
		Stats       [][3]string
		Unreachable []core.PathID
	}
}

type httpExpectation struct {
	Ask, User, Realm, Scheme string
	Headers                  map[string]string
	Targets                  []string
	Status                   int
	Share                    map[string]float64
	Answers                  any
	ResponseTimeout          int `json:"response_timeout"`
}

type tcpExpectation struct {
	Port    uint16
	SNI, To string
	Targets []string
}

var testTime = time.Date(2026, 1, 7, 0, 0, 0, 0, time.UTC)

// TestCases covers the table's part of the cases in testdata/cases:
// T-03, T-04, T-10 to T-13, T-16 to T-20, T-22 and T-61.
func TestCases(t *testing.T) {
	files, _ := filepath.Glob("testdata/cases/*.json")
	if len(files) == 0 {
		t.Fatal("testdata/cases has no cases")
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			data, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			var c gatewayCase
			if err := json.Unmarshal(data, &c); err != nil {
				t.Fatal(err)
			}
			table := c.build(t)
			for _, want := range c.Expect.HTTP {
				checkHTTP(t, table, want)
			}
			for _, want := range c.Expect.TCP {
				if got := upTargets(findTCPBackend(table, want)); !slices.Equal(got, sorted(want.Targets)) {
					t.Errorf("TCP %+v: targets = %v", want, got)
				}
			}
			c.checkReports(t, table)
		})
	}
}

func (c *gatewayCase) build(t *testing.T) *Table {
	flag := func(name string) string { return fmt.Sprint(cmp.Or[any](c.Flags[name], "")) }
	options := Options{Groups: splitList(flag("group")), Traefik: flag("traefik") == "true"}
	options.VIPNetwork, _ = netip.ParsePrefix(flag("vip_network"))
	if network, err := netip.ParsePrefix(flag("unroutable_networks")); err == nil {
		options.UnroutableNetworks = []netip.Prefix{network}
	}
	b := NewBuilder(options)
	for _, app := range c.Apps {
		for n := range app.Tasks {
			if c.Started > 0 {
				app.Tasks[n].StartedAt = core.NewTimestamp(testTime).Add(-time.Duration(c.Started) * time.Second)
			}
		}
		state := NewAppState(&app, c.Deployments)
		state.OldDefinitions = make(map[core.Timestamp]*Definition)
		for text, old := range c.Versions[app.ID] {
			version, err := core.ParseTimestamp(text)
			if err != nil {
				t.Fatal(err)
			}
			state.OldDefinitions[version] = NewAppDefinition(&old.App)
		}
		b.SetApp(state)
	}
	return b.Build()
}

func (c *gatewayCase) checkReports(t *testing.T, table *Table) {
	for port, want := range c.Expect.Mode {
		if got := findServicePort(table, port).Protocol; got != want {
			t.Errorf("protocol of port %d = %q, want %q", port, got, want)
		}
	}
	for _, want := range c.Expect.Stats {
		backend := table.Routes[0].Backend
		if backend.Name != want[0] || !slices.ContainsFunc(backend.Targets, func(target Target) bool {
			return target.Name == want[1] && string(target.State) == want[2]
		}) {
			t.Errorf("backend %+v lacks the target %v", backend, want)
		}
	}
	var reported []core.PathID
	for _, problem := range table.Problems {
		if !problem.IsNote && problem.Label != "" && !strings.Contains(problem.Message, "no group") {
			reported = append(reported, problem.App)
		}
	}
	if !slices.Equal(reported, c.Expect.Unreachable) {
		t.Errorf("Problems = %+v, want problems for %v", table.Problems, c.Expect.Unreachable)
	}
}

func checkHTTP(t *testing.T, table *Table, want httpExpectation) {
	u, err := url.Parse(strings.Fields(want.Ask)[1])
	if err != nil {
		t.Fatal(err)
	}
	backend, status, realm := handle(table, u, want)
	if want.Answers == nil && status != want.Status || realm != want.Realm {
		t.Errorf("%s: status = %d, realm = %q, want %d and %q", want.Ask, status, realm, want.Status, want.Realm)
	}
	if _, hasCookie := want.Headers["Cookie"]; hasCookie { // The proxy selects one of the targets.
		if !valueOf(backend).Sticky {
			t.Errorf("%s: backend = %+v, want a sticky one", want.Ask, backend)
		}
	} else if got := upTargets(backend); want.Targets != nil && !slices.Equal(got, sorted(want.Targets)) {
		t.Errorf("%s: targets = %v, want %v", want.Ask, got, want.Targets)
	}
	if backend == nil {
		return
	}
	if backend.Scheme != cmp.Or(want.Scheme, "http") || int(backend.ServerTimeout.Seconds()) != want.ResponseTimeout {
		t.Errorf("%s: backend = %+v, want %+v", want.Ask, backend, want)
	}
	for _, target := range backend.Targets {
		share, hasShare := want.Share[target.Addr.String()]
		if hasShare && (backend.Canary == nil || target.IsCanary != (backend.Canary.Percent == int(share*100))) {
			t.Errorf("%s: canary = %v, target = %+v, want the share %v", want.Ask, backend.Canary, target, share)
		}
	}
}

// handle returns the backend of a request, or the status that the proxy would return itself.
func handle(table *Table, u *url.URL, request httpExpectation) (backend *Backend, status int, realm string) {
	host, path := NormalizeHost(u.Host), u.EscapedPath()
	if id := request.Headers["X-Marathon-App-Id"]; id != "" {
		return table.FindByAppID(id), 0, ""
	}
	if port, _ := parsePort(u.Port()); host == "gateway" {
		return findServicePort(table, port).Backend, 0, ""
	}
	isSecure := u.Scheme == "https" || request.Headers["X-Forwarded-Proto"] == "https"
	if !isSecure && slices.ContainsFunc(table.Redirects, func(m Match) bool { return m.Matches(host, path) }) {
		return nil, 301, ""
	}
	route := slices.IndexFunc(table.Routes, func(r *Route) bool { return r.Matches(host, path) })
	for _, password := range table.Passwords {
		if route >= 0 && password.App == table.Routes[route].App && password.Matches(host, path) && request.User == "" {
			return nil, 401, password.Realm
		}
	}
	switch backend = findBackend(table.Routes, host, path); {
	case len(upTargets(backend)) == 0:
		return nil, 503, ""
	case backend.RootRedirect != "" && path == "/":
		return nil, 301, ""
	}
	return backend, 0, ""
}

func findBackend(routes []*Route, host, path string) *Backend {
	for _, route := range routes {
		if route.Matches(host, path) {
			return route.Backend
		}
	}
	return nil
}

func findServicePort(table *Table, port uint16) ServicePort {
	for _, p := range table.ServicePorts {
		if p.Port == port {
			return p
		}
	}
	return ServicePort{}
}

func findTCPBackend(table *Table, want tcpExpectation) *Backend {
	if want.SNI != "" {
		return findBackend(table.Passthroughs, want.SNI, "")
	}
	for _, vip := range table.VIPs {
		if want.To == fmt.Sprintf("%s.marathon.l4lb.thisdcos.directory:%d", vip.Name, vip.Port) ||
			want.To == netip.AddrPortFrom(vip.Addr, vip.Port).String() {
			return vip.Backend
		}
	}
	return findServicePort(table, want.Port).Backend
}

// upTargets returns the sorted addresses that receive new traffic.
func upTargets(backend *Backend) []string {
	var addrs []string
	for _, target := range valueOf(backend).Targets {
		if target.State == Up {
			addrs = append(addrs, target.Addr.String())
		}
	}
	return sorted(addrs)
}

func sorted(values []string) []string { return slices.Sorted(slices.Values(values)) }
