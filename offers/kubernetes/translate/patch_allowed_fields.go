package translate

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation"
)

// These lists hold the fields that a patch may set. The other fields determine the pod's identity, node, network,
// resources or termination. The driver relies on those fields, so a patch must not change them.
var (
	patchableMetadata = []string{"annotations", "labels"}
	patchableSpec     = []string{"automountServiceAccountToken", "containers", "dnsConfig", "dnsPolicy", "hostAliases",
		"hostUsers", "imagePullSecrets", "initContainers", "priorityClassName", "runtimeClassName", "securityContext",
		"serviceAccountName", "tolerations", "volumes"}
	patchableContainer = []string{"env", "envFrom", "imagePullPolicy", "name", "securityContext", "volumeMounts"}
)

// checkPatch checks that a patch is a valid partial pod that sets only the permitted fields, and returns it as a pod.
func checkPatch(patch map[string]any) (*corev1.Pod, error) {
	pod := &corev1.Pod{}
	if err := runtime.DefaultUnstructuredConverter.FromUnstructuredWithValidation(patch, pod, true); err != nil {
		return nil, err
	}

	metadata, _ := patch["metadata"].(map[string]any)
	spec, _ := patch["spec"].(map[string]any)
	problems := []error{
		checkFields("", patch, []string{"metadata", "spec"}),
		checkFields("metadata.", metadata, patchableMetadata),
		checkFields("spec.", spec, patchableSpec),
		checkPatchMetadata(pod),
		checkTolerations(pod.Spec.Tolerations),
	}

	for _, list := range containerLists {
		containers, _ := spec[list].([]any)
		for _, c := range containers {
			if fields, _ := c.(map[string]any); fields["name"] == everyContainer {
				problems = append(problems, checkFields("spec."+list+"[*].", fields, patchableContainer))
			}
		}
	}

	if name := pod.Spec.ServiceAccountName; name != "" && len(validation.IsDNS1123Subdomain(name)) > 0 {
		problems = append(problems, fmt.Errorf("spec.serviceAccountName: %q is not a valid name", name))
	}
	return pod, errors.Join(problems...)
}

// checkFields returns an error if an object has a field that is not allowed. Null is rejected too, because it would
// delete the values that Stadion has set.
func checkFields(prefix string, object map[string]any, allowed []string) error {
	for _, name := range slices.Sorted(maps.Keys(object)) {
		if !slices.Contains(allowed, name) {
			return fmt.Errorf("%s%s cannot be patched; the fields that can be patched here are %s", prefix, name,
				strings.Join(allowed, ", "))
		}
		if object[name] == nil {
			return fmt.Errorf("%s%s is empty; give it a value or remove it", prefix, name)
		}
	}
	return nil
}

func checkPatchMetadata(pod *corev1.Pod) error {
	for _, key := range slices.Concat(slices.Sorted(maps.Keys(pod.Labels)), slices.Sorted(maps.Keys(pod.Annotations))) {
		domain, _, _ := strings.Cut(key, "/")
		if domain == "stadion.io" || strings.HasSuffix(domain, ".stadion.io") {
			return fmt.Errorf("metadata: the key %s belongs to Stadion; use a key outside the domain stadion.io", key)
		}
		problems := append(validation.IsQualifiedName(key), validation.IsValidLabelValue(pod.Labels[key])...)
		if len(problems) > 0 {
			return fmt.Errorf("metadata: invalid label or annotation %s: %s", key, problems[0])
		}
	}
	return nil
}

func checkTolerations(list []corev1.Toleration) error {
	operators := []corev1.TolerationOperator{"", corev1.TolerationOpEqual, corev1.TolerationOpExists}
	effects := []corev1.TaintEffect{"", corev1.TaintEffectNoSchedule, corev1.TaintEffectPreferNoSchedule,
		corev1.TaintEffectNoExecute}

	for n, t := range list {
		problem := ""
		switch {
		case len(validation.IsQualifiedName(t.Key)) > 0:
			problem = "key must name a taint"
		case t.Key == corev1.TaintNodeNotReady || t.Key == corev1.TaintNodeUnreachable:
			problem = "Stadion sets the toleration for " + t.Key + "; use the unreachableStrategy of the apps instead"
		case !slices.Contains(operators, t.Operator):
			problem = "operator must be Equal or Exists"
		case t.Operator == corev1.TolerationOpExists && t.Value != "":
			problem = "value must be empty with the operator Exists"
		case !slices.Contains(effects, t.Effect):
			problem = "effect must be NoSchedule, PreferNoSchedule or NoExecute"
		default:
			continue
		}
		return fmt.Errorf("spec.tolerations[%d]: %s", n, problem)
	}
	return nil
}

// checkPatchedPod checks the containers that the patches have added to a sample pod.
func checkPatchedPod(pod *corev1.Pod) error {
	names := make(map[string]bool)
	for _, c := range allContainers(pod) {
		switch {
		case len(validation.IsDNS1123Label(c.Name)) > 0 || names[c.Name]:
			return fmt.Errorf("%q is not a valid and unique container name", c.Name)
		case c.Image == "":
			return fmt.Errorf(`the container %s has no image; add one, or use the name "*" to patch the app's containers`,
				c.Name)
		case slices.ContainsFunc(c.Ports, func(p corev1.ContainerPort) bool { return p.HostPort != 0 }):
			return fmt.Errorf("the container %s has a hostPort; remove it, because Stadion assigns the host ports", c.Name)
		}
		names[c.Name] = true

		for _, v := range c.Env {
			if err := checkVariableName(v.Name); err != nil {
				return fmt.Errorf("env: %w", err)
			}
		}
		for _, m := range c.VolumeMounts {
			if !slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == m.Name }) {
				return fmt.Errorf("a container mounts the volume %s, which is missing; add it to spec.volumes", m.Name)
			}
		}
	}
	return nil
}
