package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

// cluster is a fake server whose apps switch engines a few polls after the request.
type cluster struct {
	mu            sync.Mutex
	apps          map[core.PathID]*movable
	order         []core.PathID       // the order in which moves began
	maxConcurrent int                 // maximum number of concurrent moves
	stored        core.PathID         // the last ID whose engine was stored without a move
	request       types.EngineRequest // the last request
	policy        string              // the last rollback policy
}

type movable struct {
	after       []core.PathID
	resident    bool
	stopsFirst  bool
	isJob       bool
	hasData     bool // the server rejects a move without anyway=true
	unsupported string
	fails       bool // instances fail on the target engine
	isForced    bool // a forced change cancels the move
	// isInGroupMove is set while the app is part of the deployment "group", which has been replaced.
	isInGroupMove bool

	engine string
	moving int // polls until the move completes; 0 if not moving
}

const pollsPerMove = 3

var replacedMove = types.DeploymentStatus{Ended: 1, Status: core.Status(core.ResultReplaced), Successor: "hotfix",
	Reason: "a forced change canceled the move"}

func (c *cluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out any
	if r.URL.Path == "/v2/status/deployments/group" {
		for _, a := range c.apps {
			a.isInGroupMove = false
		}
		out = replacedMove
	} else if name, ok := strings.CutPrefix(r.URL.Path, "/v2/status/deployments"); ok && c.apps[core.PathID(name)] != nil {
		out = c.apps[core.PathID(name)].poll()
	} else if name, ok := strings.CutPrefix(r.URL.Path, "/v2/engines"); ok {
		a := c.apps[core.PathID(name)]
		if a != nil && a.hasData && len(c.order) == 0 && r.Method == http.MethodPut && r.URL.Query().Get("anyway") != "true" {
			w.WriteHeader(http.StatusUnprocessableEntity)
			_ = json.NewEncoder(w).Encode(object{"message": types.ErasesDataMessage,
				"details": []object{{"path": name, "errors": []string{"It has no volume."}}}})
			return
		}
		out = c.serveEngines(r, core.PathID(cmp.Or(name, "/")))
	} else if id := core.PathID(strings.TrimPrefix(r.URL.Path, "/v2/apps")); c.apps[id] != nil {
		out = object{"app": c.apps[id].definition(id)}
	} else if r.URL.Path == "/v2/groups" {
		var apps []any
		for id, a := range c.apps {
			if !a.isJob {
				apps = append(apps, a.definition(id))
			}
		}
		out = object{"id": "/", "apps": apps}
	}
	if out == nil {
		http.Error(w, `{"message":"not found"}`, http.StatusNotFound)
		return
	}
	_ = json.NewEncoder(w).Encode(out)
}

// serveEngines returns the response of /v2/engines/{id}, or nil if the ID is unknown. The deployment of an app is named
// after the app.
func (c *cluster) serveEngines(r *http.Request, id core.PathID) any {
	a := c.apps[id]
	switch {
	case a == nil && id != core.Root:
		return nil
	case r.Method == http.MethodGet:
		var status types.EngineStatus
		for member, a := range c.apps {
			if member.IsWithin(id) {
				status.Members = append(status.Members, a.member(member))
			}
		}
		return status
	case r.URL.Query().Get("dryRun") == "true":
		return object{"changes": []any{object{"id": id, "unsupported": a.unsupported}}}
	}
	_ = json.NewDecoder(r.Body).Decode(&c.request)
	if a == nil || a.engine == c.request.Engine {
		c.stored = id
		return types.EngineResult{}
	}
	c.policy = r.URL.Query().Get("rollback")
	a.engine, c.order = c.request.Engine, append(c.order, id)
	if a.isJob {
		return types.EngineResult{}
	}
	a.moving = pollsPerMove
	busy := 0
	for _, a := range c.apps {
		if a.moving > 0 {
			busy++
		}
	}
	c.maxConcurrent = max(c.maxConcurrent, busy)
	return types.EngineResult{Deployment: string(id[1:])}
}

type object = map[string]any

func (a *movable) definition(id core.PathID) object {
	out := object{"id": id, "instances": 2, "dependencies": a.after, "version": "2026-01-01T00:00:00.000Z"}
	if a.resident {
		out["container"] = object{"type": "MESOS", "volumes": []any{object{"containerPath": "data", "mode": "RW",
			"persistent": object{"size": 1}}}}
	}
	return out
}

