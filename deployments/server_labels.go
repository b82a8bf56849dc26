package deployments

import (
	"maps"

	"stadion/core"
)

// LabelSecretsChanged selects what happens to an app when one of its secrets changes. Its only value is RestartOnChange.
const LabelSecretsChanged = "STADION_SECRETS_CHANGED"

// RestartOnChange is the value of LabelSecretsChanged that requests a rolling restart.
const RestartOnChange = "restart"

// serverLabels lists the labels that configure only the server and have no effect on tasks. Changing one of these
// labels creates a new version, but does not restart any instance.
var serverLabels = []string{core.LabelAlert, core.LabelAutoscale, core.LabelCanaryWeight,
	LabelSecretsChanged}

// HasSameConfig reports whether a change between two definitions requires no restart.
func HasSameConfig(a, b core.RunSpec) bool {
	return withoutServerLabels(a).SameConfig(withoutServerLabels(b))
}

// withoutServerLabels returns a definition without its serverLabels.
func withoutServerLabels(spec core.RunSpec) core.RunSpec {
	labels := maps.Clone(spec.SpecLabels())
	for _, name := range serverLabels {
		delete(labels, name)
	}
	return core.WithWorkload(spec, func(w *core.Workload) { w.Labels = labels })
}

// RestartsForSecrets reports whether the server restarts a spec when one of its secrets changes.
func RestartsForSecrets(spec core.RunSpec) bool {
	return !spec.IsPod() && spec.SpecLabels()[LabelSecretsChanged] == RestartOnChange
}
