package routing

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"stadion/core"
)

// T-01: After any sequence of changes, the table equals one that is built from scratch, and earlier tables are intact.
func TestIncrementalBuildEqualsFullBuild(t *testing.T) {
	labelSets := [][]string{
		nil, {"0_VHOST=a"}, {"0_VHOST=a b", "0_PATH=/x", "0_AUTH=r:u:$1$salt$ez2vlPGdaLYkJam5pWs/Y1"}, {"0_VHOST=a", "0_MODE=tcp"},
		{"0_PORT=80"}, {"0_PORT=7"}, {"0_VHOST=g", "HAPROXY_DEPLOYMENT_GROUP=g"}, {"0_VHOST=t.test", "0_BALANCE=x"},
		{"traefik.frontend.rule=Host:t", "traefik.backend=shared"}, {"VIP_0=/db:1"}, {"VIP_0=/db:1", "VIP_1=/db:2"},
		{"0_VHOST=s", "0_BACKEND_SERVER_OPTIONS=server s one.example:80"},
		{"0_VHOST=*.test"}, {"0_VHOST=u.test", "0_REDIRECT_TO_HTTPS=true"}, {"0_VHOST=*.test", "0_AUTH=r:u:$1$salt$ez2vlPGdaLYkJam5pWs/Y1"},
		{"0_PATH=/all"}, {"0_VHOST=r", "0_REDIRECT_TO_HTTPS=true"}, {"0_VHOST=p", "0_MODE=tcp"}, {"0_VHOST=v w", "VIP_0=/v:1"},
		{"traefik.frontend.rule=PathPrefix:/p", "traefik.frontend.priority=99"}, {"0_VHOST=k", "HAPROXY_DEPLOYMENT_GROUP=c"},
		{"traefik.frontend.rule=Host:x", "traefik.backend=a_b"}, {"traefik.frontend.rule=Host:y", "traefik.backend=a_b-2"},
		{"VIP_0=10.9.0.0:1"}, {"VIP_0=10.9.0.1:1"},
	}
	options := Options{Traefik: true, Reservations: []Reservation{{"/team", "*.test"}}, OwnPorts: []uint16{80},
		VIPNetwork: netip.MustParsePrefix("10.9.0.0/30")}
	t.Run("all labels", func(t *testing.T) { compareRandomBuilds(t, options, labelSets) })

	// Among all labels, several related apps would rarely meet.
	options.Domain = "apps.test"
	t.Run("deployment groups", func(t *testing.T) {
		compareRandomBuilds(t, options, [][]string{
			nil, {"0_VHOST=g"}, {"0_VHOST=g", "HAPROXY_DEPLOYMENT_GROUP=g"},
			{"0_VHOST=g", "HAPROXY_DEPLOYMENT_GROUP=g", "0_AUTH=r:u:$1$salt$ez2vlPGdaLYkJam5pWs/Y1"},
		})
	})
}

