package alerts

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/marathonapi/types"
)

// rig runs a Controller with a simulated clock. It provides the API, a store on a real machine, and all destinations.
type rig struct {
	t   *testing.T
	c   *Controller
	cfg *Config
	now core.Timestamp
	url string

	machineMu sync.Mutex
	m         *machine.Machine

	current     types.AlertConditions
	autoscalers []types.Autoscaler
	events      []string
	writes      int

	mu       sync.Mutex
	downPath string   // requests for this path fail
	received []string // "PATH BODY" of each delivered message
	counts   map[string]int
}

const rigFile = `
slackUrl: URL/slack
webhooks:
  shop: {url: URL/shop}
  chat: {url: URL/chat, format: slack}
mailDomains: [example.com]
routes: {/shop: "webhook:shop", /shop/test: none}
`

// newRig returns a rig whose leader has passed its quiet period. URL in the flags is replaced with the rig's server.
func newRig(t *testing.T, flags Flags) *rig {
	r := &rig{t: t}
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		if r.receive(req.URL.Path, string(body)) != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	t.Cleanup(web.Close)
	r.url, flags.HasMailServer = web.URL, true
	for n, url := range flags.AlertmanagerURLs {
		flags.AlertmanagerURLs[n] = strings.Replace(url, "URL", web.URL, 1)
	}
	r.start(rigFile, flags)
	return r
}

// start starts the first controller on an empty state.
func (r *rig) start(file string, flags Flags) {
	r.now, r.counts, r.m = 1_700_000_000_000, map[string]int{}, machine.New(machine.DefaultConfig(), state.New())
	r.configure(file, flags)
	r.failOver()
	r.wait(quietPeriod)
}

func (r *rig) configure(file string, flags Flags) {
	var err error
	if r.cfg, err = ParseConfig([]byte(strings.ReplaceAll(file, "URL", r.url)), flags); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) receive(path, body string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if path == r.downPath {
		return io.ErrUnexpectedEOF
	}
	r.received = append(r.received, path+" "+body)
	return nil
}

// failOver starts a new controller on the JSON form of the stored rows.
func (r *rig) failOver() {
	st := state.New()
	for _, row := range r.m.State().DurableRows() {
		if row.Table != state.TableAlert && row.Table != state.TableAlertDelivery {
			continue
		}
		data, _ := json.Marshal(row.Value)
		row.Value = reflect.New(row.Table.ValueType().Elem()).Interface()
		if err := json.Unmarshal(data, row.Value); err != nil || row.Check() != nil || st.Load(row) != nil {
			r.t.Fatalf("cannot load the row %s: %v", data, err)
		}
	}
	r.m = machine.New(machine.DefaultConfig(), st)
	r.c = New(Options{API: r, Store: r, Config: func() *Config { return r.cfg }, Cluster: "prod", LinkURL: "http://ui",
		SendMail: func(_ context.Context, to, subject, text string) error { return r.receive(to, subject+"\n"+text) },
		Count: func(metric string, n int) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.counts[metric] += n
		}, Log: zap.NewNop()}, r.now+1)
}

func (r *rig) AlertConditions(context.Context) (types.AlertConditions, error) { return r.current, nil }

func (r *rig) Autoscalers(context.Context) ([]types.Autoscaler, error) {
	return r.autoscalers, nil
}

func (r *rig) App(context.Context, core.PathID, ...string) (app types.App, err error) {
	app.Labels = map[string]string{core.LabelAlert: "#scaling"}
	return app, nil
}

// Snapshot is safe for concurrent use, like the real store's, because receivers are notified in parallel.
func (r *rig) Snapshot() *state.Snapshot {
	r.machineMu.Lock()
	defer r.machineMu.Unlock()
	return r.m.State().Snapshot(1, 1, r.now)
}

func (r *rig) Submit(_ context.Context, command machine.Command) (any, error) {
	if r.current.Stale {
		r.t.Error("Submit() was called while etcd is unavailable, want no call")
	}
	r.machineMu.Lock()
	defer r.machineMu.Unlock()
	var b machine.Batch
	r.m.Step(r.now, machine.Request{ID: 1, Command: command}, &b)
	r.writes += len(r.m.State().Flush())
	for _, e := range b.Events {
		r.events = append(r.events, e.Type+" "+string(e.Spec))
	}
	return nil, nil
}

// wait runs the rounds of a period, and returns the messages that they delivered.
func (r *rig) wait(d time.Duration) []string {
	for end := r.now.Add(d); r.now < end; {
		r.now = r.now.Add(evaluationInterval)
		r.c.runRound(r.t.Context(), r.now)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	received := r.received
	r.received = nil
	slices.Sort(received)
	return received
}

func (r *rig) setDown(path string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.downPath = path
}

// wantMessages waits for a period and checks that it delivers one message per pattern, in alphabetical order. A pattern
// lists substrings, separated by "…".
func (r *rig) wantMessages(d time.Duration, patterns ...string) {
	r.t.Helper()
	got := r.wait(d)
	isMatch := slices.EqualFunc(got, patterns, func(message, pattern string) bool {
		isMissing := func(part string) bool { return !strings.Contains(message, part) }
		return !slices.ContainsFunc(strings.Split(pattern, "…"), isMissing)
	})
	if !isMatch {
		r.t.Fatalf("messages in %v = %q, want %q", d, got, patterns)
	}
}

// wantStored checks the keys and receivers of the stored alerts.
func (r *rig) wantStored(want ...string) {
	r.t.Helper()
	var got []string
	for a := range r.Snapshot().Alerts() {
		got = append(got, fmt.Sprint(a.Key(), a.Receivers))
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("stored alerts = %q, want %q", got, want)
	}
}

func (r *rig) set(conditions ...types.AlertCondition) { r.current.Conditions = conditions }

// condition returns a condition that is due immediately.
func condition(name core.AlertName, path core.PathID, receivers ...core.Receiver) types.AlertCondition {
	return types.AlertCondition{Alert: core.Alert{Name: name, Path: path, Severity: core.SeverityWarning,
		Summary: "It is broken.", Receivers: receivers}}
}

func restarting(path core.PathID, receivers ...core.Receiver) types.AlertCondition {
	return condition(core.AlertAppRestarting, path, receivers...)
}

// manyRestarting returns the conditions of n apps with the same receiver.
func manyRestarting(n int, receivers ...core.Receiver) (list []types.AlertCondition) {
	for i := range n {
		list = append(list, restarting(core.PathID(fmt.Sprint("/app", i)), receivers...))
	}
	return list
}
