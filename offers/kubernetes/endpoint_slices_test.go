package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/client-go/tools/cache"

	"stadion/core"
	"stadion/offers"
)

// mesosInstance returns an eligible instance with the given host ports. Its container ports are 80, 81 and so on.
func mesosInstance(host string, hostPorts ...int) offers.Endpoint {
	e := offers.Endpoint{Host: host, IsEligible: true, IPs: []core.IPAddress{{Address: "9.0.0.1"}}}
	for n, port := range hostPorts {
		e.Ports = append(e.Ports, offers.TaskPort{Host: port, Container: 80 + n, Protocols: []string{"tcp"}})
	}
	return e
}

// describeSlice returns a string such as "31000,31001: 10.0.0.1 !10.0.0.2", in which "!" marks an endpoint that is not
// ready.
func describeSlice(s *discoveryv1.EndpointSlice) string {
	var ports []string
	for _, p := range s.Ports {
		ports = append(ports, fmt.Sprint(*p.Port))
	}
	description := strings.Join(ports, ",") + ":"
	for _, e := range s.Endpoints {
		description += map[bool]string{true: " ", false: " !"}[*e.Conditions.Ready] + e.Addresses[0]
	}
	return description
}

// newTestSliceController returns a controller whose cache has the Service "web" with two ports.
func newTestSliceController(t *testing.T, instances []offers.Endpoint) *sliceController {
	d := New(*testConfig(), nil)
	d.cfg.MesosEndpoints = func(core.PathID) []offers.Endpoint { return instances }
	c := newSliceController(d, nil)
	t.Cleanup(c.queue.ShutDown)
	c.services, c.slices = cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil), cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)
	s := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: "web", Namespace: d.cfg.Namespace}}
	for _, name := range []string{"port0", "port1"} {
		s.Spec.Ports = append(s.Spec.Ports, corev1.ServicePort{Name: name, Protocol: "TCP", TargetPort: intstr.FromString(name)})
	}
	if err := c.services.Add(s); err != nil {
		t.Fatal(err)
	}
	return c
}

// T-64.
func TestSlices(t *testing.T) {
	stopping, unhealthy := mesosInstance("10.0.0.1", 31000), mesosInstance("10.0.0.3", 31000)
	stopping.IsStopping, unhealthy.IsEligible = true, false
	for want, instances := range map[string][]offers.Endpoint{
		"31000,31001: 10.0.0.1 10.0.0.2; 31002,31001: 10.0.0.3": {mesosInstance("10.0.0.2", 31000, 31001),
			mesosInstance("10.0.0.3", 31002, 31001), mesosInstance("10.0.0.1", 31000, 31001)},
		"31000: 10.0.0.1; 81: 9.0.0.1":                {mesosInstance("10.0.0.1", 31000, 0)},
		"31009: 10.0.0.2; 31000: !10.0.0.1 !10.0.0.3": {stopping, unhealthy, mesosInstance("10.0.0.2", 31009)},
		"31000: 10.0.0.1":                             {stopping, mesosInstance("10.0.0.1", 31000)},
		"": {mesosInstance("127.0.0.1", 31000), mesosInstance("169.254.169.254", 80), mesosInstance("fd00::1", 31000),
			mesosInstance("unresolved.example", 31000), mesosInstance("10.0.0.1")},
	} {
		var got []string
		for _, s := range newTestSliceController(t, instances).wantedSlices("web", 0) {
			got = append(got, describeSlice(s))
		}
		if strings.Join(got, "; ") != want {
			t.Errorf("wantedSlices = %q, want %q", got, want)
		}
	}
}

func TestSlicesAreLimited(t *testing.T) {
	var samePort, distinctPorts []offers.Endpoint
	for n := range maxEndpointsPerSlice + 1 {
		samePort = append(samePort, mesosInstance(fmt.Sprintf("10.0.%d.%d", n/250, n%250+1), 80))
		distinctPorts = append(distinctPorts, mesosInstance("10.0.0.1", 31000+n))
	}
	if got := newTestSliceController(t, samePort).wantedSlices("web", 0); len(got) != 2 || got[0].Name == got[1].Name {
		t.Errorf("wantedSlices of %d endpoints returned %d slices, want 2 with different names", len(samePort), len(got))
	}
	distinctPorts[0].IsEligible = false
	c := newTestSliceController(t, distinctPorts)
	got := c.wantedSlices("web", 0)
	isUnready := func(s *discoveryv1.EndpointSlice) bool { return !*s.Endpoints[0].Conditions.Ready }
	if len(got) != maxSlicesPerService || slices.ContainsFunc(got, isUnready) {
		t.Errorf("wantedSlices returned %d slices, want the %d ready ones", len(got), maxSlicesPerService)
	}
	for n := range maxSlices {
		if err := c.slices.Add(&discoveryv1.EndpointSlice{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint(n)}}); err != nil {
			t.Fatal(err)
		}
	}
	if got := c.wantedSlices("web", 0); len(got) != minSlicesPerService {
		t.Errorf("wantedSlices in a full cluster returned %d slices, want %d", len(got), minSlicesPerService)
	}
}

