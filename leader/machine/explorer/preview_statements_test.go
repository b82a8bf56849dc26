package explorer

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"stadion/core"
	"stadion/marathonapi/types"
)

func deployRequest(id string, count int, fields string) apiRequest {
	definition := fmt.Sprintf(`{"id": %q, "instances": %d, "cmd": "good 1", "cpus": 1, "mem": 128 %s}`, id, count, fields)
	return apiRequest{"POST", "/v2/changes?", types.Change{Verb: "deploy", Definitions: []json.RawMessage{[]byte(definition)}}}
}

// apply carries out a request, and waits until the cluster is at rest.
func (r *run) apply(t *testing.T, q apiRequest) {
	t.Helper()
	api := newFrozenAPI(r)
	defer api.server.Close()

	if status, body := api.send(q, "force=true"); api.command == nil {
		t.Fatalf("got %d %s", status, body)
	}
	if err := r.sendUnchecked(api.command); err != nil {
		t.Fatal(err)
	}
	r.comeToRest(&api.snapshot.View)
}

func TestPreviewOfTheEndOfADrain(t *testing.T) {
	r := newRun(&scenario{room: 3})
	agent := r.agents[0].info.ID
	r.apply(t, apiRequest{"POST", "/v2/agents/" + agent + "/drain?", struct{}{}})
	r.apply(t, deployRequest("/web", 1, ""))

	api := newFrozenAPI(r)
	defer api.server.Close()
	_, body := api.send(apiRequest{"DELETE", "/v2/agents/" + agent + "/drain?", nil}, "dryRun=true")
	if !strings.Contains(string(body), "Also affects /db, /web, with") ||
		!strings.Contains(string(body), "0 waiting instances instead of") {
		t.Errorf("want the end of the waits of /db and /web in %s", body)
	}
}

