package usage

import (
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

// launch is an instance of an app with checks whose results the test sets.
type launch struct {
	*rig
	t        *testing.T
	instance *core.Instance
}

func newLaunch(t *testing.T, app core.App, age time.Duration) *launch {
	l := &launch{rig: newRig(), t: t}
	l.used = &types.Amount{CPUs: 1}
	l.instance = l.addApp("/web", 1, nil)[0].Clone()
	l.instance.ActiveSince = l.now.Add(-age)
	app.ID = "/web"
	l.state.PutSpec(&app)
	l.state.PutInstance(l.instance)
	return l
}

func (l *launch) setHealth(results ...state.HealthResult) {
	l.state.PutHealth(l.instance.ID, &state.HealthResults{Results: results})
}

// checkRounds runs one round for each value, and compares IsStarting with that value.
func (l *launch) checkRounds(situation string, want ...bool) {
	l.t.Helper()
	for n, isStarting := range want {
		l.now = l.now.Add(sampleWindow)
		l.collect(l.t.Context(), core.Mesos)
		if got := l.IsStarting(l.instance); got != isStarting {
			l.t.Fatalf("%s, round %d: IsStarting() = %t, want %t", situation, n+1, got, isStarting)
		}
	}
}

func TestStartWithHealthChecks(t *testing.T) {
	l := newLaunch(t, core.App{HealthChecks: make([]core.HealthCheck, 2)}, 0)
	l.checkRounds("no results", true)
	failed := state.HealthResult{Reported: true, LastFailure: l.now}
	l.setHealth(state.HealthResult{Alive: true, FirstSuccess: l.now}, failed)
	l.checkRounds("one check has never passed", true, true)

	overloaded := state.HealthResult{Reported: true, FirstSuccess: l.now + 1000, LastFailure: l.now + 2000}
	l.setHealth(overloaded, overloaded)
	l.instance.WasAvailable = true
	l.checkRounds("healthy only between two rounds", true, false, false)

	l.instance = l.instance.Clone()
	l.instance.Incarnation++
	l.instance.WasAvailable = false
	l.state.PutInstance(l.instance)
	l.state.PutHealth(l.instance.ID, nil)
	l.checkRounds("relaunched", true, true)
}

// A new leader knows from the stored instance whether an unhealthy instance was healthy before.
func TestStartAfterFailover(t *testing.T) {
	l := newLaunch(t, core.App{HealthChecks: make([]core.HealthCheck, 1)}, time.Minute)
	l.setHealth(state.HealthResult{Reported: true, GraceCause: "connection refused"})
	l.checkRounds("within the grace period", true, true)
	l.setHealth(state.HealthResult{Reported: true, LastFailure: l.now})
	l.checkRounds("after the grace period", true, true)
	l.instance.WasAvailable = true
	l.checkRounds("available in an earlier term", true, false)
}

func TestStartWithReadinessCheck(t *testing.T) {
	l := newLaunch(t, core.App{ReadinessChecks: make([]core.ReadinessCheck, 1)}, 0)
	l.checkRounds("no result", true, true)
	l.state.SetReadiness(state.Readiness{Instance: l.instance.ID})
	l.checkRounds("not ready", true, true)
	l.instance.IsReady = true
	l.checkRounds("ready", true, false)
}

func TestStartWithoutChecks(t *testing.T) {
	newLaunch(t, core.App{}, 0).checkRounds("running", false)
	newLaunch(t, core.App{}, -time.Second).checkRounds("the window begins before the task runs", true, false)
}
