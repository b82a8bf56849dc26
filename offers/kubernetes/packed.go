package kubernetes

import (
	"slices"
	"unique"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"stadion/core"
)

// packedPod is a pod as it is kept (K-29): in protobuf, beside what is asked of all pods again and again. As a value of
// client-go even a trimmed one takes 4 KiB, mostly of fields that are empty.
type packedPod struct {
	name, version           string
	namespace, owner        unique.Handle[string] // many have the same
	uid                     types.UID
	pending, ended, deleted bool
	finalized               bool           // it has our finalizer
	changed                 core.Timestamp // see lastChange
	data                    []byte
}

func pack(o *corev1.Pod) *packedPod {
	data, err := o.Marshal()
	if err != nil {
		panic(err) // plain values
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

// GetObjectMeta is what the lists of client-go know an object by.
func (p *packedPod) GetObjectMeta() metav1.Object {
	return &metav1.ObjectMeta{Name: p.name, Namespace: p.namespace.Value(), UID: p.uid, ResourceVersion: p.version}
}

func (p *packedPod) unpack() *corev1.Pod {
	o := &corev1.Pod{}
	if err := o.Unmarshal(p.data); err != nil {
		panic(err) // pack wrote it
	}
	return o
}

// packed keeps what trim leaves of a pod.
func packed(trim func(*corev1.Pod)) func(*corev1.Pod) *packedPod {
	return func(o *corev1.Pod) *packedPod {
		trim(o)
		return pack(o)
	}
}

// unpacked hands pods that were kept to a function that does not keep them.
func unpacked(take func(*corev1.Pod)) func(*packedPod) {
	return func(p *packedPod) { take(p.unpack()) }
}
