package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	applycorev1 "k8s.io/client-go/applyconfigurations/core/v1"
	"k8s.io/client-go/tools/cache"

	"stadion/core"
	"stadion/offers/inspect"
	"stadion/offers/kubernetes/translate"
)

const (
	// servicesInterval is the minimum time between two reconciliations of all Services.
	servicesInterval = 500 * time.Millisecond
	// maxServiceFailures is the number of failed writes after which a reconciliation stops. It limits the load on the
	// API server when all writes fail, for example because the cluster has no free Service address.
	maxServiceFailures = 10
	// maxServiceWriteTime is the time after which a reconciliation postpones its remaining writes to the next
	// reconciliation. Each reconciliation publishes the existing Services first, so this limit keeps the published list
	// current even while thousands of Services are being created.
	maxServiceWriteTime = 2 * time.Second
	// indexParent is the name of the cache index that finds the Services of an app and the EndpointSlices of a Service.
	indexParent = "parent"
)

// serviceController maintains a Service for each app and pod with ports, regardless of the engine that runs it.
type serviceController struct {
	d        *Driver
	services cache.Indexer // all Services of the namespace, including those of administrators
	slices   *sliceController
	isStale  atomic.Bool // a definition or a Service has changed since the last reconciliation

	// Only the run goroutine uses these fields.
	failures map[string]string // the last write error by Service name
	settled  map[core.PathID]*settledApp
}

// newServiceController starts the informer for Services. The caller must call the controller's run method once the
// informer has synced.
func newServiceController(w *watches) *serviceController {
	c := &serviceController{d: w.d, failures: make(map[string]string)}
	c.slices = newSliceController(w.d, func() { c.isStale.Store(true) })

	onChange := func(s *corev1.Service) {
		c.isStale.Store(true)
		c.slices.queue.Add(s.Name)
	}
	source := cache.NewFilteredListWatchFromClient(w.d.api.core.RESTClient(), "services", w.d.cfg.Namespace,
		func(*metav1.ListOptions) {})
	c.services = startInformer(w, source, &corev1.Service{}, untrimmed, onChange, onChange).(cache.Indexer)
	c.slices.services = c.services

	w.wg.Go(func() { c.slices.run(w.d.ctx, w.wg) })
	return c
}

// indexersFor returns the cache indexes for a kind of object, or nil if it needs none.
func indexersFor(kind runtime.Object) cache.Indexers {
	switch kind.(type) {
	case *corev1.Pod:
		return cache.Indexers{indexUnadmitted: unadmittedKeys}
	case *corev1.Service:
		return cache.Indexers{indexParent: func(o any) ([]string, error) {
			return []string{o.(*corev1.Service).Annotations[translate.AnnotationApp]}, nil
		}}
	case *discoveryv1.EndpointSlice:
		return cache.Indexers{indexParent: func(o any) ([]string, error) {
			return []string{o.(*discoveryv1.EndpointSlice).Labels[discoveryv1.LabelServiceName]}, nil
		}}
	}
	return nil
}

