package ui

import (
	"testing"

	"stadion/marathonapi/types"
)

func TestChangedWordsAreMarked(t *testing.T) {
	for _, c := range []struct{ value, other, want string }{
		{"run --port 81 <in --fast", "run --port 80 <in --slow", "run --port <mark>81</mark> &lt;in --<mark>fast</mark>"},
		{"a b c <", "a b c >", "a b c <mark>&lt;</mark>"},
		{"a b new words c d", "a b c d", "a b <mark>new words </mark>c d"},
		{"", "a", ""},
		{"512", "256", "512"},
		{"added\nlines", "", "added\nlines"},
	} {
		got := string(markChanges(c.value, c.other))
		if got != c.want {
			t.Errorf("markChanges(%q, %q) = %q, want %q", c.value, c.other, got, c.want)
		}
	}
}

func TestAgentIsDividedByApp(t *testing.T) {
	agent := types.Agent{Measured: &types.Amount{CPUs: 2}, Apps: []types.AgentApp{
		{ID: "/a", Used: types.Resources{CPUs: 1, Mem: 1}}, {ID: "/b", Used: types.Resources{CPUs: 9}}}}
	agent.Total.CPUs = 4
	bars := resourceBars(agent, nil)
	if bars[0].Apps[0].Span != (span{0, 25}) || bars[0].Apps[1].Span != (span{25, 75}) || bars[0].MeasuredSpan.Width != 50 {
		t.Errorf("CPU bar = %+v, want 25%% for /a, the rest for /b, and 50%% measured", bars[0])
	}
	if bars[1].Apps[0].Span != (span{}) {
		t.Errorf("bar of an unknown size = %+v, want empty spans", bars[1])
	}
}

func TestTitlesOfSpansAreEscaped(t *testing.T) {
	got := appSpans{{Span: span{0, 25}, Color: 3, Title: "<b>"}}.Rectangles()
	if want := `<rect class="app3" x="0.00%" width="25.00%" height="100%"><title>&lt;b&gt;</title></rect>`; string(got) != want {
		t.Errorf("Rectangles() = %s, want %s", got, want)
	}
}

func TestRunningStepReachesTheEndOfTheTimeline(t *testing.T) {
	var run types.Run
	run.CreatedAt = 1000
	got := stepSpan(run, types.RunStep{StartedAt: 2000}, 5000)
	if got != (span{25, 75}) {
		t.Errorf("stepSpan = %+v, want {25 75}", got)
	}
}
