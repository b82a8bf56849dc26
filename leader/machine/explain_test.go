package machine

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/status/explain"
	"stadion/offers"
)

func (r *rig) explain(id core.PathID) *explain.Explanation {
	s, _ := r.m.state.Spec(id)
	return explain.Explain(&r.m.state.View, r.cfg.Offers, s, r.now, nil)
}

// stallReason returns the reason that embed=stall reports for a waiting deployment.
func (r *rig) stallReason(deployment string) explain.WaitingFor {
	s, ok := r.m.state.Stall(deployment)
	if !ok {
		return ""
	}
	return explain.Stall(&r.m.state.View, r.cfg.Offers, s, r.now, nil, false).WaitingFor
}

// TestExplain checks the explanation of the closest match, and of instances that are tied to one agent (D-53, D-48).
func TestExplain(t *testing.T) {
	t.Run("the funnel adds up, the constraint's end lets all of them run", func(t *testing.T) {
		r := newRig(t)
		r.deployRunning(`{"id":"/web","constraints":[["hostname","UNIQUE"]]}`)
		r.force(`{"id":"/web","instances":4,"constraints":[["hostname","UNIQUE"]]}`)
		r.offer("a")
		r.wait(1500 * time.Millisecond)
		e := r.explain("/web")
		if e.NearestMiss == nil || e.NearestMiss.WouldPlace != 3 || e.NearestMiss.Agents != 1 || e.Waiting != 3 {
			t.Errorf("nearest fit = %+v, want 3 places on 1 agent for 3 waiting instances", e.NearestMiss)
		}
		if row := e.Funnel[offers.UnfulfilledConstraint]; row.Declined != 1 || row.Processed != 1 ||
			len(e.Funnel) != 10 {
			t.Errorf("funnel = %+v, want 10 rows, with 1 of 1 offers declined for a constraint", e.Funnel)
		}
	})
	t.Run("a resident waits for its agent (D-48)", func(t *testing.T) {
		r := newRig(t)
		r.status(r.resident(db), "TASK_KILLED")
		if e := r.explain("/db"); e.WaitingFor != "agent" || e.ReservedOn != "a" {
			t.Errorf("explanation = %+v, want it to wait for agent a", e)
		}
	})
	t.Run("a pod", func(t *testing.T) {
		r := newRig(t)
		r.change(core.Change{Put: []core.RunSpec{testPod(t, twoContainers)}})
		r.offer("a", offers.Resource{Name: "cpus", Value: 0.2}, ampleResources()[1], ampleResources()[2])
		r.wait(1500 * time.Millisecond)
		if e := r.explain("/pod"); e.NearestMiss == nil || e.NearestMiss.Shortfall < 0.099 || e.NearestMiss.Shortfall > 0.101 {
			t.Errorf("nearest fit = %+v, want a shortfall of 0.1", e.NearestMiss)
		}
	})
}

// TestSuggestedChangeEnablesLaunch applies the suggested change on random clusters and checks that the machine then launches an
// instance.
func TestSuggestedChangeEnablesLaunch(t *testing.T) {
	named := 0
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		app := fmt.Sprintf(`{"id":"/web","cpus":%d,"mem":%d`, 1+rnd.IntN(4), 100*(1+rnd.IntN(5)))
		if rnd.IntN(2) == 0 {
			app += `,"constraints":[["hostname","LIKE","h[0-3]"]]`
		}
		app += "}"
		r := newRig(t)
		r.put(app)
		var list []offers.Offer
		for k := range 6 {
			list = append(list, r.offerOf(fmt.Sprintf("h%d", k),
				offers.Resource{Name: "cpus", Value: float64(rnd.IntN(4))},
				offers.Resource{Name: "mem", Value: float64(50 * rnd.IntN(8))}, ampleResources()[3]))
		}
		r.sendOffers(list...)
		r.wait(1500 * time.Millisecond)
		e := r.explain("/web")
		if e.NearestMiss == nil || e.NearestMiss.Change == "" {
			continue
		}
		named++
		again := newRig(t)
		again.change(core.Change{Put: []core.RunSpec{e.NearestMiss.ChangedSpec}})
		if got := launches(again.sendOffers(list...)); len(got) != 1 || e.NearestMiss.WouldPlace != 1 {
			t.Errorf("seed %d: %s: %+v launches %v", seed, app, e.NearestMiss, got)
		}
	}
	if named < 50 {
		t.Errorf("only %d changes were named", named)
	}
}

