package handlers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/leader/machine"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/dryrun"
	"stadion/offers"
)

// TestDryRunEqualsRun checks that a dry run stores nothing and predicts the real change: its deployment steps, the
// added, removed and changed specs, and the changed fields.
func TestDryRunEqualsRun(t *testing.T) {
	r := newRig(t, Config{}, nil)
	plans := r.listen("?event_type=group_change_success&event_type=deployment_info")
	rnd := rand.New(rand.NewPCG(7, 41))
	kinds := map[string]int{}
	for n := range 120 {
		method, path, body := randomChange(rnd, n)
		before, definitions := r.loop.Snapshot(), r.definitions()
		join := "?"
		if strings.Contains(path, "?") {
			join = "&"
		}
		dry := r.do(method, path+join+"dryRun=true", body)
		if after := r.loop.Snapshot(); after.TreeVersion() != before.TreeVersion() ||
			after.DeploymentCount() != before.DeploymentCount() || !reflect.DeepEqual(r.definitions(), definitions) {
			t.Fatalf("the dry run of %s %s %s changed the state", method, path, body)
		}
		run := r.do(method, path+join+"force=true", body)
		if dry.StatusCode >= 300 || run.StatusCode >= 300 {
			if dry.StatusCode != run.StatusCode || dry.body != run.body {
				t.Fatalf("%s %s %s\ndry %d %s\nrun %d %s", method, path, body, dry.StatusCode, dry.body,
					run.StatusCode, run.body)
			}
			continue
		}
		var p dryrun.Response
		if err := json.Unmarshal([]byte(dry.body), &p); err != nil {
			t.Fatal(err)
		}
		if len(p.Steps) > 0 {
			if want := plans.steps(run.Header.Get(deploymentHeader)); !reflect.DeepEqual(p.Steps, want) {
				t.Fatalf("%s %s %s\ndry %+v\nrun %+v", method, path, body, p.Steps, want)
			}
		} else if run.Header.Get(deploymentHeader) == "" && method != "PATCH" {
			t.Fatalf("%s %s has no deployment", method, path)
		}
		compareChange(t, p, definitions, r.definitions(), kinds)
	}
	for _, k := range []string{"create", "update", "remove", "restart"} {
		if kinds[k] < 3 {
			t.Errorf("only %d changes of kind %s were seen: %v", kinds[k], k, kinds)
		}
	}
}

// randomChange returns a random request that changes the tree.
func randomChange(rnd *rand.Rand, n int) (method, path, body string) {
	id := []string{"/a", "/b", "/g/c", "/g/d", "/g/h/e"}[rnd.IntN(5)]
	app := fmt.Sprintf(`{"id":%q,"cmd":"sleep %d","instances":%d,"mem":%d,"labels":{"n":"%d"}}`, id, rnd.IntN(2),
		rnd.IntN(4), 32*(1+rnd.IntN(2)), rnd.IntN(2))
	switch rnd.IntN(9) {
	case 0:
		return "POST", "/v2/apps", app
	case 1, 2:
		return "PUT", "/v2/apps" + id, app
	case 3:
		return "PATCH", "/v2/apps" + id, fmt.Sprintf(`{"instances":%d}`, rnd.IntN(5))
	case 4:
		return "PUT", "/v2/apps", fmt.Sprintf(`[%s,{"id":"/b","cmd":"sleep %d","instances":2,"dependencies":["/a"]}]`,
			strings.Replace(app, id, "/a", 1), n)
	case 5:
		return "DELETE", "/v2/apps" + id, ""
	case 6:
		return "POST", "/v2/apps" + id + "/restart", ""
	case 7:
		return "PUT", "/v2/groups/g?embed=changes",
			fmt.Sprintf(`{"apps":[{"id":"c","cmd":"sleep %d","instances":1},{"id":"d","cmd":"true","instances":%d,"dependencies":["c"]}]}`, n, rnd.IntN(3))
	}
	return "DELETE", "/v2/groups/g", ""
}

