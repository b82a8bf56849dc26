package handlers

import (
	"fmt"
	"testing"
)

// A rollback that adds or removes the daemon label restores the count of the earlier version.
func TestRollbackAcrossDaemonLabel(t *testing.T) {
	for name, c := range map[string]struct {
		wasDaemon bool
		before    int
		isDaemon  bool
		current   int
		want      string
	}{
		"to a daemon":                  {wasDaemon: true, before: 1, current: 4, want: "1"},
		"to a daemon that was off":     {wasDaemon: true, before: 0, current: 4, want: "1"},
		"to a daemon while suspended":  {wasDaemon: true, before: 1, current: 0, want: "0"},
		"from a daemon":                {before: 6, isDaemon: true, current: 1, want: "6"},
		"from a daemon that is off":    {before: 6, isDaemon: true, current: 0, want: "0"},
		"to an app that was suspended": {before: 0, isDaemon: true, current: 1, want: "1"},
		"between ordinary versions":    {before: 6, current: 2, want: "2"},
	} {
		t.Run(name, func(t *testing.T) {
			const app = `{"id":"/web","cmd":%q,"instances":%d,"labels":{"STADION_DAEMON":"%t"}}`
			r := uiRig(t)
			r.deployApps(fmt.Sprintf(app, "old", c.before, c.wasDaemon))
			r.deployApps(fmt.Sprintf(app, "new", c.current, c.isDaemon))
			r.apply(200, rollBackWeb)
			r.must(200, "GET", "/v2/apps/web", "").expectField(t, "app.cmd", "old").expectField(t, "app.instances", c.want)
		})
	}
}

// A request for one instance less must not turn a daemon off on all agents.
func TestScalingDaemonDownByDifferenceIsRejected(t *testing.T) {
	r := uiRig(t)
	r.deployApps(`{"id":"/ops/shipper","cmd":"ship","labels":{"STADION_DAEMON":"true"}}`)
	for _, value := range []string{"-1", " -3"} {
		body := fmt.Sprintf(`{"verb":"scale","ids":["/ops/shipper"],"value":%q}`, value)
		r.wantRejected("scale by "+value, r.do("POST", "/v2/changes?force=true", body), "/ops/shipper is a daemon")
	}
	r.apply(200, `{"verb":"scale","ids":["/ops"],"value":"-1"}`)
	r.must(200, "GET", "/v2/apps/ops/shipper", "").expectField(t, "app.instances", "1")
	r.apply(200, `{"verb":"scale","ids":["/ops/shipper"],"value":"0"}`)
	r.must(200, "GET", "/v2/apps/ops/shipper", "").expectField(t, "app.instances", "0")
}
