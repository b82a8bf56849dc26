package kubernetes

import (
	"encoding/json"
	"iter"
	"maps"
	"math/rand/v2"
	"net/http"
	"reflect"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/cache"

	"stadion/core"
)

// serviceWorld holds definitions and Services, without an API server.
type serviceWorld struct {
	t        *testing.T
	d        *Driver
	specs    map[core.PathID]core.RunSpec
	services cache.Indexer
}

func newServiceWorld(t *testing.T) *serviceWorld {
	w := &serviceWorld{t: t, specs: map[core.PathID]core.RunSpec{}, services: cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)}
	config := fixedResponseConfig(t, "", http.Header{}, nil)
	config.RouteDefinition = func(spec core.RunSpec) core.RunSpec { return spec }
	config.Specs = func() iter.Seq[core.RunSpec] {
		var specs []core.RunSpec
		for _, id := range slices.Sorted(maps.Keys(w.specs)) {
			specs = append(specs, w.specs[id])
		}
		return slices.Values(specs)
	}

	restConfig, err := config.restConfig()
	if err != nil {
		t.Fatal(err)
	}
	w.d = New(*config, nil)
	w.d.framework, w.d.api = "fw", mustClientset(restConfig)
	return w
}

func (w *serviceWorld) newController() *serviceController {
	return &serviceController{d: w.d, services: w.services}
}

// build returns the Service that the driver would write.
func (w *serviceWorld) build(name string, spec core.RunSpec) *corev1.Service {
	s := &corev1.Service{}
	data, _ := json.Marshal(w.d.buildService(name, spec))
	if err := json.Unmarshal(data, s); err != nil {
		w.t.Fatal(err)
	}
	return s
}

// createMissing adds the planned Services that do not exist.
func (w *serviceWorld) createMissing() {
	existing := w.newController().listServices()
	for _, p := range w.d.planServices(slices.Collect(w.d.cfg.Specs()), existing) {
		if existing[p.name] == nil {
			_ = w.services.Add(w.build(p.name, p.spec))
		}
	}
}

// outcome returns the names that a controller would write, and the Services that it publishes.
func (w *serviceWorld) outcome(c *serviceController) []any {
	var names []string
	for _, write := range c.prepareWrites() {
		names = append(names, write.name)
	}
	slices.Sort(names)

	published, _ := w.d.Services()
	return []any{names, published}
}

// The apps compete for a few names. A controller that skips the settled ones must act like one that starts from scratch.
func TestSettledAppsChangeNoOutcome(t *testing.T) {
	ids := []core.PathID{"/api", "/shop/web", "/web-shop", "/z"}
	names := []string{"api", "web-shop", "z", fallbackServiceName("/api"), fallbackServiceName("/web-shop")}
	labels := append([]string{"", "", "", "", "", "headless"}, names...)

	w, random := newServiceWorld(t), rand.New(rand.NewPCG(1, 2))
	c, skipped := w.newController(), 0
	for step := range 7000 {
		id, name := ids[random.IntN(len(ids))], names[random.IntN(len(names))]
		service := w.build(name, appWithService(id, "", 80))

		switch random.IntN(12) {
		case 0, 1:
			w.specs[id] = appWithService(id, labels[random.IntN(len(labels))], 80+random.IntN(2))
		case 2:
			delete(w.specs, id)
		case 3:
			_ = w.services.Add(service)
		case 4:
			service.Labels = nil // It belongs to an administrator.
			_ = w.services.Add(service)
		case 5, 6, 7, 8:
			_ = w.services.Delete(service)
		default:
			w.createMissing()
		}

		skipped += len(c.settled)
		if got, want := w.outcome(c), w.outcome(w.newController()); !reflect.DeepEqual(got, want) {
			t.Fatalf("step %d: the outcome is %v, want %v", step, got, want)
		}
	}

	if skipped < 1000 {
		t.Errorf("apps were settled only %d times, want at least 1,000", skipped)
	}
}

func TestChangeOfOneAppPlansOnlyItsService(t *testing.T) {
	w := newServiceWorld(t)
	for _, id := range []core.PathID{"/a", "/b", "/c"} {
		w.specs[id] = appWithService(id, "", 80)
	}
	w.createMissing()
	c := w.newController()
	c.prepareWrites()

	w.specs["/b"] = appWithService("/b", "", 81)
	if planned := c.listUnsettled(c.listServices()); !slices.Equal(planned, []core.RunSpec{w.specs["/b"]}) {
		t.Errorf("%d apps are planned, want only /b", len(planned))
	}
}
