package compat

import (
	"fmt"
	"strings"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/state"
)

// Warnings returns a warning for each use of the artifact store, which Marathon removed in 1.5 and Stadion does not provide.
func Warnings(tree core.Tree) (warnings []string) {
	for spec := range tree.SpecsBelow(core.Root) {
		for _, artifact := range artifactsOf(spec) {
			if strings.Contains(artifact.URI, "/v2/artifacts/") {
				warnings = append(warnings, fmt.Sprintf("%s fetches %s from Marathon's artifact store, which Stadion "+
					"does not provide. Its tasks cannot be relaunched until the file is served from another address.",
					spec.SpecID(), WithoutCredentials(artifact.URI)))
			}
		}
	}
	return warnings
}

// HasEventCallbacks reports whether Marathon's response to GET /v2/info shows that event callbacks are enabled.
func HasEventCallbacks(info []byte) bool {
	return gjson.GetBytes(info, "event_subscriber.type").Str != ""
}

func artifactsOf(spec core.RunSpec) (artifacts []core.Artifact) {
	pod, isPod := spec.(*core.Pod)
	if !isPod {
		return spec.(*core.App).Fetch
	}
	for n := range pod.Containers {
		artifacts = append(artifacts, pod.Containers[n].Artifacts...)
	}
	return artifacts
}

// WithoutCredentials removes the user, the password and the query from a URL.
func WithoutCredentials(address string) string {
	address, _, _ = strings.Cut(address, "?")
	scheme, rest, _ := strings.Cut(address, "//")
	host, _, _ := strings.Cut(rest, "/")
	if at := strings.LastIndexByte(host, '@'); at >= 0 {
		return scheme + "//" + rest[at+1:]
	}
	return address
}

// ChangeWarnings describes what an operator has to consider when a cluster's compatibility version changes.
func ChangeWarnings(tree *state.View, from, to core.CompatVersion) (warnings []string) {
	if n := len(tree.EventCallbacks()); n > 0 && from == core.Compat1_4 && to != from {
		warnings = append(warnings, fmt.Sprintf("The event callbacks (%d in total) receive no more events. Their receivers "+
			"must read the event stream at /v2/events instead.", n))
	}
	if from.Before(to) {
		warnings = append(warnings, fmt.Sprintf("Clients written for Marathon %s can break unless they send the "+
			"header Stadion-Compat-Version: %[1]s.", from))
	}
	if from.Before(core.Compat1_8) && to.AtLeast(core.Compat1_8) {
		warnings = append(warnings, fmt.Sprintf("New tasks get IDs that Marathon %s cannot parse, so it can no "+
			"longer take the cluster back without losing them.", from))
	}

	before, after := DefaultMaxLaunchDelay(from), DefaultMaxLaunchDelay(to)
	affected := 0
	for spec := range tree.SpecsBelow(core.Root) {
		if before != after && spec.BackoffPolicy().MaxLaunchDelaySec == float64(before) {
			affected++
		}
	}
	if affected > 0 {
		warnings = append(warnings, fmt.Sprintf("The default maximum launch delay changes from %d to %d seconds. "+
			"Apps and pods with the old value (%d in total) restart when a file that omits the field replaces them.",
			before, after, affected))
	}
	return warnings
}
