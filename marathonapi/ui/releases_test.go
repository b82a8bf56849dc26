package ui

import (
	"fmt"
	"strings"
	"testing"

	"stadion/core"
	"stadion/marathonapi/types"
)

func TestChangesFitIntoARow(t *testing.T) {
	for _, c := range []struct {
		fields []types.Field
		want   string
	}{
		{[]types.Field{{Name: "image", From: "registry:5000/web:2.41", To: "registry:5000/web:2.42"}}, "[{image 2.41 2.42 false}]"},
		{[]types.Field{{Name: "image", From: "web:2", To: "api:2"}}, "[{image web:2 api:2 false}]"},
		{[]types.Field{{Name: "mem", From: "256 MiB", To: "512 MiB"}, {Name: "disk", From: "512 MiB", To: "1 GiB"}},
			"[{mem 256 512 MiB false} {disk 512 MiB 1 GiB false}]"},
		{[]types.Field{{Name: "env.KEY", From: "(hidden)", To: "(hidden)"}, {Name: "cmd", From: "a", To: strings.Repeat("b", 21)}},
			"[{env.KEY   false} {cmd   false}]"},
		{[]types.Field{{Name: "a", To: "1"}, {Name: "b", To: "1"}, {Name: "c", To: "1"}, {Name: "d", To: "1"}},
			"[{a  1 false} {b  1 false} {c   false} {and more   true}]"},
	} {
		if got := fmt.Sprint(summarizeFields(c.fields)); got != c.want {
			t.Errorf("summarizeFields(%v) = %s, want %s", c.fields, got, c.want)
		}
	}
}

func TestStagesShowWhereAReleaseWaits(t *testing.T) {
	steps := []types.ReleaseStep{
		{Name: types.StepStart, Done: 2, Total: 3}, {Name: types.StepPassChecks, Done: 1, Total: 3},
		{Name: types.StepStopOld, Done: 2, Total: 3},
	}
	for _, c := range []struct {
		isResident bool
		tone       core.Tone
		want       string
	}{
		{false, core.ToneProgress, "Start 0 move, Pass checks 1 move current, Stop old 0 move, "},
		{true, core.ToneBroken, "Stop old 0 move, Start 0 move, Pass checks 1 bad current, "},
	} {
		a := &appPage{}
		a.Resident, a.Tally = c.isResident, core.Tally{Serving: 1, Failing: 1}

		got := ""
		for _, s := range newStages(a, steps, c.tone) {
			got += fmt.Sprintf("%s %d %s%s, ", s.Name, s.active, s.class, map[bool]string{true: " current"}[s.IsCurrent])
		}
		if got != c.want {
			t.Errorf("the stages are %q, want %q", got, c.want)
		}
	}
}

func TestRunningReleaseExplainsChecksOnlyIfTheyAreAProblem(t *testing.T) {
	for _, c := range []struct {
		reason     string
		hasProblem bool
		want       string
	}{
		{"health", false, "|"},
		{"readiness", false, "|"},
		{"health", true, "Cause.|Outlook."},
		{"readiness", true, "Cause.|Outlook."},
		{"kill", false, "|Cause. Outlook."},
	} {
		var r releaseBody
		d := core.Diagnosis{Sentence: "Cause.", Outlook: "Outlook.", Reason: c.reason, HasProblem: c.hasProblem}
		r.takeDiagnosis(&diagnosisPanel{Diagnosis: &d})
		if got := r.Headline + "|" + r.Consequence; got != c.want {
			t.Errorf("%+v: the release shows %q", c, got)
		}
	}
}

func TestStepThatCannotStartWaits(t *testing.T) {
	element := types.RunElement{RunSummary: types.RunSummary{State: core.StateWaiting}, WaitsFor: "no agent has 64 CPUs"}
	step := types.RunStep{State: core.StateRunning, Total: 1, Elements: []types.RunElement{element}}
	if state, remark := stepState(step), stepRemark(step); state != core.StateWaiting || remark != element.WaitsFor {
		t.Errorf("the step is %s with the remark %q, want the reason for which it waits", state, remark)
	}
}
