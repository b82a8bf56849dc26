package interop

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/types"
)

// gatewayCase is one of the cases in routing/testdata/cases: the responses of the API, and the behavior that follows from them.
type gatewayCase struct {
	name        string
	Flags       map[string]any
	Apps        []types.App
	Versions    map[core.PathID]map[string]types.App
	Deployments []types.Deployment
	Services    []struct {
		ID         core.PathID
		ClusterIPs []netip.Addr
	}
	Started int // seconds since all tasks started
	Expect  struct {
		HTTP []httpCase
		DNS  []dnsCase
	}
}

func readCases(t *testing.T) []*gatewayCase {
	t.Helper()
	files, _ := filepath.Glob("../../routing/testdata/cases/*.json")
	if len(files) == 0 {
		t.Fatal("../../routing/testdata/cases has no cases")
	}
	var cases []*gatewayCase
	for _, file := range files {
		c := &gatewayCase{name: filepath.Base(file)}
		data, err := os.ReadFile(file)
		if err := cmp.Or(err, json.Unmarshal(data, c)); err != nil {
			t.Fatalf("read %s: %v", file, err)
		}
		cases = append(cases, c)
	}
	return cases
}

func (c *gatewayCase) flag(name string) string { return fmt.Sprint(cmp.Or[any](c.Flags[name], "")) }

func (c *gatewayCase) buildTable(t *testing.T) *routing.Table {
	t.Helper()
	now := time.Date(2026, 1, 7, 0, 0, 0, 0, time.UTC)
	options := routing.Options{Groups: []string{c.flag("group")}, Traefik: c.flag("traefik") == "true"}
	options.VIPNetwork, _ = netip.ParsePrefix(c.flag("vip_network"))
	if network, err := netip.ParsePrefix(c.flag("unroutable_networks")); err == nil {
		options.UnroutableNetworks = []netip.Prefix{network}
	}
	builder := routing.NewBuilder(options)
	for _, app := range c.Apps {
		for i := 0; c.Started > 0 && i < len(app.Tasks); i++ {
			app.Tasks[i].StartedAt = core.NewTimestamp(now.Add(-time.Duration(c.Started) * time.Second))
		}
		state := routing.NewAppState(&app, c.Deployments)
		state.OldDefinitions = map[core.Timestamp]*routing.Definition{}
		for text, old := range c.Versions[app.ID] {
			version, err := core.ParseTimestamp(text)
			if err != nil {
				t.Fatal(err)
			}
			state.OldDefinitions[version] = routing.NewAppDefinition(&old.App)
		}
		for _, service := range c.Services {
			if service.ID == app.ID {
				state.ClusterIPs = service.ClusterIPs
			}
		}
		builder.SetApp(state)
	}
	return builder.Build()
}
