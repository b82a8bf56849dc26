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
)

// boundPods selects the pods that occupy resources: all pods that have a node and have not terminated.
const boundPods = "spec.nodeName!=,status.phase!=Succeeded,status.phase!=Failed"

// watches holds the informers that the driver runs.
type watches struct {
	d       *Driver
	running *sync.WaitGroup
	synced  []cache.InformerSynced
}

// watch starts the informers for nodes, all bound pods and the framework's own objects. The first connection starts
// when all of them have synced.
func (d *Driver) watch(running *sync.WaitGroup) {
	w := &watches{d: d, running: running}
	core, policy := d.api.CoreV1().RESTClient(), d.api.PolicyV1().RESTClient()
	ours := func(o *metav1.ListOptions) { o.LabelSelector = labelFramework + "=" + d.framework }
	from := func(c cache.Getter, resource string) *cache.ListWatch {
		return cache.NewFilteredListWatchFromClient(c, resource, d.cfg.Namespace, ours)
	}
	follow(w, cache.NewFilteredListWatchFromClient(core, "nodes", "", func(*metav1.ListOptions) {}), &corev1.Node{},
		trimNode, d.nodeSeen,
		func(o *corev1.Node) { d.nodeGone(o.Name) })
	follow(w, cache.NewFilteredListWatchFromClient(core, "pods", "", func(o *metav1.ListOptions) {
		o.FieldSelector, o.LabelSelector = boundPods, labelFramework+"!="+d.framework
	}), &corev1.Pod{}, packed(trimOthers), unpacked(d.othersSeen), unpacked(d.othersGone))
	d.objects.pods = follow(w, from(core, "pods"), &corev1.Pod{}, packed(trimPod), d.podSeen, unpacked(d.podGone))
	d.objects.claims = follow(w, from(core, "persistentvolumeclaims"), &corev1.PersistentVolumeClaim{}, untrimmed,
		d.claimSeen, d.claimGone)
	follow(w, cache.NewFilteredListWatchFromClient(core, "persistentvolumes", "", func(*metav1.ListOptions) {}),
		&corev1.PersistentVolume{}, untrimmed, func(o *corev1.PersistentVolume) { d.disks[o.Name] = o },
		func(o *corev1.PersistentVolume) { delete(d.disks, o.Name) })
	if d.cfg.WaitingNamespace != "" {
		d.objects.waiting = follow(w, cache.NewFilteredListWatchFromClient(core, "pods", d.cfg.WaitingNamespace,
			func(o *metav1.ListOptions) { o.LabelSelector = labelWaiting + "," + labelFramework + "=" + d.framework }),
			&corev1.Pod{}, untrimmed, nil, nil)
	}
	d.objects.templates = follow(w, from(core, "podtemplates"), &corev1.PodTemplate{}, untrimmed, nil, nil)
	d.objects.services = follow(w, from(core, "services"), &corev1.Service{}, untrimmed, nil, nil)
	d.objects.budgets = follow(w, from(policy, "poddisruptionbudgets"), &policyv1.PodDisruptionBudget{}, untrimmed, nil, nil)
	if cache.WaitForCacheSync(d.ctx.Done(), w.synced...) {
		d.do(d.begin) // queued after all events of the initial lists
		d.objects.follow(d.ctx)
	}
}

// untrimmed returns an object unchanged.
func untrimmed[T any](o T) T { return o }

// follow runs an informer that caches the result of keep for each object. It calls seen for each new or changed object
// and gone for each deleted one, both in the driver's run goroutine.
func follow[T runtime.Object, K any](w *watches, from *cache.ListWatch, kind T, keep func(T) K,
	seen, gone func(K)) cache.Store {
	do := func(what func(K), o any) {
		if o, ok := o.(K); ok && what != nil {
			w.d.do(func() { what(o) })
		}
	}
	list := &relister{from: from}
	w.d.do(func() { w.d.lists = append(w.d.lists, list) })
	log := logr.FromContextOrDiscard(w.d.ctx)
	store, c := cache.NewInformerWithOptions(cache.InformerOptions{Logger: &log, ListerWatcher: list.source(),
		ObjectType: kind,
		Transform: func(o any) (any, error) {
			if o, ok := o.(T); ok {
				return keep(o), nil
			}
			return o, nil
		},
		Handler: cache.ResourceEventHandlerFuncs{
			AddFunc: func(o any) { do(seen, o) },
			UpdateFunc: func(old, o any) {
				// Another pod took this name during a gap in the watch. All other objects are identified by name alone.
				if p, ok := old.(*packedPod); ok && p.uid != o.(*packedPod).uid {
					do(gone, old)
				}
				do(seen, o)
			},
			DeleteFunc: func(o any) {
				if last, missed := o.(cache.DeletedFinalStateUnknown); missed {
					o = last.Obj
				}
				do(gone, o)
			},
		}})
	w.synced = append(w.synced, c.HasSynced)
	w.running.Go(func() { c.RunWithContext(w.d.ctx) })
	return store
}