// steps returns the steps of a plan from its first event.
func (c *listener) steps(id string) []core.WireStep {
	c.t.Helper()
	for {
		f := c.frame()
		if len(f) != 3 {
			c.t.Fatalf("frame %q", f)
		}
		if !strings.HasSuffix(f[1], "deployment_info") {
			continue
		}
		var info struct {
			Plan struct {
				ID    string          `json:"id"`
				Steps []core.WireStep `json:"steps"`
			} `json:"plan"`
		}
		if err := json.Unmarshal([]byte(strings.TrimPrefix(f[2], "data: ")), &info); err != nil {
			c.t.Fatal(err)
		}
		if info.Plan.ID == id {
			return info.Plan.Steps
		}
	}
}

// definitions returns the stored JSON definitions of all specs.
func (r *rig) definitions() map[core.PathID]map[string]json.RawMessage {
	out := map[core.PathID]map[string]json.RawMessage{}
	for spec := range r.loop.Snapshot().SpecsBelow(core.Root) {
		f, err := access.TopLevelFields(spec)
		if err != nil {
			r.Fatal(err)
		}
		delete(f, "version")
		delete(f, "versionInfo")
		out[spec.SpecID()] = f
	}
	return out
}

func compareChange(t *testing.T, p dryrun.Response, before, after map[core.PathID]map[string]json.RawMessage,
	kinds map[string]int) {
	t.Helper()
	said := map[core.PathID]dryrun.SpecPreview{}
	for _, c := range p.Changes {
		said[c.ID] = c
		kinds[c.Change]++
	}
	for id := range before {
		if _, stays := after[id]; !stays && said[id].Change != "remove" {
			t.Fatalf("%s was removed, but the dry run reported %+v", id, said[id])
		}
	}
	for id, now := range after {
		was, had := before[id]
		if !had {
			if said[id].Change != "create" {
				t.Fatalf("%s was created, but the dry run reported %+v", id, said[id])
			}
			continue
		}
		for _, f := range said[id].Fields {
			if d := said[id].Diff[f]; string(d.From) != string(was[f]) || string(d.To) != string(now[f]) {
				t.Fatalf("%s: %s changed from %s to %s, but the dry run reported %s to %s", id, f, was[f], now[f], d.From, d.To)
			}
		}
		for f := range now {
			if string(now[f]) != string(was[f]) && !slices.Contains(said[id].Fields, f) {
				t.Fatalf("%s: %s changed from %s to %s, but the dry run did not report it", id, f, was[f], now[f])
			}
		}
	}
}

// A dry run reports the total instances to start and stop, and any conflicting deployments.
func TestDryRunCounts(t *testing.T) {
	st := populatedState(1, 3)
	unfinished := core.Action{Kind: core.ActionStop, Spec: "/group-0/app-0"}
	st.PutDeployment(&core.Deployment{ID: "d", CurrentStep: 1, Steps: []core.Step{{Actions: []core.Action{unfinished}}}})
	s, l := staticServer(st)
	s.cfg.Plan = deployments.Flags{PortMin: 10000, PortMax: 20000}
	for _, c := range []struct {
		method, path, body, want string
		start, stop              int
	}{
		{"PUT", "/v2/apps/group-0/app-0?dryRun=true", `{"instances":5}`, "update", 2, 0},
		{"PATCH", "/v2/apps/group-0/app-0?dryRun=TRUE", `{"instances":1}`, "update", 0, 2},
		{"PUT", "/v2/apps/group-0/app-0?dryRun=true", `{"cmd":"true","instances":4}`, "update", 4, 3},
		{"POST", "/v2/apps/group-0/app-0/restart?dryRun=true", ``, "restart", 3, 3},
		{"DELETE", "/v2/apps/group-0/app-0?dryRun=true", ``, "remove", 0, 3},
		{"DELETE", "/v2/groups/group-0?dryRun=true", ``, "remove", 0, 3},
		{"POST", "/v2/apps?dryRun=true", `{"id":"/n","cmd":"true","instances":6}`, "create", 6, 0},
	} {
		w := send(s, c.method, c.path, c.body)
		var p dryrun.Response
		if err := json.Unmarshal(w.Body.Bytes(), &p); w.Code != 200 || err != nil || len(p.Changes) != 1 {
			t.Fatalf("%s %s: response = %d %s, %v; want 200 with one change", c.method, c.path, w.Code, w.Body, err)
		}
		got := p.Changes[0]
		if got.Change != c.want || got.Start != c.start || got.Stop != c.stop {
			t.Errorf("%s %s: change = %+v, want the kind, starts and stops of the case", c.method, c.path, got)
		}
		if len(got.Stopped) != c.stop || !slices.IsSorted(got.Stopped) {
			t.Errorf("%s %s: %d are stopped, these: %v", c.method, c.path, c.stop, got.Stopped)
		}
		if held := c.want != "create"; held != (len(p.Locks) == 1 && p.Locks[0].ID == "d") {
			t.Errorf("%s %s: locked by %v", c.method, c.path, p.Locks)
		}
	}
	if len(l.commands) != 0 {
		t.Errorf("dry runs sent the commands %v to the loop, want none", l.commands)
	}
}

