package routing

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"stadion/core"
)

// T-01: After any sequence of changes, the table equals one that is built from scratch, and earlier tables are intact.
func TestIncrementalBuildEqualsFullBuild(t *testing.T) {
	labelSets := [][]string{
		nil, {"0_VHOST=a"}, {"0_VHOST=a b", "0_PATH=/x", "0_AUTH=r:u:$1$salt$ez2vlPGdaLYkJam5pWs/Y1"}, {"0_VHOST=a", "0_MODE=tcp"},
		{"0_PORT=80"}, {"0_PORT=7"}, {"0_VHOST=g", "HAPROXY_DEPLOYMENT_GROUP=g"}, {"0_VHOST=t.test", "0_BALANCE=x"},
		{"traefik.frontend.rule=Host:t", "traefik.backend=shared"}, {"VIP_0=/db:1"}, {"VIP_0=/db:1", "VIP_1=/db:2"},
	}
	ids := []core.PathID{"/a/b", "/a_b", "/c", "/d", "/e", "/team/f"}
	options := Options{Traefik: true, Reservations: []Reservation{{"/team", "*.test"}}}
	random := rand.New(rand.NewPCG(1, 2))
	b := newBuilder(options)
	previous, previousWant := b.Build(), build(options)
	for step := range 3000 {
		for range 1 + random.IntN(2) {
			id := ids[random.IntN(len(ids))]
			switch app, choice := b.App(id), random.IntN(20); {
			case app == nil || choice < 2:
				app = newApp(id, uint16(1+random.IntN(3)), labelSets[random.IntN(len(labelSets))]...)
				app.Definition.Ports[0].Labels = app.Labels
				b.SetApp(app)
			case choice == 2:
				b.RemoveApp(id)
			case choice == 3:
				b.SetCluster(Cluster{Framework: fmt.Sprint("f", step)})
			default:
				app = app.Clone()
				app.Instances, app.ScaledAt = random.IntN(8), core.Timestamp(step)
				app.IsNew = random.IntN(4) == 0
				app.Canary = []*Canary{nil, {Percent: step % 100}}[random.IntN(2)]
				app.Tasks = []TaskState{newTask("1", 1+step), newTask("2", 2+step)}[:random.IntN(3)]
				b.SetApp(app)
			}
		}
		fresh := newBuilder(options)
		fresh.SetCluster(b.cluster)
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
		previous, previousWant = got, want
	}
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
