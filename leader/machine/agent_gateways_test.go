package machine

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

const (
	apiVIP     = "api.marathon.l4lb.thisdcos.directory"
	withAPIVIP = `"portDefinitions":[{"port":0,"labels":{"VIP_0":"/api:80"}}]`
	inDocker   = `"container":{"type":"DOCKER","docker":{"image":"x"}}`
	resolver   = "247.0.0.0"
)

// agentReport returns the report of a working gateway that has applied all events.
func (r *rig) agentReport(host string) AgentReport {
	names := core.AgentNames{Hosts: []string{host}, Resolver: resolver, Domain: "mesos"}
	return AgentReport{ID: host, Names: names, Applied: new(r.m.state.Gauges().LastStop)}
}

func (r *rig) reportAgent(report AgentReport) *Batch {
	_, b, _ := r.request(ReportAgents{Reports: []AgentReport{report}})
	return b
}

// waitWithAgents lets time pass, during which only the given agents report.
func (r *rig) waitWithAgents(d time.Duration, hosts ...string) *Batch {
	b := &Batch{}
	for range d / time.Second {
		for _, host := range hosts {
			b.add(r.reportAgent(r.agentReport(host)))
		}
		b.add(r.wait(time.Second))
	}
	return b
}

// newAgentRig returns a cluster with the agents a, b and c. The given ones have gateways.
func newAgentRig(t *testing.T, prepared ...string) *rig {
	r := newRig(t)
	r.survey(surveyedAgent("a", 0), surveyedAgent("b", 0), surveyedAgent("c", 0))
	r.waitWithAgents(time.Second, prepared...)
	return r
}

// runCaller runs /api on agent a, and a caller of it on agent b. It returns the caller.
func (r *rig) runCaller(name string) core.InstanceID {
	r.put(`{"id":"/api",` + withAPIVIP + `}`)
	r.launchAndRun("/api", "a")
	r.put(`{"id":"/front","unreachableStrategy":"disabled","env":{"API":"` + name + `"}}`)
	return r.launchAndRun("/front", "b")[0]
}

// releaseAPI starts a second version of /api, and returns the batch in which the first one is no longer needed.
func (r *rig) releaseAPI() *Batch {
	old := r.ids("/api")
	r.wait(time.Second)
	r.put(`{"id":"/api","cmd":"v2",` + withAPIVIP + `}`)
	r.offer("a")
	return r.status(r.otherInstances("/api", old)[0], "TASK_RUNNING")
}

// nameServers returns the Docker parameters "dns" of each launch in a batch.
func nameServers(b *Batch) (servers []string) {
	for call := range b.AllCalls() {
		accept, _ := call.(offers.Accept)
		for _, op := range accept.Operations {
			isOther := func(p offers.Label) bool { return p.Key != "dns" }
			servers = append(servers, fmt.Sprint(slices.DeleteFunc(slices.Clone(op.Launch.Container.DockerInfo.Parameters), isOther)))
		}
	}
	return servers
}

