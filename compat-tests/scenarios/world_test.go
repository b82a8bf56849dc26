package scenarios

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

const limit = 2 * time.Minute // timeout for events that are quick on an idle machine

type object = map[string]any

// log records the event stream from its beginning.
type log struct {
	mu     sync.Mutex
	events []harness.Event
}

func record(stream *harness.Stream) *log {
	l := &log{}
	go func() {
		for e := range stream.Events {
			l.mu.Lock()
			l.events = append(l.events, e)
			l.mu.Unlock()
		}
	}()
	return l
}

// nextIndex returns the index that the next event will have.
func (l *log) nextIndex() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.events)
}

// find returns the index of the first event at or after place that has the given type and the wanted fields, or -1.
func (l *log) find(place int, kind string, wanted object) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	for n := place; n < len(l.events); n++ {
		if e := l.events[n]; e.Type == kind && containsFields(e.Data, wanted) {
			return n
		}
	}
	return -1
}

func containsFields(data, wanted object) bool {
	for name, value := range wanted {
		if data[name] != value {
			return false
		}
	}
	return true
}

// scenario is the context of one scenario: a client, the event log and an ID that only this scenario uses.
type scenario struct {
	*testing.T
	*harness.API
	log  *log
	id   string // ID of its app, pod or group
	from int    // log index at the start of the scenario
}

// event waits for a matching event and returns its index. It searches the events that follow the index after, or all
// events of the scenario if after is negative.
func (s *scenario) event(after int, kind string, wanted object) int {
	s.Helper()
	place := s.from
	if after >= 0 {
		place = after + 1
	}
	at := -1
	harness.Await(s, limit, fmt.Sprintf("%s with %v", kind, wanted), func() (bool, string) {
		at = s.log.find(place, kind, wanted)
		return at >= 0, ""
	})
	return at
}

// status waits for a status update of the scenario's app.
func (s *scenario) status(after int, state string) int {
	s.Helper()
	return s.event(after, "status_update_event", object{"appId": s.id, "taskStatus": state})
}

// awaitDeployment waits for the deployment named in a response to succeed.
func (s *scenario) awaitDeployment(a harness.Response) harness.Response {
	s.Helper()
	id := a.Header.Get("Marathon-Deployment-Id")
	if id == "" {
		s.Fatalf("no deployment in %s", a.Body)
	}
	s.event(-1, "deployment_success", object{"id": id})
	return a
}

// app returns the definition of an app that sleeps, with the given fields overridden.
func app(id string, fields object) object {
	out := object{"id": id, "cmd": "exec sleep 1000", "cpus": 0.01, "mem": 8, "portDefinitions": []any{},
		"backoffSeconds": 1}
	maps.Copy(out, fields)
	return out
}

func (s *scenario) create(fields object) harness.Response {
	s.Helper()
	return s.Must("POST", "/v2/apps", app(s.id, fields), 201)
}

// put updates the app and waits for the deployment.
func (s *scenario) put(fields object) harness.Response {
	s.Helper()
	return s.awaitDeployment(s.Must("PUT", "/v2/apps"+s.id, fields, 200))
}

func ids(tasks []harness.Task) string {
	var out []string
	for _, t := range tasks {
		out = append(out, t.ID)
	}
	return strings.Join(out, " ")
}

type queued struct {
	Count int
	Delay struct {
		TimeLeftSeconds int
		Overdue         bool
	}
	App, Pod               struct{ ID string }
	ProcessedOffersSummary struct{ RejectSummaryLastOffers, RejectSummaryLaunchAttempt []rejected }
}

type rejected struct {
	Reason              string
	Declined, Processed int
}

// queue waits until wanted returns true for the scenario's entry in the launch queue.
func (s *scenario) queue(what string, wanted func(queued) bool) {
	s.Helper()
	harness.Await(s, limit, s.id+" is in the queue, "+what, func() (bool, string) {
		var list struct{ Queue []queued }
		s.Get("/v2/queue", &list)
		for _, q := range list.Queue {
			if q.App.ID+q.Pod.ID == s.id {
				return wanted(q), fmt.Sprintf("%+v", q)
			}
		}
		return false, "not there"
	})
}

// isListed reports whether a deployment is listed.
func (s *scenario) isListed(id string) bool {
	s.Helper()
	return strings.Contains(string(s.Must("GET", "/v2/deployments", nil).Body), id)
}

func (s *scenario) field(a harness.Response, path ...string) any {
	s.Helper()
	v := a.JSON()
	for _, name := range path {
		m, ok := v.(object)
		if !ok {
			s.Fatalf("no %v in %s", path, a.Body)
		}
		v = m[name]
	}
	return v
}

func (s *scenario) text(a harness.Response, path ...string) string {
	s.Helper()
	text, ok := s.field(a, path...).(string)
	if !ok {
		s.Fatalf("%v is not a string in %s", path, a.Body)
	}
	return text
}

// TestScenarios runs all scenarios on one server.
func TestScenarios(t *testing.T) {
	t.Parallel()
	srv := harness.Dev(t, "--agents", "2", "--mesos_role", "foo", "--mesos_authentication_principal", "stadion",
		"--enable_features", "task_killing")
	events := record(srv.OpenEvents("", nil))
	t.Run("at once", func(t *testing.T) {
		for name, play := range merged(t, apps, groups, pods, volumes) {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				id := "/" + strings.ToLower(strings.ReplaceAll(name, " ", "-"))
				play(&scenario{T: t, API: harness.NewAPI(t, srv.URL), log: events, id: id, from: events.nextIndex()})
			})
		}
	})
	srv.Must("DELETE", "/v2/groups?force=true", nil)
	harness.AwaitNoProcesses(t, srv.Dir, limit)
}

func merged(t *testing.T, tables ...map[string]func(*scenario)) map[string]func(*scenario) {
	out := map[string]func(*scenario){}
	for _, table := range tables {
		for name, play := range table {
			if out[name] != nil {
				t.Fatalf("two scenarios are called %q", name)
			}
			out[name] = play
		}
	}
	return out
}

// list decodes a response that is an array of strings.
func list(a harness.Response) (out []string) {
	_ = json.Unmarshal(a.Body, &out)
	return out
}
