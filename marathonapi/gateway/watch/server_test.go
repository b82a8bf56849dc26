package watch

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"stadion/marathonapi/client"
	"stadion/marathonapi/routing"
)

const (
	version    = "2026-01-02T00:00:00.000Z"
	oldVersion = "2026-01-01T00:00:00.000Z"
	// batchPath represents the requests for several named apps in fakeAPI.requests and fakeAPI.responses.
	batchPath = "/v2/apps?exactId"
)

type object = map[string]any

// fakeAPI serves apps and events like Stadion, or like Marathon if etag is empty.
type fakeAPI struct {
	*httptest.Server
	events chan string // frames for the open stream; "" closes it

	mu        sync.Mutex
	apps      []object
	responses map[string]any // by path, in addition to those for apps; an int is a status
	etag      string
	gate      chan struct{} // if set, responses for apps are computed and then wait until it is closed
	requests  map[string]int
	lastID    string
}

func newFakeAPI(t *testing.T, apps ...object) *fakeAPI {
	api := &fakeAPI{events: make(chan string), apps: apps, etag: `W/"1-1"`, requests: map[string]int{},
		responses: map[string]any{}}
	api.Server = httptest.NewServer(api)
	t.Cleanup(api.Close)
	return api
}

func (api *fakeAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	api.mu.Lock()
	named := r.URL.Query()["exactId"]
	if len(named) > 0 {
		r.URL.Path = batchPath
	}
	api.requests[r.URL.Path]++
	if r.URL.Path == "/v2/events" && api.responses[r.URL.Path] == nil {
		api.lastID = r.Header.Get("Last-Event-ID")
		api.mu.Unlock()
		api.stream(w, r)
		return
	}
	var response any = http.StatusNotFound
	if r.URL.Path == "/v2/apps" {
		response = object{"apps": append([]object{}, api.apps...)}
	}
	if r.URL.Path == batchPath {
		isOmitted := func(app object) bool { return !slices.Contains(named, app["id"].(string)) }
		response = object{"apps": slices.DeleteFunc(append([]object{}, api.apps...), isOmitted)}
	}
	for _, app := range api.apps {
		if r.URL.Path == fmt.Sprint("/v2/apps", app["id"]) {
			response = object{"app": app}
		}
	}
	if custom, ok := api.responses[r.URL.Path]; ok {
		response = custom
	}
	body, _ := json.Marshal(response)
	w.Header().Set("ETag", api.etag)
	gate := api.gate
	api.mu.Unlock()
	if gate != nil {
		select {
		case <-gate:
		case <-r.Context().Done():
		}
	}
	if status, ok := response.(int); ok {
		w.WriteHeader(status)
	}
	_, _ = w.Write(body)
}

func (api *fakeAPI) stream(w http.ResponseWriter, r *http.Request) {
	for {
		w.(http.Flusher).Flush()
		select {
		case frame := <-api.events:
			if frame == "" {
				return
			}
			fmt.Fprint(w, frame)
		case <-r.Context().Done():
			return
		}
	}
}

func (api *fakeAPI) change(change func()) {
	api.mu.Lock()
	defer api.mu.Unlock()
	change()
}

func (api *fakeAPI) setApps(apps ...object) { api.change(func() { api.apps = apps }) }

func (api *fakeAPI) count(path string) (n int) {
	api.change(func() { n = api.requests[path] })
	return n
}

func (api *fakeAPI) send(eventType string, body object) {
	data, _ := json.Marshal(body)
	api.events <- fmt.Sprintf("event: %s\ndata: %s\n\n", eventType, data)
}

func (api *fakeAPI) sendStatus(app string, port int, state string) {
	api.send("status_update_event", object{"appId": app, "taskId": taskID(port), "taskStatus": state,
		"host": "127.0.0.1", "ports": []int{port}, "version": version})
}

func instanceID(port int) string {
	return fmt.Sprintf("a.instance-00000000-0000-0000-0000-%012d", port)
}
func taskID(port int) string { return instanceID(port) + "._app.1" }

// newApp returns an app with one running task for each port.
func newApp(id string, ports ...int) object {
	tasks := []object{}
	for _, port := range ports {
		tasks = append(tasks, object{"id": taskID(port), "host": "127.0.0.1", "ports": []int{port},
			"state": "TASK_RUNNING", "version": version, "startedAt": "2100-01-01"})
	}
	return object{"id": id, "instances": 1, "version": version, "tasks": tasks,
		"portDefinitions": []object{{"port": 0}}}
}

func taskOf(app object, n int) object { return app["tasks"].([]object)[n] }

// testWatcher is a running Watcher with the tables that it has published.
type testWatcher struct {
	*Watcher
	t       *testing.T
	latest  atomic.Pointer[routing.Table]
	history sync.Map // the descriptions of all tables
	stop    func()
}

func startWatcher(t *testing.T, api *fakeAPI, configure ...func(*Watcher)) *testWatcher {
	c, err := client.New([]string{api.URL}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	w := &testWatcher{t: t}
	w.Watcher = New(Config{Client: c, Log: zap.NewNop(), Routing: routing.Options{Groups: []string{"*"}, Domain: "d"},
		Publish: func(table *routing.Table) {
			w.history.Store(describe(table), true)
			w.latest.Store(table)
		}})
	const short = 5 * time.Millisecond
	w.intervals = intervals{tick: short, firstList: time.Minute, firstLookups: time.Minute,
		minRetry: short, maxRetry: 5 * short, reconnect: short,
		newLeader: short, marathon: time.Hour, stadion: time.Hour, readiness: time.Hour, unreachable: time.Hour,
		services: short, probe: short, save: short, lookup: short, report: short, reportTimeout: time.Minute,
		describe: short, stale: time.Hour}
	for _, apply := range configure {
		apply(w.Watcher)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { w.Run(ctx) })
	w.stop = func() { cancel(); running.Wait() }
	t.Cleanup(w.stop)
	return w
}

// describe returns the apps of a table with the ports that receive traffic, such as "/a 1 2 /b".
func describe(table *routing.Table) string {
	if table == nil {
		return "no table"
	}
	var words []string
	for _, route := range table.Routes {
		words = append(words, string(route.Backend.App))
		for _, target := range route.Backend.Targets {
			if target.State == routing.Up {
				words = append(words, fmt.Sprint(target.Addr.Port()))
			}
		}
	}
	return strings.Join(words, " ")
}

func (w *testWatcher) waitFor(want string) {
	w.t.Helper()
	w.waitUntil("the table is "+want, func() bool { return describe(w.latest.Load()) == want })
}

func (w *testWatcher) waitUntil(description string, isTrue func() bool) {
	w.t.Helper()
	for deadline := time.Now().Add(20 * time.Second); !isTrue(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			w.t.Fatalf("table = %q, status = %+v, want that %s", describe(w.latest.Load()), w.Status(), description)
		}
	}
}

func (w *testWatcher) checkNeverPublished(description string) {
	w.t.Helper()
	if _, found := w.history.Load(description); found {
		w.t.Errorf("the table %q was published", description)
	}
}