func TestHostCache(t *testing.T) {
	changes, address := 0, "10.0.0.1"
	c := newHostCache(zap.NewNop(), func(string) { changes++ })
	c.lookUp = func(context.Context, string, string) ([]netip.Addr, error) {
		addr, err := netip.ParseAddr(address)
		return []netip.Addr{addr}, err
	}
	check := func(when, want string, wantChanges int) {
		t.Helper()
		var lookups sync.WaitGroup
		c.startLookups(t.Context(), time.Now().Add(lookupInterval), &lookups)
		lookups.Wait()
		if got := fmt.Sprint(c.addresses("agent")); got != want || changes != wantChanges {
			t.Errorf("%s: addresses = %s after %d changes, want %s after %d", when, got, changes, want, wantChanges)
		}
	}
	c.track("web", []string{"agent", "agent"})
	check("first lookup", "[10.0.0.1]", 1)
	address = "failure"
	check("failed lookup", "[10.0.0.1]", 1)
	address = "10.0.0.2"
	check("new address", "[10.0.0.2]", 2)
	c.track("web", nil)
	check("unused name", "[]", 2)
}

func TestLookupsAreLimited(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	c := newHostCache(zap.NewNop(), nil)
	c.lookUp = func(context.Context, string, string) ([]netip.Addr, error) {
		<-ctx.Done()
		return nil, errors.New("no response")
	}
	for n := range 2 * maxLookups {
		c.track(fmt.Sprint("service", n), []string{fmt.Sprint("agent", n)})
	}
	var lookups sync.WaitGroup
	if c.startLookups(ctx, time.Now(), &lookups); c.running != maxLookups {
		t.Errorf("startLookups started %d lookups, want %d", c.running, maxLookups)
	}
	cancel()
	lookups.Wait()
}

// awaitSlices waits until the slices that Stadion manages match the descriptions, and returns them.
func (r *ownershipRig) awaitSlices(want ...string) (found []discoveryv1.EndpointSlice) {
	r.t.Helper()
	r.awaitValue("the EndpointSlices", strings.Join(want, "; "), func() string {
		list, err := r.api.discovery.EndpointSlices(r.cfg.Namespace).List(r.t.Context(),
			metav1.ListOptions{LabelSelector: discoveryv1.LabelManagedBy + "=" + sliceManager})
		r.check(err)
		found = list.Items
		var got []string
		for n := range found {
			got = append(got, describeSlice(&found[n]))
		}
		slices.Sort(got)
		return strings.Join(got, "; ")
	})
	return found
}

func (r *ownershipRig) setInstances(instances ...offers.Endpoint) {
	r.instances.Store(&instances)
	r.revision.Add(1)
}

// T-64, K-33: the slices follow the instances, are repaired, survive a failover, and leave an administrator's copy alone.
func TestRealSlicesFollowInstances(t *testing.T) {
	t.Parallel()
	r := newOwnershipRig(t)
	ctx, api := t.Context(), r.api.discovery.EndpointSlices(r.cfg.Namespace)
	r.specs.Store(&[]core.RunSpec{appWithService("/web", "", 80)})
	first, second := mesosInstance("10.0.0.1", 31000), mesosInstance("10.0.0.2", 31001)
	r.setInstances(first)
	slice := r.awaitSlices("31000: 10.0.0.1")[0]

	first.IsStopping = true
	start := time.Now()
	r.setInstances(first, second)
	r.awaitSlices("31000: !10.0.0.1", "31001: 10.0.0.2")
	t.Logf("the slices were updated in %s", time.Since(start))
	r.check(api.Delete(ctx, slice.Name, metav1.DeleteOptions{}))
	current := r.awaitSlices("31000: !10.0.0.1", "31001: 10.0.0.2")

	// The next leader cannot resolve the agent's name, and finds a changed state and an administrator's copy.
	r.Close()
	for _, s := range current {
		s.Endpoints[0].TargetRef.Name = "agent-" + s.Endpoints[0].Addresses[0] + ".invalid"
		_, err := api.Update(ctx, &s, metav1.UpdateOptions{})
		r.check(err)
	}
	slice.ObjectMeta = metav1.ObjectMeta{Name: "copy", Labels: slice.Labels}
	slice.Ports[0].Port = new(int32(40000))
	_, err := api.Create(ctx, &slice, metav1.CreateOptions{FieldManager: "kubectl"})
	r.check(err)
	second.Host, second.IsStopping = "agent-10.0.0.2.invalid", true
	r.setInstances(second)
	successor := New(r.cfg, func(offers.Event) {})
	successor.Start(r.framework, nil, nil)
	defer successor.Close()
	r.awaitSlices("31001: !10.0.0.2", "40000: 10.0.0.1")

	r.specs.Store(new([]core.RunSpec))
	r.awaitSlices("40000: 10.0.0.1")
}

// T-64: a server whose Role is from an earlier release still connects and creates Services.
func TestRealSlicesAreOptional(t *testing.T) {
	t.Parallel()
	r := &ownershipRig{realDriver: newRealDriver(t, func(c *Config) {
		c.Specs = func() iter.Seq[core.RunSpec] { return slices.Values([]core.RunSpec{appWithService("/web", "", 80)}) }
		c.wrapTransport = func(next http.RoundTripper) http.RoundTripper {
			return roundTripFunc(func(r *http.Request) (*http.Response, error) {
				if strings.Contains(r.URL.Path, "/endpointslices") {
					return &http.Response{StatusCode: http.StatusForbidden, Request: r, Body: http.NoBody}, nil
				}
				return next.RoundTrip(r)
			})
		}
	})}
	next(r.realDriver, "the connection", matchAny[offers.Subscribed])
	r.awaitService("web", isServiceOf("/web", 80))
}
