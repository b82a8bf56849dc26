package jobs_test

import (
	"context"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/jobrunner"
	"stadion/leader/machine"
	"stadion/leader/store"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/handlers"
	"stadion/marathonapi/jobs"
	"stadion/offers"
)

// rig runs the real API, machine and store in one goroutine. The test controls the clock and simulates the cluster.
type rig struct {
	testing.TB
	api   *handlers.Server
	cfg   machine.Config
	disk  *store.Memory
	store *store.Store
	m     *machine.Machine
	snap  *state.Snapshot
	now   core.Timestamp

	actor    *auth.Actor
	audit    *auth.AuditRecord // of the last request
	launched []*offers.TaskInfo
	killed   []core.TaskID
	events   []core.Event
	writes   int

	largestBatch int // in rows
}

func newRig(t testing.TB, settings ...func(*jobrunner.Config)) *rig {
	r := &rig{TB: t, cfg: machine.DefaultConfig(), disk: store.NewMemory(),
		now: core.NewTimestamp(time.Date(2024, 1, 5, 7, 0, 30, 0, time.UTC))}
	r.cfg.Jobs.OutputURL = "/v1/workflow-outputs"
	for _, set := range settings {
		set(&r.cfg.Jobs)
	}
	r.api = r.newAPI()
	r.failOver(0)
	return r
}

// newAPI returns a server that remembers no earlier request.
func (r *rig) newAPI() *handlers.Server {
	return handlers.New(handlers.Config{Offers: r.cfg.Offers, Scheduler: &r.cfg},
		handlers.Deps{Loop: r, Leadership: soleLeader{}, Now: func() time.Time { return r.now.Time() }})
}

