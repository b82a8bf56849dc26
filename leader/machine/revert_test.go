package machine

import (
	"fmt"
	"testing"

	"stadion/core"
)

// TestRevertOfHalfARollout checks the rollback of a deployment that replaced an unfinished rollout. If a label controls
// the deployment, or it only repeats the rollout, the app returns to the last fully deployed definition. Otherwise it
// returns to the previous definition, as in Marathon.
func TestRevertOfHalfARollout(t *testing.T) {
	app := func(cmd string, instances int, labels string) string {
		return fmt.Sprintf(`{"id":"/web","cmd":%q,"instances":%d,"labels":{%s}}`, cmd, instances, labels)
	}
	const canary, failures = `"STADION_CANARY":"1"`, `"STADION_ROLLBACK":"failures=3"`
	for name, c := range map[string]struct {
		labels string
		over   func(r *rig) string // starts the deployment that replaces the rollout of "new"
		want   string              // command and instances
	}{
		"canary, scaled": {canary, func(r *rig) string {
			r.force(app("new", 5, canary))
			return r.deploymentOf("/web").ID
		}, "old 5"},
		"canary, changed again": {canary, func(r *rig) string {
			res, _ := r.force(app("newer", 4, canary))
			return res.Deployment
		}, "old 4"},
		"taken back on failures, changed again": {failures, func(r *rig) string {
			res, _ := r.force(app("newer", 4, failures))
			return res.Deployment
		}, "old 4"},
		"stopped and put again": {"", func(r *rig) string {
			d, _ := r.m.state.DeploymentOf("/web")
			r.mustRequest(CancelDeployment{ID: d.ID, Force: true})
			res, _ := r.put(app("new", 4, ""))
			return res.Deployment
		}, "old 4"},
		"changed again": {"", func(r *rig) string {
			res, _ := r.force(app("newer", 4, ""))
			return res.Deployment
		}, "new 4"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.deployRunning(app("old", 4, c.labels))
			r.put(app("new", 4, c.labels))
			deployment := c.over(r)
			if _, _, err := r.request(CancelDeployment{ID: deployment}); err != nil {
				t.Fatal(err)
			}
			s, _ := r.m.state.Spec("/web")
			if got := fmt.Sprint(*s.(*core.App).Cmd, " ", s.InstanceCount()); got != c.want {
				t.Errorf("back to %s, want %s", got, c.want)
			}
		})
	}
}