// suggestionCase describes a cluster in which exactly one requirement blocks an instance.
type suggestionCase struct {
	name  string
	app   string          // JSON fields, without the ID and the braces
	first *core.AgentInfo // agent of the first instance, if the second one waits
	offer offers.Offer    // an offer that does not match
	want  string          // the expected suggestion
	lacks float64         // missing amount of the resource
}

// TestEachSuggestedChangeHelps applies the change that explain suggests for each blocking requirement, either to the
// definition or to the cluster. The machine must then place the instance, both in the running cluster and in a fresh
// cluster that rejects it without the change.
func TestEachSuggestedChangeHelps(t *testing.T) {
	gpus := func(n float64) offers.Resource { return offers.Resource{Name: "gpus", Value: n} }
	reserved := ampleResources()
	for n := range reserved {
		reserved[n].Reservations = []offers.ReservationInfo{{Role: "dev"}}
	}
	on := func(rack string) *core.AgentInfo {
		return &core.AgentInfo{ID: "S-" + rack, Host: "h-" + rack,
			Attributes: []core.Attribute{{Name: "rack", Value: rack}}}
	}
	for _, c := range []suggestionCase{
		{name: "cpus", app: `"cpus":0.7`, offer: offers.Offer{Resources: ampleExcept("cpus", 0.4)}, want: "it lacks 0.3 cpus",
			lacks: 0.3},
		{name: "cpus, the last thousandth", app: `"cpus":2`, offer: offers.Offer{Resources: ampleExcept("cpus", 1.999)},
			want: "it lacks 0.001 cpus", lacks: 0.001},
		{name: "no cpus at all", app: `"cpus":2`, offer: offers.Offer{Resources: ampleExcept("cpus", 0)},
			want: "it lacks 2 cpus", lacks: 2},
		{name: "mem", app: `"mem":512`, offer: offers.Offer{Resources: ampleExcept("mem", 384)},
			want: "it lacks 128 MiB of memory", lacks: 128},
		{name: "much mem", app: `"mem":77881`, offer: offers.Offer{}, want: "it lacks 12345 MiB of memory",
			lacks: 12345},
		{name: "disk", app: `"disk":10`, offer: offers.Offer{Resources: ampleExcept("disk", 2.5)},
			want: "it lacks 7.5 MiB of disk", lacks: 7.5},
		{name: "much disk", app: `"disk":1234567`, offer: offers.Offer{}, want: "it lacks 1134567 MiB of disk",
			lacks: 1134567},
		{name: "gpus", app: `"gpus":3`, offer: offers.Offer{Resources: append(ampleResources(), gpus(1))},
			want: "it lacks 2 GPUs", lacks: 2},
		{name: "no gpus at all", app: `"gpus":1`, offer: offers.Offer{}, want: "it lacks 1 GPUs", lacks: 1},
		{name: "agents with gpus", offer: offers.Offer{Resources: append(ampleResources(), gpus(1))},
			want: "set the label GPU_SCHEDULING_BEHAVIOR=unrestricted"},
		{name: "ports", app: `"requirePorts":true,"portDefinitions":[{"port":80,"protocol":"tcp"}]`,
			offer: offers.Offer{}, want: "port 80 is outside the agent's port ranges; use a port in 31000-31999"},
		{name: "role", app: `"role":"dev","acceptedResourceRoles":["*"]`,
			offer: offers.Offer{Role: "dev", Resources: reserved}, want: "accept resources of any role"},
		{name: "part of it reserved", app: `"cpus":2,"role":"dev","acceptedResourceRoles":["*"]`,
			offer: offers.Offer{Role: "dev", Resources: append(ampleExcept("cpus", 1), reserved[0])}, want: "it lacks 1 cpus",
			lacks: 1},
		{name: "maintenance", offer: offers.Offer{Unavailability: &offers.Unavailability{Start: rigStart - 1000}},
			want: "take the agent out of maintenance"},
		{name: "region", offer: offers.Offer{Agent: &core.AgentInfo{ID: "S-far", Host: "far", Region: "eu"}},
			want: "add a constraint that allows region eu"},
		{name: "UNIQUE", app: `"constraints":[["rack","UNIQUE"]]`, first: on("1"), offer: offers.Offer{Agent: on("1")},
			want: "remove the constraint rack UNIQUE"},
		{name: "CLUSTER", app: `"constraints":[["rack","CLUSTER"]]`, first: on("1"),
			offer: offers.Offer{Agent: on("2")}, want: "remove the constraint rack CLUSTER"},
		{name: "CLUSTER of a value", app: `"constraints":[["rack","CLUSTER","1"]]`,
			offer: offers.Offer{Agent: on("2")}, want: "remove the constraint rack CLUSTER 1"},
		{name: "GROUP_BY", app: `"constraints":[["rack","GROUP_BY","2"]]`, first: on("1"),
			offer: offers.Offer{Agent: on("1")}, want: "remove the constraint rack GROUP_BY 2"},
		{name: "LIKE", app: `"constraints":[["rack","LIKE","[0-3]"]]`, offer: offers.Offer{Agent: on("4")},
			want: "remove the constraint rack LIKE [0-3]"},
		{name: "UNLIKE", app: `"constraints":[["rack","UNLIKE","[0-3]"]]`, offer: offers.Offer{Agent: on("2")},
			want: "remove the constraint rack UNLIKE [0-3]"},
		{name: "MAX_PER", app: `"constraints":[["rack","MAX_PER","1"]]`, first: on("1"),
			offer: offers.Offer{Agent: on("1")}, want: "remove the constraint rack MAX_PER 1"},
		{name: "IS", app: `"constraints":[["rack","IS","1"]]`, offer: offers.Offer{Agent: on("2")},
			want: "remove the constraint rack IS 1"},
		{name: "one of three", app: `"constraints":[["rack","LIKE",".*"],["rack","IS","1"],["hostname","UNLIKE","x"]]`,
			offer: offers.Offer{Agent: on("2")}, want: "remove the constraint rack IS 1"},
	} {
		t.Run(c.name, c.check)
	}
}

