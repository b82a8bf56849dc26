package autoscale

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/loop"
	"stadion/leader/machine"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/client"
	"stadion/marathonapi/handlers"
	"stadion/marathonapi/types"
)

const (
	testApp  = "/shop/web"
	interval = 15 * time.Second
)

// rig runs a Controller against the real API and scheduler on a simulated clock. There is no engine, so the rig supplies
// the usage and removes the autoscaler's deployments in place of finishing them.
type rig struct {
	*testing.T
	now        atomic.Int64 // a core.Timestamp
	loop       *loop.Loop
	user       *client.Client
	config     Config
	controller *Controller

	// usage returns the usage of the ready instances of an app with n instances. By default, they share load evenly.
	usage       func(n int) types.Usage
	load        float64 // number of instances that would be exactly at a target of 50%
	queries     *Queries
	permissions auth.Permission
	isFinishing bool // whether deployments finish between two rounds

	mu        sync.Mutex
	decisions []types.AutoscaleDecided
}

func (r *rig) Now() core.Timestamp                               { return core.Timestamp(r.now.Load()) }
func (*rig) After(d time.Duration) <-chan time.Time              { return time.After(d) }
func (*rig) Commit(context.Context, uint64, []state.Write) error { return nil }
func (*rig) Leader() (string, bool)                              { return "localhost:8080", true }
func (*rig) Leading() bool                                       { return true }
func (*rig) Changed() <-chan struct{}                            { return nil }
func (*rig) Abdicate(context.Context, handlers.Abdication) error { return nil }

// newRig creates testApp with the given policy and count, at a load that matches the count.
func newRig(t *testing.T, policy string, instances int) *rig {
	r := &rig{T: t, load: float64(instances), queries: &Queries{}, permissions: auth.View | auth.Update, isFinishing: true}
	r.usage = func(n int) types.Usage { return usageOf(n, n, 50*r.load/float64(n)) }
	r.now.Store(int64(core.NewTimestamp(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC))))
	cfg := machine.DefaultConfig()
	r.loop = loop.New(loop.Config{Machine: machine.New(cfg, state.New()), Store: r, Clock: r, MaxRows: cfg.MaxRows})
	var running sync.WaitGroup
	running.Go(func() { _ = r.loop.Run(t.Context()) })
	t.Cleanup(running.Wait)
	<-r.loop.Ready()
	now := func() time.Time { return r.Now().Time() }
	api := handlers.New(handlers.Config{Plan: cfg.Plan, Offers: cfg.Offers},
		handlers.Deps{Loop: r.loop, Leadership: r, Now: now})
	mux := http.NewServeMux()
	mux.Handle("/", api.Handler())
	mux.HandleFunc("/v2/usage/", func(w http.ResponseWriter, req *http.Request) {
		app, _ := r.loop.Snapshot().Spec(core.PathID(strings.TrimPrefix(req.URL.Path, "/v2/usage")))
		usage := r.usage(app.InstanceCount())
		_ = json.NewEncoder(w).Encode(types.SpecUsage{Ready: usage, Started: usage})
	})
	const user = auth.Controller(core.AutoscaleUser)
	guard := &auth.Guard{Authenticator: func() auth.Authenticator { return user }, Audit: zap.NewNop(), IsLeader: r.Leading,
		Rules: func() *auth.Rules { return user.Rules(nil, r.permissions) }, Next: mux}
	r.user = client.NewInProcess(mux, 1<<20)
	r.config = Config{API: client.NewInProcess(guard, 1<<20), Queries: func() *Queries { return r.queries }, Now: now,
		IsInUse: func() bool { return true }, Log: zap.NewNop(), OnDecision: func(_ context.Context, d types.AutoscaleDecided) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.decisions = append(r.decisions, d)
		}}
	r.controller = New(r.config)
	r.put(`{"cmd":"v0","instances":%d,"labels":{"STADION_AUTOSCALE":%q}}`, instances, policy)
	return r
}

// usageOf returns the usage of ready instances that use the given percentage of their CPU and 10% of their memory.
func usageOf(ready, measured int, percent float64) types.Usage {
	n := float64(measured)
	u := types.Usage{Running: ready, Measured: measured, Requested: types.Amount{CPUs: n, Mem: 100 * n}}
	if measured > 0 {
		u.Used = &types.Amount{CPUs: n * percent / 100, Mem: 10 * n}
	}
	return u
}

func (r *rig) send(method, path, body string) {
	r.Helper()
	if err := r.user.Do(r.Context(), method, path, body, nil); err != nil {
		r.Fatalf("%s %s %s = %v, want no error", method, path, body, err)
	}
}

// put updates testApp as a user.
func (r *rig) put(format string, args ...any) {
	r.Helper()
	r.send(http.MethodPut, "/v2/apps"+testApp, fmt.Sprintf(format, args...))
	r.finishDeployments()
}

func (r *rig) finishDeployments() {
	for d := range r.loop.Snapshot().Deployments() {
		if r.isFinishing {
			_, _ = r.loop.Submit(r.Context(), machine.CancelDeployment{ID: d.ID, Force: true}) // it may have just finished
		}
	}
}

// run advances the clock by d and evaluates the apps after each interval.
func (r *rig) run(d time.Duration) {
	r.Helper()
	for range d / interval {
		r.now.Store(int64(r.Now().Add(interval)))
		if err := r.controller.evaluateAll(r.Context()); err != nil {
			r.Fatalf("evaluateAll() = %v, want no error", err)
		}
		r.finishDeployments()
	}
}

func (r *rig) count() int {
	app, _ := r.loop.Snapshot().Spec(testApp)
	return app.InstanceCount()
}

func (r *rig) wantCountAfter(d time.Duration, want int) {
	r.Helper()
	if r.run(d); r.count() != want {
		r.Fatalf("count after %v = %d, want %d; status: %s", d, r.count(), want, r.controller.Status(testApp).Reason)
	}
}

func (r *rig) wantBlock(cause types.BlockCause, alertDue bool) {
	r.Helper()
	var got types.AutoscalerBlock
	if b := r.controller.Status(testApp).Blocked; b != nil {
		got = *b
	}
	if got.Cause != cause || got.AlertDue != alertDue || (r.controller.BlockedCount() > 0) != (cause != "") {
		r.Fatalf("block = %+v, BlockedCount() = %d, want the cause %q and alertDue %t", got, r.controller.BlockedCount(),
			cause, alertDue)
	}
}