// listAgain forces all informers to list their objects again.
func (d *Driver) listAgain() {
	for _, list := range d.lists {
		list.expire()
	}
}

// trimNode drops the fields that the driver does not read. The list of images is the largest part of a node.
func trimNode(o *corev1.Node) *corev1.Node {
	o.ManagedFields, o.Annotations, o.Status.Images = nil, nil, nil
	o.Status.Capacity = nil
	return o
}

// trimOthers keeps only the node and the resource requests of another owner's pod.
func trimOthers(o *corev1.Pod) {
	meta := metav1.ObjectMeta{Name: o.Name, Namespace: o.Namespace, UID: o.UID, ResourceVersion: o.ResourceVersion}
	spec := corev1.PodSpec{NodeName: o.Spec.NodeName, Overhead: o.Spec.Overhead, Resources: o.Spec.Resources,
		InitContainers: trimContainers(o.Spec.InitContainers), Containers: trimContainers(o.Spec.Containers)}
	o.ObjectMeta, o.Spec, o.Status = meta, spec, corev1.PodStatus{}
}

// trimContainers keeps only the names, ports, restart policies and resource requests of containers.
func trimContainers(in []corev1.Container) []corev1.Container {
	if len(in) == 0 {
		return nil
	}
	out := make([]corev1.Container, len(in))
	for i := range in {
		out[i] = corev1.Container{Name: in[i].Name, Ports: in[i].Ports, RestartPolicy: in[i].RestartPolicy,
			Resources: corev1.ResourceRequirements{Requests: in[i].Resources.Requests}}
	}
	return out
}

// trimPod reduces one of the framework's pods to its resources and the fields that determine the statuses of its tasks.
// The probes are kept, because health is reported only for containers that have one.
func trimPod(o *corev1.Pod) {
	o.ManagedFields, o.Labels = nil, map[string]string{labelApp: o.Labels[labelApp]}
	maps.DeleteFunc(o.Annotations, func(name, _ string) bool {
		return name != annotationApp && !strings.HasPrefix(name, annotationTask)
	})
	spec := corev1.PodSpec{NodeName: o.Spec.NodeName, InitContainers: trimContainers(o.Spec.InitContainers),
		Containers: trimContainers(o.Spec.Containers)}
	for _, v := range o.Spec.Volumes {
		if v.PersistentVolumeClaim != nil {
			spec.Volumes = append(spec.Volumes, v)
		}
	}
	for i := range spec.Containers {
		to, from := &spec.Containers[i], &o.Spec.Containers[i]
		to.ReadinessProbe, to.StartupProbe, to.LivenessProbe = from.ReadinessProbe, from.StartupProbe,
			from.LivenessProbe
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
	*s = corev1.PodStatus{Phase: s.Phase, Reason: s.Reason, Message: s.Message, NominatedNodeName: s.NominatedNodeName,
		PodIPs: s.PodIPs, InitContainerStatuses: s.InitContainerStatuses, ContainerStatuses: s.ContainerStatuses,
		Conditions: slices.DeleteFunc(s.Conditions, func(c corev1.PodCondition) bool {
			return c.Type == corev1.PodReady || s.Phase != corev1.PodPending &&
				(c.Type == corev1.PodScheduled || c.Type == corev1.PodReadyToStartContainers)
		})}
	for _, list := range [][]corev1.ContainerStatus{s.InitContainerStatuses, s.ContainerStatuses} {
		for i, c := range list {
			list[i] = corev1.ContainerStatus{Name: c.Name, State: c.State, Ready: c.Ready}
		}
	}
}
