package proxy

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"reflect"
	"slices"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/routing"
)

// describeServing returns everything that decides where a proxy sends traffic.
func describeServing(p *Proxy) map[string]any {
	s := p.snapshot.Load()
	described := map[string]any{"table": s.table, "problems": p.Problems(), "routes": s.routes, "certificates": s.certFiles}
	for name, b := range s.backends {
		pool := b.pool.Load()
		var members []string
		for _, m := range pool.members {
			members = append(members, fmt.Sprint(*m.spec, m.key, m.retired.Load()))
		}
		described["backend "+name] = []any{pool.Backend, pool.isUDP, pool.split, pool.hasGuests, members, b.isRetired.Load()}
	}

	for e, f := range s.frontends {
		described[fmt.Sprint("port ", e.udp, e)] = []any{f.app, f.shouldListen()}
	}
	return described
}

// T-01: After any sequence of tables, the proxy equals one that has received only the last table.
func TestIncrementalUpdateEqualsRebuild(t *testing.T) {
	labelSets := []map[string]string{
		{}, {"HAPROXY_0_VHOST": "a"}, {"HAPROXY_0_VHOST": "b", "HAPROXY_0_REDIRECT_TO_HTTPS": "true"},
		{"HAPROXY_0_VHOST": "c", "HAPROXY_0_MODE": "tcp"}, {"HAPROXY_0_VHOST": "g", "HAPROXY_DEPLOYMENT_GROUP": "g"},
		{"traefik.frontend.rule": "Host:t", "traefik.backend": "shared"},
	}
	ids := []core.PathID{"/a/b", "/a_b", "/c", "/d"}
	ports := []uint16{unusedAddress().Port(), unusedAddress().Port()}
	random := rand.New(rand.NewPCG(1, 2))

	builder := routing.NewBuilder(routing.Options{Groups: []string{"external"}, Traefik: true})
	f := start(t, builder.Build(), func(_ *Config, l *limits) { l.maintenanceInterval = time.Hour })
	patched := 0
	for step := range 1000 {
		id := ids[random.IntN(len(ids))]
		task := routing.TaskState{ID: fmt.Sprint(random.IntN(2)), Host: "10.0.0.1", HostPorts: []int{1 + step}, State: core.TaskRunning,
			IsReady: true, IsStopping: random.IntN(3) == 0}

		switch tasks, choice := builder.EditTasks(id), random.IntN(20); {
		case tasks == nil || choice == 0:
			labels := maps.Clone(labelSets[random.IntN(len(labelSets))])
			labels[routing.LabelGroup], labels["HAPROXY_0_BIND_ADDR"] = "external", unusedAddress().Addr().String()
			port := routing.PortDefinition{TCP: true, ServicePort: ports[random.IntN(len(ports))], HasHostPort: true}
			builder.SetApp(&routing.AppState{ID: id, Instances: random.IntN(4), Labels: labels,
				Definition: &routing.Definition{Ports: []routing.PortDefinition{port}}})
		case choice == 1:
			builder.RemoveApp(id)
		case choice < 10:
			tasks.Remove(task.ID)
		default:
			tasks.Put(task)
		}

		table := builder.Build()
		if f.snapshot.Load().hasSameRoutes(table) {
			patched++
		}
		f.Update(table)

		// This proxy opens no ports, because the other one holds them.
		rebuilt := &Proxy{config: f.config, certificates: f.certificates, sharedPorts: f.sharedPorts, listenFailure: f.listenFailure}
		rebuilt.snapshot.Store(rebuilt.buildSnapshot(table, nil))
		got, want := describeServing(f.Proxy), describeServing(rebuilt)
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("step %d: the proxy serves\n%v, want\n%v", step, got, want)
		}

		for app, backends := range f.snapshot.Load().byApp() {
			hasOwnLoad := func(b *backend) bool { return b.pool.Load().appLoad != backends[0].pool.Load().appLoad }
			expect(t, fmt.Sprintf("step %d: %s has several loads", step, app), slices.ContainsFunc(backends, hasOwnLoad), false)
		}

		for e, port := range rebuilt.snapshot.Load().frontends {
			hasTried := f.sockets[e] != nil || f.listenFailure[e] != nil
			expect(t, fmt.Sprintf("step %d: the port %s is open", step, e), hasTried, port.shouldListen())
		}
	}

	if patched < 500 {
		t.Errorf("%d of the updates were incremental, want most of them", patched)
	}
}

func changedBackends(f *fixture) string {
	var names []string
	for _, stats := range f.TakeChangedStats() {
		names = append(names, stats.Backend.Name)
	}
	slices.Sort(names)
	return fmt.Sprint(names)
}

func TestOnlyBackendsWithTrafficOrChangesAreRead(t *testing.T) {
	held, arrived, release := heldTarget(t, "a")
	busy, idle, empty := backendOf("busy", held), backendOf("idle", echoTarget(t, "b")), backendOf("empty")
	f := start(t, tableOf(busy, idle, empty))
	expect(t, "backends after the first table", changedBackends(f), "[busy empty idle]")
	expect(t, "backends without traffic", changedBackends(f), "[]")

	c := f.dial().sendGet("busy", "/")
	<-arrived
	for range 2 {
		expect(t, "backends during a request", changedBackends(f), "[busy]")
	}

	close(release)
	c.readReply()
	eventually(t, "the request has finished", func() bool { return f.targetStats(0).Active == 0 })
	expect(t, "backends after the request", changedBackends(f), "[busy]")
	expect(t, "backends after that read", changedBackends(f), "[]")

	expect(t, "status without a target", f.get("empty", "/").StatusCode, http.StatusServiceUnavailable)
	eventually(t, "the error is read", func() bool { return changedBackends(f) == "[empty]" })
	expect(t, "the idle target has counters", f.snapshot.Load().backends["idle"].pool.Load().members[0].used.Load() != nil, false)
}

func TestActivityLogDropsRemovedBackends(t *testing.T) {
	f := start(t, tableOf())
	for n := range 100 {
		f.Update(tableOf(backendOf(fmt.Sprint("web", n))))
	}

	// An agent's gateway never reads the statistics, so the periodic sampling must suffice.
	eventually(t, "only the current backend is listed", func() bool {
		f.activity.mu.Lock()
		defer f.activity.mu.Unlock()
		return len(f.activity.backends) == 1
	})
}

func TestIdleBackendFollowsItsRelease(t *testing.T) {
	// The tasks of /web also serve in the backend of another app, as in a blue/green deployment.
	f := start(t, tableOf(backendOf("web", echoTarget(t, "a")), backendOf("other", echoTarget(t, "b"))))
	f.TakeResponses(nil, 1)

	for _, releasing := range []map[core.PathID]bool{webOnly, nil} {
		f.TakeResponses(releasing, 1)
		for name, b := range f.snapshot.Load().backends {
			expect(t, "isReleasing of "+name, b.isReleasing.Load(), releasing != nil)
		}
	}
}
