package kubernetes

import (
	corev1 "k8s.io/api/core/v1"

	"stadion/core"
)

// separatePlaceholder restricts a placeholder pod to the nodes that its instance may use under --short_work_agents, so
// that the cluster autoscaler grows the right node group. The attribute's name is used as the key of the node label.
func (c *Config) separatePlaceholder(placeholder *corev1.Pod, spec core.RunSpec) {
	dedicated := c.ShortWorkAgents
	if !dedicated.Restricts(spec) {
		return
	}
	if spec.SpecID().IsRun() {
		placeholder.Spec.NodeSelector[dedicated.Name] = dedicated.Value
		return
	}

	if placeholder.Spec.Affinity == nil {
		placeholder.Spec.Affinity = &corev1.Affinity{}
	}
	notDedicated := corev1.NodeSelectorRequirement{
		Key:      dedicated.Name,
		Operator: corev1.NodeSelectorOpNotIn,
		Values:   []string{dedicated.Value},
	}
	placeholder.Spec.Affinity.NodeAffinity = &corev1.NodeAffinity{
		RequiredDuringSchedulingIgnoredDuringExecution: &corev1.NodeSelector{
			NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchExpressions: []corev1.NodeSelectorRequirement{notDedicated}}}}}
}
