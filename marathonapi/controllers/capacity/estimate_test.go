package capacity

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/marathonapi/status/explain"
	"stadion/offers"
)

// backlogWait is long enough for a backlog to count as a need for agents.
const backlogWait = minBacklogWait + 2*minInterval

// For a known backlog, adding the recommended number of agents places every instance, and one fewer does not. Each
// agent has 4 CPUs, 8 GiB of memory and 10 ports.
func TestRecommendedAgentsPlaceTheBacklog(t *testing.T) {
	for name, c := range map[string]struct {
		apps       []string
		runs, want int
	}{
		"cpus":          {apps: []string{`{"id":"/a","instances":21}`}, want: 6},
		"fragmentation": {apps: []string{`{"id":"/a","instances":5,"cpus":2.5}`}, want: 5},
		"memory":        {apps: []string{`{"id":"/a","instances":7,"cpus":0.1,"mem":3000}`}, want: 4},
		"complementary apps": {want: 4,
			apps: []string{`{"id":"/a","instances":4,"cpus":3}`, `{"id":"/b","instances":4,"mem":7000}`}},
		"unique hostname": {want: 7, apps: []string{`{"id":"/a","instances":7,"constraints":[["hostname","UNIQUE"]]}`,
			`{"id":"/b","instances":9}`}},
		"max per hostname": {want: 5,
			apps: []string{`{"id":"/a","instances":9,"cpus":0.1,"constraints":[["hostname","MAX_PER","2"]]}`}},
		"group by rack": {want: 6,
			apps: []string{`{"id":"/a","instances":15,"constraints":[["rack","GROUP_BY","3"]]}`}},
		"fixed port": {want: 5, apps: []string{
			`{"id":"/a","instances":3,"cpus":0.1,"requirePorts":true,"portDefinitions":[{"port":31005}]}`,
			`{"id":"/b","instances":2,"cpus":0.1,"networks":[{"mode":"container/bridge"}],
				"container":{"portMappings":[{"containerPort":80,"hostPort":31005}]}}`}},
		"dynamic ports":   {want: 4, apps: []string{`{"id":"/a","instances":10,"cpus":0.1,"portDefinitions":[{},{},{}]}`}},
		"runs and an app": {apps: []string{`{"id":"/a","instances":3}`}, runs: 14, want: 5},
	} {
		for _, fewer := range []int{0, 1} {
			t.Run(fmt.Sprintf("%s/%d fewer", name, fewer), func(t *testing.T) {
				r := newRig(t, "m: {}")
				for n := range 6 {
					r.addBusyAgent("m", 4, "rack", fmt.Sprint("r", n%3), "machine", fmt.Sprint("old", n))
				}
				r.deploy(c.apps...)
				r.startRuns(c.runs)
				r.runFor(backlogWait)
				r.checkSignals(fmt.Sprint("up ", c.want))
				for n := range c.want - fewer {
					r.addAgent("m", 4, "rack", fmt.Sprint("r", n%3), "machine", fmt.Sprint("new", n))
				}
				r.runFor(backlogWait)
				if waiting := r.countWaiting(); (waiting > 0) != (fewer > 0) {
					t.Errorf("%d instances wait after adding %d of the %d recommended agents", waiting, c.want-fewer, c.want)
				}
				r.checkSignals([]string{"none 0", "up 1"}[fewer])
			})
		}
	}
}

// An instance counts after 30 seconds, and explain then reports the number of agents.
func TestShortfallStartsAfterThirtySeconds(t *testing.T) {
	r := newRig(t, "m: {}")
	r.addBusyAgent("m", 4)
	r.runFor(time.Minute)
	r.deploy(`{"id":"/a","instances":5}`)
	r.runFor(minBacklogWait)
	r.checkSignals("none 0")
	r.runFor(minInterval)
	r.checkSignals("up 2")

	spec, _ := r.snapshot().Spec("/a")
	e := explain.Explain(&r.snapshot().View, r.cfg.Offers, spec, core.NewTimestamp(r.now), nil)
	e.AddAgentsNeeded(r.controller.AgentsNeeded)
	if !maps.Equal(e.AgentsNeeded, map[string]int{"type:m": 2}) ||
		!strings.HasSuffix(e.Text, "it needs 2 more agents with type:m") ||
		!strings.HasSuffix(e.Diagnosis.Sentence, "It needs 2 more agents with type:m.") {
		t.Errorf("Explain = %v, %q and %q, want 2 agents with type:m", e.AgentsNeeded, e.Text, e.Diagnosis.Sentence)
	}
}

