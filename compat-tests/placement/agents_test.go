package placement

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

// settle is how long a test watches for a change that must not happen.
const settle = 2 * time.Second

// site is a cluster whose master and agents can be killed while their tasks keep running.
type site struct {
	*cluster
	dir        string
	ports      *harness.Ports
	port       int
	mesos      *harness.Process
	master     *harness.API
	faults     *harness.API // fault injection API of the master
	faultsPort int          // port of that API
}

func newSite(t *testing.T, agents int, flags ...string) *site {
	t.Helper()
	s := &site{dir: t.TempDir(), ports: harness.NewPorts(t), cluster: &cluster{T: t}}
	harness.KillLeftovers(t, s.dir)
	etcd := harness.StartEtcd(t, s.ports)
	s.port, s.faultsPort = s.ports.Next(t), s.ports.Next(t)
	s.faults = harness.NewAPI(t, fmt.Sprintf("http://127.0.0.1:%d", s.faultsPort))
	s.start(agents)
	args := []string{"server", "--master", fmt.Sprintf("127.0.0.1:%d", s.port), "--etcd_endpoints", etcd.Endpoint,
		"--http_address", "127.0.0.1",
		"--http_port", strconv.Itoa(s.ports.Next(t)), "--hostname", "127.0.0.1", "--etcd_lease_ttl", "60s"}
	s.api = harness.NewAPI(t, harness.Start(t, append(args, flags...)...).Ready())
	return s
}

// start starts the master and the agents. Agents that existed before recover their tasks.
func (s *site) start(agents int) {
	s.Helper()
	s.mesos = harness.StartMesos(s, "--port", strconv.Itoa(s.port), "--work_dir", s.dir, "--resources",
		s.ports.Resources(),
		"--agents", strconv.Itoa(agents), "--faults_port", strconv.Itoa(s.faultsPort))
	s.master = harness.NewAPI(s, s.mesos.Ready())
}

// operator sends an operator API call for an agent.
func (s *site) operator(call, agent string) {
	s.Helper()
	kinds := map[string]string{"DRAIN_AGENT": "drain_agent", "MARK_AGENT_GONE": "mark_agent_gone",
		"REACTIVATE_AGENT": "reactivate_agent"}
	s.master.Must("POST", "/api/v1", object{"type": call, kinds[call]: object{"agent_id": object{"value": agent}}}, 200)
}

// awaitMovedOff waits until n tasks of the app are running and none of them is on the given agent.
func (s *site) awaitMovedOff(id string, n int, agent string) []harness.Task {
	s.Helper()
	var out []harness.Task
	harness.Await(s, placeLimit, fmt.Sprintf("%d tasks of %s run outside of %s", n, id, agent), func() (bool, string) {
		out = s.awaitRunning(id, n)
		return !slices.ContainsFunc(out, func(t harness.Task) bool { return t.SlaveID == agent }), fmt.Sprintf("%+v", out)
	})
	return out
}

// expectOthersUnchanged checks that the tasks in before that were not on the agent are unchanged in now.
func (s *site) expectOthersUnchanged(before, now []harness.Task, agent string) {
	s.Helper()
	for _, t := range before {
		if t.SlaveID != agent && !slices.ContainsFunc(now, func(x harness.Task) bool {
			return x.ID == t.ID && x.StartedAt == t.StartedAt
		}) {
			s.Errorf("task %s on %s was touched", t.ID, t.Host)
		}
	}
}

// TestAgentLeaves checks that the tasks of a drained or permanently removed agent are relaunched elsewhere, and that
// other tasks are unaffected.
func TestAgentLeaves(t *testing.T) {
	for _, call := range []string{"DRAIN_AGENT", "MARK_AGENT_GONE"} {
		t.Run(call, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, 3)
			s.create(sleeper("/web", 6, constraint("hostname", "MAX_PER", "4")))
			before := s.awaitRunning("/web", 6)
			s.awaitDeployed("/web")
			agent := before[0].SlaveID
			s.operator(call, agent)
			now := s.awaitMovedOff("/web", 6, agent)
			s.expectOthersUnchanged(before, now, agent)
			harness.Await(t, placeLimit, "six processes are left", func() (bool, string) {
				pids := harness.TaskPids(t, s.dir)
				return slices.Equal(slices.Sorted(maps.Keys(pids)), ids(now)), fmt.Sprint(pids)
			})
			if call == "DRAIN_AGENT" {
				s.checkReactivation(agent, now)
			}
		})
	}
}

// checkReactivation checks that a drained agent receives tasks again after it is reactivated, and that no existing task moves.
func (s *site) checkReactivation(agent string, before []harness.Task) {
	s.Helper()
	harness.Await(s, placeLimit, "the agent may return", func() (bool, string) {
		res := s.master.Do("POST", "/api/v1", object{"type": "REACTIVATE_AGENT",
			"reactivate_agent": object{"agent_id": object{"value": agent}}})
		return res.Status == 200, string(res.Body)
	})
	s.create(sleeper("/all", 3, constraint("hostname", "UNIQUE")))
	s.awaitRunning("/all", 3)
	s.expectOthersUnchanged(before, s.awaitRunning("/web", 6), "")
}

