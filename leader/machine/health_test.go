package machine

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/leader/observed"
)

const checked = `{"id":"/web","healthChecks":[{"gracePeriodSeconds":30,"maxConsecutiveFailures":3}]}`

// probe reports one result of the first check of an instance.
func (r *rig) probe(id core.InstanceID, o ProbeOutcome, cause ...string) *Batch {
	i := r.get(id)
	return r.do(HealthReport{Instance: id, Task: i.Tasks[0].ID, Outcome: o, Cause: strings.Join(cause, " ")})
}

// TestHealthSequences checks sequences of probe results (D-27). S is a success, F is a failure, I is an ignored result,
// and g is the expiry of the grace period.
func TestHealthSequences(t *testing.T) {
	for _, c := range []struct {
		name, seq string
		max       int
		kill      int // position of the result that causes a kill, or 0
	}{
		{"three failures are tolerated", "gFFFFF", 3, 4},
		{"a success starts the count anew", "gFFSFFFF", 3, 7},
		{"max 0 never kills", "gFFFFFFFFFF", 0, 0},
		{"grace ends with the first success", "FSFFFF", 3, 6},
		{"failures in grace do not count", "FFFFgFFF", 3, 0},
		{"ignored ones change nothing", "gFIFIFF", 3, 6},
		{"one failure is tolerated", "gFF", 1, 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			text := strings.Replace(checked, `Failures":3`, `Failures":`+string(rune('0'+c.max)), 1)
			id := r.deployRunning(text)[0]
			r.now += 15_000 // the term is older than an interval (D-45)
			n := 0
			for _, x := range c.seq {
				if x == 'g' {
					r.now += 31_000
					continue
				}
				n++
				b := r.probe(id, map[rune]ProbeOutcome{'S': ProbeHealthy, 'F': ProbeFailed, 'I': ProbeIgnored}[x], "refused")
				if got := len(kills(b)) > 0; got != (n == c.kill) {
					t.Fatalf("event %d: kill %v", n, got)
				}
				if x == 'I' && len(b.Writes)+len(b.Events) > 0 {
					t.Errorf("an ignored result caused writes or events: %+v", b)
				}
			}
		})
	}
}

// TestHealthResults checks the effect of each probe result, and the health that the API shows.
func TestHealthResults(t *testing.T) {
	type want struct {
		alive                bool
		failures             int
		first, last, failure bool
		events               string
	}
	look := func(t *testing.T, r *rig, id core.InstanceID, b *Batch, w want) {
		t.Helper()
		x := r.m.state.Health(id).Results[0]
		if x.Alive != w.alive || x.ConsecutiveFailures != w.failures || x.FirstSuccess != 0 != w.first ||
			x.LastSuccess != 0 != w.last || x.LastFailure != 0 != w.failure {
			t.Errorf("health result = %+v, which has the wrong liveness, failure count or timestamps", x)
		}
		if got := strings.Join(eventTypes(b), " "); got != w.events {
			t.Errorf("events %q, want %q", got, w.events)
		}
	}
	r := newRig(t)
	id := r.deployRunning(checked)[0]
	r.now += 15_000
	// Row 3: a failure during the grace period creates an empty record.
	look(t, r, id, r.probe(id, ProbeFailed, "refused"), want{events: "instance_health_changed_event"})
	if c := r.m.state.Counts("/web"); c.Unhealthy != 1 || c.Healthy != 0 {
		t.Errorf("row 3: counts = %+v, want 1 unhealthy and 0 healthy", c)
	}
	look(t, r, id, r.probe(id, ProbeFailed, "again"), want{})
	look(t, r, id, r.probe(id, ProbeHealthy),
		want{alive: true, first: true, last: true,
			events: "health_status_changed_event instance_health_changed_event instance_availability_event deployment_step_success deployment_success"})
	first := r.m.state.Health(id).Results[0].FirstSuccess
	r.now += 1000
	look(t, r, id, r.probe(id, ProbeHealthy), want{alive: true, first: true, last: true}) // row 1
	if x := r.m.state.Health(id).Results[0]; x.FirstSuccess != first || x.LastSuccess != r.now {
		t.Errorf("row 1: health result = %+v, want FirstSuccess unchanged and LastSuccess now", x)
	}
	look(t, r, id, r.probe(id, ProbeFailed, "503 Service Unavailable"),
		want{first: true, last: true, failures: 1, failure: true,
			// rows 4 and 6
			events: "failed_health_check_event health_status_changed_event instance_health_changed_event instance_availability_event"})
	if got := r.m.state.Health(id).Results[0].LastFailureCause; got != "503 Service Unavailable" {
		t.Errorf("cause %q", got)
	}
	look(t, r, id, r.probe(id, ProbeFailed, "again"),
		want{first: true, last: true, failures: 2, failure: true, events: "failed_health_check_event"})
	look(t, r, id, r.probe(id, ProbeHealthy),
		want{alive: true, first: true, last: true, failure: true,
			events: "health_status_changed_event instance_health_changed_event instance_availability_event"})
	r.status(id, "TASK_KILLING") // row 2: a task that is not running keeps its last result
	if b := r.probe(id, ProbeFailed, "x"); len(b.Events) > 0 || !r.m.state.Health(id).Results[0].Alive {
		t.Errorf("row 2: events = %+v, want none and the instance still alive", b.Events)
	}
	if b := r.do(HealthReport{Instance: id, Task: "web.instance-x._app.9", Outcome: ProbeFailed}); len(b.Events) > 0 {
		t.Error("a result of another task counts")
	}
}

