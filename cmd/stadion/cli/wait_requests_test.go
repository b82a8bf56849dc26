package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/marathonapi/types"
)

func TestOnlyTheChangeThatBroughtADegradationFailsForIt(t *testing.T) {
	broken := types.RequestDegradation{HasVersionFailed: true, Deployment: "release", IsFinal: true}
	for name, c := range map[string]struct {
		degradation                  types.RequestDegradation
		deployment, rollback, labels string
		awaitsVersions, wantFailure  bool
	}{
		"deploy":                 {degradation: broken, deployment: "release", rollback: types.DefaultRollback, wantFailure: true},
		"deployment wait ID":     {degradation: broken, deployment: "release", awaitsVersions: true, wantFailure: true},
		"deployment wait APP":    {degradation: broken, awaitsVersions: true, wantFailure: true},
		"a later scale-up":       {degradation: broken, deployment: "scale", rollback: types.DefaultRollback},
		"a wait for a scale-up":  {degradation: broken, deployment: "scale", awaitsVersions: true},
		"a kill":                 {degradation: broken},
		"an older degradation":   {deployment: "release", rollback: types.DefaultRollback},
		"tolerated by the flag":  {degradation: broken, deployment: "release", rollback: "false"},
		"tolerated by the label": {degradation: broken, deployment: "release", labels: `"STADION_ROLLBACK":"false"`},
	} {
		d := &types.StatusDetail{Degradation: &c.degradation, Definition: []byte(`{"labels":{` + c.labels + `}}`)}
		w := &changeWatcher{invocation: &invocation{}, changeOptions: &changeOptions{rollback: c.rollback},
			deployment: c.deployment, awaitsVersions: c.awaitsVersions}
		w.steady = time.Second
		w.specs = map[core.PathID]*watchedSpec{"/web": {StatusDetail: d}}

		if err := w.checkRequests(); (err != nil) != c.wantFailure {
			t.Errorf("%s: checkRequests() = %v, want an error: %t", name, err, c.wantFailure)
		}
	}
}

func newRecordedWatcher(t *testing.T, output *strings.Builder, spec *watchedSpec) *changeWatcher {
	return &changeWatcher{
		invocation:    &invocation{ctx: t.Context(), command: &cobra.Command{}, log: &terminal.Stream{Writer: output}},
		changeOptions: &changeOptions{},
		deployment:    "release",
		specs:         map[core.PathID]*watchedSpec{"/web": spec},
	}
}

func TestSuccessOfSeveralPartsMentionsDegradations(t *testing.T) {
	var output strings.Builder
	spec := &watchedSpec{StatusDetail: &types.StatusDetail{Degradation: &types.RequestDegradation{Sentence: "It fails."}}}
	w := newRecordedWatcher(t, &output, nil)
	w.parts = []*watchedPart{{changeWatcher: *newRecordedWatcher(t, &output, spec)}}

	err := w.printSuccessOfParts()
	if got := output.String(); err != nil || !strings.Contains(got, "but not everything is served") || !strings.Contains(got, "It fails.") {
		t.Errorf("printSuccessOfParts() = %v and printed %q, want the degradation", err, got)
	}
}

func TestRollbackIsSuggestedOnlyWithEvidence(t *testing.T) {
	failing := types.VersionResponses{Requests: core.Requests{Sent: 9, Responses: core.Responses{Failed: 9}}}
	advised := &core.Diagnosis{Advice: []core.Advice{{Verb: core.AdviceRollback}}}
	for name, c := range map[string]struct {
		responses types.ReleaseResponses
		diagnosis *core.Diagnosis
		want      bool
	}{
		"both versions fail":    {responses: types.ReleaseResponses{Candidate: failing, Stable: failing, HasComparison: true}},
		"no comparison":         {responses: types.ReleaseResponses{Candidate: failing}},
		"the server advises it": {responses: types.ReleaseResponses{Candidate: failing}, diagnosis: advised, want: true},
		"clearly worse":         {responses: types.ReleaseResponses{Candidate: failing, IsCandidateWorse: true}, want: true},
	} {
		var output strings.Builder
		spec := &watchedSpec{StatusDetail: &types.StatusDetail{Diagnosis: c.diagnosis}, responses: &c.responses}
		newRecordedWatcher(t, &output, spec).printResponses()

		if got := output.String(); !strings.Contains(got, "warning:") || strings.Contains(got, "stadion rollback") != c.want {
			t.Errorf("%s: printed %q, want a warning, and a rollback: %t", name, got, c.want)
		}
	}
}

func TestWarningAboutUnservedRoutesNamesTheCause(t *testing.T) {
	const cause = "A gateway has no certificate for the host shop.example."
	row := types.Row{Serving: 1, Problems: []types.Problem{{Kind: types.ProblemUnserved, Message: cause}}}
	w := newRecordedWatcher(t, &strings.Builder{}, &watchedSpec{StatusDetail: &types.StatusDetail{Row: row}})

	if warnings := w.describeServingProblems(); len(warnings) != 1 || !strings.Contains(warnings[0], cause) {
		t.Errorf("describeServingProblems() = %q, want %q", warnings, cause)
	}
}

func TestRecoveryIsMentionedOnlyAfterGoodRequests(t *testing.T) {
	const unserved, recovery = "but not everything is served", "but the recovery is not confirmed yet"
	good := core.Responses{Succeeded: 28}
	for name, c := range map[string]struct {
		degradation types.RequestDegradation
		requests    core.Requests
		want        string
	}{
		"good requests":      {requests: core.Requests{Responses: good}, want: recovery},
		"no requests":        {want: unserved},
		"a failed request":   {requests: core.Requests{Responses: core.Responses{Succeeded: 27, Failed: 1}}, want: unserved},
		"rejected requests":  {requests: core.Requests{Responses: good, Rejected: 20}, want: unserved},
		"a newer problem":    {types.RequestDegradation{Since: 2}, core.Requests{Responses: good}, unserved},
		"the version's flaw": {types.RequestDegradation{HasVersionFailed: true}, core.Requests{Responses: good}, unserved},
	} {
		var output strings.Builder
		part := newRecordedWatcher(t, &output, &watchedSpec{
			StatusDetail: &types.StatusDetail{Degradation: &c.degradation},
			responses:    &types.ReleaseResponses{Candidate: types.VersionResponses{Requests: c.requests}},
			isReleased:   true,
		})
		part.since = 1
		w := newRecordedWatcher(t, &output, nil)
		w.parts = []*watchedPart{{changeWatcher: *part}}

		if err := w.printSuccessOfParts(); err != nil || !strings.Contains(output.String(), c.want) {
			t.Errorf("%s: printSuccessOfParts() = %v and printed %q, want %q", name, err, &output, c.want)
		}
	}
}