// check obtains the explanation for the rejected offer, applies the suggested change and verifies that it helps.
func (c suggestionCase) check(t *testing.T) {
	text := `{"id":"/web"`
	if c.app != "" {
		text += "," + c.app
	}
	r, app := newRig(t), testApp(t, text+"}")
	r.change(core.Change{Put: []core.RunSpec{app}})
	if c.first != nil {
		r.agents[c.first.Host] = c.first
		r.launchAndRun("/web", c.first.Host)
		two := *app
		two.Instances = 2
		app = &two
		r.change(core.Change{Put: []core.RunSpec{app}, Force: true})
	}
	if got := launches(r.sendOffers(r.similarOffer(c.offer))); len(got) != 0 {
		t.Fatalf("the offer does: %v", got)
	}
	r.wait(1500 * time.Millisecond)
	e := r.explain("/web")
	if e.NearestMiss == nil || e.NearestMiss.Change != c.want || math.Abs(e.NearestMiss.Shortfall-c.lacks) > 1e-9 ||
		e.NearestMiss.WouldPlace != 1 || e.NearestMiss.Agents != 1 {
		t.Fatalf("%s: nearest fit = %+v, want the change and shortfall of the case, and 1 place on 1 agent",
			e.Text, e.NearestMiss)
	}
	again := func(app *core.App, o offers.Offer) int {
		fresh := newRig(t)
		fresh.change(core.Change{Put: []core.RunSpec{app}})
		if c.first != nil { // this agent has room for one of the two instances
			fresh.agents[c.first.Host] = c.first
			if got := launches(fresh.offer(c.first.Host, ampleExcept("cpus", float64(app.CPUs))...)); len(got) != 1 {
				t.Fatalf("on the first agent: %v", got)
			}
		}
		return len(launches(fresh.sendOffers(o)))
	}
	changed, o := applySuggestion(t, e.NearestMiss.Change, app, r.similarOffer(c.offer))
	if again(app, r.similarOffer(c.offer)) != 0 || again(changed, o) != 1 {
		t.Errorf("%s: placed %d before and %d after that", e.NearestMiss.Change, again(app, r.similarOffer(c.offer)),
			again(changed, o))
	}
	r.change(core.Change{Put: []core.RunSpec{changed}, Force: true})
	r.wait(1500 * time.Millisecond)
	if got := launches(r.sendOffers(o)); len(got) == 0 {
		t.Errorf("no task was launched after applying the suggested change %s: %s", e.NearestMiss.Change, r.explain("/web").Text)
	}
}

