package reach

import (
	"testing"

	"stadion/marathonapi/types"
)

func TestOnlyAProxyHasRoutesThroughIt(t *testing.T) {
	groups := []string{"external"}
	for name, g := range map[string]*types.GatewayServices{
		"proxy":       {Groups: groups, HTTPPort: 80},
		"provider":    {Groups: groups, HTTPPort: 80, IsProvider: true},
		"name server": {Groups: groups, DNSDomain: "mesos"},
		"starting":    nil,
	} {
		if got := RoutesThrough(g); (len(got.Groups) > 0) != (name == "proxy") {
			t.Errorf("RoutesThrough(%s) = %+v", name, got)
		}
	}
}
