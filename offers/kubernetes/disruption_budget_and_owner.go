package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/singleflight"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"
	applymetav1 "k8s.io/client-go/applyconfigurations/meta/v1"
	applypolicyv1 "k8s.io/client-go/applyconfigurations/policy/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"

	"stadion/core"
	"stadion/offers/kubernetes/translate"
)

const (
	// annotationVersion holds the version of the definition from which an object was built.
	annotationVersion = "stadion.io/version"
	// objectsInterval is the interval at which the objects of apps are reconciled.
	objectsInterval = 5 * time.Second
	// ownerRetention is how long an owner (the PodTemplate of an app) is protected from deletion after it was assigned
	// to a pod. This gives the informers time to see the new pod.
	ownerRetention = time.Minute
	// maxEvictionDelay is how long a disruption budget may allow no eviction at all. Without a limit, an app whose
	// replacement fits nowhere would block the maintenance of its nodes forever.
	maxEvictionDelay = 5 * time.Minute
)

// appObjects manages the objects that accompany an app's pods. These are a PodDisruptionBudget and a PodTemplate, which
// is called the owner because it owns the pods (see ownerReference). The objects are created with the app's first pod
// and deleted when the app is removed. They are reconciled periodically, so a missed change does no harm.
type appObjects struct {
	d                        *Driver
	pods, templates, budgets cache.Store
	claims                   cache.Store          // persistent volumes of all apps
	placeholders             cache.Store          // placeholder pods; nil if they are disabled
	lastErrors               map[string]string    // last error per object, so that it is logged only once
	exhaustedSince           map[string]time.Time // since when each budget has allowed no eviction, by name

	hasPlaceholders atomic.Bool
	launched        chan struct{} // signals that an instance may have stopped waiting

	secrets        appSecrets
	ownerCreations singleflight.Group // lets concurrent launches of an app share one request to create its owner

	mu     sync.Mutex
	owners map[string]ownerUse // by name
}

// ownerUse tracks the recent use of an owner. It prevents a new pod from getting an owner that is being deleted,
// because Kubernetes would then garbage-collect the pod.
type ownerUse struct {
	lastUsed time.Time // when it was last assigned to a pod
	deleting types.UID // UID of an owner that is being deleted and must not be assigned
}

func newAppObjects(d *Driver) *appObjects {
	return &appObjects{
		d:              d,
		launched:       make(chan struct{}, 1),
		lastErrors:     make(map[string]string),
		owners:         make(map[string]ownerUse),
		exhaustedSince: make(map[string]time.Time),
	}
}

// reconcileLoop reconciles the objects periodically until the driver stops.
func (o *appObjects) reconcileLoop(ctx context.Context) {
	tick := time.NewTicker(objectsInterval)
	defer tick.Stop()

	o.reconcile(ctx)
	for {
		select {
		case <-tick.C:
			o.reconcile(ctx)
		case <-o.launched:
			// A placeholder that outlives its wait no longer fits on the new node, so an autoscaler would add another one.
			o.syncPlaceholders(ctx)
			time.Sleep(placeholderPause)
		case <-ctx.Done():
			return
		}
	}
}

// notifyLaunch makes the loop update the placeholders, if there are any.
func (o *appObjects) notifyLaunch() {
	if o.hasPlaceholders.Load() {
		select {
		case o.launched <- struct{}{}:
		default:
		}
	}
}

// reconcile creates missing objects, updates outdated ones and deletes those that are no longer needed.
func (o *appObjects) reconcile(ctx context.Context) {
	specs := make(map[string]core.RunSpec)
	for s := range o.d.cfg.Specs() {
		specs[translate.ShortHash(string(s.SpecID()))] = s
	}

	namespace := o.d.cfg.Namespace
	wanted := make(map[string]bool)
	for _, obj := range o.templates.List() {
		owner := obj.(*corev1.PodTemplate)
		spec := specs[owner.Labels[translate.LabelApp]]
		if spec == nil || !o.d.owns(owner) {
			continue
		}
		wanted["owner "+owner.Name] = true
		if o.ensureBudget(ctx, owner.Name, spec) {
			wanted["budget "+owner.Name] = true
		}
	}

	owners := make(map[string]bool)
	for _, obj := range o.pods.List() { // keep owners that have pods, or Kubernetes would delete those pods
		owners[obj.(*packedPod).owner.Value()] = true
	}
	for name := range owners {
		wanted["owner "+name] = true
	}

	for _, obj := range o.budgets.List() {
		if budget := obj.(metav1.Object); o.d.isInherited(budget) {
			wanted["budget "+budget.GetName()] = true
		}
	}

	maps.DeleteFunc(o.exhaustedSince, func(name string, _ time.Time) bool { return !wanted["budget "+name] })
	o.deleteUnwanted(ctx, "budget", o.budgets.List(), wanted, o.d.api.policy.PodDisruptionBudgets(namespace).Delete)
	o.syncPlaceholders(ctx)

	// A former leader's list of apps may be outdated. The next reconciliation repeats a write that fails.
	_ = o.d.writeAsLeader(ctx, func(ctx context.Context) error {
		o.sweepSecrets(ctx, specs, time.Now())
		o.deleteUnwanted(ctx, "owner", o.markUnusedOwners(wanted), wanted, o.d.api.core.PodTemplates(namespace).Delete)
		return nil
	})
}

