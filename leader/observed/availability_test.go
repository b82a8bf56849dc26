package observed

import (
	"testing"

	"stadion/core"
	"stadion/core/state"
)

func TestUnreadyContainerHasItsGracePeriod(t *testing.T) {
	st := state.New()
	st.PutSpec(&core.App{ID: "/web", Version: 1, HealthChecks: []core.HealthCheck{{Protocol: "HTTP", GracePeriodSeconds: 10}}})
	for _, tc := range []struct {
		engine       core.Engine
		wasAvailable bool
		now          core.Timestamp
		want         bool
	}{
		{"kubernetes", false, 10999, false},
		{"kubernetes", false, 11000, true},
		{"kubernetes", true, 2000, true},
		{core.Mesos, false, 2000, true},
	} {
		i := &core.Instance{Spec: "/web", Version: 1, Condition: core.Running, ActiveSince: 1000, Healthy: core.Unhealthy,
			WasAvailable: tc.wasAvailable, Agent: &core.AgentInfo{Engine: tc.engine}, Tasks: []core.Task{{Condition: core.Running}}}
		got := HasFailedCheck(&st.View, i, tc.now)
		if got != tc.want {
			t.Errorf("%+v: HasFailedCheck() = %t", tc, got)
		}
	}
}
