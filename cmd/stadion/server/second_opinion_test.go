package server

import (
	"context"
	"fmt"
	"maps"
	"net"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/leader/store/etcdtest"
)

// opinionRig runs the second opinion of the server "leader" on a simulated network.
type opinionRig struct {
	*secondOpinion
	t     *testing.T
	state *state.State
	blind map[string][]string // the hosts that a server does not reach, for each server that responds
	tests [][]string          // the addresses of each connect test
}

func newOpinionRig(t *testing.T, blind map[string][]string) *opinionRig {
	r := &opinionRig{secondOpinion: newSecondOpinion(connectTester{identity: "leader"}), t: t, state: state.New(), blind: blind}
	r.test = func(_ context.Context, addresses []string) (connectResults, bool, error) {
		r.tests = append(r.tests, addresses)
		results := connectResults{}
		for server, hosts := range r.blind {
			results[server] = map[string]bool{}
			for _, address := range addresses {
				results[server][address] = !slices.Contains(hosts, strings.TrimSuffix(address, ":80"))
			}
		}
		return results, len(r.blind) > 1, nil
	}
	return r
}

// start runs a checked task on an agent whose ID is its host.
func (r *opinionRig) start(app core.PathID, owner core.Scope, host string) *core.Instance {
	spec := &core.App{ID: app, Version: 1, HealthChecks: []core.HealthCheck{{Protocol: "TCP", Port: new(80)}}}
	spec.VersionInfo = new(core.VersionInfo)
	spec.VersionInfo.Owner.Scope = owner
	r.state.PutSpec(spec)

	id := core.InstanceID(fmt.Sprintf("%s.instance-%d", app[1:], r.state.InstanceCount()))
	i := &core.Instance{ID: id, Spec: app, Version: 1, Condition: core.Running, Agent: &core.AgentInfo{ID: host, Host: host},
		Tasks: []core.Task{{ID: core.TaskID(id)}}}
	r.state.PutInstance(i)
	return i
}

// fail reports a silent probe that counts as a failure, and returns whether it is in doubt.
func (r *opinionRig) fail(i *core.Instance) bool {
	r.state.PutHealth(i.ID, &state.HealthResults{Results: []state.HealthResult{{ConsecutiveFailures: 1}}})
	report := machine.HealthReport{Instance: i.ID, Task: i.Tasks[0].ID, Outcome: machine.ProbeUnanswered}
	report.FailedAddress = i.Agent.Host + ":80"
	return r.review(report).(machine.HealthReport).IsInDoubt
}

// round runs a round that includes a survey.
func (r *opinionRig) round() {
	r.surveyedAt = time.Time{}
	r.runRound(r.t.Context(), &r.state.View)
}

func TestSecondOpinion(t *testing.T) {
	type hosts = map[string][]string
	for name, c := range map[string]struct {
		blind                    hosts
		wantsDoubt, wantsResigns bool
	}{
		"only the leader is blind":       {hosts{"leader": {"a"}, "standby": nil}, true, true},
		"only one standby sees":          {hosts{"leader": {"a"}, "next": {"a"}, "last": nil}, true, true},
		"each is blind to another agent": {hosts{"leader": {"a"}, "standby": {"b"}}, true, false},
		"no server reaches the task":     {hosts{"leader": {"a"}, "standby": {"a"}}, false, false},
		"no standby responds":            {hosts{"leader": {"a"}}, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newOpinionRig(t, c.blind)
			task := r.start("/web", core.WholeTree, "a")
			r.start("/web", core.WholeTree, "b")
			if !r.fail(task) {
				t.Error("the task may be killed before the standbys have tried to connect")
			}

			r.round()
			r.round()
			if got := r.fail(task); got != c.wantsDoubt {
				t.Errorf("the failure is in doubt: %t, want %t", got, c.wantsDoubt)
			}
			if !strings.Contains(r.problem, "the tasks on a.") {
				t.Errorf("the problem is %q, want one that names only the agent a", r.problem)
			}

			all := map[string]reachability{}
			for server, agents := range r.agentReach() {
				all[server] = reachability{Agents: agents}
			}
			if got := findHandicap(all, "leader"); (got != "") != c.wantsResigns {
				t.Errorf("findHandicap() = %q, want a reason: %t", got, c.wantsResigns)
			}

			r.state.RemoveInstance(task.ID)
			r.round()
			if len(r.doubts) > 0 || r.problem != "" || r.agentReach() != nil {
				t.Errorf("the removed task has left %v, %q and %v", r.doubts, r.problem, r.agentReach())
			}
		})
	}
}

func TestProtectionEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newOpinionRig(t, map[string][]string{"leader": {"a"}, "standby": nil})
		task := r.start("/web", core.WholeTree, "a")
		want := func(isProtected bool, when string) {
			t.Helper()
			r.fail(task)
			r.round()
			if r.fail(task) != isProtected {
				t.Errorf("%s, the task is protected: %t", when, !isProtected)
			}
		}

		want(true, "while the standby connects")
		r.blind["standby"] = []string{"a"}
		want(false, "after the standby has failed to connect")
		r.blind["standby"] = nil
		want(true, "after the standby has connected again")
		delete(r.blind, "standby")
		want(true, "while the standby restarts")
		time.Sleep(opinionLifetime + time.Second)
		want(false, "after the standby is gone")
	})
}

func TestStartingTaskIsNotTested(t *testing.T) {
	r := newOpinionRig(t, nil)
	task := r.start("/web", core.WholeTree, "a")
	r.fail(task)
	r.state.PutHealth(task.ID, &state.HealthResults{Results: []state.HealthResult{{}}})

	r.round()
	if len(r.tests) > 0 {
		t.Errorf("tested %q during the grace period", r.tests)
	}
}

// A new leader has no results, so it treats every young task as being in its grace period.
func TestTaskThatHasServedIsTestedDuringGracePeriod(t *testing.T) {
	r := newOpinionRig(t, map[string][]string{"leader": {"a"}, "standby": nil})
	task := r.start("/web", core.WholeTree, "a")
	task.WasAvailable = true
	r.fail(task)
	r.state.PutHealth(task.ID, &state.HealthResults{Results: []state.HealthResult{{}}})

	r.round()
	if len(r.tests) == 0 {
		t.Error("the standbys were not asked to connect to the task")
	}
}

func TestConnectTestsAreLimitedAndReachEveryTask(t *testing.T) {
	r := newOpinionRig(t, map[string][]string{"leader": nil, "standby": nil})
	var tasks []*core.Instance
	for n := range 2 * maxConnectAddresses {
		tasks = append(tasks, r.start("/web", core.WholeTree, fmt.Sprint("host", n)))
		r.blind["leader"] = append(r.blind["leader"], fmt.Sprint("host", n))
	}

	for range 4 {
		for _, task := range tasks {
			r.fail(task)
		}
		r.round()
	}

	for _, addresses := range r.tests {
		if len(addresses) > maxConnectAddresses {
			t.Errorf("a test has %d addresses", len(addresses))
		}
	}
	for id, d := range r.doubts {
		if d.reachedBy == "" {
			t.Fatalf("%s was never tested", id.task)
		}
	}
}

func TestOneRestrictedUserIsNoWitness(t *testing.T) {
	r := newOpinionRig(t, nil)
	r.start("/alice", "/alice", "alone")
	r.start("/alice", "/alice", "alone")
	r.start("/alice", "/alice", "shared")
	r.start("/alice", "/alice", "shared")
	r.start("/bob", "/bob", "shared")
	r.start("/alice", "/alice", "mixed")
	r.start("/web", core.WholeTree, "mixed")

	got := map[string][]core.PathID{}
	for agent, list := range selectWitnesses(&r.state.View) {
		for _, w := range list {
			got[agent] = append(got[agent], w.instance.Spec)
		}
	}
	if want := (map[string][]core.PathID{"shared": {"/alice", "/bob"}, "mixed": {"/web"}}); !reflect.DeepEqual(got, want) {
		t.Errorf("the witnesses are %v, want %v", got, want)
	}
}

func TestConnectTestCollectsTheResultsOfAllServers(t *testing.T) {
	client, ctx := etcdtest.Start(t).Client(t), etcdtest.Context(t)
	want := connectResults{"leader": {"a:80": true}, "standby": {"b:80": true}}
	var tester connectTester
	for server, accepted := range want {
		tester = connectTester{client: client, identity: server}
		tester.candidates = func(context.Context) ([]string, error) { return slices.Collect(maps.Keys(want)), nil }
		tester.dial = func(_ context.Context, _, address string) (net.Conn, error) {
			if !accepted[address] {
				return nil, syscall.ECONNREFUSED
			}
			conn, _ := net.Pipe()
			return conn, nil
		}
		go tester.respond(ctx)
	}

	// A server misses a test that is requested before its watch has started.
	var got connectResults
	for len(got) < len(want) && ctx.Err() == nil {
		got, _, _ = tester.run(ctx, []string{"a:80", "b:80"})
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the results are %v, want %v", got, want)
	}
}