func TestUnsentProbesChangeNothing(t *testing.T) {
	r := newRig(t)
	id := r.deployRunning(checked)[0]
	r.probe(id, ProbeHealthy)

	for range 2 {
		for range 10 {
			b := r.probe(id, ProbeNotSent, "no such host")
			b.add(r.wait(time.Minute))
			if len(kills(b)) > 0 || hasEvent(b, "failed_health_check_event") || r.m.state.Counts("/web").Healthy != 1 {
				t.Fatalf("kills = %v, events = %v, counts = %+v, want a healthy task", kills(b), eventTypes(b), r.m.state.Counts("/web"))
			}
		}
		r.crash()
	}
}

// TestFirstResultIsShown checks that an instance has a health result after its first probe, and is not alive until a
// probe succeeds. This also holds after a failover. Clients that wait for a healthy app depend on it.
func TestFirstResultIsShown(t *testing.T) {
	for name, first := range map[string]ProbeOutcome{"failed": ProbeFailed, "ignored": ProbeIgnored} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			id := r.deployRunning(checked)[0]
			if c := r.m.state.Counts("/web"); c.Unhealthy != 0 {
				t.Fatalf("before the first probe: %+v", c)
			}
			for range 2 {
				r.probe(id, first, "refused")
				if c, x := r.m.state.Counts("/web"), r.m.state.Health(id); c.Unhealthy != 1 || !x.Results[0].Reported ||
					x.Results[0].Alive || x.Results[0].LastFailure != 0 {
					t.Errorf("counts = %+v, health = %+v; want 1 reported unhealthy instance without LastFailure",
						c, x)
				}
				r.crash()
				if c := r.m.state.Counts("/web"); c.Unhealthy != 1 {
					t.Errorf("after a failover: %+v", c)
				}
			}
			if b := r.probe(id, ProbeHealthy); !hasEvent(b, "health_status_changed_event") ||
				r.m.state.Counts("/web").Healthy != 1 {
				t.Errorf("after a success: %v", eventTypes(b))
			}
		})
	}
}

// TestUnhealthyKill checks the events and records of a kill by a health check, and that the instance is relaunched.
func TestUnhealthyKill(t *testing.T) {
	r := newRig(t)
	id := r.deployRunning(checked)[0]
	r.now += 60_000
	r.probe(id, ProbeFailed)
	r.probe(id, ProbeFailed, "first")
	r.probe(id, ProbeFailed, "second")
	b := r.probe(id, ProbeFailed, "third")
	task := r.get(id).Tasks[0].ID
	var ev core.UnhealthyKill
	for _, n := range b.Events {
		if x, ok := n.Body.(core.UnhealthyKill); ok {
			ev = x
		}
	}
	// The event reports the cause of the previous failure.
	if ev.Reason != "second" || ev.TaskID != task || ev.Host != "a" || ev.SlaveID != "S-a" {
		t.Errorf("event = %+v, want reason \"second\" for the task on agent a", ev)
	}
	f, ok := r.m.state.Failure("/web")
	if !ok || f.State != "TASK_KILLED" || f.Message != "Task was killed since health check failed. Reason: second" {
		t.Errorf("last failure = %+v, want TASK_KILLED by the health check with reason \"second\"", f)
	}
	if i := r.get(id); i.Goal != core.GoalRunning || i.KillReason == "" { // R6
		t.Errorf("instance = %+v, want goal Running and a kill reason", i)
	}
	if b := r.probe(id, ProbeFailed, "fourth"); len(kills(b)) > 0 || hasEvent(b, "unhealthy_instance_kill_event") {
		t.Error("killed twice")
	}
	r.status(id, "TASK_KILLED")
	if got := launches(r.offer("a")); len(got) != 1 || got[0] != id.TaskID("_app", 2) {
		t.Errorf("relaunched %v, without delay", got)
	}
}

