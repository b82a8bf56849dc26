package handlers

import (
	"testing"

	"stadion/core"
	"stadion/marathonapi/status/overview"
)

func TestApacheMesosNeedsNoFlagsOfClusterD(t *testing.T) {
	features := core.FeatureSecretVolumes | core.FeatureMesosContainerizer | core.FeatureMesosImages | core.FeatureDockerContainerizer
	if notes := overview.MesosNotes(surveyOf(features|core.FeatureExecutorAccess, "a")); len(notes) > 0 {
		t.Errorf("mesosNotes() = %q, want none", notes)
	}
}
