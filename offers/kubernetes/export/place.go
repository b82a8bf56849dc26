package export

import (
	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/translate"
)

// setPlacement translates the constraints that have a Kubernetes equivalent, and reports the other constraints as not
// exported.
func (m *manifest) setPlacement(s *corev1.PodSpec) {
	placement := translate.Placement{
		Scope: offers.NewScope(&offers.Config{}, m.spec),
		// The pods of a StatefulSet do not have this label, so Kubernetes ignores it for them.
		Siblings: corev1.PodAffinityTerm{LabelSelector: m.selector(), MatchLabelKeys: []string{appsv1.DefaultDeploymentUniqueLabelKey}},
	}

	for _, c := range placement.Apply(s) {
		m.reportNotExported("constraint %s", c.Describe())
	}
}

// autoscaler returns the HorizontalPodAutoscaler for the spec's autoscaling policy. It returns nil if the spec is not
// autoscaled, or if all its targets are queries, which Kubernetes cannot evaluate without a metrics adapter.
func (m *manifest) autoscaler(stateful bool) any {
	label, isSet := m.spec.SpecLabels()[core.LabelAutoscale]
	if !core.IsAutoscaled(m.spec) {
		if isSet {
			m.reportNotExported("%s: %s (the label has no effect, or is a dry run)", core.LabelAutoscale, label)
		}
		return nil
	}

	policy, _ := core.AutoscalePolicyOf(m.spec)
	kind := "Deployment"
	name := m.name
	if stateful {
		kind = "StatefulSet"
		name = translate.ShortenName(name)
	}

	out := &autoscalingv2.HorizontalPodAutoscaler{
		TypeMeta:   metav1.TypeMeta{APIVersion: "autoscaling/v2", Kind: "HorizontalPodAutoscaler"},
		ObjectMeta: metav1.ObjectMeta{Name: m.name, Labels: map[string]string{translate.LabelAppName: m.name}},
		Spec: autoscalingv2.HorizontalPodAutoscalerSpec{
			MinReplicas:    new(int32(policy.Min)),
			MaxReplicas:    int32(policy.Max),
			ScaleTargetRef: autoscalingv2.CrossVersionObjectReference{APIVersion: "apps/v1", Kind: kind, Name: name},
		},
	}

	for _, target := range policy.Targets {
		resource := map[string]corev1.ResourceName{core.MetricCPU: corev1.ResourceCPU,
			core.MetricMem: corev1.ResourceMemory}[target.Metric]
		if resource == "" {
			m.reportNotExported("%s: the target %s, which needs a metrics adapter", core.LabelAutoscale, target.Metric)
			continue
		}
		usage := autoscalingv2.MetricTarget{Type: autoscalingv2.UtilizationMetricType,
			AverageUtilization: new(int32(target.Value))}
		out.Spec.Metrics = append(out.Spec.Metrics, autoscalingv2.MetricSpec{
			Type:     autoscalingv2.ResourceMetricSourceType,
			Resource: &autoscalingv2.ResourceMetricSource{Name: resource, Target: usage}})
	}

	if len(out.Spec.Metrics) == 0 {
		return nil
	}
	return out
}