// run reconciles the Services after each change until ctx is done. It retries failed writes every objectsInterval.
func (c *serviceController) run(ctx context.Context) {
	close(c.slices.servicesListed)

	tick := time.NewTicker(servicesInterval)
	defer tick.Stop()
	var last time.Time
	for {
		if c.isStale.Swap(false) || time.Since(last) >= objectsInterval {
			c.reconcile(ctx)
			last = time.Now()
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// listServices returns all Services of the namespace by name.
func (c *serviceController) listServices() map[string]*corev1.Service {
	existing := make(map[string]*corev1.Service)
	for _, o := range c.services.List() {
		existing[o.(*corev1.Service).Name] = o.(*corev1.Service)
	}
	return existing
}

// reconcile publishes the current Services, and then creates, updates and deletes Services to match the definitions.
func (c *serviceController) reconcile(ctx context.Context) {
	writes := c.prepareWrites()

	// The order is random, so that writes that keep failing cannot starve the others.
	rand.Shuffle(len(writes), func(a, b int) { writes[a], writes[b] = writes[b], writes[a] })
	c.sendWrites(ctx, writes)
}

// prepareWrites publishes the current Services, and returns the writes of a reconciliation.
func (c *serviceController) prepareWrites() []serviceWrite {
	existing := c.listServices()
	plans := c.d.planServices(c.listUnsettled(existing), existing)
	published := c.publish(plans, existing)

	writes := c.listWrites(plans, existing)
	c.settle(plans, existing, writes, published)
	return writes
}

// sendWrites sends the writes in order and records their failures. A postponed write keeps its previous failure.
func (c *serviceController) sendWrites(ctx context.Context, writes []serviceWrite) {
	previous := c.failures
	c.failures = make(map[string]string)

	failed := 0
	start := time.Now()
	for _, w := range writes {
		if failed >= maxServiceFailures || time.Since(start) > maxServiceWriteTime {
			c.failures[w.name] = previous[w.name]
			continue
		}

		if err := c.d.writeAsLeader(ctx, w.request); err != nil && ctx.Err() == nil {
			c.failures[w.name] = err.Error()
			if previous[w.name] != err.Error() {
				c.d.cfg.Log.Warn("failed to write a Kubernetes Service", zap.String("name", w.name), zap.Error(err))
			}
			failed++
		}
	}
}

// serviceWrite is a request that creates, updates or deletes one Service.
type serviceWrite struct {
	name    string
	request requestFunc
}

// listWrites returns the requests that bring the existing Services closer to the plans. If a Service must be replaced,
// the result contains only its deletion. The deletion triggers the next reconciliation, which creates the Service
// again.
func (c *serviceController) listWrites(plans []servicePlan, existing map[string]*corev1.Service) (writes []serviceWrite) {
	isKept := make(map[string]bool)
	for _, p := range plans {
		for _, name := range []string{p.name, p.formerName} {
			if name == "" {
				continue
			}
			old := existing[name]
			if old != nil && !c.canUpdate(old, p.spec) {
				continue
			}

			isKept[name] = true
			if old == nil || c.isOutdated(old, p.spec) {
				writes = append(writes, serviceWrite{name, func(ctx context.Context) error {
					err := c.write(ctx, name, p.spec, old)
					c.d.recordWrite(p.spec.SpecID(), writeService, err)
					return err
				}})
			}
		}
	}

	api := c.d.api.core.Services(c.d.cfg.Namespace)
	for name, s := range existing {
		if isKept[name] {
			continue
		}
		if c.d.owns(s) && !c.d.isInherited(s) && s.DeletionTimestamp == nil {
			writes = append(writes, serviceWrite{name, func(ctx context.Context) error {
				return deleteObject(ctx, s, api.Delete)
			}})
		}
	}
	return writes
}

// isOutdated reports whether a Service differs from the result of buildService, for example after a manual edit. Further labels,
// annotations and fields belong to the administrators. A further key in the selector would remove all endpoints.
func (c *serviceController) isOutdated(s *corev1.Service, spec core.RunSpec) bool {
	want := c.d.buildService(s.Name, spec)
	keepIndexedPortNames(want, s)
	hasMetadata := hasEntries(s.Labels, want.Labels) && hasEntries(s.Annotations, want.Annotations)
	return !hasMetadata || !maps.Equal(s.Spec.Selector, want.Spec.Selector) || !slices.EqualFunc(s.Spec.Ports, want.Spec.Ports, isSamePort)
}

// keepIndexedPortNames leaves the name of a port that an existing Service calls port0, port1 and so on. An Ingress may refer to that
// name, and a renamed port has no endpoints until the EndpointSlices have followed.
func keepIndexedPortNames(want *applycorev1.ServiceApplyConfiguration, old *corev1.Service) {
	isSeen := make(map[string]bool) // Only the first port for a target can have its indexed name.
	for i := range want.Spec.Ports {
		indexed := want.Spec.Ports[i].TargetPort.StrVal
		if !isSeen[indexed] && slices.ContainsFunc(old.Spec.Ports, func(p corev1.ServicePort) bool { return p.Name == indexed }) {
			want.Spec.Ports[i].WithName(indexed)
		}
		isSeen[indexed] = true
	}
}

// hasEntries reports whether a map has all entries of another one.
func hasEntries(have, want map[string]string) bool {
	for key, value := range want {
		if have[key] != value {
			return false
		}
	}
	return true
}

func isSamePort(have corev1.ServicePort, want applycorev1.ServicePortApplyConfiguration) bool {
	return have.Name == *want.Name && have.Port == *want.Port && have.Protocol == *want.Protocol && have.TargetPort == *want.TargetPort
}

// canUpdate reports whether a Service belongs to an app and can be changed to match the app's definition. Kubernetes
// cannot add or remove a cluster IP, so a Service cannot be changed to or from a headless Service. A Service of the type
// ExternalName has lost its cluster IP.
func (c *serviceController) canUpdate(s *corev1.Service, spec core.RunSpec) bool {
	hasSameKind := (s.Spec.ClusterIP == corev1.ClusterIPNone) == translate.IsHeadless(spec) && s.Spec.Type != corev1.ServiceTypeExternalName
	return hasSameKind && c.d.ownsForApp(s, spec.SpecID())
}

// buildService returns the Service of an app.
func (d *Driver) buildService(name string, spec core.RunSpec) *applycorev1.ServiceApplyConfiguration {
	labels, annotations := d.appMetadata(spec.SpecID(), spec.SpecVersion())
	s := applycorev1.Service(name, d.cfg.Namespace).WithLabels(labels).WithAnnotations(annotations).
		WithLabels(translate.RecommendedLabels(spec.SpecID())).
		WithSpec(applycorev1.ServiceSpec().WithSelector(labels).WithPorts(d.cfg.ServicePorts(spec)...))
	s.Spec.Selector[labelAdmitted] = "true"
	if translate.IsHeadless(spec) {
		s.Spec.WithClusterIP(corev1.ClusterIPNone)
	}
	return s
}

// write creates the Service of an app, or updates it if old is not nil.
func (c *serviceController) write(ctx context.Context, name string, spec core.RunSpec, old *corev1.Service) error {
	s := c.d.buildService(name, spec)
	var body any = s
	if old != nil {
		keepIndexedPortNames(s, old)
		body = servicePatch(s, old)
	}

	err := c.d.writeObject(ctx, c.d.api.core.RESTClient(), "services", name, body, old != nil)
	if apierrors.IsConflict(err) { // The cache is stale. Its next update will trigger another reconciliation.
		return nil
	}
	return err
}

// servicePatch returns the merge patch that gives a Service the wanted fields. Such a patch removes a key only if its value is null.
func servicePatch(want *applycorev1.ServiceApplyConfiguration, old *corev1.Service) map[string]any {
	selector := make(map[string]any)
	for key := range old.Spec.Selector {
		selector[key] = nil
	}
	for key, value := range want.Spec.Selector {
		selector[key] = value
	}

	return map[string]any{
		"metadata": map[string]any{"uid": old.UID, "labels": want.Labels, "annotations": want.Annotations},
		"spec":     map[string]any{"selector": selector, "ports": want.Spec.Ports},
	}
}

// publish replaces the map that Driver.Services returns, and returns the new map.
func (c *serviceController) publish(plans []servicePlan, existing map[string]*corev1.Service) map[core.PathID]inspect.Service {
	known := make(map[core.PathID]inspect.Service, len(c.settled)+len(plans))
	for id, app := range c.settled {
		known[id] = app.published
	}
	for _, p := range plans {
		known[p.spec.SpecID()] = c.describe(p, existing)
	}
	c.d.knownServices.Store(&known)
	return known
}

// describe returns the entry of Driver.Services for a plan. The entry has a name only if the app's Service exists.
func (c *serviceController) describe(p servicePlan, existing map[string]*corev1.Service) inspect.Service {
	service := inspect.Service{Note: p.note}
	for _, name := range []string{p.formerName, p.name} { // the current name overrides the former name
		if s := existing[name]; s != nil && c.d.ownsForApp(s, p.spec.SpecID()) {
			service.Name = name
			service.Namespace = s.Namespace
			service.Port = firstTCPPort(s)
			service.ClusterIPs = slices.DeleteFunc(slices.Clone(s.Spec.ClusterIPs),
				func(ip string) bool { return ip == corev1.ClusterIPNone })
		}
	}

	if failure := c.failures[p.name]; failure != "" && service.Name != p.name {
		service.Note = fmt.Sprintf("The Service %s cannot be created: %s", p.name, failure)
	}
	if s := existing[p.name]; s != nil && !c.d.owns(s) {
		service.Note = fmt.Sprintf("The Service %s cannot be created, because a Service of that name exists that "+
			"Stadion did not create.", p.name)
	}
	return service
}

// Services implements inspect.Namespace.
func (d *Driver) Services() (map[core.PathID]inspect.Service, error) {
	if known := d.knownServices.Load(); known != nil {
		return *known, nil
	}
	return nil, errors.New("the Services have not been listed yet")
}

// deleteObject deletes an object. It succeeds if the object is already gone or has been replaced.
func deleteObject(ctx context.Context, o metav1.Object, remove func(context.Context, string, metav1.DeleteOptions) error) error {
	err := remove(ctx, o.GetName(), metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: new(o.GetUID())}})
	if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
		return nil
	}
	return err
}

// firstTCPPort returns the number of a Service's first TCP port, or 0 if it has none.
func firstTCPPort(s *corev1.Service) int32 {
	for _, p := range s.Spec.Ports {
		if p.Protocol == corev1.ProtocolTCP {
			return p.Port
		}
	}
	return 0
}