// On routes where Marathon supports dryRun, the response is Marathon's unless the client requests more.
func TestDryRunOfGroups(t *testing.T) {
	r := newRig(t, Config{}, nil)
	const group = `{"apps":[{"id":"a","cmd":"sleep 1"}]}`
	for query, more := range map[string]bool{"?dryRun=true": false, "?dryRun=true&embed=changes": true} {
		res := r.must(200, "PUT", "/v2/groups/g"+query, group)
		if !strings.Contains(res.body, `{"steps":[{"actions":[{"action":"StartApplication","app":"/g/a"}]}`) ||
			strings.Contains(res.body, `"changes":[`) != more {
			t.Errorf("query %s: body = %s, want a StartApplication step, and changes only on request", query, res.body)
		}
	}
}

func TestDryRunListsFindings(t *testing.T) {
	r := newRig(t, Config{}, nil)
	const app = `{"id":"/a","cmd":"run","labels":{"HAPROXY_0_BACKEND_NETWORK_ALLOWED_AC":"10.0.0.0/8"}}`
	for _, c := range []struct {
		path, body string
		want       int
	}{
		{"/v2/apps/a?dryRun=true", app, 1},
		{"/v2/apps/a?dryRun=true&embed=plan", app, 2}, // also in the plan
		{"/v2/apps/a?dryRun=true&embed=plan&embed=warnings", app, 1},
		{"/v2/groups?dryRun=true", `{"apps":[` + app + `]}`, 0}, // Marathon's response format
		{"/v2/groups?dryRun=true&embed=warnings", `{"apps":[` + app + `]}`, 1},
	} {
		if got := r.must(200, "PUT", c.path, c.body).body; strings.Count(got, `"kind":"routing-label"`) != c.want {
			t.Errorf("PUT %s = %s, want %d findings", c.path, got, c.want)
		}
	}
}

func TestPromotionNeedsCanaries(t *testing.T) {
	r := uiRig(t)
	id := r.deployApps(`{"id":"/web","cmd":"run"}`)
	r.must(409, "POST", "/v2/deployments/"+id+"/promote", "").expectText(t, "no canaries")
	r.must(404, "POST", "/v2/deployments/x/promote", "")
}

// TestExplain checks that a waiting app is explained with the closest match. An app named "explain" can still be read.
func TestExplain(t *testing.T) {
	st := waitingApp(state.New())
	s, _ := staticServer(st)
	s.cfg.Offers = offers.Config{AcceptedRolesDefault: "any", GPUBehavior: "restricted", DefaultExecutor: "//cmd",
		BridgeName: "b"}
	w := get(s, "GET", "/v2/apps/w/explain")
	checkOpenAPI(t, "GET", "/v2/apps/w/explain", "", reply{w.Result(), w.Body.String()})
	for _, part := range []string{`"waiting":1`, `"agents":1`, `"waitingFor":"resources"`, `"host":"agent-7"`,
		`"InsufficientMemory"`, `"shortfall":64`} {
		if !strings.Contains(w.Body.String(), part) {
			t.Errorf("%d %s has no %s", w.Code, w.Body, part)
		}
	}
	if w := get(s, "GET", "/v2/apps/none/explain"); w.Code != 404 {
		t.Errorf("no app: %d %s", w.Code, w.Body)
	}
	r := newRig(t, Config{}, nil)
	r.must(201, "POST", "/v2/apps", `{"id":"/x","cmd":"sleep 1"}`)
	if res := r.must(200, "GET", "/v2/apps//x/explain", ""); !strings.Contains(res.body, `"waitingFor":"connection"`) {
		t.Errorf("without a master: %s", res.body)
	}
	r.must(201, "PUT", "/v2/apps/y/explain", `{"cmd":"sleep 1"}`)
	if res := r.must(200, "GET", "/v2/apps/y/explain", ""); !strings.Contains(res.body, `{"app":{"id":"/y/explain"`) {
		t.Errorf("an app named explain: %s", res.body)
	}
	r.must(200, "DELETE", "/v2/apps/y/explain", "")
	r.must(201, "POST", "/v2/pods", `{"id":"/p","containers":[{"name":"c","resources":{"cpus":0.1,"mem":32},"exec":{"command":{"shell":"sleep 1"}}}]}`)
	if res := r.must(200, "GET", "/v2/pods/p::explain", ""); !strings.Contains(res.body,
		`"waitingFor":"connection"`) || !strings.Contains(res.body, `{"id":"/p",`) {
		t.Errorf("a pod: %s", res.body)
	}
	r.must(404, "GET", "/v2/pods/x::explain", "") // an app
}

