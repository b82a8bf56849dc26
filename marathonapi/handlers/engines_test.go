package handlers

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/marathonapi/admission"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/types"
	"stadion/offers"
)

const toKubernetes = `{"engine":"kubernetes"}`

// newEngineRig returns a rig with both engines. Kubernetes does not support the field user.
func newEngineRig(t *testing.T) *rig {
	return newRig(t, Config{}, func(c *machine.Config) {
		c.Offers.Engines = append(c.Offers.Engines, offers.Engine{Name: "kubernetes",
			Unsupported: func(spec core.RunSpec) []string {
				if a, ok := spec.(*core.App); ok && a.User != nil {
					return []string{"user"}
				}
				return nil
			}})
	})
}

// expectEngines checks the members of GET /v2/engines, each written as "ID=ENGINE(SOURCE)".
func (r *rig) expectEngines(want ...string) {
	r.Helper()
	var status types.EngineStatus
	if err := json.Unmarshal([]byte(r.must(200, "GET", "/v2/engines", "").body), &status); err != nil {
		r.Fatal(err)
	}
	var got []string
	for _, m := range status.Members {
		got = append(got, fmt.Sprintf("%s=%s(%s)", m.ID, m.Engine, m.Source))
	}
	if strings.Join(got, " ") != strings.Join(want, " ") {
		r.Errorf("GET /v2/engines lists %v, want %v", got, want)
	}
}