func (a *movable) member(id core.PathID) types.EngineMember {
	m := types.EngineMember{ID: id, Kind: types.MemberApp, Engine: a.engine, Instances: map[string]int{a.engine: 2},
		StopsFirst: a.stopsFirst}
	if a.isJob {
		m.Kind, m.Instances = types.MemberJob, map[string]int{"mesos": 1}
	}
	if a.moving > 0 {
		m.Move = string(id[1:])
	}
	if a.isInGroupMove {
		m.Move = "group"
	}
	return m
}

// poll advances the app's move and returns the status of its deployment.
func (a *movable) poll() types.DeploymentStatus {
	if a.moving--; a.moving > 0 {
		return types.DeploymentStatus{Status: core.StatusDeploying}
	}
	if a.isForced {
		a.engine = "mesos"
		return replacedMove
	}
	if a.fails {
		a.engine = "mesos"
		return types.DeploymentStatus{Ended: 1, Failure: &types.ReleaseFailure{Cause: "3 new instances failed"}, Successor: "rollback"}
	}
	return types.DeploymentStatus{Ended: 1}
}

func (c *cluster) move(t *testing.T, id core.PathID, settings func(*mover)) (out string, code int) {
	t.Helper()
	web := httptest.NewServer(c)
	defer web.Close()
	api, err := client.New([]string{web.URL}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	var text strings.Builder
	m := &mover{api: api, out: &text, log: io.Discard, target: "kubernetes", parallel: 5, maxFailures: 3,
		timeout: time.Minute, rollback: "failures=5", pollInterval: time.Millisecond,
		relay:      new(invocation).relay,
		logExcerpt: func(core.TaskID) []string { return []string{"no such host"} },
		confirm:    func(string) error { return nil }}
	if settings != nil {
		settings(m)
	}
	var e *Error
	if errors.As(m.run(context.Background(), id), &e) {
		code = e.Code
		text.WriteString(e.Error())
	}
	return text.String(), code
}

func newCluster(apps map[core.PathID]*movable) *cluster {
	for _, a := range apps {
		a.engine = "mesos"
	}
	return &cluster{apps: apps}
}

// K-21: a group moves in dependency order and within the concurrency limit. A second run has nothing to do.
func TestMoveInOrder(t *testing.T) {
	c := newCluster(map[core.PathID]*movable{"/web": {after: []core.PathID{"/api"}}, "/api": {after: []core.PathID{"/db"}},
		"/db": {}, "/a": {}, "/b": {}, "/c": {}})
	out, code := c.move(t, "/", func(m *mover) { m.parallel = 2 })
	at := func(id core.PathID) int { return slices.Index(c.order, id) }
	if code != 0 || len(c.order) != 6 || at("/db") > at("/api") || at("/api") > at("/web") || c.maxConcurrent != 2 {
		t.Errorf("exit %d, %v, %d at once:\n%s", code, c.order, c.maxConcurrent, out)
	}
	if out, code := c.move(t, "/", nil); code != 0 || len(c.order) != 6 || strings.Count(out, " is on kubernetes") != 6 {
		t.Errorf("second move: exit code %d, order %v:\n%s", code, c.order, out)
	}
}

// K-31: an app that cannot move stays, and the reason is reported. A failed move is rolled back and blocks dependent
// apps. No move starts once the failure limit is reached. A dry run changes nothing.
func TestMoveThatFails(t *testing.T) {
	c := newCluster(map[core.PathID]*movable{"/data": {resident: true}, "/odd": {unsupported: "no counterpart for user"},
		"/bad": {fails: true}, "/web": {after: []core.PathID{"/bad"}}, "/fine": {after: []core.PathID{"/data"}}})
	out, code := c.move(t, "/", func(m *mover) { m.dryRun = true })
	if code != exitFailed || len(c.order) > 0 || !strings.Contains(out, "/fine would be moved (2 instances)\n") {
		t.Errorf("dry run: exit %d, %v:\n%s", code, c.order, out)
	}
	if want := "Apply the remedies above"; !strings.Contains(out, want) {
		t.Errorf("the dry run printed %q, want the advice %q", out, want)
	}
	out, code = c.move(t, "/", nil)
	for _, line := range []string{"/data was not moved: its persistent volumes must be copied; suspend it and run: " +
		"stadion volume move /data --to kubernetes",
		"/odd was not moved: no counterpart for user", "/fine is on kubernetes",
		"/bad was not moved: rolled back: 3 new instances failed\nno such host"} {
		if !strings.Contains(out, line+"\n") {
			t.Errorf("no line %q in\n%s", line, out)
		}
	}
	if code != exitFailed || slices.Contains(c.order, "/web") || c.stored != "" {
		t.Errorf("move exited with %d after moving %v and storing the engine of %q; want a failure, no /web and none", code,
			c.order, c.stored)
	}
	many := newCluster(map[core.PathID]*movable{"/a": {fails: true}, "/b": {fails: true}, "/c": {fails: true}})
	if _, code := many.move(t, "/", func(m *mover) { m.parallel, m.maxFailures = 1, 2 }); code != exitFailed ||
		len(many.order) != 2 {
		t.Errorf("exit %d after %v", code, many.order)
	}
}

// A move to Mesos is not assessed, but it must not erase data silently either.
func TestMoveThatErasesData(t *testing.T) {
	c := newCluster(map[core.PathID]*movable{"/mysql": {hasData: true}})
	c.apps["/mysql"].engine = "kubernetes"
	out, code := c.move(t, "/mysql", func(m *mover) { m.target = "mesos" })
	if code != exitFailed || len(c.order) > 0 || !strings.Contains(out, "/mysql may lose data. It has no volume.") {
		t.Errorf("move exited with %d after moving %v, want a failure and the finding:\n%s", code, c.order, out)
	}
	var log strings.Builder
	_, code = c.move(t, "/mysql", func(m *mover) {
		m.target = "mesos"
		m.gate.anyway = true
		m.log = &log
	})
	if code != 0 || !strings.Contains(log.String(), "Warning: /mysql may lose data") {
		t.Errorf("move --anyway exited with %d and printed %q, want 0 and a warning", code, log.String())
	}
}

// The next run resumes an interrupted move.
func TestInterruptedMoveResumes(t *testing.T) {
	c := newCluster(map[core.PathID]*movable{"/web": {}})
	c.apps["/web"].engine, c.apps["/web"].moving = "kubernetes", pollsPerMove
	if out, code := c.move(t, "/web", nil); code != 0 || len(c.order) > 0 || out != "/web is on kubernetes\n" {
		t.Errorf("exit %d, %v: %s", code, c.order, out)
	}
	if _, code := c.move(t, "/none", nil); code != exitUsage {
		t.Errorf("exit code for an unknown ID = %d, want exitUsage", code)
	}
}

// K-40: the command follows a move into the deployment that continues it, and reports an app whose move was canceled.
func TestMoveAfterForcedChange(t *testing.T) {
	c := newCluster(map[core.PathID]*movable{"/api": {isInGroupMove: true}, "/web": {isForced: true}})
	c.apps["/api"].engine, c.apps["/api"].moving = "kubernetes", pollsPerMove
	out, code := c.move(t, "/", nil)
	for _, want := range []string{"/api is on kubernetes\n",
		"/web was not moved: its deployment web was replaced by deployment hotfix, which changed the app\n"} {
		if code != exitFailed || !strings.Contains(out, want) {
			t.Errorf("move exited with %d and printed %q, want a failure and the line %q", code, out, want)
		}
	}
}

// K-41: jobs move after the apps, and the engine of the group is stored last.
func TestMoveOfGroupEndsWithItsJobs(t *testing.T) {
	c := newCluster(map[core.PathID]*movable{"/jobs/report": {isJob: true}, "/web": {}})
	out, code := c.move(t, "/", nil)
	if want := []core.PathID{"/web", "/jobs/report"}; code != 0 || !slices.Equal(c.order, want) || c.stored != core.Root {
		t.Errorf("move exited with %d after moving %v and storing the engine of %q; want 0, %v and /\n%s", code, c.order,
			c.stored, want, out)
	}
	if c.policy != "failures=5" {
		t.Errorf("move requested the policy %q, want failures=5", c.policy)
	}
}

// K-39: the user learns about an interruption before confirming the move.
func TestMoveWarnsBeforeStoppingASingleInstance(t *testing.T) {
	c := newCluster(map[core.PathID]*movable{"/single": {stopsFirst: true}})
	var log strings.Builder
	_, code := c.move(t, "/single", func(m *mover) {
		m.log, m.confirm = &log, func(string) error { return exitErrorf(exitFailed, "Nothing was changed.") }
	})
	if code != exitFailed || len(c.order) > 0 || !strings.HasPrefix(log.String(), "Warning: /single must never run twice") {
		t.Errorf("a declined move exited with %d, moved %v and printed %q; want a failure, no move and a warning", code,
			c.order, log.String())
	}
}
