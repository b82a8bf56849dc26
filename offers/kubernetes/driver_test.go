package kubernetes

import (
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/spectest"
	"stadion/offers/kubernetes/translate"
)

// realDriver is a driver connected to the real cluster, in a namespace created for the test.
type realDriver struct {
	*Driver
	t        *testing.T
	events   chan offers.Event
	offer    *offers.Offer // the current unused offer
	launches int           // the number of launches so far
}

func newRealDriver(t *testing.T, edit func(*Config)) *realDriver {
	t.Helper()
	ctx, api := realCluster(t)
	c := testConfig()
	c.Kubeconfig, c.Namespace, c.DefaultImage = os.Getenv("KUBECONFIG"), strings.ToLower(t.Name()), "busybox"
	c.Address = "here:8080"
	c.Specs = func() iter.Seq[core.RunSpec] { return func(func(core.RunSpec) bool) {} }
	c.Revisions = func() iter.Seq2[core.RunSpec, uint64] { return func(func(core.RunSpec, uint64) bool) {} }
	c.RouteDefinition = func(spec core.RunSpec) core.RunSpec { return spec }
	c.Admissions = func(core.PathID) iter.Seq2[core.TaskID, bool] { return func(func(core.TaskID, bool) bool) {} }
	c.MesosEndpoints = func(core.PathID) []offers.Endpoint { return nil }
	if edit != nil {
		edit(c)
	}
	d := &realDriver{t: t, events: make(chan offers.Event, 10000)}
	d.Driver = New(*c, func(e offers.Event) { d.events <- e })
	d.Start("", []string{"web"}, nil)
	t.Cleanup(func() {
		d.Close()
		_ = api.core.Namespaces().Delete(ctx, c.Namespace, metav1.DeleteOptions{})
	})
	return d
}

