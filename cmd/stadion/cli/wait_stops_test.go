package cli

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/marathonapi/types"
)

func TestSuccessNamesUnconfirmedStops(t *testing.T) {
	var output strings.Builder
	w := &changeWatcher{
		invocation:      &invocation{ctx: t.Context(), command: &cobra.Command{}, log: &terminal.Stream{Writer: &output}},
		changeOptions:   &changeOptions{},
		specs:           map[core.PathID]*watchedSpec{"/db": {StatusDetail: &types.StatusDetail{UnconfirmedStops: "Watched."}}},
		deploymentStops: map[core.PathID]string{"/db": "Watched.", "/web": "Unwatched."},
	}

	err := w.printSuccess()
	if want := ", but not every stop is confirmed.\nWatched.\nUnwatched.\n"; err != nil || !strings.HasSuffix(output.String(), want) {
		t.Errorf("printSuccess() = %v and printed %q, want it to end with %q", err, output.String(), want)
	}
}
