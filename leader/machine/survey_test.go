package machine

import (
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/offers"
)

const (
	fileVolume  = `{"containerPath":"app.conf","content":"x","mode":"RO"}`
	appWithFile = `{"id":"/web","container":{"type":"MESOS","volumes":[` + fileVolume + `]}}`
)

func surveyedAgent(host string, features core.AgentFeatures) core.SurveyedAgent {
	info := &core.AgentInfo{ID: "S-" + host, Host: host}
	return core.SurveyedAgent{AgentInfo: info, IsConnected: true, HasFlags: true, Features: features}
}

func (r *rig) survey(agents ...core.SurveyedAgent) *Batch {
	return r.do(EngineEvent{Event: offers.Surveyed{IsKnown: true, Agents: agents}})
}

// A task with files launches only on an agent that is known to mount them, and other apps of the same size never wait.
func TestFilesWaitForIsolator(t *testing.T) {
	r := newRig(t)
	r.put(appWithFile)
	r.put(`{"id":"/without-files"}`)
	r.wantLaunches(1)
	r.wantDiagnosis("have not been listed yet")

	hidden := surveyedAgent("b", 0)
	hidden.HasFlags, hidden.FlagsError = false, "forbidden"
	r.survey(hidden)
	r.wantLaunches(0)
	r.wantDiagnosis("the flags of agent b cannot be read: forbidden")

	r.survey(surveyedAgent("a", core.FeatureSecretVolumes), surveyedAgent("b", 0))
	r.wantLaunches(0)
	r.wait(2 * time.Second)
	r.wantDiagnosis("{b is missing the isolator volume/secret}")

	r.survey(surveyedAgent("b", core.FeatureSecretVolumes))
	r.crash()
	r.wantLaunches(0)

	r.survey(surveyedAgent("b", core.FeatureSecretVolumes))
	r.do(EngineEvent{Event: offers.Surveyed{Error: "timeout"}})
	r.wantLaunches(1)

	r.survey(surveyedAgent("b", 0))
	r.wantNote("/web", "may be running without its files")
}

func TestNewAgentRequestsSurvey(t *testing.T) {
	r := newRig(t)
	for host, want := range map[string]bool{"a": false, "b": true} {
		r.survey(surveyedAgent("a", 0))
		r.offer(host)
		if got := r.m.state.Connection(core.Mesos).HasUnsurveyedAgent; got != want {
			t.Errorf("HasUnsurveyedAgent = %t after an offer from %s, want %t", got, host, want)
		}
	}
}

// A database is not stopped for a version whose files its agent cannot mount.
func TestDatabaseKeepsRunningWithoutIsolator(t *testing.T) {
	r := newRig(t)
	id := r.resident(db)
	r.survey(surveyedAgent("a", 0), surveyedAgent("b", core.FeatureSecretVolumes))
	r.put(strings.Replace(db, `"volumes":[`, `"volumes":[`+fileVolume+",", 1))
	r.wait(time.Minute)
	if e := r.explain("/db"); r.get(id).IsTerminating() || e.WaitingFor != "isolator" {
		t.Fatalf("/db waits for %s (%s), want it to keep running and wait for the isolator", e.WaitingFor, e.Text)
	}

	r.survey(surveyedAgent("a", core.FeatureSecretVolumes))
	if !r.get(id).IsTerminating() {
		t.Error("the restart has not begun although the agent has the isolator")
	}
}

func TestDiagnosisNamesOutage(t *testing.T) {
	for want, outage := range map[string]core.Outage{
		"is drained":        {State: core.OutageDrained},
		"is draining":       {State: core.OutageDraining},
		"is deactivated":    {State: core.OutageDeactivated},
		"is in maintenance": {Window: &core.MaintenanceWindow{}},
	} {
		r := newRig(t)
		closed := surveyedAgent("a", 0)
		closed.Outage = outage
		r.status(r.resident(db), "TASK_KILLED")
		r.survey(closed, surveyedAgent("b", 0))
		r.put(`{"id":"/web","constraints":[["hostname","IS","a"]]}`)
		r.wantLaunches(0)
		r.wait(time.Minute)

		r.wantDiagnosis("Agent a "+want, "[Show a]")
		if d := r.explain("/db").Diagnosis; !strings.Contains(d.Sentence, want) || d.FindAdvice(core.AdviceWipe) != nil {
			t.Errorf("diagnosis of /db = %+v, want %q and no advice to wipe", d, want)
		}
	}
}

func TestFailureNamesMissingFlags(t *testing.T) {
	r := newRig(t)
	r.survey(surveyedAgent("b", core.FeatureDockerContainerizer))
	r.put(`{"id":"/web","container":{"type":"DOCKER","docker":{"image":"nginx"}}}`)
	r.wantLaunches(1)
	r.status(r.ids("/web")[0], "TASK_FAILED", message("Container terminated"))
	r.wantNote("/web", "--network_cni_config_dir")
}

// After a recovery onto a new Mesos, an app without health checks is not reported as running.
func TestStatusIsUnknownOnWrongCluster(t *testing.T) {
	r := newRig(t)
	r.deployRunning(`{"id":"/web"}`)
	r.do(EngineEvent{Event: offers.Subscribed{FrameworkID: "fw", MasterURL: "http://new"}})
	r.wait(10 * time.Second)
	if got := r.explain("/web").Status; got != core.StatusUnknown {
		t.Errorf("status = %s, want %s", got, core.StatusUnknown)
	}
	r.wantDiagnosis("Safe mode is active")
}

func TestStartingPodNamesMissingFlags(t *testing.T) {
	r := newRig(t)
	r.survey(surveyedAgent("a", core.FeatureMesosContainerizer))
	r.change(core.Change{Put: []core.RunSpec{testPod(t, twoContainers)}})
	r.offer("a")
	r.wantNote("/pod", "--authenticate_http_executors")
}