func TestOnlyCallersDependOnTheGateway(t *testing.T) {
	const (
		viaGateway = "[[{dns " + resolver + "}]]"
		asBefore   = "[[]]"
		notStarted = "[]"
		callsVIP   = inDocker + `,"env":{"API":"` + apiVIP + `"}`
		callsName  = inDocker + `,"env":{"API":"api.marathon.mesos"}`
		ownServer  = `"cmd":"ping api.marathon.mesos","container":{"type":"DOCKER","docker":{"image":"x",` +
			`"parameters":[{"key":"dns","value":"10.0.0.2"}]}}`
	)
	withParameter := func(key, value string) string {
		return strings.Replace(ownServer, `"dns","value":"10.0.0.2"`, `"`+key+`","value":"`+value+`"`, 1)
	}
	report := func(change func(*core.AgentNames)) func(*rig) {
		return func(r *rig) {
			report := r.agentReport("a")
			change(&report.Names)
			r.reportAgent(report)
		}
	}
	hasMesosDNS := report(func(n *core.AgentNames) { n.HasMesosDNS = true })
	failsTest := report(func(n *core.AgentNames) { n.Problem = "its rules are missing" })
	silenceOnlyGateway := func(r *rig) {
		r.mustRequest(RemoveGateway{ID: "b"})
		r.wait(time.Minute)
	}
	removeAll := func(r *rig) {
		r.mustRequest(RemoveGateway{ID: "a"})
		r.mustRequest(RemoveGateway{ID: "b"})
	}

	for name, c := range map[string]struct {
		fields, agent, want string
		before              func(*rig)
	}{
		"caller":                   {callsVIP, "a", viaGateway, nil},
		"other app":                {inDocker, "a", asBefore, failsTest},
		"own name server":          {ownServer, "a", "[[{dns 10.0.0.2}]]", nil},
		"default bridge":           {callsVIP + `,"networks":[{"mode":"container/bridge"}]`, "a", viaGateway, nil},
		"overlay":                  {callsVIP + `,"networks":[{"mode":"container","name":"dcos"}]`, "a", asBefore, nil},
		"network in a parameter":   {withParameter("net", "weave"), "a", asBefore, nil},
		"network of a container":   {withParameter("network", "container:db"), "a", asBefore, nil},
		"bridge in a parameter":    {withParameter("network", "bridge"), "a", viaGateway, nil},
		"no gateway":               {callsName, "c", notStarted, nil},
		"Mesos-DNS":                {callsName, "c", asBefore, hasMesosDNS},
		"Mesos-DNS lacks VIPs":     {callsVIP, "c", notStarted, hasMesosDNS},
		"failed test":              {callsVIP, "a", notStarted, failsTest},
		"foreign name server":      {callsVIP, "a", notStarted, report(func(n *core.AgentNames) { n.Resolver = "10.6.6.6" })},
		"domain of another agent":  {callsName, "b", viaGateway, report(func(n *core.AgentNames) { n.Domain = "x" })},
		"silent gateway":           {callsVIP, "a", notStarted, func(r *rig) { r.waitWithAgents(time.Minute, "b") }},
		"all gateways are silent":  {callsVIP, "a", viaGateway, func(r *rig) { r.wait(time.Minute) }},
		"only gateway is silent":   {callsVIP, "a", notStarted, silenceOnlyGateway},
		"failover":                 {callsVIP, "a", viaGateway, func(r *rig) { r.crash() }},
		"cluster without gateways": {callsVIP, "a", asBefore, removeAll},
	} {
		t.Run(name, func(t *testing.T) {
			r := newAgentRig(t, "a", "b")
			if c.before != nil {
				c.before(r)
			}

			r.put(`{"id":"/front",` + c.fields + `}`)
			if got := fmt.Sprint(nameServers(r.offer(c.agent))); got != c.want {
				t.Errorf("name servers of the launches = %s, want %s", got, c.want)
			}
		})
	}
}

func TestCallerStartsWhenItsAgentIsPrepared(t *testing.T) {
	r := newAgentRig(t, "a")
	r.put(`{"id":"/web","env":{"API":"` + apiVIP + `"},"constraints":[["hostname","IS","b"]]}`)
	r.wantLaunches(0)
	r.wantDiagnosis("agent b", "it has no gateway")

	r.reportAgent(r.agentReport("b"))
	r.wantLaunches(1)
}

func TestKillWaitsOnlyForAgentsOfCallers(t *testing.T) {
	for name, isCaller := range map[string]bool{
		apiVIP: true, "_http._api._tcp.marathon.mesos": true, "${APP}.marathon.mesos": true, "$APP.marathon.l4lb.thisdcos.directory": true,
		"other" + apiVIP: false, "leader.mesos": false,
	} {
		t.Run(name, func(t *testing.T) {
			r := newAgentRig(t, "a", "b", "c")
			r.runCaller(name)

			b := r.releaseAPI()
			b.add(r.wait(time.Second + gatewayMargin))
			if !isCaller {
				r.checkKills("without any report", b, 1)
				return
			}

			r.checkKills("before the caller's agent has reported", b, 0)
			if awaited := r.m.state.AwaitedAgents(); len(awaited) != 1 {
				t.Errorf("awaited agents = %v, want only b", awaited)
			}
			r.checkKills("after the caller's agent has reported", r.waitWithAgents(time.Second, "b"), 1)
		})
	}
}