func (r *rig) check(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// failOver starts a new leader after the given downtime.
func (r *rig) failOver(down time.Duration) {
	r.now, r.store = r.now.Add(down), r.disk.Open(store.Options{Now: func() time.Time { return r.now.Time() }})
	st, err := r.store.Load(context.Background())
	r.check(err)
	r.cfg.UnreadableSpecs, r.cfg.UnreadableInstances = map[core.PathID]bool{}, map[core.InstanceID]bool{}
	for _, q := range r.store.Quarantined() {
		r.cfg.UnreadableSpecs[q.Spec], r.cfg.UnreadableInstances[q.Instance] = true, true
	}
	r.m = machine.New(r.cfg, st)
	r.step(machine.Begin{Seed: uint64(r.store.Term())})
	r.step(machine.EngineEvent{Event: offers.Subscribed{FrameworkID: "fw"}})
}

func (r *rig) step(ev machine.Input) (replies []machine.Reply) {
	b := &machine.Batch{}
	r.m.Step(r.now, ev, b)
	for more := true; more; more, b = r.m.HasPendingWork(), new(machine.Batch) {
		r.m.Settle(r.now, b)
		r.check(r.store.Commit(context.Background(), r.store.Seq()+1, b.Writes))
		replies, r.events = append(replies, b.Replies...), append(r.events, b.Events...)
		r.writes += len(b.Writes)
		r.largestBatch = max(r.largestBatch, len(b.Writes))
		for c := range b.AllCalls() {
			switch c := c.(type) {
			case offers.Kill:
				r.killed = append(r.killed, c.TaskID)
			case offers.Accept:
				for _, op := range c.Operations {
					r.launched = append(r.launched, op.Launch)
				}
			}
		}
	}
	r.snap = r.m.State().Snapshot(r.store.Seq(), r.store.Term(), r.now)
	return replies
}

func (r *rig) Submit(_ context.Context, cmd machine.Command) (any, error) {
	reply := r.step(machine.Request{Command: cmd})[0]
	return reply.Result, reply.Err
}

func (r *rig) Snapshot() *state.Snapshot                       { return r.snap }
func (*rig) AwaitChange(context.Context, *state.Snapshot) bool { return false }

// wait advances the clock and fires each timer at its due time.
func (r *rig) wait(d time.Duration) {
	end := r.now.Add(d)
	for due, _ := r.m.NextTimer(); due <= end; due, _ = r.m.NextTimer() {
		r.now = max(r.now, due)
		r.step(machine.Tick{})
	}
	r.now = end
}

// offer sends an offer with the given number of CPUs and returns the launched tasks.
func (r *rig) offer(cpus float64) []*offers.TaskInfo {
	r.launched = nil
	r.step(machine.EngineEvent{Event: offers.ResourceOffers{Offers: []offers.Offer{{ID: "o", FrameworkID: "fw", Role: "*",
		Agent: &core.AgentInfo{ID: "agent", Host: "host"}, Resources: []offers.Resource{{Name: "cpus", Value: cpus},
			{Name: "mem", Value: 1e6}, {Name: "disk", Value: 1e6}}}}}})
	return r.launched
}

// launch expects the given number of waiting tasks and starts them.
func (r *rig) launch(want int) []*offers.TaskInfo {
	r.Helper()
	tasks := r.offer(1000)
	if len(tasks) != want {
		r.Fatalf("%d tasks are launched at %s, want %d", len(tasks), r.now, want)
	}
	r.sendStatus("RUNNING", tasks...)
	return tasks
}

// sendStatus sends a status update for each task. The argument what is a state, optionally followed by a space and a reason.
func (r *rig) sendStatus(what string, tasks ...*offers.TaskInfo) {
	word, reason, _ := strings.Cut(what, " ")
	for _, t := range tasks {
		r.step(machine.EngineEvent{Event: offers.StatusUpdate{TaskID: core.TaskID(t.TaskID), AgentID: t.AgentID,
			State: core.TaskState("TASK_" + word), Reason: reason, Message: "it is " + word, Timestamp: r.now}})
	}
}

// finish runs the only waiting task for one second and terminates it with the given state.
func (r *rig) finish(how string) *offers.TaskInfo {
	r.Helper()
	t := r.launch(1)[0]
	r.wait(time.Second)
	r.sendStatus(how, t)
	return t
}

func env(t *offers.TaskInfo, names ...string) string {
	var values []string
	for _, name := range names {
		if n := slices.IndexFunc(t.Command.Env, func(v offers.EnvVar) bool { return v.Name == name }); n >= 0 {
			values = append(values, t.Command.Env[n].Value)
		}
	}
	return strings.Join(values, " ")
}

// send sends a request of the form "METHOD path".
func (r *rig) send(request, body string, header ...string) *httptest.ResponseRecorder {
	method, path, _ := strings.Cut(request, " ")
	req, w := httptest.NewRequest(method, path, strings.NewReader(body)), httptest.NewRecorder()
	req.Header.Set("Content-Type", "application/json")
	for pair := range slices.Chunk(header, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	r.audit = &auth.AuditRecord{}
	r.api.Handler().ServeHTTP(w, req.WithContext(auth.NewContext(req.Context(), r.actor, r.audit)))
	return w
}

func (r *rig) must(status int, request, body string, header ...string) gjson.Result {
	r.Helper()
	w := r.send(request, body, header...)
	if w.Code != status {
		r.Fatalf("%s: %d %.600s, want %d", request, w.Code, w.Body, status)
	}
	return gjson.Parse(w.Body.String())
}

// expectField checks the part of a GET response that a gjson selector picks.
func (r *rig) expectField(path, selector, want string) {
	r.Helper()
	if all := r.must(200, "GET "+path, ""); all.Get(selector).String() != want {
		r.Fatalf("%s of %s is %s, want %s: %.1500s", selector, path, all.Get(selector), want, all)
	}
}

func (r *rig) equal(got, want any) {
	r.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		r.Fatalf("got %v, want %v", got, want)
	}
}

func (r *rig) expectContains(got any, part string) {
	r.Helper()
	if !strings.Contains(fmt.Sprint(got), part) {
		r.Fatalf("%q is not in %.1000v", part, got)
	}
}

// eventsOfType returns the events of the given type that were published so far.
func (r *rig) eventsOfType(kind string) (bodies []*core.JobEvent) {
	for _, e := range r.events {
		if e.Type == kind {
			bodies = append(bodies, e.Body.(*core.JobEvent))
		}
	}
	return bodies
}

func (r *rig) skipped() map[string]int {
	n := map[string]int{}
	for _, e := range r.eventsOfType(core.RunSkipped) {
		n[e.Reason] += e.Skipped.Count
	}
	return n
}

// alertsOfJobs returns the names and summaries of the alerts whose conditions hold.
func (r *rig) alertsOfJobs() (alerts []string) {
	reader := jobs.Reader{View: &r.snap.View, Now: r.now, CanView: func(core.PathID) bool { return true }}
	for _, c := range reader.AlertConditions() {
		alerts = append(alerts, fmt.Sprint(c.Name, " ", c.Subject(), ": ", c.Summary))
	}
	return alerts
}

// countKeys counts the store keys that contain part.
func (r *rig) countKeys(part string) (n int) {
	for key := range r.disk.Keys() {
		if strings.Contains(key, part) {
			n++
		}
	}
	return n
}

const small = `"cpus":1,"mem":32,"disk":0,"cmd":"work"`

// job returns a Metronome job with extra fields for the job and its run. Each extra field must start with a comma.
func job(id, fields, run string) string {
	return `{"id":"` + id + `","run":{` + small + run + `}` + fields + `}`
}

func eachMinute(fields string) string {
	return `,"schedules":[{"id":"s1","cron":"* * * * *"` + fields + `}]`
}

func (r *rig) create(id, fields, run string) {
	r.Helper()
	r.must(201, "POST /v1/jobs", job(id, fields, run))
}

// start triggers a run manually and returns its path.
func (r *rig) start(id string) string {
	r.Helper()
	return "/v1/jobs/" + id + "/runs/" + r.must(201, "POST /v1/jobs/"+id+"/runs", "").Get("id").String()
}
