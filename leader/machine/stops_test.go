package machine

import (
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/status"
	"stadion/marathonapi/status/explain"
	"stadion/offers"
)

func viewsAll(core.PathID) bool { return true }

func TestIgnoredKillIsReportedAfterTheGracePeriod(t *testing.T) {
	for name, respond := range map[string]func(*rig, core.InstanceID){
		"no response": func(*rig, core.InstanceID) {},
		"accepted deletion": func(r *rig, id core.InstanceID) {
			r.status(id, "TASK_KILLING", func(u *offers.StatusUpdate) { u.Reason = core.ReasonDeleting })
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			describe := func(canView func(core.PathID) bool) string {
				return explain.DescribeIgnoredKills(&r.m.state.View, r.now, canView)
			}
			id := r.deployRunning(`{"id":"/web","taskKillGracePeriodSeconds":300}`)[0]
			r.scale("/web", 0, core.Author{})
			respond(r, id)

			r.wait(5 * time.Minute)
			r.wantDiagnosis("The agent will kill it")
			if got := describe(viewsAll); got != "" {
				t.Errorf("during the grace period: %q, want nothing", got)
			}

			r.wait(2 * time.Minute)
			r.wantDiagnosis("its grace period has expired", "container runtime")
			if got := describe(viewsAll); !strings.Contains(got, "1 agent ("+r.get(id).Agent.Host+")") {
				t.Errorf("after the grace period: %q, want the agent", got)
			}
			if got := describe(func(core.PathID) bool { return false }); got != "" {
				t.Errorf("for another team: %q, want nothing", got)
			}

			r.status(id, "TASK_KILLED")
			if _, isPending := r.m.state.KillPendingSince(id); isPending {
				t.Error("the kill is still pending after the termination")
			}
		})
	}
}

func TestUnconfirmedStopIsNamedUntilTheTaskTerminates(t *testing.T) {
	for name, strategy := range map[string]string{
		"kept":     `{"inactiveAfterSeconds":300,"expungeAfterSeconds":600}`,
		"expunged": `{"inactiveAfterSeconds":0,"expungeAfterSeconds":0}`,
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			ids := r.deployRunning(`{"id":"/web","unreachableStrategy":` + strategy + `}`)
			host := r.get(ids[0]).Agent.Host
			tasks := r.makeUnreachable(ids)
			r.wait(time.Minute)
			r.scale("/web", 0, core.Author{})

			read := func() (ofApp, ofDeployment string) {
				reader := status.Reader{View: &r.m.state.View, Offers: r.cfg.Offers, Now: r.now, Limit: 1, CanView: viewsAll}
				detail, _ := reader.Detail("/web", "")
				d, _ := reader.Deployment(reader.Deployments().Rows[0].ID, "")
				if d.Ended == 0 {
					t.Error("the deployment has not finished")
				}
				return detail.UnconfirmedStops, d.UnconfirmedStops["/web"]
			}
			if ofApp, ofDeployment := read(); !strings.Contains(ofApp, " on "+host+".") || ofDeployment != ofApp {
				t.Errorf("unconfirmed stops = %q and %q, want the instance on %s", ofApp, ofDeployment, host)
			}

			r.report(tasks, "TASK_KILLED")
			if ofApp, ofDeployment := read(); ofApp+ofDeployment != "" {
				t.Errorf("after the termination, unconfirmed stops = %q and %q, want none", ofApp, ofDeployment)
			}
		})
	}
}

// A leader can fail between storing a launch and sending it. The launch has a kill record, but its agent is not unreachable.
func TestUndeliveredLaunchOnWorkingAgentIsNoUnconfirmedStop(t *testing.T) {
	for _, c := range []struct {
		state, message, relaunchedOn string
		isReported                   bool
	}{
		{"TASK_GONE", "", "a", false},
		{"TASK_GONE", "", "b", false},
		{"TASK_LOST", "Reconciliation: Task is unknown to the agent", "b", false},
		{"TASK_UNKNOWN", "Reconciliation: Task is unknown", "a", false},
		{"TASK_UNKNOWN", "Reconciliation: Task is unknown", "b", true},
	} {
		r := newRig(t)
		r.put(`{"id":"/web"}`)
		r.offer("a")
		r.crash()
		r.m.confirmMaster(r.m.connections[0])
		r.status(r.ids("/web")[0], c.state, reason("RECONCILIATION"), func(u *offers.StatusUpdate) { u.UUID, u.Message = nil, c.message })

		r.offer(c.relaunchedOn)
		r.status(r.ids("/web")[0], "TASK_RUNNING")
		r.crash()
		got := explain.DescribeUnconfirmedStops(&r.m.state.View, "/web", r.now)
		if (got != "") != c.isReported || r.m.state.KillRecordCount() != 1 {
			t.Errorf("%+v: unconfirmed stops = %q with %d kill records", c, got, r.m.state.KillRecordCount())
		}
	}
}
