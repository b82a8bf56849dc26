package handlers

import (
	"strings"
	"testing"

	"stadion/core"
	"stadion/marathonapi/status/overview"
)

func TestOnlyClusterDNeedsItsFlags(t *testing.T) {
	features := core.FeatureSecretVolumes | core.FeatureMesosContainerizer | core.FeatureMesosImages | core.FeatureDockerContainerizer
	survey := surveyOf(features|core.FeatureExecutorAccess, "a", "b")
	if notes := overview.MesosNotes(survey); len(notes) > 0 {
		t.Errorf("MesosNotes() = %q, want none", notes)
	}

	survey.Agents[1].IsClusterD = true
	notes := strings.Join(overview.MesosNotes(survey), " ")
	for _, want := range []string{"--network_cni_plugins_dir, which agent b lacks", "=container_exec, which agent b lacks"} {
		if !strings.Contains(notes, want) {
			t.Errorf("MesosNotes() = %q, want %q", notes, want)
		}
	}
}