func TestReleaseDoesNotStrandCallers(t *testing.T) {
	for name, endWait := range map[string]func(*rig, core.InstanceID) *Batch{
		"repair":        func(r *rig, _ core.InstanceID) *Batch { return r.reportAgent(r.agentReport("b")) },
		"drain":         func(r *rig, _ core.InstanceID) *Batch { return r.drain("b") },
		"loss":          func(r *rig, caller core.InstanceID) *Batch { return r.status(caller, "TASK_UNREACHABLE") },
		"end of caller": func(r *rig, caller core.InstanceID) *Batch { return r.status(caller, "TASK_FAILED") },
	} {
		t.Run(name, func(t *testing.T) {
			r := newAgentRig(t, "a", "b")
			caller := r.runCaller(apiVIP)
			old := r.taskOf(r.ids("/api")[0])

			b := r.releaseAPI()
			b.add(r.waitWithAgents(time.Minute, "a"))
			b.add(r.crash())
			b.add(r.waitWithAgents(time.Minute, "a"))
			r.checkKills("while the caller's agent is outdated", b, 0)
			if e := r.explain("/api"); e.WaitingFor != "gateway" {
				t.Errorf("the release waits for %q, want the gateway", e.WaitingFor)
			}

			b = endWait(r, caller)
			b.add(r.waitWithAgents(drainedCallerTimeout+5*time.Second, "a"))
			if !slices.Contains(kills(b), old) {
				t.Errorf("kills = %v, want the old instance", kills(b))
			}
		})
	}
}

func TestLaggingAgentDelaysOnlyOneRequestedKill(t *testing.T) {
	r := newAgentRig(t, "a", "b")
	r.runCaller(apiVIP)
	lagging := r.agentReport("b")

	_, b, _ := r.request(KillInstances{IDs: r.ids("/api")})
	for range 5 {
		r.checkKills("before the timeout", b, 0)
		b.add(r.reportAgent(lagging))
		b.add(r.waitWithAgents(4*time.Second, "a"))
	}
	b.add(r.waitWithAgents(3*time.Second, "a"))
	r.checkKills("after the timeout", b, 1)

	r.reportAgent(lagging)
	if g, _ := r.m.state.AgentGateway("b"); !g.IsOutdated {
		t.Error("a gateway that still lags is not outdated")
	}
}

func TestGatewayCannotReportForAnotherAgent(t *testing.T) {
	r := newAgentRig(t, "a", "b")
	for _, id := range []string{"b", "stranger"} {
		claim := r.agentReport("a")
		claim.ID = id
		r.reportAgent(claim)
	}
	if g, _ := r.m.state.GatewayOnAgent("a"); g.ID != "a" {
		t.Errorf("agent a has the gateway %s", g.ID)
	}
}

func TestWhichGatewaySpeaksForAnAgent(t *testing.T) {
	const own, other = "10.0.0.1", "10.6.6.6"
	type gateway struct{ id, address string }

	for name, c := range map[string]struct {
		first, second                   gateway
		isSilent, hasNewID, wantsSecond bool
	}{
		"stranger":               {first: gateway{"a", own}, second: gateway{"x", other}, isSilent: true},
		"similar name":           {first: gateway{"a", ""}, second: gateway{"a.evil", other}, isSilent: true},
		"task of the agent":      {first: gateway{"a", own}, second: gateway{"x", own}, isSilent: true},
		"task with its name":     {first: gateway{"node", own}, second: gateway{"a", own}},
		"stranger with its name": {first: gateway{"node", own}, second: gateway{"a", other}, isSilent: true},
		"stranger came first":    {first: gateway{"a", other}, second: gateway{"node", own}, wantsSecond: true},
		"renamed machine":        {first: gateway{"old", own}, second: gateway{"new", own}, isSilent: true, wantsSecond: true},
		"new machine":            {first: gateway{"a", own}, second: gateway{"x", own}, isSilent: true, hasNewID: true, wantsSecond: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			survey := func(id string) {
				agent := surveyedAgent("a", 0)
				agent.ID, agent.Address = id, own
				r.survey(agent)
			}
			report := func(g gateway) {
				report := r.agentReport(g.id)
				report.Addresses = []string{g.address}
				r.reportAgent(report)
			}

			survey("S1")
			report(c.first)
			if c.isSilent {
				r.wait(time.Minute)
			}
			if c.hasNewID {
				survey("S2")
			}
			report(c.second)

			if g, _ := r.m.state.GatewayOnAgent("a"); g == nil || (g.ID == c.second.id) != c.wantsSecond {
				t.Errorf("the agent has the gateway %+v, want the second one: %t", g, c.wantsSecond)
			}
		})
	}
}

