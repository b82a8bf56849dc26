package kubernetes

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"

	"stadion/core"
	"stadion/offers/kubernetes/translate"
)

const (
	// revisionsInterval is the interval at which the state is checked for changed apps.
	revisionsInterval = 200 * time.Millisecond
	// sliceWorkers is the number of Services that are synced at the same time. sliceWriters is the maximum number of
	// concurrent requests per Service.
	sliceWorkers, sliceWriters = 4, 8
	// maxSlices limits the total number of EndpointSlices, and maxSlicesPerService limits the number per Service. A
	// Service may always have minSlicesPerService slices, even if the total limit has been reached.
	maxSlices, minSlicesPerService, maxSlicesPerService = 10_000, 10, 1000
	// failuresBeforeWarning is the number of times that the sync of a Service may fail before a warning is logged.
	// Occasional failures are normal, because a write conflicts with the previous write if the cache has not seen that
	// write yet.
	failuresBeforeWarning = 3
	// slicesListTimeout is the time after which a warning is logged if the EndpointSlices cannot be listed.
	slicesListTimeout = time.Minute
)

// sliceController maintains the EndpointSlices that add an app's Mesos instances to its Service. It syncs a Service
// after any change to the app, the Service, one of its slices or the address of an agent.
type sliceController struct {
	d              *Driver
	queue          workqueue.TypedRateLimitingInterface[string] // names of the Services to sync
	services       cache.Indexer
	servicesListed chan struct{} // closed when the services cache is complete
	slices         cache.Indexer
	hosts          *hostCache
	admission      admissionController
	onSpecChange   func() // called when a definition is added, changed or removed

	truncated sync.Map // names of the Services that need too many slices; prevents repeated warnings
}

func newSliceController(d *Driver, onSpecChange func()) *sliceController {
	newQueue := func() workqueue.TypedRateLimitingInterface[string] {
		return workqueue.NewTypedRateLimitingQueue(
			workqueue.NewTypedItemExponentialFailureRateLimiter[string](50*time.Millisecond, 30*time.Second))
	}

	c := &sliceController{
		d:              d,
		onSpecChange:   onSpecChange,
		servicesListed: make(chan struct{}),
		queue:          newQueue(),
		admission:      admissionController{d: d, queue: newQueue()},
	}
	c.hosts = newHostCache(d.cfg.Log, c.queue.Add)
	return c
}

// run syncs the slices until ctx is done. The driver does not wait for the slices' informer, so that an upgraded server
// still runs apps if its Role does not grant access to EndpointSlices yet.
func (c *sliceController) run(ctx context.Context, wg *sync.WaitGroup) {
	defer c.queue.ShutDown()
	defer c.admission.queue.ShutDown()

	w := &watches{d: c.d, wg: wg}
	// The slices that Kubernetes creates inherit the labels of their Service, including the framework label. The
	// selector therefore also checks the managed-by label.
	selector := fmt.Sprintf("%s=%s,%s=%s", translate.LabelFramework, c.d.framework, discoveryv1.LabelManagedBy, sliceManager)
	source := cache.NewFilteredListWatchFromClient(c.d.api.discovery.RESTClient(), "endpointslices", c.d.cfg.Namespace,
		func(o *metav1.ListOptions) { o.LabelSelector = selector })
	onChange := func(s *discoveryv1.EndpointSlice) { c.queue.Add(s.Labels[discoveryv1.LabelServiceName]) }
	c.slices = startInformer(w, source, &discoveryv1.EndpointSlice{}, untrimmed, onChange, onChange).(cache.Indexer)

	select {
	case <-c.servicesListed:
	case <-ctx.Done():
		return
	}

	wg.Go(func() { c.watchRevisions(ctx) })
	for range sliceWorkers {
		wg.Go(func() { runWorker(c.admission.queue, func(app string) error { return c.admission.sync(ctx, app) }) })
	}

	warning := time.AfterFunc(slicesListTimeout, func() {
		c.d.cfg.Log.Warn("cannot list EndpointSlices, so Services omit the instances on Mesos; " +
			"grant access to endpointslices as in the Role of the Helm chart")
	})
	isSynced := cache.WaitForCacheSync(ctx.Done(), w.synced...)
	warning.Stop()
	if !isSynced {
		return
	}

	c.restoreHosts()
	for range sliceWorkers {
		wg.Go(func() { runWorker(c.queue, func(name string) error { return c.sync(ctx, name) }) })
	}
	c.hosts.run(ctx)
}

// restoreHosts reads the agents' addresses from the existing slices and adds them to the host cache. A new leader
// therefore keeps the existing endpoints while it resolves the host names, even if DNS is failing.
func (c *sliceController) restoreHosts() {
	for _, o := range c.slices.List() {
		slice := o.(*discoveryv1.EndpointSlice)
		for _, e := range slice.Endpoints {
			isAgent := e.TargetRef != nil && e.TargetRef.Kind == agentKind
			if !isAgent || len(e.Addresses) == 0 || !c.d.owns(slice) {
				continue
			}
			if addr, err := netip.ParseAddr(e.Addresses[0]); err == nil {
				c.hosts.restore(e.TargetRef.Name, addr)
			}
		}
	}
}

