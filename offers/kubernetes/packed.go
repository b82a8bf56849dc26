package kubernetes

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/core"
)

// packedPod is a pod as it is kept (K-29): in protobuf, beside what is asked of all pods again and again. As a value of
// client-go even a trimmed one takes 4 KiB, mostly of fields that are empty.
type packedPod struct {
	metav1.ObjectMeta // without labels and annotations
	pending, ended    bool
	changed           core.Timestamp // see lastChange
	data              []byte
}

func pack(o *corev1.Pod) *packedPod {
	data, err := o.Marshal()
	if err != nil {
		panic(err) // plain values
	}
	p := &packedPod{o.ObjectMeta, o.Status.Phase == corev1.PodPending, ended(o), lastChange(o), data}
	p.Labels, p.Annotations = nil, nil
	return p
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