// waitingApp adds an app with one waiting instance, and an offer with too little memory.
func waitingApp(st *state.State) *state.State {
	app := testApp("/w", 1)
	app.PortDefinitions, app.HealthChecks = nil, nil
	st.PutSpec(app)
	st.PutInstance(&core.Instance{ID: core.NewInstanceID("/w", "0ab6b7c1-9a3b-11ea-8d8e-000000000001"), Spec: "/w",
		Version: app.Version, Role: "*", Condition: core.Scheduled, QueuedAt: start})
	st.SetConnection(core.Mesos, true, "", "")
	rack, level := "r1", 3.5
	offer := &offers.Offer{ID: "o1", Role: "*",
		Agent: &core.AgentInfo{ID: "S7", Host: "agent-7", Attributes: []core.Attribute{{Name: "rack", Value: "r1"}}},
		Attributes: []offers.Attribute{{Name: "rack", Text: &rack}, {Name: "level", Scalar: &level},
			{Name: "slots", Ranges: []offers.Range{{Begin: 20, End: 30}, {Begin: 1, End: 2}}},
			{Name: "kinds", Items: []string{"b", "a"}}},
		Resources: []offers.Resource{{Name: "cpus", Type: offers.Scalar, Value: 4},
			{Name: "mem", Type: offers.Scalar, Value: 64}, {Name: "disk", Type: offers.Scalar, Value: 100},
			{Name: "ports", Type: offers.Ranges, Ranges: []offers.Range{{Begin: 31000, End: 31010}}}}}
	q := &state.QueueStats{OfferTally: state.OfferTally{Processed: 3, Unused: 3, LastUnused: start},
		LastOffers: map[string]state.LastOffer{"S7": {Offer: offer, Reasons: []uint8{uint8(offers.InsufficientMemory)},
			At: start}}}
	q.Funnel[offers.InsufficientMemory] = 3
	st.SetStats("/w", q)
	return st
}

// K-31: a dry run reports why an engine cannot run a definition, whether translation fails or the engine rejects it.
// Only the definition's target engine is queried.
func TestDryRunAsksTheEngine(t *testing.T) {
	const other = core.Engine("other")
	r := newRig(t, Config{}, func(c *machine.Config) {
		c.Offers.Engines = append(c.Offers.Engines, offers.Engine{Name: other,
			Unsupported: func(spec core.RunSpec) []string {
				if a, ok := spec.(*core.App); ok && a.User != nil {
					return []string{"user: give its number"}
				}
				return nil
			}})
	})
	r.cfg.DryRunFuncs = map[core.Engine]func(context.Context, core.RunSpec) error{
		other: func(context.Context, core.RunSpec) error { return errors.New("exceeded quota") }}
	for body, want := range map[string]string{
		`"cmd":"sleep 1"`: "",
		`"cmd":"sleep 1","user":"me","labels":{"STADION_ENGINE":"other"}`: "other does not support user: give its number",
		`"cmd":"sleep 1","labels":{"STADION_ENGINE":"other"}`:             "other: exceeded quota",
	} {
		var got dryrun.Response
		res := r.must(200, "POST", "/v2/apps?dryRun=true", `{"id":"/a",`+body+`}`)
		if err := json.Unmarshal([]byte(res.body), &got); err != nil {
			t.Fatal(err)
		}
		if len(got.Changes) != 1 || got.Changes[0].Unsupported != want {
			t.Errorf("%s: response = %s, want one change with the Unsupported value of the case", body, res.body)
		}
	}
}
