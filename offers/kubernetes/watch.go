package kubernetes

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/cache"

	"stadion/offers/kubernetes/translate"
)

// boundPodsSelector selects the pods that occupy resources: all pods that have a node and have not terminated.
const boundPodsSelector = "spec.nodeName!=,status.phase!=Succeeded,status.phase!=Failed"

// watches holds the informers that the driver runs.
type watches struct {
	d      *Driver
	wg     *sync.WaitGroup
	synced []cache.InformerSynced
}

// startInformers starts the informers for nodes, all bound pods and the framework's own objects. The driver becomes
// connected once all informers have synced.
func (d *Driver) startInformers(wg *sync.WaitGroup) {
	w := &watches{d: d, wg: wg}
	core, policy := d.api.core.RESTClient(), d.api.policy.RESTClient()
	ownedOnly := func(o *metav1.ListOptions) { o.LabelSelector = translate.LabelFramework + "=" + d.framework }
	listOwned := func(c cache.Getter, resource string) *cache.ListWatch {
		return cache.NewFilteredListWatchFromClient(c, resource, d.cfg.Namespace, ownedOnly)
	}

	startInformer(w, cache.NewFilteredListWatchFromClient(core, "nodes", "", func(*metav1.ListOptions) {}), &corev1.Node{},
		trimNode, d.onNodeUpdate,
		func(o *corev1.Node) { d.onNodeDelete(o.Name) })
	startInformer(w, cache.NewFilteredListWatchFromClient(core, "pods", "", func(o *metav1.ListOptions) {
		o.FieldSelector, o.LabelSelector = boundPodsSelector, translate.LabelFramework+"!="+d.framework
	}), &corev1.Pod{}, trimAndPack(trimForeignPod), withUnpackedPod(d.onForeignPodUpdate), withUnpackedPod(d.onForeignPodDelete))

	d.objects.pods = startInformer(w, listOwned(core, "pods"), &corev1.Pod{}, trimAndPack(trimPod), d.onPodUpdate,
		withUnpackedPod(d.onPodDelete))

	// A claim that an administrator has replaced has no labels, so this watch includes the claims of other owners.
	allClaims := cache.NewFilteredListWatchFromClient(core, "persistentvolumeclaims", d.cfg.Namespace, func(*metav1.ListOptions) {})
	d.objects.claims = startInformer(w, allClaims, &corev1.PersistentVolumeClaim{}, untrimmed, d.onClaimUpdate, d.onClaimDelete)
	startInformer(w, cache.NewFilteredListWatchFromClient(core, "persistentvolumes", "", func(*metav1.ListOptions) {}),
		&corev1.PersistentVolume{}, untrimmed, func(o *corev1.PersistentVolume) { d.persistentVolumes[o.Name] = o },
		func(o *corev1.PersistentVolume) { delete(d.persistentVolumes, o.Name) })

	if d.cfg.WaitingNamespace != "" {
		d.objects.placeholders = startInformer(w, cache.NewFilteredListWatchFromClient(core, "pods", d.cfg.WaitingNamespace,
			func(o *metav1.ListOptions) {
				o.LabelSelector = labelWaiting + "," + translate.LabelFramework + "=" + d.framework
			}),
			&corev1.Pod{}, untrimmed, nil, nil)
	}

	d.objects.templates = startInformer(w, listOwned(core, "podtemplates"), &corev1.PodTemplate{}, untrimmed, nil, nil)
	services := newServiceController(w)
	d.objects.budgets = startInformer(w, listOwned(policy, "poddisruptionbudgets"), &policyv1.PodDisruptionBudget{},
		untrimmed, nil, nil)
	d.watchDNSService(w)
	d.watchNodePorts(wg)

	if cache.WaitForCacheSync(d.ctx.Done(), w.synced...) {
		d.enqueue(d.onConnected) // queued after all events of the initial lists
		wg.Go(func() { services.run(d.ctx) })
		wg.Go(func() { d.previewWaiting(d.ctx) })
		d.objects.reconcileLoop(d.ctx)
	}
}

// untrimmed returns an object unchanged.
func untrimmed[T any](o T) T { return o }

// startInformer runs an informer that applies the transform function to each object and caches the result. It calls
// onUpdate for each new or changed object and onDelete for each deleted one. Both callbacks are executed by the
// goroutine of Driver.run.
func startInformer[T runtime.Object, K any](w *watches, source *cache.ListWatch, kind T, transform func(T) K,
	onUpdate, onDelete func(K)) cache.Store {
	dispatch := func(handler func(K), o any) {
		if o, ok := o.(K); ok && handler != nil {
			w.d.enqueue(func() { handler(o) })
		}
	}

	list := &relister{upstream: source}
	w.d.enqueue(func() { w.d.relisters = append(w.d.relisters, list) })

	log := logr.FromContextOrDiscard(w.d.ctx)
	store, c := cache.NewInformerWithOptions(cache.InformerOptions{
		Logger:        &log,
		ListerWatcher: list.listWatch(),
		ObjectType:    kind,
		Indexers:      indexersFor(kind),
		Transform: func(o any) (any, error) {
			if o, ok := o.(T); ok {
				return transform(o), nil
			}
			return o, nil
		},
		Handler: cache.ResourceEventHandlerFuncs{
			AddFunc: func(o any) { dispatch(onUpdate, o) },
			UpdateFunc: func(old, o any) {
				// A different UID means that the pod was replaced while the watch was down, so report the old pod as
				// deleted. Other kinds of objects are identified by name alone.
				if p, ok := old.(*packedPod); ok && p.uid != o.(*packedPod).uid {
					dispatch(onDelete, old)
				}
				dispatch(onUpdate, o)
			},
			DeleteFunc: func(o any) {
				if last, missed := o.(cache.DeletedFinalStateUnknown); missed {
					o = last.Obj
				}
				dispatch(onDelete, o)
			},
		},
	})

	w.synced = append(w.synced, c.HasSynced)
	w.wg.Go(func() { c.RunWithContext(w.d.ctx) })
	return store
}

