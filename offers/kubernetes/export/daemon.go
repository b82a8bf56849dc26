package export

import (
	"fmt"
	"math"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"stadion/offers/kubernetes/translate"
)

const (
	// labelSuspended is a node label that no node has. A DaemonSet has no replica count, so the export turns it off by
	// adding this label to its node selector.
	labelSuspended = "stadion.io/suspended"
)

// daemonSet returns the DaemonSet of a daemon. Like the daemon, the DaemonSet stops the old pod on a node before it
// starts the new pod. It upgrades a tenth of the nodes at once if minimumHealthCapacity is 1.
func (m *manifest) daemonSet(meta metav1.ObjectMeta, selector *metav1.LabelSelector, t corev1.PodTemplateSpec) any {
	delete(t.Annotations, translate.AnnotationDaemonPod)
	if m.spec.InstanceCount() == 0 {
		if t.Spec.NodeSelector == nil {
			t.Spec.NodeSelector = map[string]string{}
		}
		t.Spec.NodeSelector[labelSuspended] = "true"
		m.reportNotExported("instances: 0; the DaemonSet runs no pods until you remove %s from its nodeSelector", labelSuspended)
	}

	percent := 10
	if minimum := float64(m.spec.UpgradePolicy().MinimumHealthCapacity); minimum < 1 {
		percent = max(1, int(math.Round((1-minimum)*100)))
	}
	unavailable := intstr.FromString(fmt.Sprintf("%d%%", percent))

	return &appsv1.DaemonSet{
		TypeMeta:   metav1.TypeMeta{APIVersion: "apps/v1", Kind: "DaemonSet"},
		ObjectMeta: meta,
		Spec: appsv1.DaemonSetSpec{
			Selector: selector,
			Template: t,
			UpdateStrategy: appsv1.DaemonSetUpdateStrategy{
				Type:          appsv1.RollingUpdateDaemonSetStrategyType,
				RollingUpdate: &appsv1.RollingUpdateDaemonSet{MaxUnavailable: &unavailable},
			},
		},
	}
}
