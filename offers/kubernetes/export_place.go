package kubernetes

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/core"
)

// plainWords matches a pattern that is only a list of literal alternatives.
var plainWords = regexp.MustCompile(`^\(?([\w.\-]+(\|[\w.\-]+)*)\)?$`)

// place translates the constraints that have a Kubernetes equivalent, and reports the others as missing.
func (m *manifest) place(s *corev1.PodSpec) {
	own := &metav1.LabelSelector{MatchLabels: map[string]string{labelName: m.name}}
	var nodes []corev1.NodeSelectorRequirement
	var apart []corev1.PodAffinityTerm
	for _, c := range m.spec.PlacementConstraints() {
		key, words := nodeLabel(c.Field), plainWords.FindStringSubmatch(c.Value)
		one := func(op corev1.NodeSelectorOperator, values ...string) {
			nodes = append(nodes, corev1.NodeSelectorRequirement{Key: key, Operator: op, Values: values})
		}
		switch {
		case c.Field == "@engine":
		case c.Operator == "UNIQUE", c.Operator == "MAX_PER" && c.Value == "1":
			apart = append(apart, corev1.PodAffinityTerm{LabelSelector: own, TopologyKey: key})
		case c.Operator == "GROUP_BY":
			s.TopologySpreadConstraints = append(s.TopologySpreadConstraints, corev1.TopologySpreadConstraint{
				MaxSkew: 1, TopologyKey: key, WhenUnsatisfiable: corev1.DoNotSchedule, LabelSelector: own})
		case (c.Operator == "IS" || c.Operator == "CLUSTER") && c.Value != "":
			one(corev1.NodeSelectorOpIn, c.Value)
		case c.Operator == core.Like && words != nil:
			one(corev1.NodeSelectorOpIn, strings.Split(words[1], "|")...)
		case c.Operator == core.Unlike && words != nil:
			one(corev1.NodeSelectorOpNotIn, strings.Split(words[1], "|")...)
		default:
			m.missing = append(m.missing, strings.TrimSpace(fmt.Sprintf("constraint %s %s %s", c.Field, c.Operator,
				c.Value)))
		}
	}
	if len(nodes)+len(apart) == 0 {
		return
	}
	s.Affinity = &corev1.Affinity{}
	if len(nodes) > 0 {
		all := &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchExpressions: nodes}}}
		s.Affinity.NodeAffinity = &corev1.NodeAffinity{RequiredDuringSchedulingIgnoredDuringExecution: all}
	}
	if len(apart) > 0 {
		s.Affinity.PodAntiAffinity = &corev1.PodAntiAffinity{RequiredDuringSchedulingIgnoredDuringExecution: apart}
	}
}

// labelAutoscale is the label that requests an autoscaler, with a value such as "2-20 cpu=70%".
const labelAutoscale = "STADION_AUTOSCALE"

// autoscaler returns the HorizontalPodAutoscaler that the label requests, or nil if the label is missing or invalid.
func (m *manifest) autoscaler(stateful bool) any {
	wish := m.spec.SpecLabels()[labelAutoscale]
	if wish == "" {
		return nil
	}
	bounds, targets, _ := strings.Cut(wish, " ")
	least, most := int32(0), int32(0)
	if n, err := fmt.Sscanf(bounds, "%d-%d", &least, &most); n != 2 || err != nil || least < 1 {
		m.missing = append(m.missing, labelAutoscale+": "+wish)
		return nil
	}
	kind := "Deployment"
	if stateful {
		kind = "StatefulSet"
	}
	out := &autoscalingv2.HorizontalPodAutoscaler{
		TypeMeta:   metav1.TypeMeta{APIVersion: "autoscaling/v2", Kind: "HorizontalPodAutoscaler"},
		ObjectMeta: metav1.ObjectMeta{Name: m.name, Labels: map[string]string{labelName: m.name}},
		Spec: autoscalingv2.HorizontalPodAutoscalerSpec{MinReplicas: &least, MaxReplicas: most,
			ScaleTargetRef: autoscalingv2.CrossVersionObjectReference{APIVersion: "apps/v1", Kind: kind, Name: m.name}}}
	for _, target := range strings.Fields(targets) {
		name, value, _ := strings.Cut(target, "=")
		resource := map[string]corev1.ResourceName{"cpu": corev1.ResourceCPU, "mem": corev1.ResourceMemory}[name]
		share, err := strconv.ParseInt(strings.TrimSuffix(value, "%"), 10, 32)
		if resource == "" || err != nil {
			m.missing = append(m.missing, labelAutoscale+": "+target)
			continue
		}
		usage := autoscalingv2.MetricTarget{Type: autoscalingv2.UtilizationMetricType,
			AverageUtilization: new(int32(share))}
		out.Spec.Metrics = append(out.Spec.Metrics, autoscalingv2.MetricSpec{
			Type:     autoscalingv2.ResourceMetricSourceType,
			Resource: &autoscalingv2.ResourceMetricSource{Name: resource, Target: usage}})
	}
	if len(out.Spec.Metrics) == 0 {
		return nil
	}
	return out
}