// ensureBudget creates or updates the PodDisruptionBudget of an app. It returns true if the app needs the budget with
// that name, so that the caller must not delete it. It never changes a budget that belongs to another app or that an
// administrator created.
func (o *appObjects) ensureBudget(ctx context.Context, name string, spec core.RunSpec) bool {
	b := o.budget(spec)
	if b == nil {
		return false
	}

	existing, owned := o.lookup(o.budgets, name, spec)
	if owned {
		current := existing.(*policyv1.PodDisruptionBudget)
		limit := *b.Spec.MinAvailable
		if !core.HasMembers(spec) { // A blocked drain does less harm than a lost quorum.
			limit.IntVal = min(limit.IntVal, o.maxProtected(current, time.Now()))
		}

		isLabeled := hasEntries(current.Labels, b.Labels)
		if o.d.isCurrent(existing, spec) && isLabeled && current.Spec.MinAvailable != nil && *current.Spec.MinAvailable == limit {
			return true
		}
		b.Spec.WithMinAvailable(limit)
		b.WithUID(existing.GetUID())
	}

	err := o.d.writeObject(ctx, o.d.api.policy.RESTClient(), "poddisruptionbudgets", name, b, owned)
	o.logWriteError("budget", name, err)
	o.d.recordWrite(spec.SpecID(), writeBudget, err)
	return owned || existing == nil
}

// maxProtected returns the highest minAvailable that a budget may have now. A rejected eviction leaves no trace, so the wait
// is limited without knowing of one: a budget that has been exhausted for maxEvictionDelay releases one more pod. It rises
// again as pods become ready.
func (o *appObjects) maxProtected(b *policyv1.PodDisruptionBudget, now time.Time) int32 {
	if b.Spec.MinAvailable == nil {
		return math.MaxInt32
	}

	current := b.Spec.MinAvailable.IntVal
	healthy := b.Status.CurrentHealthy
	if healthy == 0 || healthy > current {
		delete(o.exhaustedSince, b.Name)
		return max(current, healthy-1)
	}

	since := cmp.Or(o.exhaustedSince[b.Name], now)
	if now.Sub(since) < maxEvictionDelay {
		o.exhaustedSince[b.Name] = since
		return current
	}

	delete(o.exhaustedSince, b.Name)
	return healthy - 1
}

// appOfPod returns the ID of a cached pod's app, or "" if the pod is unknown.
func (o *appObjects) appOfPod(name string) core.PathID {
	found, exists, _ := o.pods.GetByKey(o.d.cfg.Namespace + "/" + name)
	if !exists {
		return ""
	}
	return core.PathID(found.(*packedPod).app.Value())
}

// lookup returns the cached object with the given name, or nil if there is none. It also reports whether this
// installation created the object for the app.
func (o *appObjects) lookup(store cache.Store, name string, spec core.RunSpec) (object metav1.Object, owned bool) {
	found, _, _ := store.GetByKey(o.d.cfg.Namespace + "/" + name)
	object, exists := found.(metav1.Object)
	return object, exists && o.d.ownsForApp(object, spec.SpecID())
}

// writeObject creates an object, or patches it if the update argument is true. A patch must include the UID of the
// existing object. Server-side apply is not used, because it would take over any existing object of the same name.
func (d *Driver) writeObject(ctx context.Context, api rest.Interface, resource, name string, object any, update bool) error {
	body, err := json.Marshal(object)
	if err != nil {
		return err
	}

	request := api.Post().SetHeader("Content-Type", runtime.ContentTypeJSON)
	if update {
		request = api.Patch(types.MergePatchType).Name(name)
	}

	err = request.Namespace(d.cfg.Namespace).Resource(resource).Timeout(writeTimeout).Body(body).Do(ctx).Error()
	if apierrors.IsAlreadyExists(err) {
		return errNameTaken("object", resource+"/"+name)
	}
	return err
}

