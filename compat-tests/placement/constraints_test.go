package placement

import (
	"fmt"
	"maps"
	"testing"

	"stadion/compat-tests/harness"
)

// rule is a test case for a constraint operator. It gives the number of instances, how many of them must run, and a
// check of their racks.
type rule struct {
	name        string
	instances   int
	constraints [][]string
	runs        int
	fits        func(racks map[int]int) bool
	waits       int // instances that must wait because every agent violates the constraint
}

// evenlySpread returns a check that exactly over racks are used, with n tasks each.
func evenlySpread(over, n int) func(map[int]int) bool {
	return func(got map[int]int) bool {
		for _, c := range got {
			if c != n {
				return false
			}
		}
		return len(got) == over
	}
}

// onlyOnRacks returns a check that all tasks are on the allowed racks.
func onlyOnRacks(allowed ...int) func(map[int]int) bool {
	return func(got map[int]int) bool {
		rest := maps.Clone(got)
		for _, rack := range allowed {
			delete(rest, rack)
		}
		return len(rest) == 0 && len(got) > 0
	}
}

// rules covers the constraint operators and their values.
var rules = []rule{
	{"UNIQUE hostname", racks + 1, [][]string{{"hostname", "UNIQUE"}}, racks, evenlySpread(racks, 1), 1},
	{"UNIQUE attribute", racks + 2, [][]string{{"rack", "UNIQUE"}}, racks, evenlySpread(racks, 1), 2},
	{"UNIQUE of what all agents share", 2, [][]string{{"site", "UNIQUE"}}, 1, evenlySpread(1, 1), 1},
	{"CLUSTER with a value", 4, [][]string{{"rack", "CLUSTER", "r3"}}, 4, onlyOnRacks(3), 0},
	{"CLUSTER without a value", 4, [][]string{{"rack", "CLUSTER"}}, 4, evenlySpread(1, 4), 0},
	// D-16: unused racks are only preferred, and the other cases compete for their offers. See also TestGroupByIdleRacks.
	{"GROUP_BY without a value, D-16", 10, [][]string{{"rack", "GROUP_BY"}}, 10, onlyOnRacks(0, 1, 2, 3, 4), 0},
	{"GROUP_BY with the number of groups", 10, [][]string{{"rack", "GROUP_BY", "5"}}, 10, evenlySpread(racks, 2), 0},
	{"GROUP_BY with fewer groups than there are", 6, [][]string{{"rack", "GROUP_BY", "2"}}, 6, evenlySpread(2, 3), 0},
	{"MAX_PER", 2*racks + 3, [][]string{{"rack", "MAX_PER", "2"}}, 2 * racks, evenlySpread(racks, 2), 3},
	{"LIKE", 6, [][]string{{"rack", "LIKE", "r[12]"}}, 6, onlyOnRacks(1, 2), 0},
	{"LIKE matches the whole value", 1, [][]string{{"rack", "LIKE", "r"}}, 0, nil, 1},
	{"UNLIKE", 6, [][]string{{"rack", "UNLIKE", "r[0-2]"}}, 6, onlyOnRacks(3, 4), 0},
	{"UNLIKE passes where the attribute is missing", 2, [][]string{{"shelf", "UNLIKE", ".*"}}, 2, onlyOnRacks(0, 1, 2, 3, 4),
		0},
	{"IS", 3, [][]string{{"rack", "IS", "r4"}}, 3, onlyOnRacks(4), 0},
	{"IS a host", 2, [][]string{{"@hostname", "IS", "127.0.0.2"}}, 2, onlyOnRacks(1), 0},
	{"IS a number, however it is written", 2, [][]string{{"weight", "IS", "2.0"}}, 2, onlyOnRacks(2), 0},
	{"IS what the attribute is missing for", 1, [][]string{{"shelf", "IS", "x"}}, 0, nil, 1},
	{"two constraints", 3, [][]string{{"rack", "LIKE", "r[0-2]"}, {"hostname", "UNIQUE"}}, 3, evenlySpread(3, 1), 0},
}

func TestConstraints(t *testing.T) {
	t.Parallel()
	srv := harness.Dev(t, "--agents", fmt.Sprint(racks), "--attributes", "rack:r%d;site:here;weight:%d")
	for n, r := range rules {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			c := &cluster{t, harness.NewAPI(t, srv.URL)}
			id := fmt.Sprintf("/rule%d", n)
			c.create(sleeper(id, r.instances, object{"constraints": r.constraints}))
			tasks := c.awaitRunning(id, r.runs)
			if got := byRack(tasks); r.fits != nil && !r.fits(got) {
				t.Errorf("%v: tasks by rack: %v", r.constraints, got)
			}
			if r.waits > 0 {
				c.awaitQueued(id, r.waits, "UnfulfilledConstraint", racks)
				c.awaitRunning(id, r.runs)
			} else {
				c.awaitDeployed(id)
			}
			c.api.Must("DELETE", "/v2/apps"+id+"?force=true", nil, 200)
		})
	}
	t.Run("scaled", func(t *testing.T) {
		t.Parallel()
		scaled(&cluster{t, harness.NewAPI(t, srv.URL)})
	})
	t.Run("waiting", func(t *testing.T) {
		t.Parallel()
		waiting(&cluster{t, harness.NewAPI(t, srv.URL)})
	})
}

