package machine

import (
	"testing"

	"stadion/core"
)

// The autoscaler's versions do not count toward the number of versions that are kept.
func TestAutoscalerDoesNotDisplaceReleases(t *testing.T) {
	var versions []core.RunSpec
	for _, user := range []string{"ann", "ann", core.AutoscaleUser, "ann", core.AutoscaleUser, core.AutoscaleUser} {
		versions = append(versions, &core.App{VersionInfo: &core.VersionInfo{By: core.Author{User: user}}})
	}
	for keep, want := range []int{6, 3, 1, 0, 0} {
		if got := oldestKeptUserVersion(versions, keep); got != want {
			t.Errorf("oldestKeptUserVersion(keep %d) = %d, want %d", keep, got, want)
		}
	}
}