// TestExecutorRunChecks checks the results of Mesos health checks, which arrive in status updates. Only transitions
// count, and the server never kills because of them (D-27).
func TestExecutorRunChecks(t *testing.T) {
	r := newRig(t)
	id := r.deployRunning(checked)[0]
	app := *testApp(t, checked)
	app.HealthChecks[0].Protocol, app.HealthChecks[0].GracePeriodSeconds,
		app.HealthChecks[0].MaxConsecutiveFailures = "MESOS_HTTP", 0, 1
	r.change(core.Change{Put: []core.RunSpec{&app}, Force: true})
	r.offer("a")
	old := id
	for _, x := range r.ids("/web") {
		if x != old {
			id = x
		}
	}
	r.status(id, "TASK_RUNNING", health(core.Healthy))
	if r.m.state.Health(id).Aggregate() != core.Healthy {
		t.Fatal("not healthy")
	}
	for range 5 {
		r.now += 1000
		if k := kills(r.status(id, "TASK_RUNNING", health(core.Unhealthy))); len(k) > 0 {
			t.Errorf("killed %v", k)
		}
	}
	if x := r.m.state.Health(id).Results[0]; x.Alive || x.ConsecutiveFailures != 1 {
		t.Errorf("repeated statuses count as new failures: %+v", x)
	}
	before := r.m.state.Health(id).Results[0]
	r.crash() // restored from the store
	if x := r.m.state.Health(id); x == nil || x.Results[0].Alive != before.Alive {
		t.Errorf("after a failover: %+v", x)
	}
}

// TestHealthAcrossFailover checks that a healthy instance stays healthy until the first probe of a new term, and that a
// new leader does not kill immediately (D-45).
func TestHealthAcrossFailover(t *testing.T) {
	r := newRig(t)
	ids := r.deployRunning(strings.Replace(checked, `"id":"/web"`, `"id":"/web","instances":2`, 1))
	r.now += 20_000
	r.probe(ids[0], ProbeHealthy)
	r.probe(ids[1], ProbeHealthy)
	r.probe(ids[1], ProbeFailed, "x")
	r.now += 100_000
	r.crash()
	if c := r.m.state.Counts("/web"); c.Healthy != 1 || c.Unhealthy != 1 {
		t.Fatalf("counts immediately afterward = %+v, want 1 healthy and 1 unhealthy", c)
	}
	for range 5 {
		if b := r.probe(ids[0], ProbeFailed, "x"); len(kills(b)) > 0 {
			t.Fatal("killed within the first interval")
		}
	}
	r.wait(10 * time.Second)
	if b := r.probe(ids[0], ProbeFailed, "x"); len(kills(b)) != 1 {
		t.Error("not killed after the first interval")
	}
	r.status(ids[0], "TASK_KILLED")
	if _, known := r.m.state.LastAlive(ids[0]); known {
		t.Error("the flag outlives the task: the next one would begin alive after a failover")
	}
}

// TestOldVersionsAreChecked checks that the newest definition's health checks apply to an instance whose version was
// deleted (D-45).
func TestOldVersionsAreChecked(t *testing.T) {
	r := newRig(t)
	id := r.deployRunning(checked)[0]
	r.m.state.DropVersion("/web", r.get(id).Version)
	r.force(`{"id":"/web","instances":1,"cmd":"other","healthChecks":[{"gracePeriodSeconds":30,"maxConsecutiveFailures":3}]}`)
	b := r.reload()
	found := false
	for _, p := range b.Probes {
		found = found || p.Instance == id && !p.Stop
	}
	if !found {
		t.Errorf("no probe: %+v", b.Probes)
	}
}

