package cli

import (
	"slices"
	"strings"
	"testing"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/marathonapi/types"
)

func TestTrendKeepsBurstsAndGaps(t *testing.T) {
	if got, want := drawTrend([]*float64{new(0.0), nil, new(0.01), new(50.0), new(100.0)}, 100), "▁·▂▅█"; got != want {
		t.Errorf("drawTrend() = %s, want %s", got, want)
	}

	day := slices.Repeat([]*float64{new(0.0)}, 144)
	day[7] = new(3.0)
	if got, want := drawTrend(day, 3), "▁█"+strings.Repeat("▁", 22); got != want {
		t.Errorf("drawTrend() of a day = %s, want %s", got, want)
	}
}

// Without the note, the output would suggest that no change has preceded the errors.
func TestChangesBeforeErrorsMentionOmittedChanges(t *testing.T) {
	for omitted, want := range map[int]string{
		0: "",
		7: "The charts omit 7 changes of this period. \"stadion history\" lists them.\n",
	} {
		var out strings.Builder
		c := &invocation{out: &terminal.Stream{Writer: &out}}
		c.printChangesBeforeErrors(&types.Charts{
			StepSeconds: 60, OmittedChanges: omitted,
			Errors: &types.ErrorEpisodes{Latest: []types.ErrorEpisode{{BeganAfter: 60_000, BeganBy: 120_000}}},
		})

		if out.String() != want {
			t.Errorf("with %d omitted changes, the output is %q, want %q", omitted, &out, want)
		}
	}
}
