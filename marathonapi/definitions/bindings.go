package definitions

import "stadion/core"

const pathBoundTo = "/labels/" + core.LabelBoundTo

// ruleBinding rejects an app that is bound to itself.
func ruleBinding(_ *Config, a appUnderCheck, v *violations) {
	if problem := findBindingProblem(a.App); problem != "" && !a.keepsLabels {
		v.Add(pathBoundTo, problem)
	}
}

// rulePodBinding rejects a pod that requests a binding.
func rulePodBinding(_ *Config, p *core.Pod, v *violations) { checkNoBinding(p.Labels, v) }

// checkNoBinding rejects the binding label in the labels of a pod or a job.
func checkNoBinding(labels map[string]string, v *violations) {
	if _, present := labels[core.LabelBoundTo]; present {
		v.Add(pathBoundTo, msgBindingOnlyForApps)
	}
}

const msgBindingOnlyForApps = "is supported only for apps; remove the label"

// findBindingProblem explains why a spec cannot be bound to the ID in its binding label. It returns "" if the binding
// is possible, or if the label is absent or malformed.
func findBindingProblem(spec core.RunSpec) string {
	target, isValid := core.ParseTargetID(spec.SpecLabels()[core.LabelBoundTo])
	if !isValid {
		return ""
	}

	switch {
	case spec.IsPod():
		return msgBindingOnlyForApps
	case target == spec.SpecID():
		return "must be the ID of another app, because an app cannot be bound to itself"
	}
	return ""
}

// IgnoredBindingLabel explains why the binding label of a stored definition has no effect although its value is
// well-formed. The result has the same format as the result of InvalidLabels, which reports malformed values.
func IgnoredBindingLabel(spec core.RunSpec) []string {
	if problem := findBindingProblem(spec); problem != "" {
		return []string{core.LabelBoundTo + " " + problem}
	}
	return nil
}