// markUnusedOwners marks an owner for deletion if it is not in the wanted set and was not recently assigned to a pod.
// It updates the wanted set, so that an owner is wanted exactly if it is not marked. It returns all owners, marked or
// not.
func (o *appObjects) markUnusedOwners(wanted map[string]bool) []any {
	o.mu.Lock()
	defer o.mu.Unlock()

	all := o.templates.List()
	maps.DeleteFunc(o.owners, func(name string, use ownerUse) bool {
		_, exists, _ := o.templates.GetByKey(o.d.cfg.Namespace + "/" + name)
		return !exists && time.Since(use.lastUsed) >= ownerRetention
	})

	for _, x := range all {
		t := x.(*corev1.PodTemplate)
		use := o.owners[t.Name]
		isUnused := !wanted["owner "+t.Name] && time.Since(use.lastUsed) >= ownerRetention
		if use.deleting == t.UID || isUnused {
			use.deleting = t.UID
			o.owners[t.Name] = use
		}
		wanted["owner "+t.Name] = use.deleting != t.UID
	}
	return all
}

// markOwnerUsed records that an owner is about to be assigned to a pod.
func (o *appObjects) markOwnerUsed(name string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.owners[name] = ownerUse{lastUsed: time.Now(), deleting: o.owners[name].deleting}
}

func (o *appObjects) isBeingDeleted(t *corev1.PodTemplate) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.owners[t.Name].deleting == t.UID
}

var errOwnerDeleting = errors.New("the app's previous PodTemplate is still being deleted")

// deleteUnwanted deletes this installation's objects that are not in the wanted set.
func (o *appObjects) deleteUnwanted(ctx context.Context, kind string, all []any, wanted map[string]bool,
	remove func(context.Context, string, metav1.DeleteOptions) error) {
	for _, obj := range all {
		if object := obj.(metav1.Object); !wanted[kind+" "+object.GetName()] && o.d.owns(object) {
			o.logWriteError(kind, object.GetName(), deleteObject(ctx, object, remove))
		}
	}
}

// logWriteError logs a failed write unless the previous write of that object failed in the same way.
func (o *appObjects) logWriteError(kind, name string, err error) {
	if err == nil {
		delete(o.lastErrors, kind+name)
		return
	}

	if o.lastErrors[kind+name] != err.Error() {
		o.d.cfg.Log.Warn("failed to write a Kubernetes object of an app", zap.String("kind", kind),
			zap.String("name", name), zap.Error(err))
	}
	o.lastErrors[kind+name] = err.Error()
}

// isCurrent reports whether an object was written for this version of the definition.
func (d *Driver) isCurrent(object metav1.Object, spec core.RunSpec) bool {
	return object.GetAnnotations()[annotationVersion] == spec.SpecVersion().String()
}

// appMetadata returns the labels that select the objects of an app, and the annotations that give its ID and version.
func (d *Driver) appMetadata(app core.PathID, version core.Timestamp) (labels, annotations map[string]string) {
	return map[string]string{translate.LabelFramework: d.framework, translate.LabelApp: translate.ShortHash(string(app))},
		map[string]string{translate.AnnotationApp: string(app), annotationVersion: version.String()}
}

// setOwner sets the controller reference of a new pod. A Deployment needs no PodTemplate, so a rejected PodTemplate must not
// stop an app either. The pod then refers to the namespace kube-system, which satisfies "kubectl drain" and is never
// deleted. An app with a Secret has to wait, because only the PodTemplate's deletion removes that Secret.
func (o *appObjects) setOwner(ctx context.Context, p *corev1.Pod) error {
	app := core.PathID(p.Annotations[translate.AnnotationApp])
	owner, err := o.ownerReference(ctx, p)
	o.d.recordWrite(app, writeOwner, err)

	o.secrets.mu.Lock()
	hasSecret := o.secrets.byApp[app] != nil
	o.secrets.mu.Unlock()

	if err != nil {
		if hasSecret || !isPolicyFailure(err) {
			return err
		}
		cluster, _, _ := strings.Cut(o.d.framework, ".")
		owner = &metav1.OwnerReference{
			APIVersion: "v1",
			Kind:       "Namespace",
			Name:       metav1.NamespaceSystem,
			UID:        types.UID(cluster),
			Controller: new(true),
		}
	}

	p.OwnerReferences = []metav1.OwnerReference{*owner}
	return nil
}

