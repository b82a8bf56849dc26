package export

import (
	"regexp"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"stadion/core"
	"stadion/offers/kubernetes/translate"
)

// literalAlternatives matches a pattern that is only a list of literal alternatives.
var literalAlternatives = regexp.MustCompile(`^\(?([\w.\-]+(\|[\w.\-]+)*)\)?$`)

// setPlacement translates the constraints that have a Kubernetes equivalent, and reports the other constraints as not
// exported. As in Marathon, a constraint counts only the pods of the same version. Otherwise, a rolling update could
// not place its first pod if an old pod runs on every node.
func (m *manifest) setPlacement(s *corev1.PodSpec) {
	selector := m.selector()
	// The pods of a StatefulSet do not have this label, so Kubernetes ignores it for them.
	sameVersion := []string{appsv1.DefaultDeploymentUniqueLabelKey}
	var nodes []corev1.NodeSelectorRequirement
	var antiAffinity []corev1.PodAffinityTerm

	for _, c := range m.spec.PlacementConstraints() {
		key := nodeLabel(c.Field)
		match := literalAlternatives.FindStringSubmatch(c.Value)
		requiresValue := c.Operator == "IS" || c.Operator == "CLUSTER"
		require := func(op corev1.NodeSelectorOperator, values ...string) {
			nodes = append(nodes, corev1.NodeSelectorRequirement{Key: key, Operator: op, Values: values})
		}

		switch {
		case c.Field == "@engine", len(validation.IsQualifiedName(key)) > 0:
			m.reportNotExported("constraint %s", c.Describe())
		case c.Operator == "UNIQUE" && core.IsDaemon(m.spec): // A DaemonSet has one pod per node anyway.
		case c.Operator == "UNIQUE", c.Operator == "MAX_PER" && c.Value == "1":
			antiAffinity = append(antiAffinity, corev1.PodAffinityTerm{
				LabelSelector:  selector,
				TopologyKey:    key,
				MatchLabelKeys: sameVersion,
			})
		case c.Operator == "GROUP_BY":
			s.TopologySpreadConstraints = append(s.TopologySpreadConstraints, corev1.TopologySpreadConstraint{
				MaxSkew:           1,
				TopologyKey:       key,
				WhenUnsatisfiable: corev1.DoNotSchedule,
				LabelSelector:     selector,
				MatchLabelKeys:    sameVersion,
			})
		case requiresValue && c.Value != "" && len(validation.IsValidLabelValue(c.Value)) == 0:
			require(corev1.NodeSelectorOpIn, c.Value)
		case c.Operator == core.Like && c.Value == ".*":
			require(corev1.NodeSelectorOpExists)
		case c.Operator == core.Like && match != nil:
			require(corev1.NodeSelectorOpIn, strings.Split(match[1], "|")...)
		case c.Operator == core.Unlike && match != nil:
			require(corev1.NodeSelectorOpNotIn, strings.Split(match[1], "|")...)
		default:
			m.reportNotExported("constraint %s", c.Describe())
		}
	}

	if len(nodes)+len(antiAffinity) == 0 {
		return
	}

	s.Affinity = &corev1.Affinity{}
	if len(nodes) > 0 {
		required := &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchExpressions: nodes}}}
		s.Affinity.NodeAffinity = &corev1.NodeAffinity{RequiredDuringSchedulingIgnoredDuringExecution: required}
	}
	if len(antiAffinity) > 0 {
		s.Affinity.PodAntiAffinity = &corev1.PodAntiAffinity{RequiredDuringSchedulingIgnoredDuringExecution: antiAffinity}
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
