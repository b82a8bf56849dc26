package translate

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/core"
)

// maxPreference is the highest weight of a preferred affinity.
const maxPreference = 100

// IsTiedToNode reports whether the pods of a spec must run on the node that the scheduler chooses. The runs of jobs
// are packed onto few nodes, and node autoscalers never move them.
func IsTiedToNode(spec core.RunSpec) bool { return spec.SpecID().IsRun() }

func nodeTerm(node string) corev1.NodeSelectorTerm {
	return corev1.NodeSelectorTerm{MatchFields: []corev1.NodeSelectorRequirement{{
		Key:      metav1.ObjectNameField,
		Operator: corev1.NodeSelectorOpIn,
		Values:   []string{node},
	}}}
}

// RequireNode restricts a pod to one node.
func RequireNode(s *corev1.PodSpec, node string) { RequireAny(s, nodeTerm(node)) }

// preferNode makes the Kubernetes scheduler favor a node. A required affinity would tell node autoscalers that the pod fits
// nowhere else, so they would never remove the node.
func preferNode(s *corev1.PodSpec, node string) {
	preference := corev1.PreferredSchedulingTerm{Weight: maxPreference, Preference: nodeTerm(node)}
	ensureNodeAffinity(s).PreferredDuringSchedulingIgnoredDuringExecution = []corev1.PreferredSchedulingTerm{preference}
}

// ChosenNode returns the node that the scheduler has chosen for a pod that is not bound yet, or "" if it is not known.
func ChosenNode(s *corev1.PodSpec) string {
	terms := slices.Clone(RequiredNodeTerms(s))
	if s.Affinity != nil && s.Affinity.NodeAffinity != nil {
		for _, preferred := range s.Affinity.NodeAffinity.PreferredDuringSchedulingIgnoredDuringExecution {
			terms = append(terms, preferred.Preference)
		}
	}

	for _, term := range terms {
		if len(term.MatchFields) == 1 && term.MatchFields[0].Operator == corev1.NodeSelectorOpIn {
			return term.MatchFields[0].Values[0]
		}
	}
	return ""
}

// FollowNode replaces the chosen node in a pod's variables and probes with the node to which Kubernetes binds the pod.
// hostField is the field of the downward API that yields the chosen node's host name. Values that the definition or a patch
// sets are kept.
func (c *Options) FollowNode(pod *corev1.Pod, spec core.RunSpec, chosen *core.AgentInfo, hostField string) {
	fields := map[corev1.EnvVar]string{
		literalVariable("MESOS_SLAVE_ID", chosen.ID):       "spec.nodeName",
		literalVariable(c.hostVariable(spec), chosen.Host): hostField,
	}
	maps.DeleteFunc(fields, func(v corev1.EnvVar, _ string) bool { return SetsVariable(spec, v.Name) })

	for _, container := range allContainers(pod) {
		for n, v := range container.Env {
			if path := fields[v]; path != "" {
				source := &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: path}}
				container.Env[n] = corev1.EnvVar{Name: v.Name, ValueFrom: source}
			}
		}
	}

	// On the host network, setProbeHost has directed the probe at the chosen node.
	probe := pod.Spec.Containers[0].ReadinessProbe
	hasHostHeader := probe != nil && probe.HTTPGet != nil && probe.HTTPGet.HTTPHeaders != nil
	if pod.Spec.HostNetwork && hasHostHeader {
		SetHostHeader(probe.HTTPGet, "localhost")
	}
}

// NamesHost reports whether the variable HOST of a spec's pods holds the host name of their node.
func (c *Options) NamesHost(spec core.RunSpec) bool {
	return !c.HasPrivatePorts() && !SetsVariable(spec, c.hostVariable(spec))
}

func (c *Options) hostVariable(spec core.RunSpec) string {
	if spec.IsPod() {
		return "HOST"
	}
	return c.EnvPrefix + "HOST"
}

// SetsVariable reports whether a definition sets a variable for any of its containers.
func SetsVariable(spec core.RunSpec, name string) bool {
	var names []string
	switch s := spec.(type) {
	case *core.App:
		names = slices.Collect(maps.Keys(s.Env))
		for _, assignment := range ParameterValues(s, "env") {
			key, _, _ := strings.Cut(assignment, "=")
			names = append(names, key)
		}
	case *core.Pod:
		names = slices.Collect(maps.Keys(s.Environment))
		for n := range s.Containers {
			names = slices.AppendSeq(names, maps.Keys(s.Containers[n].Environment))
		}
	}
	return slices.Contains(names, name)
}