// watchRevisions queues the Services of the apps that have changed, until ctx is done.
func (c *sliceController) watchRevisions(ctx context.Context) {
	type seen struct {
		version  core.Timestamp
		routed   core.Timestamp // version that governs the Service
		revision uint64
		round    int
	}

	apps := make(map[core.PathID]seen)
	tick := time.NewTicker(revisionsInterval)
	defer tick.Stop()

	for round := 0; ; round++ {
		count := 0
		for spec, revision := range c.d.cfg.Revisions() {
			last, isKnown := apps[spec.SpecID()]
			routed := last.routed
			if !isKnown || last.revision != revision || last.version != spec.SpecVersion() {
				routed = c.d.cfg.RouteDefinition(spec).SpecVersion()
				if routed != last.routed {
					c.onSpecChange()
				}
				c.admission.queue.Add(string(spec.SpecID()))
				services, _ := c.services.ByIndex(indexParent, string(spec.SpecID()))
				for _, s := range services {
					c.queue.Add(s.(*corev1.Service).Name)
				}
			}
			apps[spec.SpecID()] = seen{spec.SpecVersion(), routed, revision, round}
			count++
		}

		if count < len(apps) {
			for id, s := range apps {
				if s.round != round {
					delete(apps, id)
					c.admission.known.Delete(string(id))
				}
			}
			c.onSpecChange()
		}

		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// sync creates, updates and deletes the slices of one Service. An error causes a retry.
func (c *sliceController) sync(ctx context.Context, service string) error {
	found, _, _ := c.services.GetByKey(c.d.cfg.Namespace + "/" + service)
	if s, ok := found.(*corev1.Service); ok && c.d.owns(s) && c.d.isInherited(s) {
		return nil
	}

	objects, _ := c.slices.ByIndex(indexParent, service)
	existing := make(map[string]*discoveryv1.EndpointSlice)
	for _, o := range objects {
		if slice := o.(*discoveryv1.EndpointSlice); c.d.owns(slice) {
			existing[slice.Name] = slice
		}
	}

	api := c.d.api.discovery.EndpointSlices(c.d.cfg.Namespace)
	var writes errgroup.Group
	writes.SetLimit(sliceWriters)
	send := func(request requestFunc) { writes.Go(func() error { return c.d.writeAsLeader(ctx, request) }) }

	for _, wanted := range c.wantedSlices(service, len(existing)) {
		old := existing[wanted.Name]
		switch {
		case old == nil:
			send(func(ctx context.Context) error {
				_, err := api.Create(ctx, wanted, metav1.CreateOptions{})
				return err
			})
		case !equality.Semantic.DeepEqual(old.Endpoints, wanted.Endpoints) ||
			!equality.Semantic.DeepEqual(old.Ports, wanted.Ports):
			updated := old.DeepCopy() // the UID and the resource version are preconditions of the update
			updated.Endpoints, updated.Ports = wanted.Endpoints, wanted.Ports
			send(func(ctx context.Context) error {
				_, err := api.Update(ctx, updated, metav1.UpdateOptions{})
				return err
			})
		}
		delete(existing, wanted.Name)
	}

	for _, unwanted := range existing {
		send(func(ctx context.Context) error { return deleteObject(ctx, unwanted, api.Delete) })
	}

	err := writes.Wait()
	if s, ok := found.(*corev1.Service); ok && c.d.owns(s) {
		c.d.recordWrite(core.PathID(s.Annotations[translate.AnnotationApp]), writeSlices, err)
	}
	if err != nil && c.queue.NumRequeues(service) == failuresBeforeWarning {
		c.d.cfg.Log.Warn("failed to write the EndpointSlices of a Service; retrying",
			zap.String("service", service), zap.Error(err))
	}
	return err
}

// wantedSlices returns the slices that a Service must have, given the number of slices that it has now. The result is
// empty unless this installation created the Service.
func (c *sliceController) wantedSlices(name string, current int) (wanted []*discoveryv1.EndpointSlice) {
	var hosts []string
	found, _, _ := c.services.GetByKey(c.d.cfg.Namespace + "/" + name)
	if s, ok := found.(*corev1.Service); ok && c.d.owns(s) {
		instances := c.d.cfg.MesosEndpoints(core.PathID(s.Annotations[translate.AnnotationApp]))
		for _, instance := range instances {
			hosts = append(hosts, instance.Host)
		}
		c.hosts.track(name, hosts)
		wanted = c.d.buildSlices(s, instances, c.hosts.addresses)
	} else {
		c.hosts.track(name, nil)
	}

	limit := minSlicesPerService
	if len(wanted) > limit {
		limit = sliceLimit(len(c.slices.ListKeys()) - current)
	}
	if len(wanted) <= limit {
		c.truncated.Delete(name)
		return wanted
	}

	if _, isLogged := c.truncated.Swap(name, true); !isLogged {
		c.d.cfg.Log.Warn("a Service omits some Mesos instances because they need too many EndpointSlices",
			zap.String("service", name), zap.Int("needed", len(wanted)), zap.Int("limit", limit))
	}
	return wanted[:limit]
}

// sliceLimit returns the maximum number of slices for a Service, given the number of slices of all other Services.
func sliceLimit(others int) int {
	return min(max(maxSlices-others, minSlicesPerService), maxSlicesPerService)
}
