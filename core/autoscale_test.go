package core

import (
	"reflect"
	"strings"
	"testing"
)

// The label holds a range and targets.
func TestParseAutoscalePolicy(t *testing.T) {
	const valid = " 2-20  cpu=70% mem=150% query:back_log=0.5 "
	want := AutoscalePolicy{Min: 2, Max: 20, Targets: []AutoscaleTarget{{"cpu", 70}, {"mem", 150}, {"query:back_log", 0.5}}}
	if got, err := ParseAutoscalePolicy(valid); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("ParseAutoscalePolicy(%q) = %v, %v, want %v", valid, got, err, want)
	}
	for wantError, labels := range map[string][]string{
		"must be a range":     {"", "true", "2-20", "cpu=70%", "2 cpu=70%", "-1-2 cpu=70%", "1-99999999999999999999 cpu=70%"},
		"minimum of at least": {"0-2 cpu=70%", "3-2 cpu=70%"},
		"invalid target": {"1-2 cpu=70", "1-2 cpu=0%", "1-2 cpu=-5%", "1-2 disk=5%", "1-2 query:=1", "1-2 query:a=1%",
			"1-2 query:a=NaN", "1-2 query:a=1e9", "1-2 query:a=0", `1-2 query:a"}=1`, "1-2 cpu=70%,mem=70%"},
		"several targets": {"1-2 cpu=70% cpu=80%"},
		"at most 8":       {"1-2" + strings.Repeat(" cpu=1%", 9)},
	} {
		for _, label := range labels {
			if _, err := ParseAutoscalePolicy(label); err == nil || !strings.Contains(err.Error(), wantError) {
				t.Errorf("ParseAutoscalePolicy(%q) = %v, want an error with %q", label, err, wantError)
			}
		}
	}
}

func TestAutoscaleDryRun(t *testing.T) {
	for _, c := range []struct {
		labels map[string]string
		want   bool
	}{
		{map[string]string{LabelAutoscale: "1-3 cpu=50%"}, false},
		{map[string]string{LabelAutoscale: "1-3 cpu=50% dry-run"}, true},
	} {
		app := &App{Labels: c.labels}
		if _, hasPolicy := AutoscalePolicyOf(app); !hasPolicy || IsAutoscaleDryRun(app) != c.want {
			t.Errorf("labels %v: policy = %v, dry run = %v; want a policy and %v", c.labels, hasPolicy,
				IsAutoscaleDryRun(app), c.want)
		}
	}
}
