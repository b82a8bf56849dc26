package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/marathonapi/types"
)

// Repeating the command would overwrite the change that has overtaken it.
func TestOvertakenReleaseSuggestsNoRetry(t *testing.T) {
	for _, phase := range []core.ReleasePhase{core.PhaseDone, core.PhaseFailed} {
		r := &release{
			invocation:    &invocation{ctx: t.Context(), command: &cobra.Command{}, log: &terminal.Stream{Writer: io.Discard}},
			deployOptions: &deployOptions{},
			record: &types.ReleaseRecord{Group: "/shop", State: phase,
				Jobs: []types.ReleaseMember{{Name: "/shop/report", State: types.MemberSkipped, Reason: "a later release has replaced it"}}},
		}

		hint := toError(r.report(nil)).Hint
		if strings.Contains(hint, "Try again") || !strings.Contains(hint, "history /shop") {
			t.Errorf("hint in the state %s = %q, want the history instead of a retry", phase, hint)
		}
	}
}

func TestPromotionNamesItsDeletions(t *testing.T) {
	got := describePromotion([]core.PathID{"/web", "/old"}, []types.DeploymentStep{{Spec: "/web"}, {Spec: "/old", Text: "delete"}})
	if want := "The promotion releases /web, and then deletes /old."; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
