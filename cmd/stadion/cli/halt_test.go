package cli

import (
	"strings"
	"testing"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/marathonapi/types"
)

func TestTitleOfHaltedAppNamesTheRunningVersion(t *testing.T) {
	var out strings.Builder
	d := &types.StatusDetail{}
	d.ID, d.Status, d.Version, d.Serving, d.Desired = "/web", core.StatusHalted, "v2", 2, 2
	d.Versions = []types.VersionTally{{Version: "v1"}, {Version: "v2"}}

	(&invocation{out: &terminal.Stream{Writer: &out}}).printTitle(d)
	if !strings.Contains(out.String(), "v1 → v2") {
		t.Errorf("title = %q, want both versions", out.String())
	}
}