// relistAll forces all informers to list their objects again.
func (d *Driver) relistAll() {
	for _, list := range d.relisters {
		list.expire()
	}
}

// trimNode drops the fields that the driver does not read. The list of images is the largest part of a node.
func trimNode(o *corev1.Node) *corev1.Node {
	o.ManagedFields, o.Annotations, o.Status.Images = nil, nil, nil
	o.Status.Capacity = nil
	return o
}

// trimForeignPod reduces a pod that this framework does not manage to its identity, node name, priority, ports and
// resource requests, and to whether it belongs to a DaemonSet.
func trimForeignPod(o *corev1.Pod) {
	meta := metav1.ObjectMeta{Name: o.Name, Namespace: o.Namespace, UID: o.UID, ResourceVersion: o.ResourceVersion}
	if isDaemonPod(o) {
		meta.Annotations = map[string]string{annotationDaemonPod: "true"}
	}

	o.ObjectMeta, o.Spec, o.Status = meta, trimSpec(&o.Spec), corev1.PodStatus{}
}

// trimSpec keeps only the fields that determine what a pod takes from its node.
func trimSpec(s *corev1.PodSpec) corev1.PodSpec {
	return corev1.PodSpec{
		NodeName:       s.NodeName,
		Priority:       s.Priority,
		Overhead:       s.Overhead,
		Resources:      s.Resources,
		InitContainers: trimContainers(s.InitContainers),
		Containers:     trimContainers(s.Containers),
	}
}

// trimContainers keeps only the names, ports, restart policies and resource requests of containers.
func trimContainers(in []corev1.Container) []corev1.Container {
	if len(in) == 0 {
		return nil
	}
	out := make([]corev1.Container, len(in))
	for i := range in {
		out[i] = corev1.Container{
			Name:          in[i].Name,
			Ports:         in[i].Ports,
			RestartPolicy: in[i].RestartPolicy,
			Resources:     corev1.ResourceRequirements{Requests: in[i].Resources.Requests},
		}
	}
	return out
}

// trimPod reduces one of the framework's pods to its resources and the fields that determine the statuses of its tasks.
// The probes are kept, because health is reported only for containers that have a probe.
func trimPod(o *corev1.Pod) {
	o.ManagedFields = nil
	o.Labels = map[string]string{translate.LabelApp: o.Labels[translate.LabelApp], labelAdmitted: o.Labels[labelAdmitted]}
	maps.DeleteFunc(o.Annotations, func(name, _ string) bool {
		return name != translate.AnnotationApp && !strings.HasPrefix(name, translate.AnnotationTask)
	})

	spec := trimSpec(&o.Spec)
	for _, v := range o.Spec.Volumes {
		if v.PersistentVolumeClaim != nil {
			spec.Volumes = append(spec.Volumes, v)
		}
	}

	for i := range spec.Containers {
		to, from := &spec.Containers[i], &o.Spec.Containers[i]
		to.ReadinessProbe = from.ReadinessProbe
		to.StartupProbe = from.StartupProbe
		to.LivenessProbe = from.LivenessProbe
		to.Lifecycle = from.Lifecycle
	}
	if spec.NodeName == "" {
		spec.Affinity = o.Spec.Affinity
	}

	o.Spec = spec
	trimStatus(&o.Status)
}

// trimStatus keeps only the fields from which task statuses are derived.
func trimStatus(s *corev1.PodStatus) {
	conditions := slices.DeleteFunc(s.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReadyToStartContainers || (c.Type == corev1.PodScheduled && s.Phase != corev1.PodPending)
	})
	*s = corev1.PodStatus{
		Phase:                 s.Phase,
		Reason:                s.Reason,
		Message:               s.Message,
		NominatedNodeName:     s.NominatedNodeName,
		PodIPs:                s.PodIPs,
		InitContainerStatuses: s.InitContainerStatuses,
		ContainerStatuses:     s.ContainerStatuses,
		Conditions:            conditions,
	}

	for _, list := range [][]corev1.ContainerStatus{s.InitContainerStatuses, s.ContainerStatuses} {
		for i, c := range list {
			list[i] = corev1.ContainerStatus{Name: c.Name, State: c.State, Ready: c.Ready}
		}
	}
}