// isPolicyFailure reports whether a write failed because of a quota, an admission policy or a webhook.
func isPolicyFailure(err error) bool {
	return notNowPattern.MatchString(err.Error()) || strings.Contains(err.Error(), "failed calling webhook")
}

// ownerReference returns the controller reference for the pods of an app. Draining a node requires every pod to have a
// controller. The driver uses a PodTemplate as the controller, because Kubernetes never creates or deletes pods on
// behalf of a PodTemplate. The PodTemplate is created before the app's first pod and is never replaced.
func (o *appObjects) ownerReference(ctx context.Context, firstPod *corev1.Pod) (*metav1.OwnerReference, error) {
	app := core.PathID(firstPod.Annotations[translate.AnnotationApp])
	name := translate.ObjectName(app, string(app))
	// This call must come first to avoid a race with markUnusedOwners. Afterwards, markUnusedOwners either keeps the
	// owner, or has already marked it for deletion, which isBeingDeleted detects below.
	o.markOwnerUsed(name)

	found, exists, _ := o.templates.GetByKey(o.d.cfg.Namespace + "/" + name)
	t, _ := found.(*corev1.PodTemplate)
	if !exists {
		created, err, _ := o.ownerCreations.Do(name, func() (any, error) { return o.createOwner(ctx, name, app, firstPod) })
		if err != nil {
			return nil, fmt.Errorf("create the PodTemplate of %s: %w", app, err)
		}
		t = created.(*corev1.PodTemplate)
	}

	// Never use another party's PodTemplate as the owner, because deleting it would also delete the app's pods.
	if !o.d.ownsForApp(t, app) {
		return nil, errNameTaken("PodTemplate", name)
	}
	if o.isBeingDeleted(t) {
		return nil, errOwnerDeleting
	}

	return &metav1.OwnerReference{APIVersion: "v1", Kind: "PodTemplate", Name: name, UID: t.UID, Controller: new(true)}, nil
}

func (o *appObjects) createOwner(ctx context.Context, name string, app core.PathID, firstPod *corev1.Pod) (
	*corev1.PodTemplate, error) {
	api := o.d.api.core.PodTemplates(o.d.cfg.Namespace)
	labels, annotations := o.d.appMetadata(app, 0)
	template := &corev1.PodTemplate{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: labels, Annotations: annotations},
		Template:   corev1.PodTemplateSpec{Spec: firstPod.Spec},
	}

	t, err := api.Create(ctx, template, metav1.CreateOptions{})
	if apierrors.IsAlreadyExists(err) {
		t, err = api.Get(ctx, name, metav1.GetOptions{})
	}
	return t, err
}

// budget returns the PodDisruptionBudget of a spec, or nil if it needs none. The budget allows as many unavailable
// instances as the upgrade strategy does, and at least one, so that administrators can drain nodes. An only instance has
// no budget, because node autoscalers would never remove its node.
func (o *appObjects) budget(spec core.RunSpec) *applypolicyv1.PodDisruptionBudgetApplyConfiguration {
	n := spec.InstanceCount()
	minAvailable := min(n-1, int(math.Ceil(float64(n)*float64(spec.UpgradePolicy().MinimumHealthCapacity))))
	if n < 2 {
		return nil
	}
	if core.HasMembers(spec) { // As in an upgrade, only one member may be missing.
		minAvailable = n - 1
	}

	labels, annotations := o.d.appMetadata(spec.SpecID(), spec.SpecVersion())
	budgetSpec := applypolicyv1.PodDisruptionBudgetSpec().
		WithMinAvailable(intstr.FromInt32(int32(minAvailable))).
		WithUnhealthyPodEvictionPolicy(policyv1.AlwaysAllow).
		WithSelector(applymetav1.LabelSelector().WithMatchLabels(labels))
	return applypolicyv1.PodDisruptionBudget(translate.ObjectName(spec.SpecID(), string(spec.SpecID())), o.d.cfg.Namespace).
		WithLabels(labels).
		WithLabels(translate.RecommendedLabels(spec.SpecID())).
		WithAnnotations(annotations).
		WithSpec(budgetSpec)
}