// D-16: GROUP_BY without a number uses every idle rack.
func TestGroupByIdleRacks(t *testing.T) {
	t.Parallel()
	srv := harness.Dev(t, "--simulated", "--agents", fmt.Sprint(racks), "--attributes", "rack:r%d")
	c := &cluster{t, harness.NewAPI(t, srv.URL)}
	c.create(sleeper("/web", 2*racks, constraint("rack", "GROUP_BY")))
	if got := byRack(c.awaitRunning("/web", 2*racks)); !evenlySpread(racks, 2)(got) {
		t.Errorf("tasks by rack: %v", got)
	}
}

// scaled checks that GROUP_BY stays balanced and CLUSTER stays in place when apps are scaled up and down.
func scaled(c *cluster) {
	c.create(sleeper("/even", 10, constraint("rack", "GROUP_BY", fmt.Sprint(racks))))
	c.create(sleeper("/close", 2, constraint("rack", "CLUSTER")))
	c.awaitRunning("/even", 10)
	at := byRack(c.awaitRunning("/close", 2))
	c.awaitDeployed("/even")
	c.awaitDeployed("/close")
	for _, n := range []int{5, 15, 7} {
		c.api.Must("PUT", "/v2/apps/even", object{"instances": n}, 200)
		c.awaitDeployed("/even")
		got := byRack(c.awaitRunning("/even", n))
		for _, count := range got {
			if count < n/racks || count > (n+racks-1)/racks {
				c.Errorf("%d instances by rack: %v", n, got)
			}
		}
	}
	c.api.Must("PUT", "/v2/apps/close", object{"instances": 6}, 200)
	c.awaitDeployed("/close")
	for rack := range byRack(c.awaitRunning("/close", 6)) {
		if at[rack] == 0 {
			c.Errorf("a cluster on %v has grown to rack %d", at, rack)
		}
	}
}

// waiting checks that an app that fits on no agent is listed in the queue with the reason.
func waiting(c *cluster) {
	for _, w := range []struct {
		id, reason string
		more       object
	}{
		{"/nowhere/rack", "UnfulfilledConstraint", constraint("rack", "IS", "r99")},
		{"/nowhere/cpus", "InsufficientCpus", object{"cpus": 100}},
		{"/nowhere/mem", "InsufficientMemory", object{"mem": 100000}},
		{"/nowhere/disk", "InsufficientDisk", object{"disk": 1000000}},
		{"/nowhere/port", "InsufficientPorts", object{"portDefinitions": []any{object{"port": 80}},
			"requirePorts": true}},
	} {
		c.create(sleeper(w.id, 2, w.more))
		c.awaitQueued(w.id, 2, w.reason, racks)
		c.awaitRunning(w.id, 0)
	}
	c.api.Must("PUT", "/v2/apps/nowhere/mem", object{"mem": 32, "instances": 1}, 409)
	c.api.Must("PUT", "/v2/apps/nowhere/mem?force=true", object{"mem": 32, "instances": 1}, 200)
	c.awaitRunning("/nowhere/mem", 1)
	c.awaitDeployed("/nowhere/mem")
	if item, ok := c.queued("/nowhere/mem"); ok {
		c.Errorf("a placed app is still queued: %+v", item)
	}
}

// TestBadConstraints checks that invalid constraints are rejected immediately.
func TestBadConstraints(t *testing.T) {
	t.Parallel()
	srv := harness.Dev(t, "--agents", "0")
	for _, words := range [][]string{{"rack", "UNIQUE", "r1"}, {"rack", "MAX_PER"}, {"rack", "MAX_PER", "many"},
		{"rack", "GROUP_BY", "few"}, {"rack", "LIKE"},
		{"rack", "LIKE", "("}, {"rack", "UNLIKE"}, {"rack", "NEAR", "r1"}, {"rack"}, {"rack", "IS", "a b"}} {
		if res := srv.Do("POST", "/v2/apps", sleeper("/bad", 1, constraint(words...))); res.Status != 422 &&
			res.Status != 400 {
			t.Errorf("constraint %v: response = %d %s, want 400 or 422", words, res.Status, res.Body)
		}
	}
}
