package placement

import (
	"fmt"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

func strategy(name string) object {
	return object{"labels": object{"STADION_PLACEMENT": name}}
}

// TestPlacementStrategies tests an extension that chooses among the agents that fit. The app's label takes precedence
// over the server's flag. If neither is set, the instances are spread too.
func TestPlacementStrategies(t *testing.T) {
	t.Parallel()
	const agents = 4
	for _, flags := range [][]string{nil, {"--placement_strategy", "spread"}} {
		t.Run(strings.Join(flags, " "), func(t *testing.T) {
			t.Parallel()
			srv := harness.Dev(t, append([]string{"--agents", fmt.Sprint(agents)}, flags...)...)
			c := &cluster{t, harness.NewAPI(t, srv.URL)}
			// ensures that all agents have registered
			c.create(sleeper("/everywhere", agents, constraint("hostname", "UNIQUE")))
			c.awaitRunning("/everywhere", agents)
			c.create(sleeper("/spread", agents, nil))
			c.awaitDeployed("/spread")
			if got := byRack(c.awaitRunning("/spread", agents)); !evenlySpread(agents, 1)(got) {
				t.Errorf("spread: tasks by agent: %v", got)
			}
			c.api.Must("PUT", "/v2/apps/spread", object{"instances": 2 * agents}, 200)
			c.awaitDeployed("/spread")
			if got := byRack(c.awaitRunning("/spread", 2*agents)); !evenlySpread(agents, 2)(got) {
				t.Errorf("spread, scaled up: tasks by agent: %v", got)
			}
			c.api.Must("POST", "/v2/apps/spread/restart", nil, 200)
			c.awaitDeployed("/spread")
			if got := byRack(c.awaitRunning("/spread", 2*agents)); !evenlySpread(agents, 2)(got) {
				t.Errorf("spread, restarted: tasks by agent: %v", got)
			}
			full := sleeper("/full", 1, constraint("hostname", "IS", "127.0.0.3"))
			full["mem"] = 256
			c.create(full)
			c.awaitRunning("/full", 1)
			c.create(sleeper("/packed", 3, strategy("binpack")))
			c.awaitDeployed("/packed")
			if got := byRack(c.awaitRunning("/packed", 3)); !evenlySpread(1, 3)(got) || got[2] != 3 {
				t.Errorf("binpack: tasks by agent: %v, the fullest is 2", got)
			}
			c.create(sleeper("/anywhere", 3, strategy("random")))
			c.awaitRunning("/anywhere", 3)
			c.create(sleeper("/first", 3, strategy("first")))
			if got := byRack(c.awaitRunning("/first", 3)); !evenlySpread(1, 3)(got) {
				t.Errorf("first: tasks by agent: %v", got)
			}
		})
	}
}
