package kubernetes

import (
	"slices"
	"unique"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"stadion/core"
	"stadion/offers/kubernetes/translate"
)

// packedPod is the compact form in which pods are cached. It holds the protobuf encoding of the pod and copies of the
// fields that are read frequently. Packing saves memory, because even a trimmed corev1.Pod takes 4 KiB, mostly for
// empty fields.
type packedPod struct {
	name, version                string
	namespace, owner, app        unique.Handle[string] // interned, because many pods share them
	uid                          types.UID
	pending, terminated, deleted bool
	hasFinalizer                 bool           // the pod has the driver's finalizer
	isAdmitted                   bool           // see labelAdmitted
	isReady                      bool           // the pod has the condition Ready
	changedAt                    core.Timestamp // see lastReadinessChange
	data                         []byte
}

func packPod(o *corev1.Pod) *packedPod {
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

	return &packedPod{
		name:         o.Name,
		version:      o.ResourceVersion,
		namespace:    unique.Make(o.Namespace),
		owner:        unique.Make(owner),
		app:          unique.Make(o.Annotations[translate.AnnotationApp]),
		uid:          o.UID,
		pending:      o.Status.Phase == corev1.PodPending,
		terminated:   isTerminated(o),
		deleted:      o.DeletionTimestamp != nil,
		hasFinalizer: slices.Contains(o.Finalizers, translate.Finalizer),
		isAdmitted:   o.Labels[labelAdmitted] == "true",
		isReady:      podCondition(o, corev1.PodReady).Status == corev1.ConditionTrue,
		changedAt:    lastReadinessChange(o),
		data:         data,
	}
}

// GetObjectMeta returns the metadata by which client-go's caches identify the pod.
func (p *packedPod) GetObjectMeta() metav1.Object {
	return &metav1.ObjectMeta{Name: p.name, Namespace: p.namespace.Value(), UID: p.uid, ResourceVersion: p.version}
}

func (p *packedPod) unpack() *corev1.Pod {
	o := &corev1.Pod{}
	if err := o.Unmarshal(p.data); err != nil {
		panic(err) // cannot fail for the output of packPod
	}
	return o
}

// trimAndPack returns a function that trims a pod and packs the result.
func trimAndPack(trim func(*corev1.Pod)) func(*corev1.Pod) *packedPod {
	return func(o *corev1.Pod) *packedPod {
		trim(o)
		return packPod(o)
	}
}

// withUnpackedPod wraps a pod handler so that it accepts a packed pod. The handler must not retain the unpacked pod.
func withUnpackedPod(handle func(*corev1.Pod)) func(*packedPod) {
	return func(p *packedPod) { handle(p.unpack()) }
}
