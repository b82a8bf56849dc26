package translate

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"stadion/offers"
	"stadion/offers/kubernetes/spectest"
)

// TestKillDelayLabel checks T-02: the label sets the preStop sleep, which extends the grace period.
func TestKillDelayLabel(t *testing.T) {
	for labels, want := range map[string]int64{
		``:                                  3,
		`"STADION_SERVICE":"none"`:          0,
		`"STADION_KILL_DELAY_SECONDS":"0"`:  0,
		`"STADION_KILL_DELAY_SECONDS":"20"`: 20,
		`"STADION_KILL_DELAY_SECONDS":"20","STADION_SERVICE":"none"`: 20,
	} {
		c := testConfig()
		spec := spectest.Parse(t, []byte(`{"cmd":"true","networks":[{"mode":"host"}],"portDefinitions":[{"port":10000,`+
			`"protocol":"tcp"}],"labels":{`+labels+`}}`))
		tasks := []offers.TaskInfo{*launch(t, c, spec).Launch}
		tr := translation{Options: c, pod: &corev1.Pod{Spec: corev1.PodSpec{Containers: make([]corev1.Container, 1)}}}
		tr.setTermination(spec, tasks)
		got := int64(0)
		if lifecycle := tr.pod.Spec.Containers[0].Lifecycle; lifecycle != nil {
			got = lifecycle.PreStop.Sleep.Seconds
		}
		grace, wantGrace := *tr.pod.Spec.TerminationGracePeriodSeconds, want+int64(defaultGrace.Seconds())
		if got != want || grace != wantGrace {
			t.Errorf("labels {%s}: sleep = %d s and grace period = %d s, want %d s and %d s", labels, got, grace, want,
				wantGrace)
		}
	}
}