// TestMasterRestart kills and restarts the master and the agents twice. No task may be killed, launched or reported
// again (F15).
func TestMasterRestart(t *testing.T) {
	t.Parallel()
	s := newSite(t, 2)
	s.create(sleeper("/web", 6, constraint("hostname", "GROUP_BY", "2")))
	before := s.awaitRunning("/web", 6)
	s.awaitDeployed("/web")
	pids := fmt.Sprint(harness.TaskPids(t, s.dir))
	for range 2 {
		s.mesos.Kill()
		s.start(2)
		s.awaitConnected()
		s.expectUnchanged(before, pids)
	}
	s.api.Must("PUT", "/v2/apps/web", object{"instances": 8}, 200)
	s.expectOthersUnchanged(before, s.awaitRunning("/web", 8), "")
}

// TestAgentForgotten restarts the master without one of its agents, so that agent's tasks become unknown and are
// replaced. When the agent returns with them, the surplus tasks are killed (F17).
func TestAgentForgotten(t *testing.T) {
	t.Parallel()
	s := newSite(t, 2)
	s.create(sleeper("/web", 4, constraint("hostname", "GROUP_BY", "2")))
	before := s.awaitRunning("/web", 4)
	s.awaitDeployed("/web")
	var lost string
	for _, t := range before {
		if t.Host == "127.0.0.2" {
			lost = t.SlaveID
		}
	}
	s.mesos.Kill()
	s.start(1)
	harness.Await(t, placeLimit, "two instances wait for a host of their group", func() (bool, string) {
		item, _ := s.queued("/web")
		return item.Count == 2, fmt.Sprintf("%+v", item)
	})
	s.expectOthersUnchanged(before, s.awaitRunning("/web", 2), lost)
	s.mesos.Kill()
	s.start(2)
	var now []harness.Task
	harness.Await(t, placeLimit, "four tasks are left, each with its process", func() (bool, string) {
		now = s.awaitRunning("/web", 4)
		pids := harness.TaskPids(t, s.dir)
		return slices.Equal(slices.Sorted(maps.Keys(pids)), ids(now)), fmt.Sprint(pids, now)
	})
	s.expectOthersUnchanged(before, now, lost)
	if got := byRack(now); got[0] != 2 || got[1] != 2 {
		t.Errorf("tasks by agent: %v", got)
	}
}

// awaitConnected waits until the master lists the server's framework as connected.
func (s *site) awaitConnected() {
	s.Helper()
	harness.Await(s, placeLimit, "the server has subscribed again", func() (bool, string) {
		res := s.master.Do("GET", "/frameworks", nil)
		var list struct{ Frameworks []struct{ Connected bool } }
		err := json.Unmarshal(res.Body, &list)
		return err == nil && len(list.Frameworks) == 1 && list.Frameworks[0].Connected, fmt.Sprintf("%.300s", res.Body)
	})
}

// expectUnchanged checks that the tasks stay unchanged for the settle period.
func (s *site) expectUnchanged(before []harness.Task, pids string) {
	s.Helper()
	for end := time.Now().Add(settle); time.Now().Before(end); time.Sleep(settle / 20) {
		var a appResponse
		s.api.Get("/v2/apps/web?embed=app.tasks", &a)
		if a.App.TasksRunning != len(before) || len(a.App.Tasks) != len(before) {
			s.Fatalf("not all tasks run: %+v", a.App)
		}
		s.expectOthersUnchanged(before, a.App.Tasks, "")
		if now := fmt.Sprint(harness.TaskPids(s, s.dir)); now != pids {
			s.Fatalf("processes were %s, are %s", pids, now)
		}
	}
}

// TestFixedPort lets two apps request the same fixed port on one agent. The second app waits, shows the reason, and
// runs as soon as the first is gone.
func TestFixedPort(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	fixed := func(id string, port int) object {
		return sleeper(id, 1, object{"portDefinitions": []any{object{"port": port}}, "requirePorts": true})
	}
	port := s.port - s.port%100 + 50 // in the middle of the block
	s.create(fixed("/first", port))
	if first := s.awaitRunning("/first", 1)[0]; !slices.Equal(first.Ports, []int{port}) {
		t.Fatalf("ports %v, want %d", first.Ports, port)
	}
	s.create(fixed("/second", port))
	s.awaitQueued("/second", 1, "InsufficientPorts", 1)
	s.create(fixed("/other", port+1))
	s.awaitRunning("/other", 1)
	s.api.Must("DELETE", "/v2/apps/first", nil, 200)
	if second := s.awaitRunning("/second", 1)[0]; !slices.Equal(second.Ports, []int{port}) {
		t.Errorf("ports %v, want %d", second.Ports, port)
	}
}

// TestRoles checks that reserved resources go only to apps that accept their role, and that resources reserved for
// other roles are never used.
func TestRoles(t *testing.T) {
	t.Parallel()
	srv := harness.Dev(t, "--mesos_role", "dev", "--resources",
		"cpus(dev):0.3;mem(dev):300;cpus:0.2;mem:300;cpus(other):8;mem(other):8000;disk:1000")
	c := &cluster{t, srv.API}
	third := func(more object) object { more["cpus"], more["mem"] = 0.1, 64; return more }
	c.create(sleeper("/reserved", 4, third(object{"acceptedResourceRoles": []string{"dev"}})))
	c.awaitRunning("/reserved", 3)
	c.create(sleeper("/free", 3, third(object{"acceptedResourceRoles": []string{"*"}})))
	c.awaitRunning("/free", 2)
	c.create(sleeper("/any", 1, third(object{})))
	c.awaitQueued("/any", 1, "InsufficientCpus", 1)
	c.api.Must("DELETE", "/v2/apps/free?force=true", nil, 200)
	c.awaitRunning("/any", 1)
	if item, ok := c.queued("/reserved"); !ok || item.Count != 1 {
		t.Errorf("the fourth that accepts dev only should wait: %+v", item)
	}
}