func TestNewAgentDoesNotInheritWorkingNames(t *testing.T) {
	r := newRig(t)
	terminated := surveyedAgent("b", 0)
	terminated.ID = "terminated"
	r.survey(terminated)
	r.reportAgent(r.agentReport("b"))

	r.survey(surveyedAgent("b", 0))
	r.put(`{"id":"/web","env":{"API":"` + apiVIP + `"}}`)
	r.wantLaunches(0)

	r.reportAgent(r.agentReport("b"))
	r.wantLaunches(1)
}

func TestGatewayIsForgottenWithItsAgent(t *testing.T) {
	r := newAgentRig(t, "a", "b", "c")
	caller := r.runCaller(apiVIP)
	r.status(caller, "TASK_UNREACHABLE")
	r.wait(time.Minute)

	check := func(when string, want int) {
		t.Helper()
		if got := r.m.state.AgentGatewayCounts().All; got != want {
			t.Errorf("%s, %d gateways are registered, want %d", when, got, want)
		}
	}
	check("while Mesos lists the agents", 3)
	r.do(EngineEvent{Event: offers.Surveyed{IsKnown: true, IsPartial: true}})
	check("after a failover of the master", 3)
	r.survey(surveyedAgent("a", 0))
	check("while a caller may return", 2)

	r.status(caller, "TASK_GONE")
	r.survey()
	check("without agents", 1)
}

func TestAgentGatewayLimit(t *testing.T) {
	r := newRig(t)
	var c ReportAgents
	for n := range state.MaxAgentGateways + 1 {
		c.Reports = append(c.Reports, r.agentReport(fmt.Sprint(n)))
	}

	r.mustRequest(c)
	if got := r.m.state.AgentGatewayCounts().All; got != state.MaxAgentGateways {
		t.Errorf("%d gateways are registered, want %d", got, state.MaxAgentGateways)
	}
}

func TestNameInSecretMakesACaller(t *testing.T) {
	r := newAgentRig(t, "a", "b")
	r.deployRunning(`{"id":"/api",` + withAPIVIP + `}`)
	r.enableSecrets()
	r.put(appWithSecret)
	r.do(SecretReport{Source: dbSecret, Hosts: apiVIP})
	if r.offer("c"); len(r.launchedOnAgent("c")) > 0 {
		t.Fatal("the caller has started on an agent without a gateway")
	}
	r.launchAndRun("/web", "b")

	r.crash() // The new leader has not read the secret.
	b := r.releaseAPI()
	b.add(r.waitWithAgents(5*time.Second, "a"))
	r.checkKills("before the caller's agent has reported", b, 0)
	r.checkKills("after the caller's agent has reported", r.waitWithAgents(time.Second, "b"), 1)
}

func TestAgentJudgesOnlyTheAppsThatItCalls(t *testing.T) {
	for name, wantsFailure := range map[string]bool{"web.marathon.mesos": true, "other.marathon.mesos": false} {
		r := newTrafficRig(t, `"instances":1`, protectingPolicy)
		r.survey(surveyedAgent("c", 0))
		r.reportAgent(r.agentReport("c"))
		r.put(`{"id":"/front","cmd":"curl ` + name + `"}`)
		r.launchAndRun("/front", "c")

		// The rig's own reports are now ignored, and the agent repeats them.
		r.mustRequest(RemoveGateway{ID: "edge"})
		for range 8 {
			r.report(1, working, failing)
			report := r.agentReport("c")
			report.SampledAt, report.Responses = r.last.SampledAt, r.last.Specs
			r.reportAgent(report)
		}

		if failure := r.failure(); (failure != "") != wantsFailure {
			t.Errorf("with a caller of %s, the failure is %q; want a failure: %t", name, failure, wantsFailure)
		}
	}
}