// TestCheckRegistration checks that add_health_check_event is published once per new version and check.
func TestCheckRegistration(t *testing.T) {
	count := func(b *Batch) (n int) {
		for _, k := range eventTypes(b) {
			if k == "add_health_check_event" {
				n++
			}
		}
		return n
	}
	r := newRig(t)
	_, b := r.put(checked)
	if count(b) != 1 {
		t.Errorf("create: %v", eventTypes(b))
	}
	id := r.launchAndRun("/web", "a")[0]
	if n := count(r.probe(id, ProbeHealthy)); n != 0 {
		t.Errorf("%d more in the second step", n)
	}
	_, b = r.put(strings.Replace(checked, `"id":"/web"`, `"id":"/web","instances":2`, 1))
	if count(b) != 1 {
		t.Errorf("scale: %v", eventTypes(b))
	}
	_, b = r.change(core.Change{Remove: []core.PathID{"/web"}, Force: true})
	removed := slices.DeleteFunc(eventTypes(b), func(kind string) bool { return kind != "remove_health_check_event" })
	if count(b) != 0 || len(removed) != 2 { // one for each version
		t.Errorf("delete: %v", eventTypes(b))
	}
	b = r.status(id, "TASK_KILLED")
	if hasEvent(b, "remove_health_check_event") || !hasEvent(b, "app_terminated_event") {
		t.Errorf("end: %v", eventTypes(b))
	}
	r.put(`{"id":"/plain","cmd":"sleep 1","instances":1}`)
	id = r.launchAndRun("/plain", "a")[0]
	r.change(core.Change{Remove: []core.PathID{"/plain"}, Force: true})
	if b = r.status(id, "TASK_KILLED"); hasEvent(b, "remove_health_check_event") || !hasEvent(b, "app_terminated_event") {
		t.Errorf("end without health checks: %v", eventTypes(b))
	}
}

// TestReadinessOfAnAction checks that only instances that have not been ready are probed. No result is listed before an
// instance's first response or after the step completes.
func TestReadinessOfAnAction(t *testing.T) {
	const app = `{"id":"/web","instances":2,"portDefinitions":[{"name":"http","protocol":"tcp"}],
		"readinessChecks":[{"name":"gate","protocol":"HTTP","path":"/","portName":"http","intervalSeconds":2,"timeoutSeconds":1,"httpStatusCodesForReady":[200]}]%s}`
	r := newRig(t)
	asked := func(b *Batch) (out []core.InstanceID) {
		for _, p := range b.Probes {
			if p.Readiness && !p.Stop {
				out = append(out, p.Instance)
			}
		}
		return out
	}
	listed := func() (out []core.InstanceID) {
		for _, x := range observed.ReadinessResults(&r.m.state.View, "/web") {
			out = append(out, x.Instance)
		}
		return out
	}
	answer := func(id core.InstanceID, ready bool) *Batch {
		return r.do(ReadinessReport{Instance: id, Task: r.get(id).Tasks[0].ID, Name: "gate", Ready: ready})
	}
	r.put(fmt.Sprintf(app, ""))
	r.offer("a")
	old := r.ids("/web")
	var first []core.InstanceID
	for _, id := range old {
		first = append(first, asked(r.status(id, "TASK_RUNNING"))...)
	}
	if !slices.Equal(first, old) || len(listed()) != 0 {
		t.Fatalf("checked instances = %v, want %v; listed results = %v, want none", first, old, listed())
	}
	answer(old[0], false)
	if got := listed(); !slices.Equal(got, old[:1]) {
		t.Errorf("results after the first response = %v, want only the first instance", got)
	}
	answer(old[0], true)
	late := answer(old[1], true)
	if r.m.state.DeploymentCount() != 0 || len(listed()) != 0 || !hasEvent(late, "deployment_success") {
		t.Fatalf("%d deployments, listed %v", r.m.state.DeploymentCount(), listed())
	}
	if answer(old[0], true); len(listed()) != 0 {
		t.Error("a readiness result that arrived after the action finished is listed")
	}
	r.put(fmt.Sprintf(app, `,"cmd":"new"`))
	r.crash() // a new leader restarts the readiness checks, again only for the new instances
	b := r.offer("b")
	fresh := r.otherInstances("/web", old)
	for _, id := range fresh {
		b.add(r.status(id, "TASK_RUNNING"))
	}
	if got := asked(b); !slices.Equal(got, fresh) || len(fresh) != 2 {
		t.Errorf("checked instances = %v, want the two new instances %v", got, fresh)
	}
	answer(fresh[0], true)
	if got := listed(); !slices.Equal(got, fresh[:1]) {
		t.Errorf("listed in the upgrade: %v", got)
	}
	d, _ := r.m.state.DeploymentOf("/web")
	_, b, _ = r.request(CancelDeployment{ID: d.ID, Force: true})
	stopped := slices.ContainsFunc(b.Probes, func(p Probe) bool {
		return p.Stop && p.Readiness && p.Instance == fresh[1]
	})
	if stopped || len(listed()) != 0 {
		t.Errorf("after the cancellation: stopped %v, listed %v", stopped, listed())
	}
}