// next waits for an event of type T that satisfies is.
func next[T offers.Event](d *realDriver, what string, is func(T) bool) T {
	d.t.Helper()
	limit := time.After(2 * time.Minute)
	for {
		select {
		case e := <-d.events:
			if r, ok := e.(offers.ResourceOffers); ok {
				d.offer = &r.Offers[0]
			}
			if _, ok := e.(offers.OfferRescinded); ok {
				d.offer = nil
			}
			if e, ok := e.(T); ok && is(e) {
				return e
			}
			if f, fatal := e.(offers.FatalError); fatal {
				d.t.Fatalf("fatal error while waiting for %s: %s", what, f.Message)
			}
		case <-limit:
			d.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func matchAny[T any](T) bool { return true }

// maxLaunchAttempts is the number of rescinded offers in a row after which a test fails.
const maxLaunchAttempts = 5

// sleepingApp returns an app whose tasks run until they are killed.
func sleepingApp(t *testing.T) core.RunSpec {
	return spectest.Parse(t, []byte(`{"cmd":"exec sleep 1000","networks":[{"mode":"host"}],"cpus":0.01,"mem":16}`))
}

// launchUntil launches an instance and returns the ID of its task once the task has the given state. Like the scheduler, it repeats
// a launch whose offer was rescinded. All tests share one node, so the pod of another test can cause that at any time.
func (d *realDriver) launchUntil(want core.TaskState, spec core.RunSpec, secrets offers.SecretValues) core.TaskID {
	d.t.Helper()
	for range maxLaunchAttempts {
		id := d.launch(spec, secrets)
		update := d.awaitState(id, want)
		if update.State == want {
			return id
		}

		// A pod that the kubelet rejects has the same reason, but no source.
		wasRescinded := update.Reason == "INVALID_OFFERS" && update.Source == "MASTER"
		if !wasRescinded {
			break
		}
	}

	d.t.Fatalf("no task of %s has reached %s", spec.SpecID(), want)
	return ""
}

// launch accepts the latest offer for a new instance, and returns the ID of its task.
func (d *realDriver) launch(spec core.RunSpec, secrets offers.SecretValues) core.TaskID {
	d.t.Helper()
	if d.offer == nil {
		next(d, "an offer", matchAny[offers.ResourceOffers])
	}
	o := d.offer
	d.offer = nil

	d.launches++
	i := &core.Instance{ID: core.NewInstanceID(spec.SpecID(), fmt.Sprint(d.launches)), Spec: spec.SpecID(), Role: "web"}
	m := offers.TryMatch(&offers.Config{AcceptedRolesDefault: "any"}, 0, nil, o, o.Resources, &offers.Need{Spec: spec, Instance: i})
	if m.Operations == nil {
		d.t.Fatalf("no match: %v", m.Reasons)
	}
	m.Operations[0].Secrets = secrets

	// The reconciliation reports TASK_STAGING even if the pod cannot be created.
	d.Send([]offers.Call{
		offers.Accept{OfferIDs: []string{o.ID}, AgentID: o.Agent.ID, Operations: m.Operations},
		offers.Reconcile{Tasks: []offers.TaskRef{{TaskID: m.TaskIDs[0]}}},
	})
	return m.TaskIDs[0]
}

// awaitState waits until a task has the given state or has terminated, and returns that update. It logs each update, so that a
// failure shows its cause.
func (d *realDriver) awaitState(id core.TaskID, want core.TaskState) offers.StatusUpdate {
	d.t.Helper()
	return next(d, fmt.Sprint(want, " of ", id), func(u offers.StatusUpdate) bool {
		if u.TaskID != id {
			return false
		}

		d.t.Logf("%s: %s %s %s", id, u.State, u.Reason, u.Message)
		return u.State == want || isTerminal(u.State)
	})
}

// killAndWait kills a task and waits for TASK_KILLED.
func (d *realDriver) killAndWait(id core.TaskID) {
	d.t.Helper()
	d.Send([]offers.Call{offers.Kill{TaskID: id, GraceMillis: new(int64(1000))}})
	if state := d.awaitState(id, core.TaskKilled).State; state != core.TaskKilled {
		d.t.Fatalf("state of %s after a kill = %s, want TASK_KILLED", id, state)
	}
}

// createForeignPod creates a pod of another owner in the test's namespace. The driver must have connected.
func (d *realDriver) createForeignPod(p *corev1.Pod) {
	d.t.Helper()
	createDefaultAccount(d.t, d.api, d.cfg.Namespace)
	if _, err := d.api.core.Pods(d.cfg.Namespace).Create(d.t.Context(), p, metav1.CreateOptions{}); err != nil {
		d.t.Fatal(err)
	}
}

// roundTripFunc intercepts requests from the driver to the API server.
type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func isPodCreation(r *http.Request) bool {
	return r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, "/pods")
}

// K-01: a pod creation that is throttled or whose response is lost is retried, and creates exactly one pod.
func TestRealCreationIsRepeated(t *testing.T) {
	t.Parallel()
	var tries atomic.Int32
	d := newRealDriver(t, func(c *Config) {
		c.wrapTransport = func(to http.RoundTripper) http.RoundTripper {
			return roundTripFunc(func(r *http.Request) (*http.Response, error) {
				if !isPodCreation(r) {
					return to.RoundTrip(r)
				}
				switch tries.Add(1) {
				case 1:
					return &http.Response{StatusCode: http.StatusTooManyRequests,
						Header: http.Header{"Retry-After": {"1"}},
						Body:   io.NopCloser(strings.NewReader("later")), Request: r}, nil
				case 2:
					if answer, err := to.RoundTrip(r); err == nil {
						_ = answer.Body.Close()
					}
					return nil, errors.New("the connection is lost")
				}
				return to.RoundTrip(r)
			})
		}
	})
	id := d.launchUntil(core.TaskRunning, sleepingApp(t), nil)
	d.killAndWait(id)
	// There is no third attempt if the watch reports the pod first.
	if n := tries.Load(); n < 2 {
		t.Errorf("%d attempts to create the pod, want at least 2", n)
	}
}

// A launch with a rescinded offer is dropped, and the next offer works.
func TestRealLaunchAfterRescindedOffer(t *testing.T) {
	t.Parallel()
	d := newRealDriver(t, nil)
	stale := next(d, "an offer", matchAny[offers.ResourceOffers]).Offers[0]

	neighbor := testPod("neighbor")
	neighbor.Namespace, neighbor.Spec.NodeName = d.cfg.Namespace, stale.Agent.ID
	requests(corev1.ResourceCPU, "1")(neighbor)
	d.createForeignPod(neighbor)
	next(d, "the rescinded offer", func(r offers.OfferRescinded) bool { return r.OfferID == stale.ID })

	d.offer = &stale
	d.launchUntil(core.TaskRunning, sleepingApp(t), nil)
	if d.launches < 2 {
		t.Error("the launch with the rescinded offer has succeeded")
	}
}

// K-29: kills succeed even while all pod creations hang.
func TestRealKillsDoNotWait(t *testing.T) {
	t.Parallel()
	var hanging atomic.Int32
	var hang atomic.Bool
	d := newRealDriver(t, func(c *Config) {
		c.wrapTransport = func(to http.RoundTripper) http.RoundTripper {
			return roundTripFunc(func(r *http.Request) (*http.Response, error) {
				if isPodCreation(r) && hang.Load() {
					hanging.Add(1)
					<-r.Context().Done()
					return nil, r.Context().Err()
				}
				return to.RoundTrip(r)
			})
		}
	})
	id := d.launchUntil(core.TaskRunning, sleepingApp(t), nil)
	hang.Store(true)
	for range createWorkers + 1 {
		d.launchUntil(core.TaskStaging, sleepingApp(t), nil)
	}
	d.killAndWait(id)
	if n := hanging.Load(); n < createWorkers {
		t.Errorf("%d creations hung, want all %d", n, createWorkers)
	}
}

// K-25: a second server replaces the first, unless its state belongs to another cluster.
func TestRealRegistration(t *testing.T) {
	t.Parallel()
	first := newRealDriver(t, nil)
	id := next(first, "the registration", matchAny[offers.Subscribed]).FrameworkID
	ctx, api := realCluster(t)
	if n, err := api.core.Namespaces().Get(ctx, first.cfg.Namespace, metav1.GetOptions{}); err != nil ||
		n.Labels["pod-security.kubernetes.io/enforce"] != "privileged" {
		t.Errorf("namespace = %+v, %v; want the privileged pod security level, which host ports need", n, err)
	}
	fatal := func(framework, says string) {
		t.Helper()
		c := first.cfg
		c.Address = "there:8080"
		events := make(chan offers.Event, 1000)
		d := New(c, func(e offers.Event) { events <- e })
		defer d.Close()
		d.Start(framework, []string{"web"}, nil)
		for e := range events {
			if f, ok := e.(offers.FatalError); ok {
				if f.ExitCode != exitSchedulerError || !strings.Contains(f.Message, says) {
					t.Errorf("the driver exited with %d, %q; want %q", f.ExitCode, f.Message, says)
				}
				return
			}
			if _, ok := e.(offers.Subscribed); ok {
				t.Fatalf("it registers, want %q", says)
			}
		}
	}
	fatal("another-cluster.x", "belongs to a different cluster")
	if got, err := first.cfg.FrameworkID(ctx, "another-cluster.x"); err != nil || got != id {
		t.Errorf("FrameworkID() for another cluster's framework = %q, %v; want %q", got, err, id)
	}
	second := &realDriver{t: t, events: make(chan offers.Event, 1000)}
	c := first.cfg
	c.Address = "there:8080"
	second.Driver = New(c, func(e offers.Event) { second.events <- e })
	second.Start(id, []string{"web"}, nil)
	defer second.Close()
	if got := next(second, "the second registration", matchAny[offers.Subscribed]).FrameworkID; got != id {
		t.Errorf("framework %s, was %s", got, id)
	}
	for e := range first.events {
		if f, ok := e.(offers.FatalError); ok {
			if !strings.Contains(f.Message, "there:8080 has taken over") {
				t.Errorf("the first driver exited with %q, want a takeover message", f.Message)
			}
			break
		}
	}
}

// K-28: the driver stays connected if the Lease is cleared or deleted, or its namespace is deleted.
func TestRealLeaseIsRecreated(t *testing.T) {
	t.Parallel()
	ctx, api := realCluster(t)
	c := testConfig()
	c.Namespace = "lease"
	c.Address = "here:8080"
	namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: c.Namespace}}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	making := func() {
		t.Helper()
		_, err := api.core.Namespaces().Create(ctx, namespace, metav1.CreateOptions{})
		must(err)
	}
	making()
	d := New(*c, nil)
	d.api = api
	r := &leaseKeeper{d: d}
	must(r.acquire(ctx))
	leases := api.coordination.Leases(c.Namespace)
	there := func() *coordinationv1.Lease {
		t.Helper()
		l, err := leases.Get(ctx, leaseName, metav1.GetOptions{})
		must(err)
		return l
	}
	must(leases.Delete(ctx, leaseName, metav1.DeleteOptions{}))
	must(r.renew(ctx))
	l := there()
	l.Spec = coordinationv1.LeaseSpec{}
	_, err := leases.Update(ctx, l, metav1.UpdateOptions{})
	must(err)
	must(r.renew(ctx))
	must(r.renew(ctx))
	if l := there(); leaseHolder(l) != c.Address {
		t.Errorf("the Lease is of %q", leaseHolder(l))
	}
	must(api.core.Namespaces().Delete(ctx, c.Namespace, metav1.DeleteOptions{}))
	for err == nil {
		must(r.renew(ctx))
		_, err = api.core.Namespaces().Get(ctx, c.Namespace, metav1.GetOptions{})
	}
	must(r.renew(ctx))
	must(r.renew(ctx))
	making()
	must(r.renew(ctx))
	there()
}