// TestPreviewStatements covers the features and limits that the scenarios of TestPreviewMatchesResult lack.
func TestPreviewStatements(t *testing.T) {
	const (
		hostPort    = `, "requirePorts": true, "portDefinitions": [{"port": 31500}]`
		serverCheck = `, "portDefinitions": [{"port": 0, "name": "http"}], "healthChecks": [{"protocol": "HTTP", "path": "/"}],
			"readinessChecks": [{"portName": "http"}]`
		vip      = `, "portDefinitions": [{"port": 0, "labels": {"VIP_0": "/cache:80"}}]`
		caller   = `, "env": {"CACHE": "cache.marathon.l4lb.thisdcos.directory:80"}`
		route    = `, "labels": {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "shop.example"}`
		oneByOne = `, "upgradeStrategy": {"minimumHealthCapacity": 1, "maximumOverCapacity": 0}`
		estimate = "This is only an estimate, because the change is too large to simulate."
	)
	resident := scenario{isResident: true, strategy: inPlace, room: 2}
	cluster := scenario{hasMembers: true, isResident: true, strategy: inPlace, count: 3, agentCount: 3}
	scale := func(count int) apiRequest { return changeRequest("scale", "/db", strconv.Itoa(count)) }
	restart := changeRequest("restart", "/db", "")
	firstInstance := func(verb string, isWanted func(*core.Instance) bool) func(*run) apiRequest {
		return func(r *run) apiRequest {
			for i := range r.view().InstancesOf(dbID) {
				if isWanted(i) {
					return changeRequest(verb, string(i.ID), "")
				}
			}
			panic("no such instance")
		}
	}
	send := func(q apiRequest) func(*run) apiRequest { return func(*run) apiRequest { return q } }

	// deployAll changes apps with one instance each, which are given as an ID and further fields.
	deployAll := func(cmd string, apps ...string) apiRequest {
		change := types.Change{Verb: "deploy", Separately: true}
		for _, app := range apps {
			id, fields, _ := strings.Cut(app, " ")
			change.Definitions = append(change.Definitions, fmt.Appendf(nil, `{"id": %q, "cmd": %q, "mem": 16 %s}`, id, cmd, fields))
		}
		return apiRequest{"POST", "/v2/changes?", change}
	}
	const stopsFirst = ` , "upgradeStrategy": {"minimumHealthCapacity": 0, "maximumOverCapacity": 0}`
	members := []string{"/m1" + stopsFirst, "/m2" + stopsFirst, "/m3" + stopsFirst}
	chain := []string{members[0], members[1] + `, "dependencies": ["/m1"]`, members[2] + `, "dependencies": ["/m2"]`}
	unrelated := []string{"/a", `/b , "dependencies": ["/db"]`, members[0]}
	thousand := []string{"/many/z" + stopsFirst}
	for n := range 999 {
		thousand = append(thousand, fmt.Sprintf("/many/a%d", n))
	}

	var manyApps types.Change
	for n := range 501 {
		manyApps.Verb = "deploy"
		manyApps.Definitions = append(manyApps.Definitions, fmt.Appendf(nil, `{"id": "/many/a%d", "cmd": "run"}`, n))
	}

	for _, c := range []struct {
		name     string
		scenario scenario
		setup    []apiRequest
		request  func(*run) apiRequest
		want     []string // a leading "!" forbids the text
	}{
		{"chain of bound apps", scenario{}, []apiRequest{deployRequest("/web", 2, `, "labels": {"STADION_BOUND_TO": "/db"}`),
			deployRequest("/new", 3, `, "labels": {"STADION_BOUND_TO": "/web"}`)},
			send(restart), []string{"Also stops 5 bound instances of /new, /web.", `"boundStop":5`}},
		{"host port of another app", scenario{}, []apiRequest{deployRequest("/web", 1, hostPort)},
			send(deployRequest("/new", 1, hostPort)), []string{"Leaves 1 instance waiting", "/new: 1 of 1 instance would not fit"}},
		{"idle reservation of another app", resident, []apiRequest{scale(0)},
			send(deployRequest("/new", 1, "")), []string{"/new: 1 of 1 instance would not fit"}},
		{"freed room", scenario{room: 2}, []apiRequest{deployRequest("/web", 1, "")},
			send(scale(1)), []string{"Also affects /web, with 0 waiting instances instead of 1."}},
		{"checks of the server", scenario{}, nil, send(deployRequest("/db", 2, serverCheck)),
			[]string{"Replaces 2 instances", "!cannot finish", "!rolled back", "!estimate"}},
		{"release without room", scenario{room: 2}, nil, send(restart),
			[]string{"The release of /db will be rolled back, because it stopped making progress.", "would not fit", "!Replaces"}},
		{"dependent app", scenario{hasWeb: true}, nil, send(changeRequest("delete", "/db", "")), []string{"/web depends on /db"}},
		{"dependent of a suspended app", scenario{hasWeb: true}, nil, send(scale(0)), []string{"/web depends on /db"}},
		{"suspended dependent", scenario{hasWeb: true}, []apiRequest{changeRequest("scale", "/web", "0")}, send(scale(0)),
			[]string{"!depends on"}},
		{"caller of a VIP", scenario{room: 6}, []apiRequest{deployRequest("/new", 1, vip), deployRequest("/web", 1, caller)},
			send(changeRequest("delete", "/new", "")), []string{"/web depends on /new"}},
		{"caller of a shared VIP", scenario{room: 6},
			[]apiRequest{deployRequest("/new", 1, vip), deployRequest("/twin", 1, vip), deployRequest("/web", 1, caller)},
			send(changeRequest("delete", "/new", "")), []string{"!depends on"}},
		{"host of another app", scenario{}, []apiRequest{deployRequest("/web", 1, route)},
			send(deployRequest("/new", 1, route)), []string{"/new requests the route shop.example, which /web has too"}},
		{"restored database", resident, []apiRequest{changeRequest("delete", "/db", "")},
			send(changeRequest("rollback", "/db", "")), []string{"2 instances of /db start on empty volumes."}},
		{"suspended database", resident, []apiRequest{scale(1)}, send(scale(0)),
			[]string{"Keeps the current data of 1 stopped instance", "1 stopped instance of /db as a spare"}},
		{"wipe beside a spare", resident, []apiRequest{scale(1)}, firstInstance("wipe", (*core.Instance).IsLaunched),
			[]string{"Wipes the current data", "starts on a spare volume, which holds older data"}},
		{"wipe of a spare", resident, []apiRequest{scale(1)}, firstInstance("wipe", (*core.Instance).IsSpare),
			[]string{"Wipes 1 spare of /db", "!current data"}},
		{"kill of a spare", resident, []apiRequest{scale(1)}, firstInstance("kill", (*core.Instance).IsSpare),
			[]string{"is stopped and only keeps its volumes", "!plan"}},
		{"kill without a task", scenario{room: 2}, []apiRequest{scale(3)}, firstInstance("kill", (*core.Instance).IsScheduled),
			[]string{"has no task to kill", "!plan"}},
		{"kill and scale without a task", scenario{room: 2}, []apiRequest{scale(3)},
			firstInstance("kill-scale", (*core.Instance).IsScheduled), []string{"Scales /db from 3 to 2. Stops 1 unavailable instance"}},
		{"release with a timeout", scenario{policy: timeoutPolicy}, nil, send(restart),
			[]string{"Replaces 2 instances", "The result for /db is not certain"}},
		{"single database", scenario{isResident: true, strategy: inPlace, count: 1}, nil, send(restart),
			[]string{"/db will be down during the change.", `"available":1,"minimum":0,"down":true`, "!at least"}},
		{"lasting loss of the majority", cluster, nil, send(scale(1)),
			[]string{"/db will be down during and after the change, because the remaining members are not a majority.",
				`"minimum":0,"down":true,"staysDown":true`, "!down during the change"}},
		{"remaining majority", cluster, nil, send(scale(2)), []string{"Stops member 3 of /db.", "!will be down", "!staysDown"}},
		{"members without dependencies", scenario{}, []apiRequest{deployAll("good 1", members...)}, send(deployAll("good 2", members...)),
			[]string{"/m1, /m2, /m3 will be down during the change. The 3 apps change at the same time.", `"steps":1`}},
		{"chain of members", scenario{}, []apiRequest{deployAll("good 1", chain...)}, send(deployAll("good 2", chain...)),
			[]string{"The apps change in order: /m1, then /m2, then /m3.", `"steps":3`}},
		{"dependency on an unchanged app", scenario{}, []apiRequest{deployAll("good 1", unrelated...)},
			send(deployAll("good 2", unrelated...)), []string{"/m1 will be down during the change. Keeps at least 1 available in /a, " +
				"1 in /b. The 3 apps change at the same time.", "!at least 2", `"apps":[{"id":"/m1","from":"v1","to":"v2"`}},
		{"outage among 1,000 apps", scenario{agentCount: 32, room: 60}, []apiRequest{deployAll("good 1", thousand...)},
			send(deployAll("good 2", thousand...)), []string{"/many/z will be down during the change. Keeps at least 1 available in " +
				"/many/a0, 1 in /many/a1, 1 in each of 997 other apps. The 1,000 apps change at the same time.", estimate}},
		{"too many instances", scenario{}, nil, send(scale(20_001)), []string{"Starts 19,999 instances", estimate, `"unchecked":["/db"]`}},
		{"too many apps", scenario{}, nil, send(apiRequest{"POST", "/v2/changes?", manyApps}), []string{"Starts 501 instances", estimate}},
		{"too much effort", scenario{agentCount: 25, room: 60}, []apiRequest{deployRequest("/web", 1200, oneByOne)},
			send(changeRequest("restart", "/web", "")),
			[]string{"Replaces 1,200 instances", "keeping at least 1,200", estimate, "!untouched"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRun(&c.scenario)
			for _, q := range c.setup {
				r.apply(t, q)
			}

			api := newFrozenAPI(r)
			defer api.server.Close()
			_, body := api.send(c.request(r), "dryRun=true&embed=plan")
			for _, want := range c.want {
				if text, isForbidden := strings.CutPrefix(want, "!"); strings.Contains(string(body), text) == isForbidden {
					t.Errorf("want %q in %s", want, body[max(0, len(body)-1500):])
				}
			}
		})
	}
}
