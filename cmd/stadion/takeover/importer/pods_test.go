package importer

import (
	"testing"

	"stadion/core"
)

// withHealth returns the edit for newSource that gives the container of pod instance n a health condition.
func withHealth(n int, value, reason string) (old, edited string) {
	old = uuid(n) + `.c.1",`
	return old, old + `"conditions":[{"name":"healthy","value":"` + value + `","reason":"` + reason + `"}],`
}

func TestPodContainersKeepTheirHealth(t *testing.T) {
	for _, test := range []struct {
		value, reason string
		want          core.Health
	}{
		{"true", "health-reported-by-mesos", core.Healthy},
		{"false", "health-reported-by-mesos", core.Unhealthy},
		{"false", "health-unreported-by-mesos", core.HealthUnknown},
	} {
		st, _ := mustBuild(t, newSource(withHealth(1, test.value, test.reason)))
		i, _ := st.Instance(core.NewInstanceID("/pod", uuid(1)))
		if got := i.Tasks[0].Status.Healthy; got != test.want || i.Healthy != test.want {
			t.Errorf("%s, %s: the task has the health %v and the instance %v, want %v", test.value, test.reason, got,
				i.Healthy, test.want)
		}
	}
}

func TestUnhealthyPodInstanceIsTheSurplus(t *testing.T) {
	for n := 1; n <= 2; n++ {
		old, edited := withHealth(n, "false", "health-reported-by-mesos")
		st, _ := mustBuild(t, newSource(old, edited, `"instances":2`, `"instances":1`))
		if i, _ := st.Instance(core.NewInstanceID("/pod", uuid(n))); i.Goal == core.GoalRunning {
			t.Errorf("the unhealthy instance %d is kept instead of the other one", n)
		}
	}
}