// K-19: a disruption budget sets how many instances stay available during a drain.
func TestBudgets(t *testing.T) {
	o := &appObjects{d: New(*testConfig(), nil)}
	for text, want := range map[string]int32{
		`{"instances":1,"upgradeStrategy":{"minimumHealthCapacity":0}}`: 0, `{"instances":0}`: 0,
		`{"instances":1,"upgradeStrategy":{"minimumHealthCapacity":0.5}}`:  0,
		`{"instances":2,"upgradeStrategy":{"minimumHealthCapacity":1}}`:    1,
		`{"instances":10,"upgradeStrategy":{"minimumHealthCapacity":1}}`:   9,
		`{"instances":10,"upgradeStrategy":{"minimumHealthCapacity":0.5}}`: 5,
	} {
		got := int32(0)
		if b := o.budget(spectest.Parse(t, []byte(text))); b != nil {
			got = b.Spec.MinAvailable.IntVal
		}
		if got != want {
			t.Errorf("%s: %d stay, want %d", text, got, want)
		}
	}
}

// K-15, K-24: pods that this server did not launch are reported to the scheduler. The region with the most nodes is the
// home region.
func TestUnknownPodsAreReported(t *testing.T) {
	s := newFakeCluster(t, "web")
	for n, region := range []string{"a", "b", "b"} {
		s.onNodeUpdate(aNode(fmt.Sprint("n", n), "1", func(o *corev1.Node) {
			o.Labels[corev1.LabelTopologyRegion] = region
		}))
	}
	s.markConnected("")
	if got := takeEvents[offers.Subscribed](s)[0].HomeRegion; got != "b" {
		t.Errorf("home is %q", got)
	}
	stray := aPod("stray", "n1", "1")
	stray.Annotations = map[string]string{translate.AnnotationTask + translate.AppContainer: "a.instance-1._app.1"}
	stray.Spec.Containers[0].Name = translate.AppContainer
	s.onPodUpdate(packPod(stray))
	if got := s.states(); !slices.Equal(got, []string{"TASK_STAGING"}) {
		t.Errorf("status updates = %v, want TASK_STAGING", got)
	}
}

// K-25: with --recover_framework, a server whose state belongs to another cluster starts fresh on this one.
func TestRealRecovery(t *testing.T) {
	t.Parallel()
	first := newRealDriver(t, nil)
	id := next(first, "the registration", matchAny[offers.Subscribed]).FrameworkID
	second, c := &realDriver{t: t, events: make(chan offers.Event, 1000)}, first.cfg
	c.Recover = true
	second.Driver = New(c, func(e offers.Event) { second.events <- e })
	second.Start("another-cluster.x", []string{"web"}, nil)
	defer second.Close()
	if got := next(second, "the second registration", matchAny[offers.Subscribed]).FrameworkID; got != id {
		t.Errorf("framework %s, want %s", got, id)
	}
}