// TestSuggestedVolumeSizeFits checks that an offer suffices for a reservation once the volumes are reduced as explain
// suggests, and not before.
func TestSuggestedVolumeSizeFits(t *testing.T) {
	disk := func(kind string, size float64) offers.Resource {
		source := &offers.DiskSource{Type: kind, Root: "/" + kind}
		return offers.Resource{Name: "disk", Value: size, Disk: &offers.DiskInfo{Source: source}}
	}
	for _, c := range []struct {
		volumes []string // type, size and optional further fields
		want    string
		lacks   float64
	}{
		{[]string{`"root","size":100001`}, "1 MiB of disk of type root for volume v0", 1},
		{[]string{`"root","size":60000`, `"root","size":50000`}, "10000 MiB of disk of type root for volume v1", 10000},
		{[]string{`"path","size":300`, `"mount","size":600`},
			"100 MiB of disk of type path for volume v0 and 100 MiB of disk of type mount for volume v1", 200},
		{[]string{`"mount","size":10`, `"mount","size":20`}, "10 MiB of disk of type mount for volume v0", 10},
		{[]string{`"mount","size":10,"maxSize":400`}, "10 MiB of disk of type mount up to maxSize 400 for volume v0",
			10},
		{[]string{`"path","size":10,"constraints":[["path","LIKE","/ssd.*"]]`},
			"10 MiB of disk of type path with path LIKE /ssd.* for volume v0", 10},
	} {
		var app, pod []string
		for n, v := range c.volumes {
			app = append(app, fmt.Sprintf(`{"containerPath":"v%d","mode":"RW","persistent":{"type":%s}}`, n, v))
			pod = append(pod, fmt.Sprintf(`{"name":"v%d","persistent":{"type":%s}}`, n, v))
		}
		for _, spec := range []core.RunSpec{
			testApp(t, `{"id":"/db","role":"db","portDefinitions":[],
				"container":{"type":"MESOS","volumes":[`+strings.Join(app, ",")+`]}}`),
			testPod(t, `{"id":"/db","role":"db","executorResources":{"cpus":0.1,"mem":32,"disk":0},
				"containers":[{"name":"c","resources":{"cpus":1,"mem":32}}],"volumes":[`+strings.Join(pod, ",")+`]}`),
		} {
			reserves := func(r *rig, spec core.RunSpec) bool {
				r.change(core.Change{Put: []core.RunSpec{spec}})
				o := r.dbOffer("a")
				o.Resources = append(o.Resources, disk("PATH", 200), disk("MOUNT", 500))
				return len(calls[offers.Accept](r.sendOffers(o))) > 0
			}
			r := newRig(t)
			if reserves(r, spec) {
				t.Fatalf("%s: the offer does", c.volumes)
			}
			r.wait(1500 * time.Millisecond)
			e := r.explain("/db")
			n := e.NearestMiss
			if n == nil || n.Change != "it lacks "+c.want || n.Shortfall != c.lacks || n.WouldPlace != 1 {
				t.Fatalf("volumes %s: %s: nearest fit = %+v, want the shortfall of the case and 1 place",
					c.volumes, e.Text, n)
			}
			if len(core.PersistentVolumes(n.ChangedSpec)) > 0 && !reserves(newRig(t), n.ChangedSpec) {
				t.Errorf("%s: %s does not help", c.volumes, n.Change)
			}
		}
	}
}

// TestVolumesOfOnePath checks that explain reports both volumes when an app has two at the same path.
func TestVolumesOfOnePath(t *testing.T) {
	r := newRig(t)
	r.change(core.Change{Put: []core.RunSpec{testApp(t, `{"id":"/db","role":"db","portDefinitions":[],
		"container":{"type":"MESOS","volumes":[
		{"containerPath":"v","mode":"RW","persistent":{"type":"mount","size":20}},
		{"containerPath":"v","mode":"RW","persistent":{"type":"path","size":10}}]}}`)}})
	r.sendOffers(r.dbOffer("a"))
	r.wait(1500 * time.Millisecond)
	const want = "it lacks 20 MiB of disk of type mount for volume v and 10 MiB of disk of type path for volume v"
	if e := r.explain("/db"); e.NearestMiss == nil || e.NearestMiss.Change != want {
		t.Errorf("%s: nearest fit = %+v, which suggests the wrong change", e.Text, e.NearestMiss)
	}
}

// ampleExcept returns ample resources, except that the named scalar has the given value.
func ampleExcept(name string, value float64) []offers.Resource {
	list := slices.DeleteFunc(ampleResources(), func(r offers.Resource) bool { return r.Name == name })
	if value > 0 {
		list = append(list, offers.Resource{Name: name, Value: value})
	}
	return list
}