// The time in a launch delay does not count as waiting for capacity.
func TestLaunchDelayNeedsNoAgents(t *testing.T) {
	r := newRig(t, "m: {}")
	a := r.addAgent("m", 1)
	r.deploy(`{"id":"/a","backoffSeconds":120}`)
	r.runFor(minInterval)
	r.terminateTasks(a, core.TaskFailed)
	a.Used = a.Total
	r.runFor(120*time.Second + minBacklogWait - 2*minInterval)
	r.checkSignals("none 0")
	r.runFor(backlogWait)
	r.checkSignals("up 1")
}

// A bound app that waits for its target needs no agents.
func TestOtherWaitsNeedNoAgents(t *testing.T) {
	r := newRig(t, "m: {}")
	r.addAgent("m", 1)
	r.deploy(`{"id":"/a"}`)
	r.runFor(minInterval)
	r.deploy(`{"id":"/worker","cpus":0.1,"labels":{"STADION_BOUND_TO":"/missing"}}`)
	r.runFor(backlogWait)
	r.checkSignals("none 0")
	if got := r.controller.Report().Unplaceable; got != 0 {
		t.Errorf("Unplaceable = %d, want 0", got)
	}
}

// Each instance counts for at most one rule.
func TestBacklogIsSharedAmongRules(t *testing.T) {
	for name, c := range map[string]struct {
		rules       string
		apps        []string
		want        []string
		unplaceable int
	}{
		"first rule wins": {"small: {}, large: {}", []string{`{"id":"/a","instances":8}`}, []string{"up 4", "none 0"}, 0},
		"file order":      {"large: {}, small: {}", []string{`{"id":"/a","instances":8}`}, []string{"up 1", "none 0"}, 0},
		"overflow beyond maxSize": {"small: {maxSize: 3}, large: {}", []string{`{"id":"/a","instances":13}`},
			[]string{"up 2", "up 2"}, 0},
		"room left by a large instance": {"small: {}, large: {}", []string{`{"id":"/a","instances":2}`, `{"id":"/b","cpus":6}`},
			[]string{"none 0", "up 1"}, 0},
		"constraint on the attribute": {"small: {}, large: {}", []string{`{"id":"/a","constraints":[["type","IS","large"]]}`},
			[]string{"none 0", "up 1"}, 0},
		"fits no rule": {"small: {}, large: {}", []string{`{"id":"/a","instances":2,"cpus":9}`, `{"id":"/b"}`,
			`{"id":"/c","constraints":[["hostname","IS","host0001"]]}`}, []string{"up 1", "none 0"}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, c.rules)
			r.addBusyAgent("small", 2)
			r.addBusyAgent("large", 8)
			r.deploy(c.apps...)
			r.runFor(backlogWait)
			r.checkSignals(c.want...)
			if got := r.controller.Report().Unplaceable; got != c.unplaceable {
				t.Errorf("Unplaceable = %d, want %d", got, c.unplaceable)
			}
		})
	}
}

// Runs need dedicated agents, and apps need the others.
func TestDedicatedAgentsAreEstimatedSeparately(t *testing.T) {
	r := newRig(t, "batch: {}, general: {}", func(c *machine.Config) {
		c.Offers.ShortWorkAgents = offers.ShortWorkAgents{Name: "type", Value: "batch"}
	})
	r.addBusyAgent("batch", 4)
	r.addBusyAgent("general", 4)
	r.deploy(`{"id":"/a"}`)
	r.startRuns(5)
	r.runFor(backlogWait)
	r.checkSignals("up 2", "up 1")
}

