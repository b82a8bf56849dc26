package translate

import (
	"cmp"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/strategicpatch"

	"stadion/core"
	"stadion/offers"
)

// containerLists holds the names of the fields of a pod's spec that list containers.
var containerLists = []string{"containers", "initContainers"}

// groupPatch holds the patches of a group and of the groups that enclose it. It is immutable.
type groupPatch struct {
	patches []map[string]any // outermost group first, without their tolerations
	// tolerations are appended to the pod's tolerations. They are kept out of the patches, because a strategic merge
	// would replace the pod's whole list.
	tolerations         []corev1.Toleration
	containers, volumes []string // names of the containers and volumes that the patches add
	hasPullSecrets      bool
	policy              offers.Policy
}

// newGroupPatch combines a validated patch with the patches of the enclosing groups. The parent argument is nil if no
// enclosing group has a patch. The typed argument is the same patch, decoded as a pod.
func newGroupPatch(parent *groupPatch, patch map[string]any, typed *corev1.Pod) (*groupPatch, error) {
	parent = cmp.Or(parent, &groupPatch{})
	if spec, ok := patch["spec"].(map[string]any); ok {
		delete(spec, "tolerations")
	}

	g := &groupPatch{
		patches:        append(slices.Clip(parent.patches), patch),
		tolerations:    slices.Concat(parent.tolerations, typed.Spec.Tolerations),
		containers:     slices.Clone(parent.containers),
		volumes:        slices.Clone(parent.volumes),
		hasPullSecrets: parent.hasPullSecrets || len(typed.Spec.ImagePullSecrets) > 0,
	}
	for _, c := range allContainers(typed) {
		if c.Name != everyContainer {
			g.containers = append(g.containers, c.Name)
		}
	}
	for _, v := range typed.Spec.Volumes {
		g.volumes = append(g.volumes, v.Name)
	}

	sample, err := g.apply(&corev1.Pod{Spec: corev1.PodSpec{
		Volumes:        []corev1.Volume{{Name: "sandbox-0"}},
		Containers:     []corev1.Container{{Name: AppContainer, Image: SampleName}},
		InitContainers: []corev1.Container{{Name: "stadion-fetch-0", Image: SampleName}},
	}})
	if err != nil {
		return nil, err
	}
	g.policy = policyOf(sample, g.tolerations)
	return g, checkPatchedPod(sample)
}

// policyOf derives the placement policy of a group from a patched sample pod. The sample's own containers must request
// no resources, so that all of its requests come from the patches.
func policyOf(sample *corev1.Pod, tolerations []corev1.Toleration) offers.Policy {
	p := offers.Policy{Engine: EngineName}
	for _, t := range tolerations {
		p.Tolerations = append(p.Tolerations, offers.Toleration{
			Key:        t.Key,
			Value:      t.Value,
			Effect:     string(t.Effect),
			IsWildcard: t.Operator == corev1.TolerationOpExists,
		})
	}

	p.Minimum = roundedRequests(sample)
	running := sample.DeepCopy() // without the init containers that exit before the app starts
	running.Spec.InitContainers = slices.DeleteFunc(running.Spec.InitContainers, func(c corev1.Container) bool {
		return c.RestartPolicy == nil || *c.RestartPolicy != corev1.ContainerRestartPolicyAlways
	})
	p.Overhead = roundedRequests(running)
	return p
}

// allContainers returns pointers to the init containers and the containers of a pod.
func allContainers(pod *corev1.Pod) (all []*corev1.Container) {
	for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for n := range list {
			all = append(all, &list[n])
		}
	}
	return all
}

// applyPatch applies the operator's patches to the pod.
func (t *translation) applyPatch() {
	if t.patch == nil {
		return
	}
	patched, err := t.patch.apply(t.pod)
	if err != nil {
		t.reject("", withSubject("pod patch", err))
		return
	}

	t.pod = patched
	t.pod.Spec.Tolerations = append(t.pod.Spec.Tolerations, t.patch.tolerations...)
}

// apply returns a patched copy of a pod. The pod's own containers come before the added containers, and its own init
// containers run after the added init containers.
func (g *groupPatch) apply(pod *corev1.Pod) (*corev1.Pod, error) {
	if err := g.checkNames(pod); err != nil {
		return nil, err
	}

	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(pod)
	if err != nil {
		return nil, err
	}
	for _, patch := range g.patches {
		fields, err = strategicpatch.StrategicMergeMapPatch(fields, expandWildcards(patch, pod), pod)
		if err != nil {
			return nil, err
		}
	}

	out := &corev1.Pod{}
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(fields, out); err != nil {
		return nil, err
	}

	// The pod's own containers have the position -1. The added containers follow in the order of the patch file.
	position := func(c corev1.Container) int { return slices.Index(g.containers, c.Name) }
	slices.SortStableFunc(out.Spec.Containers, func(a, b corev1.Container) int { return position(a) - position(b) })
	slices.SortStableFunc(out.Spec.InitContainers, func(a, b corev1.Container) int {
		return cmp.Compare(uint(position(a)), uint(position(b))) // the conversion turns -1 into the largest value
	})

	for _, c := range allContainers(out) {
		if position(*c) >= 0 {
			defaultRequestsToLimits(c)
		}
	}
	return out, nil
}

// checkNames returns an error if the patches add a container or volume with a name that the pod already uses. Merging
// the two would let a user change the operator's container.
func (g *groupPatch) checkNames(pod *corev1.Pod) error {
	for _, c := range allContainers(pod) {
		if slices.Contains(g.containers, c.Name) {
			return rejectionf("the patch adds a container with the name %s, which is taken", c.Name).
				withRemedy(`rename one of them, or use the name "*" to patch the app's containers`)
		}
	}
	for _, v := range pod.Spec.Volumes {
		if slices.Contains(g.volumes, v.Name) {
			return rejectionf("the patch adds a volume with the name %s, which is taken", v.Name).
				withRemedy("rename it in the patch")
		}
	}
	return nil
}

// expandWildcards returns a copy of a patch in which each container named "*" is replaced by one entry for each of the
// pod's containers.
func expandWildcards(patch map[string]any, pod *corev1.Pod) map[string]any {
	patch = runtime.DeepCopyJSON(patch)
	spec, _ := patch["spec"].(map[string]any)
	for n, own := range [][]corev1.Container{pod.Spec.Containers, pod.Spec.InitContainers} {
		entries, isSet := spec[containerLists[n]].([]any)
		if !isSet {
			continue
		}

		expanded := []any{}
		for _, entry := range entries {
			fields, _ := entry.(map[string]any)
			if fields["name"] != everyContainer {
				expanded = append(expanded, entry)
				continue
			}
			for k := range own {
				named := runtime.DeepCopyJSON(fields)
				named["name"] = own[k].Name
				expanded = append(expanded, named)
			}
		}
		spec[containerLists[n]] = expanded
	}
	return patch
}

// defaultRequestsToLimits sets each missing request to its limit, as the API server does.
func defaultRequestsToLimits(c *corev1.Container) {
	requests := make(map[corev1.ResourceName]resource.Quantity)
	maps.Copy(requests, c.Resources.Limits)
	maps.Copy(requests, c.Resources.Requests)
	if len(requests) > 0 {
		c.Resources.Requests = requests
	}
}

// IsPatchToleration reports whether the operator's patches add the toleration t to the spec with the given ID.
func (c *Options) IsPatchToleration(id core.PathID, t corev1.Toleration) bool {
	g := c.Patches.Current().find(id)
	return g != nil && slices.ContainsFunc(g.tolerations, func(own corev1.Toleration) bool { return own.MatchToleration(&t) })
}