// compareRandomBuilds changes apps with the given labels at random, and compares each table with one that is built from scratch.
func compareRandomBuilds(t *testing.T, options Options, labelSets [][]string) {
	ids := []core.PathID{"/a/b", "/a_b", "/c", "/d", "/e", "/team/f"}
	hosts := []string{"one.example", "two.example", "10.0.0.1"}
	addrs := [][]netip.Addr{nil, {netip.MustParseAddr("10.0.0.7")}, {netip.MustParseAddr("127.0.0.1")}}
	states := []core.TaskState{core.TaskStaging, core.TaskRunning, core.TaskRunning, core.TaskUnreachable}

	random := rand.New(rand.NewPCG(1, 2))
	b := newBuilder(options)
	previous, previousWant := b.Build(), build(options)
	partialMerges := 0
	for step := range 10_000 {
		for range 1 + random.IntN(2) {
			id := ids[random.IntN(len(ids))]
			switch app, choice := b.App(id), random.IntN(40); {
			case app == nil || choice < 2 || choice > 35:
				app = newApp(id, uint16(1+random.IntN(8)), labelSets[random.IntN(len(labelSets))]...)
				app.Definition.Ports[0].Labels = app.Labels
				b.SetApp(app)
			case choice == 2:
				b.RemoveApp(id)
			case choice == 3:
				b.SetCluster(Cluster{Framework: fmt.Sprint("f", step)})
			case choice < 8:
				b.SetHost(hosts[random.IntN(2)], addrs[random.IntN(len(addrs))])
			case choice < 14:
				b.EditTasks(id).Remove(fmt.Sprint(random.IntN(4)))
			case choice < 26:
				task := newTask(fmt.Sprint(random.IntN(4)), 3+step)
				task.Host, task.State = hosts[random.IntN(len(hosts))], states[random.IntN(len(states))]
				task.IsReady = random.IntN(4) > 0
				b.EditTasks(id).Put(task)
			default:
				app = app.Clone()
				app.Instances, app.ScaledAt = random.IntN(8), core.Timestamp(step)
				app.IsNew, app.Predecessor = random.IntN(4) == 0, ""
				if other := ids[random.IntN(len(ids))]; other != id && random.IntN(3) == 0 {
					app.Predecessor = other
				}
				app.Canary = []*Canary{nil, {Percent: step % 100}}[random.IntN(2)]
				app.Tasks = []TaskState{newTask("1", 1+step), newTask("2", 2+step)}[:random.IntN(3)]
				b.SetApp(app)
			}
		}
		checkUnsettledApps(t, b)

		fresh := newBuilder(options)
		fresh.SetCluster(b.cluster)
		for name, addrs := range b.hosts {
			fresh.SetHost(name, addrs)
		}
		for app := range b.Apps() {
			fresh.SetApp(app)
		}

		got, want := b.Build(), fresh.Build()
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("step %d: Build() = %+v, want %+v", step, got, want)
		}
		if !maps.Equal(b.subjects, fresh.subjects) || !reflect.DeepEqual(b.shared, fresh.shared) {
			t.Fatalf("step %d: the builder keeps %v and %v, want %v and %v", step, b.subjects, b.shared, fresh.subjects, fresh.shared)
		}
		if !reflect.DeepEqual(previous, previousWant) {
			t.Fatalf("step %d: Build() modified the previous table", step)
		}
		if got, want := slices.Sorted(b.HostNames()), slices.Sorted(fresh.HostNames()); !slices.Equal(got, want) {
			t.Fatalf("step %d: HostNames() = %v, want %v", step, got, want)
		}
		if got.HasSameRoutes(previous) && !reflect.DeepEqual(withoutTargets(got), withoutTargets(previous)) {
			t.Fatalf("step %d: HasSameRoutes() = true for %+v and %+v", step, got, previous)
		}

		// A full merge creates all routes again.
		keepsRoute := slices.ContainsFunc(got.Routes, func(r *Route) bool { return slices.Contains(previous.Routes, r) })
		if keepsRoute && !got.HasSameRoutes(previous) {
			partialMerges++
		}

		checkUnsettledApps(t, b)
		previous, previousWant = got, want
	}

	if partialMerges < 100 {
		t.Errorf("only %d changes were merged on their own, want at least 100", partialMerges)
	}
}

func checkUnsettledApps(t *testing.T, b *Builder) {
	t.Helper()
	unsettled := slices.Collect(b.UnsettledApps())
	for app := range b.Apps() {
		if hasUnsettledTask(app) && !slices.Contains(unsettled, app) {
			t.Fatalf("UnsettledApps() omits %+v", app)
		}
	}
	for _, app := range unsettled {
		if b.App(app.ID) != app {
			t.Fatalf("UnsettledApps() yields the outdated %+v", app)
		}
	}
}

// withoutTargets returns the parts of a table that HasSameRoutes covers.
func withoutTargets(table *Table) []any {
	settingsOf := func(backend *Backend) Backend {
		settings := *backend
		settings.Targets, settings.Canary = nil, nil
		return settings
	}

	byAppID := map[string]Backend{}
	for id := range table.ByAppID {
		byAppID[id] = settingsOf(table.FindByAppID(id))
	}

	parts := []any{table.Redirects, table.Passwords, byAppID}
	for _, app := range table.Apps {
		parts = append(parts, app.ID)
	}
	for _, route := range slices.Concat(table.Routes, table.Passthroughs) {
		parts = append(parts, route.Match, route.Scheme, settingsOf(route.Backend))
	}
	for _, port := range table.ServicePorts {
		parts = append(parts, port.Addr, port.Port, port.Protocol, settingsOf(port.Backend))
	}
	for _, vip := range table.VIPs {
		parts = append(parts, vip.Name, vip.Addr, vip.Port, settingsOf(vip.Backend))
	}
	return parts
}

// T-01: A change of an app that shares nothing with other apps does not resolve the conflicts between all apps again.
func TestIndependentChangeKeepsOtherRoutes(t *testing.T) {
	app := newApp("/a", 1, "0_VHOST=a")
	withoutTasks, suspended := app.Clone(), app.Clone()
	withoutTasks.Tasks, suspended.Instances = nil, 0

	for name, change := range map[string]func(*Builder){
		"tasks":      func(b *Builder) { b.SetApp(withoutTasks) },
		"suspension": func(b *Builder) { b.SetApp(suspended) },
		"labels":     func(b *Builder) { b.SetApp(newApp("/a", 1, "0_VHOST=b", "0_REDIRECT_TO_HTTPS=true")) },
		"addition":   func(b *Builder) { b.SetApp(newApp("/b", 2, "0_VHOST=b")) },
		"removal":    func(b *Builder) { b.RemoveApp("/a") },
	} {
		b := newBuilder(Options{}, app, newApp("/y", 8, "0_VHOST=*.test"), newApp("/z", 9, "0_VHOST=z"))
		unchanged := b.Build().Routes[1]
		change(b)
		if !slices.Contains(b.Build().Routes, unchanged) {
			t.Errorf("%s: Build() created a new route for an unchanged app, want the previous route", name)
		}
	}
}