// A new agent does not inherit the machine ID of another agent.
func TestOwnAttributesAreNotCopied(t *testing.T) {
	r := newRig(t, "m: {}")
	for n := range minAgentsForUniqueAttributes {
		r.addBusyAgent("m", 4, "machine", fmt.Sprint("i", n))
	}
	r.deploy(`{"id":"/pinned","instances":20,"constraints":[["machine","IS","i0"]]}`,
		`{"id":"/a","instances":2,"constraints":[["machine","UNIQUE"]]}`)
	r.runFor(backlogWait)
	r.checkSignals("up 2")
}

// Without agents, the shape comes from the rule or from the last agent. If it is unknown, one agent is recommended.
func TestRuleWithoutAgents(t *testing.T) {
	r := newRig(t, "m: {}, gpu: {}")
	r.deploy(`{"id":"/a","instances":9}`)
	r.runFor(backlogWait)
	r.checkSignals("up 1", "none 0")

	r.setRules("m: {agent: {cpus: 2, mem: 1024}}")
	r.runFor(minInterval)
	r.checkSignals("up 5")

	r.addBusyAgent("m", 4)
	r.runFor(minInterval)
	r.checkSignals("up 3")

	r.agents = nil
	r.setRules("unknown: {}, m: {}")
	r.runFor(2 * minInterval)
	r.checkSignals("none 0", "up 3")
}

// The reservations and volumes of an existing agent do not reduce the size of a new agent.
func TestNewAgentHasNoReservations(t *testing.T) {
	r := newRig(t, "m: {}")
	r.addBusyAgent("m", 1)
	reserved := []offers.ReservationInfo{{Dynamic: true, Role: "db"}}
	r.agents[0].Resources = append(r.agents[0].Resources, offers.Resource{Name: "cpus", Value: 3, Reservations: reserved},
		offers.Resource{Name: "disk", Value: 500, Reservations: reserved, Disk: &offers.DiskInfo{PersistenceID: "v"}},
		offers.Resource{Name: "cpus", Value: 4, Reservations: []offers.ReservationInfo{{Role: "static"}}})
	r.deploy(`{"id":"/a","instances":7}`, `{"id":"/db","container":{"volumes":[
		{"containerPath":"data","mode":"RW","persistent":{"type":"root","size":1400}}]}}`)
	r.runFor(backlogWait)
	r.checkSignals("up 2")
	if got := r.controller.Report().Unplaceable; got != 0 {
		t.Errorf("Unplaceable = %d, want 0", got)
	}
}

// An agent that has joined but has not sent an offer reduces the shortfall, unless it is in maintenance.
func TestUnusedAgentsTakeTheBacklogFirst(t *testing.T) {
	r := newRig(t, "m: {}")
	r.addBusyAgent("m", 4)
	r.addAgent("m", 4).window = &offers.Unavailability{Start: 1}
	r.deploy(`{"id":"/a","instances":12}`)
	r.runFor(backlogWait)
	before := r.checkSignals("up 3")[0]
	r.addAgent("m", 4)
	r.controller.runRound(t.Context())
	if after := r.checkSignals("up 2")[0]; after.DesiredSize != 5 || before.DesiredSize != 5 {
		t.Errorf("DesiredSize = %d and then %d, want 5 both times", before.DesiredSize, after.DesiredSize)
	}
}

// The estimate stops at its effort limit and then reports a lower bound.
func TestEstimateHasEffortLimit(t *testing.T) {
	r := newRig(t, "m: {}")
	r.addBusyAgent("m", 4)
	r.deploy(`{"id":"/a","instances":400}`)
	r.runFor(backlogWait)
	r.checkSignals("up 100")
	agents, _ := r.listAgents(t.Context())
	cl := r.controller.observe(r.rules, agents)
	est := estimateAgents(cl, &r.cfg.Offers, r.controller.shapesOfPools(cl), r.controller.findBacklog(cl, &r.cfg.Offers), 1000)
	if n := est.missing[cl.pools[0]]; !est.isPartial || n == 0 || n >= 100 || est.unplaceable != 0 {
		t.Errorf("estimateAgents = %+v, want a partial result with fewer than 100 agents and nothing unplaceable", est)
	}
}