// K-38: the stored engine is invisible in Marathon's API, and outlasts every kind of update.
func TestStoredEngineOutlastsUpdates(t *testing.T) {
	const web = `{"id":"/shop/web","cmd":"serve","instances":0,"labels":{"STADION_ENGINE":"mesos"}}`
	const pod = `{"id":"/shop/pod","scaling":{"kind":"fixed","instances":0},"containers":[{"name":"c",` +
		`"exec":{"command":{"shell":"work"}},"resources":{"cpus":1,"mem":32}}]}`
	const job = `{"id":"shop.report","run":{"cpus":1,"mem":32,"disk":0,"cmd":"work"}}`
	const chronosJob = `{"name":"nightly","command":"work","schedule":"R/2999-01-01T00:00:00Z/PT1H"}`
	r := newEngineRig(t)
	r.must(201, "POST", "/v2/apps", web)
	r.must(201, "POST", "/v2/pods", pod)
	r.must(201, "POST", "/v1/jobs", job)
	r.must(204, "POST", "/scheduler/iso8601", chronosJob)
	first, _ := r.loop.Snapshot().Spec("/shop/web")
	readDefinitions := func() string {
		all := r.must(200, "GET", "/v2/groups", "").body + r.must(200, "GET", "/v1/jobs", "").body
		return regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+Z`).ReplaceAllString(all, "")
	}
	before := readDefinitions()
	r.must(200, "PUT", "/v2/engines/shop", toKubernetes)
	r.must(200, "PUT", "/v2/engines/jobs/nightly", toKubernetes)
	if after := readDefinitions(); after != before {
		t.Errorf("the definitions after the move are\n%s\nwant\n%s", after, before)
	}
	moved := r.loop.Snapshot().TreeVersion()
	r.must(200, "PUT", "/v2/apps/shop/web?partialUpdate=false", web)
	r.must(200, "PUT", "/v2/pods/shop/pod", pod)
	for spec := range r.loop.Snapshot().SpecsBelow("/shop") {
		if spec.SpecVersion() > moved {
			t.Errorf("the unchanged definition of %s created version %s", spec.SpecID(), spec.SpecVersion())
		}
	}
	r.must(200, "PATCH", "/v2/apps/shop/web", `{"cmd":"other"}`)
	r.must(200, "PUT", "/v2/apps/shop/web", `{"version":"`+first.SpecVersion().String()+`"}`)
	r.must(200, "POST", "/v2/apps/shop/web/restart", "")
	r.must(200, "POST", "/v2/changes", `{"verb":"rollback","ids":["/shop/web"],"value":"v2"}`)
	r.must(200, "PUT", "/v2/groups/shop", `{"apps":[`+web+`]}`)
	r.must(200, "PUT", "/v1/jobs/shop.report", strings.Replace(job, "work", "other", 1))
	r.must(204, "POST", "/scheduler/iso8601", strings.Replace(chronosJob, "work", "other", 1))
	r.must(201, "POST", "/v2/apps", `{"id":"/shop/sub/new","cmd":"serve","instances":0}`)
	r.must(201, "POST", "/v1/jobs", strings.Replace(job, "report", "second", 1))
	r.expectEngines("/shop/pod=kubernetes(stored)", "/shop/sub/new=kubernetes(stored)", "/shop/web=kubernetes(stored)",
		"/jobs/nightly=kubernetes(stored)", "/jobs/shop/report=kubernetes(stored)", "/jobs/shop/second=kubernetes(stored)")

	r.must(200, "DELETE", "/v2/engines/shop", "")
	r.expectEngines("/shop/pod=mesos(default_engine)", "/shop/sub/new=mesos(default_engine)", "/shop/web=mesos(label)",
		"/jobs/nightly=kubernetes(stored)", "/jobs/shop/report=mesos(default_engine)", "/jobs/shop/second=mesos(default_engine)")
}

// K-38: the stored engine is deleted with its app or group, and a new app with the label does not inherit one.
func TestStoredEngineIsDeletedWithItsOwner(t *testing.T) {
	const web = `{"id":"/shop/web","cmd":"serve","instances":0}`
	r := newEngineRig(t)
	r.must(201, "POST", "/v2/apps", web)
	r.must(200, "PUT", "/v2/engines/shop/web", toKubernetes)
	r.must(200, "DELETE", "/v2/apps/shop/web", "")
	r.must(201, "POST", "/v2/apps", web)
	r.expectEngines("/shop/web=mesos(default_engine)")

	r.must(200, "PUT", "/v2/engines/shop", toKubernetes)
	r.must(201, "POST", "/v2/apps", `{"id":"/shop/old","cmd":"serve","instances":0,"labels":{"STADION_ENGINE":"mesos"}}`)
	r.expectEngines("/shop/old=mesos(label)", "/shop/web=kubernetes(stored)")
	r.must(200, "DELETE", "/v2/groups/shop", "")
	r.must(201, "POST", "/v2/apps", web)
	r.expectEngines("/shop/web=mesos(default_engine)")
}

func TestInvalidMovesAreRejected(t *testing.T) {
	r := newEngineRig(t)
	r.must(201, "POST", "/v2/apps", `{"id":"/shop/web","cmd":"serve","instances":0}`)
	r.must(201, "POST", "/v2/apps", `{"id":"/shop/user","cmd":"serve","instances":0,"user":"me"}`)
	r.must(201, "POST", "/v1/jobs", `{"id":"report","run":{"cpus":1,"mem":32,"disk":0,"cmd":"work","user":"me"}}`)
	for _, c := range []struct {
		path, body string
		status     int
		want       string
	}{
		{"/shop/web", `{"engine":"nomad"}`, 422, "must be one of the engines of this server: mesos, kubernetes"},
		{"/shop/web?rollback=soon", toKubernetes, 400, "rollback"},
		{"/missing", toKubernetes, 404, "There is no app, pod, group or job /missing"},
		{"/shop", toKubernetes, 422, "/shop/user cannot be moved: kubernetes does not support user"},
		{"/jobs", toKubernetes, 422, "/report cannot be moved: kubernetes does not support user"},
		{"/shop?dryRun=true", toKubernetes, 200, `"unsupported":"kubernetes does not support user"`},
	} {
		if got := r.must(c.status, "PUT", "/v2/engines"+c.path, c.body).body; !strings.Contains(got, c.want) {
			t.Errorf("PUT %s with %s = %s, want it to contain %q", c.path, c.body, got, c.want)
		}
	}
	r.expectEngines("/shop/user=mesos(default_engine)", "/shop/web=mesos(default_engine)", "/jobs/report=mesos(default_engine)")
}

func TestMoveOfTooManyJobsIsRejected(t *testing.T) {
	st := twoTeams()
	for n := range admission.MaxMovedJobs + 1 {
		st.PutJob(&core.Job{Key: core.Metronome.Key(fmt.Sprint("job", n)), Task: &core.JobTask{}})
	}
	s, _ := staticServer(st)
	s.cfg.Offers = machine.DefaultConfig().Offers
	if w := send(s, "PUT", "/v2/engines/jobs", `{"engine":"mesos"}`); !strings.Contains(w.Body.String(), "more than 1000 jobs") {
		t.Errorf("PUT /v2/engines/jobs = %d %s, want an error that names the limit", w.Code, w.Body)
	}
}

func TestMoveOfAJobLeavesTheJobsBelowItsName(t *testing.T) {
	r := newEngineRig(t)
	for _, id := range []string{"a", "a.b", "c.d"} {
		r.must(201, "POST", "/v1/jobs", `{"id":"`+id+`","run":`+editedRun+`}`)
	}

	r.must(200, "PUT", "/v2/engines/jobs/a", toKubernetes)
	r.must(200, "PUT", "/v2/engines/jobs/c", toKubernetes)
	r.expectEngines("/jobs/a=kubernetes(stored)", "/jobs/a/b=mesos(default_engine)", "/jobs/c/d=kubernetes(stored)")
}

func TestPlanOfAMoveNamesItsJobs(t *testing.T) {
	r := newEngineRig(t)
	r.must(201, "PUT", "/v2/apps/team/web", `{"cmd":"run","instances":0}`)
	r.must(201, "POST", "/v1/jobs", `{"id":"team.report","run":`+editedRun+`}`)
	for _, id := range []string{"/team", "/jobs/team/report"} {
		r.must(200, "PUT", "/v2/engines"+id+"?dryRun=true&embed=plan", `{"engine":"kubernetes"}`).
			expectText(t, "Moves the future runs of the job /team/report to kubernetes.")
	}
}

// The engine of a group applies to its future apps, so the move has an effect although no app changes.
func TestPlanOfAMoveNamesAnEmptyGroup(t *testing.T) {
	r := newEngineRig(t)
	r.must(201, "POST", "/v2/groups", `{"id":"/team"}`)
	r.must(200, "PUT", "/v2/engines/team?dryRun=true&embed=plan", `{"engine":"kubernetes"}`).expectText(t, "Updates the group /team.")
}

func TestMoveIsAudited(t *testing.T) {
	st := twoTeams()
	st.PutJob(&core.Job{Key: core.Metronome.Key("team.report"), Task: &core.JobTask{}})
	s, _ := staticServer(st)
	s.cfg.Offers = machine.DefaultConfig().Offers
	var record auth.AuditRecord
	h := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.Handler().ServeHTTP(w, r.WithContext(auth.NewContext(r.Context(), testRules(t).ActorFor("admin"), &record)))
	})
	requestAs(h, "admin", "PUT", "/v2/engines/team", `{"engine":"mesos"}`)
	entries, _ := record.Collect()
	var got []string
	for _, e := range entries {
		got = append(got, fmt.Sprintf("%s %s %s", e.Change, e.ID, e.Diff["engine"].To))
	}
	const want = `engine /team "mesos", engine /team/pod "mesos", engine /team/web "mesos", engine /team/report "mesos"`
	if strings.Join(got, ", ") != want {
		t.Errorf("audit entries = %v, want %s", got, want)
	}
}

// K-40: a forced change or a rollback of one app leaves the other apps of a group moving, and their history says so.
func TestChangeOfOneAppDuringGroupMove(t *testing.T) {
	for _, c := range []struct{ method, path, body string }{
		{"PATCH", "/v2/apps/shop/web?force=true", `{"cmd":"hotfix"}`},
		{"POST", "/v2/changes", `{"verb":"rollback","ids":["/shop/web"],"value":"v1"}`},
	} {
		r := newEngineRig(t)
		r.must(201, "POST", "/v2/apps", `{"id":"/shop/api","cmd":"serve"}`)
		r.must(201, "POST", "/v2/apps", `{"id":"/shop/web","cmd":"old"}`)
		r.must(200, "PATCH", "/v2/apps/shop/web?force=true", `{"cmd":"new"}`)
		r.must(200, "PUT", "/v2/engines/shop?force=true", toKubernetes)
		r.must(200, c.method, c.path, c.body)
		r.expectEngines("/shop/api=kubernetes(stored)", "/shop/web=mesos(default_engine)")
		const path, want = "/v2/status/history/shop/api", "moves the other apps"
		if got := r.must(200, "GET", path, "").body; !strings.Contains(got, want) {
			t.Errorf("after %s %s, GET %s = %s, want it to contain %q", c.method, c.path, path, got, want)
		}
	}
}

func TestOverriddenEngineLabelCausesAWarning(t *testing.T) {
	const web = `{"id":"/web","cmd":"serve","instances":0,"labels":{"STADION_ENGINE":"mesos"}}`
	const path, want = "/v2/apps/web?dryRun=true&embed=plan&embed=warnings", "its label STADION_ENGINE has no effect"
	r := newEngineRig(t)
	r.must(201, "POST", "/v2/apps", web)
	r.must(200, "PUT", "/v2/engines/web", toKubernetes)
	if got := r.must(200, "PUT", path, web).body; !strings.Contains(got, want) {
		t.Errorf("PUT %s = %s, want it to contain %q", path, got, want)
	}
}

func TestJobThatItsEngineCannotRunCausesAWarning(t *testing.T) {
	r := newRig(t, Config{}, func(c *machine.Config) {
		c.Offers.Engines[0].Unsupported = func(core.RunSpec) []string { return []string{"image: an image is required"} }
	})
	const job = `{"id":"shop.report","run":{"cmd":"true","cpus":0.1,"mem":32,"disk":0}}`
	const want = "/shop/report cannot run: mesos does not support image: an image is required"
	if got := r.must(200, "POST", "/v1/jobs?dryRun=true&embed=plan", job).body; !strings.Contains(got, want) {
		t.Errorf("the plan of the job is %s, want the warning %q", got, want)
	}

	r.must(201, "POST", "/v1/jobs", job)
	const workflow = `{"id":"all","steps":[{"id":"report","job":"shop.report"}]}`
	if got := r.must(200, "POST", "/v1/workflows?dryRun=true&embed=plan", workflow).body; strings.Contains(got, "cannot run") {
		t.Errorf("the plan of a workflow without a task of its own is %s, want no warning", got)
	}
}

// A move can finish while an old instance is still terminating or is unreachable.
func TestStoppingInstancesDoNotCountForTheirEngine(t *testing.T) {
	st := twoTeams()
	spec, _ := st.Spec("/team/web")
	stopping := runningInstance(spec.(*core.App), 1)
	stopping.Goal = core.GoalDecommissioned
	st.PutInstance(stopping)
	s, _ := staticServer(st)
	if got := s.engineService().SpecMember(&st.View, spec).Instances; len(got) > 0 {
		t.Errorf("specMember counts the instances %v, want none", got)
	}
}

// An app whose data is still on Mesos has not moved, even if it is suspended and selects another engine.
func TestSuspendedAppStaysOnTheEngineOfItsVolumes(t *testing.T) {
	st := twoTeams()
	app := testApp("/team/db", 0)
	app.Labels = map[string]string{core.LabelEngine: "kubernetes"}
	stopped := orphaned(app.ID, "dteam")
	stopped.Reservation.OrphanedAt = 0
	st.PutSpec(app)
	st.PutInstance(stopped)
	s, _ := staticServer(st)
	s.cfg.Offers = machine.DefaultConfig().Offers
	s.cfg.Offers.Engines = append(s.cfg.Offers.Engines, offers.Engine{Name: "kubernetes"})
	if w := send(s, "PUT", "/v2/engines/team/db", toKubernetes); !strings.Contains(w.Body.String(), "use stadion volume move") {
		t.Errorf("PUT /v2/engines/team/db = %d %s, want an error that names stadion volume move", w.Code, w.Body)
	}
	if w := send(s, "PUT", "/v2/engines/team/db?dryRun=true", toKubernetes); w.Code != http.StatusOK {
		t.Errorf("PUT /v2/engines/team/db?dryRun=true = %d %s, want 200", w.Code, w.Body)
	}
	var status types.EngineStatus
	err := json.Unmarshal(get(s, "GET", "/v2/engines/team/db").Body.Bytes(), &status)
	if err != nil || len(status.Members) != 1 || status.Members[0].IsOn("kubernetes") {
		t.Errorf("GET /v2/engines/team/db = %+v, %v; want one member that is not on Kubernetes", status, err)
	}
}

// No way of moving may erase the data in a container unless the client accepts that.
func TestMoveThatErasesDataIsRejected(t *testing.T) {
	for _, engine := range []struct {
		from core.Engine
		to   string
	}{{core.Mesos, "kubernetes"}, {"kubernetes", "mesos"}} {
		st := twoTeams()
		app := testApp("/team/postgres", 1)
		app.Labels = map[string]string{core.LabelEngine: engine.to}
		instance := runningInstance(app, 1)
		instance.Agent.Engine = engine.from
		st.PutSpec(core.WithEngine(app, engine.from.String()))
		st.PutInstance(instance)
		st.PutSpec(testApp("/team/mysql", 0))
		s, _ := staticServer(st)
		s.cfg.Offers = machine.DefaultConfig().Offers
		s.cfg.Offers.Engines = append(s.cfg.Offers.Engines, offers.Engine{Name: "kubernetes"})
		body := `{"engine": "` + engine.to + `"}`
		for _, c := range []struct{ method, path, body string }{
			{"PUT", "/v2/engines/team/postgres", body},
			{"PUT", "/v2/engines/team", body},
			{"DELETE", "/v2/engines/team/postgres", ""},
			{"POST", "/v2/changes", `{"verb": "move", "ids": ["/team"], "value": "` + engine.to + `"}`},
		} {
			w := send(s, c.method, c.path+"?force=true", c.body)
			got := w.Body.String()
			if w.Code != http.StatusUnprocessableEntity || !strings.Contains(got, "/team/postgres") || strings.Contains(got, "mysql") {
				t.Errorf("%s %s to %s = %d %s, want 422 for the running database only", c.method, c.path, engine.to, w.Code, got)
			}
			w = send(s, c.method, c.path+"?dryRun=true&anyway=true", c.body)
			if w.Code != http.StatusOK {
				t.Errorf("%s %s to %s with anyway = %d %s, want 200", c.method, c.path, engine.to, w.Code, w.Body)
			}
		}
		if engine.to != "mesos" {
			continue
		}
		page := get(s, "GET", "/ui/apps/team?ask=move&id=/team&value=mesos").Body.String()
		for _, want := range []string{"/team/postgres may lose data", `name="anyway"`, "--to mesos --anyway"} {
			if !strings.Contains(page, want) {
				t.Errorf("the move dialog lacks %q:\n%s", want, page)
			}
		}
	}
}

// Handing volumes over reveals the data of one app and replaces the data of another, as a shell in both would.
func TestSwitchToCopiesRequiresExec(t *testing.T) {
	s, _ := staticServer(twoTeams())
	s.cfg.Offers = machine.DefaultConfig().Offers
	body, err := json.Marshal(types.VolumeSwitch{ID: "/team/web", Engine: "mesos",
		Copies: []types.VolumeCopy{{Target: orphaned("/team/db", "dteam").ID}}})
	if err != nil {
		t.Fatal(err)
	}
	for user, wantForbidden := range map[string]bool{"owner": true, "shell": false} {
		w := requestAs(guardedServer(t, s), user, "POST", "/v2/volumes/switch", string(body))
		if got := w.Code == http.StatusForbidden; got != wantForbidden {
			t.Errorf("POST /v2/volumes/switch as %s = %d %s, want forbidden: %v", user, w.Code, w.Body, wantForbidden)
		}
	}
}

// A move gives a privileged definition access to machines that it could not reach before.
func TestMoveOfPrivilegedAppRequiresPermission(t *testing.T) {
	st := twoTeams()
	app := testApp("/team/agent", 0)
	app.Container = &core.Container{Type: "DOCKER", Docker: &core.Docker{Image: "agent", Privileged: true}}
	st.PutSpec(app)
	s, _ := staticServer(st)
	s.cfg.Offers = machine.DefaultConfig().Offers
	for user, wantForbidden := range map[string]bool{"owner": true, "admin": false} {
		for _, path := range []string{"/v2/engines/team/agent", "/v2/engines/team"} {
			w := requestAs(guardedServer(t, s), user, "PUT", path, `{"engine":"mesos"}`)
			if got := w.Code == http.StatusForbidden; got != wantForbidden {
				t.Errorf("PUT %s as %s = %d %s, want forbidden: %v", path, user, w.Code, w.Body, wantForbidden)
			}
		}
	}
}
