package routing

import (
	"fmt"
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
	}
	ids := []core.PathID{"/a/b", "/a_b", "/c", "/d", "/e", "/team/f"}
	hosts := []string{"one.example", "two.example", "10.0.0.1"}
	addrs := [][]netip.Addr{nil, {netip.MustParseAddr("10.0.0.7")}, {netip.MustParseAddr("127.0.0.1")}}
	states := []core.TaskState{core.TaskStaging, core.TaskRunning, core.TaskRunning, core.TaskUnreachable}
	options := Options{Traefik: true, Reservations: []Reservation{{"/team", "*.test"}}, OwnPorts: []uint16{80}}

	random := rand.New(rand.NewPCG(1, 2))
	b := newBuilder(options)
	previous, previousWant := b.Build(), build(options)
	for step := range 3000 {
		for range 1 + random.IntN(2) {
			id := ids[random.IntN(len(ids))]
			switch app, choice := b.App(id), random.IntN(40); {
			case app == nil || choice < 2:
				app = newApp(id, uint16(1+random.IntN(3)), labelSets[random.IntN(len(labelSets))]...)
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
				app.IsNew = random.IntN(4) == 0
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
		if !reflect.DeepEqual(previous, previousWant) {
			t.Fatalf("step %d: Build() modified the previous table", step)
		}
		if got, want := slices.Sorted(b.HostNames()), slices.Sorted(fresh.HostNames()); !slices.Equal(got, want) {
			t.Fatalf("step %d: HostNames() = %v, want %v", step, got, want)
		}
		if got.HasSameRoutes(previous) && !reflect.DeepEqual(withoutTargets(got), withoutTargets(previous)) {
			t.Fatalf("step %d: HasSameRoutes() = true for %+v and %+v", step, got, previous)
		}

		checkUnsettledApps(t, b)
		previous, previousWant = got, want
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

// T-01: A change of tasks does not resolve the conflicts between all apps again.
func TestTaskChangeKeepsOtherRoutes(t *testing.T) {
	changed := newApp("/a", 1, "0_VHOST=a")
	b := newBuilder(Options{}, changed, newApp("/b", 2, "0_VHOST=b"))
	before := b.Build()
	changed = changed.Clone()
	changed.Tasks = nil
	b.SetApp(changed)
	if after := b.Build(); after.Routes[1] != before.Routes[1] {
		t.Error("Build() created a new route for the unchanged app, want the previous route")
	}
}