// TestHealthSurvivesUnreachability checks that an instance returning from an unreachable agent keeps its previous health until the
// next result. An upgrade that must keep all instances therefore does not treat it as unhealthy (R7, D-45).
func TestHealthSurvivesUnreachability(t *testing.T) {
	for _, c := range []struct {
		kind string
		well func(r *rig, id core.InstanceID)
	}{
		{"HTTP", func(r *rig, id core.InstanceID) { r.probe(id, ProbeHealthy) }},
		{"MESOS_HTTP", func(r *rig, id core.InstanceID) { r.status(id, "TASK_RUNNING", health(core.Healthy)) }},
	} {
		app := `{"id":"/web","instances":2,"unreachableStrategy":{"inactiveAfterSeconds":300,"expungeAfterSeconds":600},` +
			`"upgradeStrategy":{"minimumHealthCapacity":1,"maximumOverCapacity":0},"healthChecks":[{"protocol":"` +
			c.kind + `","gracePeriodSeconds":30,"maxConsecutiveFailures":3}]}`
		r := newRig(t)
		old := r.deployRunning(app)
		for _, id := range old {
			c.well(r, id)
		}
		for _, id := range old {
			r.status(id, "TASK_UNREACHABLE")
		}
		if n := r.m.state.Counts("/web").Healthy; n != 2 {
			t.Errorf("%s: %d unreachable instances keep their last health, want 2", c.kind, n)
		}
		r.crash()
		r.wait(time.Minute)
		for _, id := range old {
			r.status(id, "TASK_RUNNING")
		}
		if n := r.m.state.Counts("/web").Healthy; n != 2 {
			t.Errorf("%s: %d are healthy after the return", c.kind, n)
		}
		_, b := r.put(strings.Replace(app, `"id"`, `"cmd":"new","id"`, 1))
		if got := kills(b); len(got) > 0 {
			t.Errorf("%s: kills %v", c.kind, got)
		}
	}
}

// TestOnlyRunningTasksAreProbed checks that staging, lost and unreachable tasks are not probed, and that a late result
// for them kills nothing.
func TestOnlyRunningTasksAreProbed(t *testing.T) {
	asked := func(b *Batch) (begun, ended int) {
		for _, p := range b.Probes {
			if p.Stop {
				ended++
			} else {
				begun++
			}
		}
		return begun, ended
	}
	for _, c := range []struct {
		state        string
		begun, ended int
	}{
		{"TASK_STAGING", 0, 0}, {"TASK_STARTING", 0, 0}, {"TASK_RUNNING", 1, 0}, {"TASK_UNREACHABLE", 0, 1},
		{"TASK_LOST", 0, 1}, {"TASK_KILLING", 0, 1}, {"TASK_FAILED", 0, 1}} {
		r := newRig(t)
		r.put(`{"id":"/web","unreachableStrategy":{"inactiveAfterSeconds":300,"expungeAfterSeconds":600},"healthChecks":[{"gracePeriodSeconds":0,"maxConsecutiveFailures":1}]}`)
		r.offer("a")
		id := r.ids("/web")[0]
		if c.ended > 0 {
			r.status(id, "TASK_RUNNING")
			r.now += 60_000
		}
		if begun, ended := asked(r.status(id, c.state)); begun != c.begun || ended != c.ended {
			t.Errorf("%s: %d checks started and %d stopped, want the counts of the case", c.state, begun, ended)
		}
		if c.state == "TASK_RUNNING" {
			continue
		}
		if b := r.probe(id, ProbeFailed, "late"); len(kills(b)) > 0 || hasEvent(b, "unhealthy_instance_kill_event") ||
			hasEvent(b, "failed_health_check_event") {
			t.Errorf("%s: a late verdict counts: %v", c.state, eventTypes(b))
		}
	}
}
