package kubernetes

import (
	"slices"
	"unique"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"stadion/core"
)

// packedPod is the compact form in which pods are cached: protobuf, plus the fields that are read frequently. Even a
// trimmed corev1.Pod takes 4 KiB, mostly for empty fields.
type packedPod struct {
	name, version           string
	namespace, owner        unique.Handle[string] // interned, because many pods share them
	uid                     types.UID
	pending, ended, deleted bool
	finalized               bool           // the pod has the driver's finalizer
	changed                 core.Timestamp // see lastChange
	data                    []byte
}

func pack(o *corev1.Pod) *packedPod {
	data, err := o.Marshal()
	if err != nil {
		panic(err) // cannot fail for plain values
	}
	owner := ""
	for _, r := range o.OwnerReferences {
		if r.Kind == "PodTemplate" {
			owner = r.Name
		}
	}
	return &packedPod{name: o.Name, version: o.ResourceVersion, namespace: unique.Make(o.Namespace),
		owner: unique.Make(owner), uid: o.UID, pending: o.Status.Phase == corev1.PodPending, ended: ended(o),
		deleted: o.DeletionTimestamp != nil, finalized: slices.Contains(o.Finalizers, finalizer),
		changed: lastChange(o), data: data}
}

// GetObjectMeta returns the metadata by which client-go's caches identify the pod.
func (p *packedPod) GetObjectMeta() metav1.Object {
	return &metav1.ObjectMeta{Name: p.name, Namespace: p.namespace.Value(), UID: p.uid, ResourceVersion: p.version}
}

func (p *packedPod) unpack() *corev1.Pod {
	o := &corev1.Pod{}
	if err := o.Unmarshal(p.data); err != nil {
		panic(err) // cannot fail for the output of pack
	}
	return o
}

// packed returns a function that trims a pod and packs the result.
func packed(trim func(*corev1.Pod)) func(*corev1.Pod) *packedPod {
	return func(o *corev1.Pod) *packedPod {
		trim(o)
		return pack(o)
	}
}

// unpacked adapts a function on pods to take packed pods. The function must not retain the pod.
func unpacked(take func(*corev1.Pod)) func(*packedPod) {
	return func(p *packedPod) { take(p.unpack()) }
}