// similarOffer returns a new offer modeled on o. Unset fields default to ample resources for role *.
func (r *rig) similarOffer(o offers.Offer) offers.Offer {
	full := r.offerOf("a", o.Resources...)
	full.Agent, full.Role, full.Unavailability = cmp.Or(o.Agent, full.Agent), cmp.Or(o.Role, full.Role),
		o.Unavailability
	return full
}

// applySuggestion applies a suggested change to the definition or to the offer. Like an operator, it uses only the text of the
// suggestion.
func applySuggestion(t *testing.T, change string, app *core.App, o offers.Offer) (*core.App, offers.Offer) {
	t.Helper()
	c := *app
	c.Constraints = slices.Clone(app.Constraints)
	words := strings.Fields(change)
	switch {
	case strings.HasPrefix(change, "it lacks "):
		n, err := strconv.ParseFloat(words[2], 64)
		if err != nil {
			t.Fatal(err)
		}
		switch words[len(words)-1] {
		case "cpus":
			c.CPUs -= core.Num(n)
		case "memory":
			c.Mem -= core.Num(n)
		case "disk":
			c.Disk -= core.Num(n)
		case "GPUs":
			c.GPUs -= int(n)
		default:
			t.Fatalf("unknown change %q", change)
		}
	case change == "set the label GPU_SCHEDULING_BEHAVIOR=unrestricted":
		c.Labels = map[string]string{"GPU_SCHEDULING_BEHAVIOR": "unrestricted"}
	case change == "accept resources of any role":
		c.AcceptedResourceRoles = []string{"*", c.Role}
	case strings.HasPrefix(change, "remove the constraint "):
		c.Constraints = slices.DeleteFunc(c.Constraints, func(k core.Constraint) bool {
			return strings.Join(words[3:], " ") == strings.TrimSpace(k.Field+" "+k.Operator+" "+k.Value)
		})
		if len(c.Constraints) != len(app.Constraints)-1 {
			t.Fatalf("%q is not a constraint of %v", change, app.Constraints)
		}
	case strings.HasPrefix(change, "add a constraint that allows region "):
		c.Constraints = append(c.Constraints, core.Constraint{Field: "@region", Operator: "IS", Value: words[6]})
	case strings.HasPrefix(change, "port "):
		first, _, _ := strings.Cut(words[len(words)-1], "-")
		port, err := strconv.Atoi(first)
		if err != nil {
			t.Fatal(err)
		}
		c.PortDefinitions = slices.Clone(c.PortDefinitions)
		c.PortDefinitions[0].Port = port
	case change == "take the agent out of maintenance":
		o.Unavailability = nil
	default:
		t.Fatalf("unknown change %q", change)
	}
	return &c, o
}

// TestSuggestionCountsMatchingAgents checks that a suggestion counts only the agents for which the same change helps. An agent
// in maintenance or in another region is not counted with those that violate a constraint, although all are first
// rejected for a constraint. An agent that lacks a larger amount of memory is counted with the others that lack memory.
func TestSuggestionCountsMatchingAgents(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/web","constraints":[["hostname","UNLIKE","[ab]"]]}`)
	calm := r.offerOf("c")
	calm.Unavailability = &offers.Unavailability{Start: r.now - 1000}
	far := r.offerOf("far")
	far.Agent = &core.AgentInfo{ID: "S-far", Host: "far", Region: "eu"}
	r.sendOffers(r.offerOf("a"), r.offerOf("b"), calm, far)
	r.wait(1500 * time.Millisecond)
	if e := r.explain("/web"); e.NearestMiss == nil || e.NearestMiss.Change != "remove the constraint hostname UNLIKE [ab]" ||
		e.NearestMiss.Agents != 2 {
		t.Errorf("%s: nearest fit = %+v, want removal of the UNLIKE constraint, for 2 agents", e.Text, e.NearestMiss)
	}
	r = newRig(t)
	r.put(`{"id":"/web","mem":512}`)
	for host, mem := range map[string]float64{"a": 100, "b": 500} {
		r.offer(host, ampleResources()[0], offers.Resource{Name: "mem", Value: mem}, ampleResources()[3])
	}
	r.wait(1500 * time.Millisecond)
	if e := r.explain("/web"); e.NearestMiss == nil || e.NearestMiss.Change != "it lacks 12 MiB of memory" ||
		e.NearestMiss.Agents != 2 {
		t.Errorf("%s: nearest fit = %+v, want a shortfall of 12 MiB of memory on 2 agents", e.Text, e.NearestMiss)
	}
}
