package minimesos

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	"github.com/mesos/mesos-go/api/v1/lib/scheduler"
)

func isEvent(kind scheduler.Event_Type) func(*scheduler.Event) bool {
	return func(ev *scheduler.Event) bool { return ev.Type == kind }
}

func (f *testFramework) reconcile(task string, agent *mesos.AgentID) {
	f.t.Helper()
	f.must(&scheduler.Call{Type: scheduler.Call_RECONCILE, Reconcile: &scheduler.Call_Reconcile{
		Tasks: []scheduler.Call_Reconcile_Task{{TaskID: mesos.TaskID{Value: task}, AgentID: agent}}}})
}

// Recording 24: losing an agent causes an immediate RESCIND, then TASK_UNREACHABLE and FAILURE after the ping timeout.
// Reconciliation works with and without an agent ID. TASK_RUNNING follows when the agent returns.
func TestAgentLostAndBack(t *testing.T) {
	c := testCluster(t, 1, func(cfg *Config) { cfg.AgentPingTimeout = 100 * time.Millisecond })
	f := newFramework(t, c, "web").subscribe()
	o := f.offers()[0]
	f.runTaskAndHoldRest("t1", o)
	c.DisconnectAgent("agent1")
	f.seek("RESCIND", isEvent(scheduler.Event_RESCIND))
	f.reconcile("t1", nil)
	f.update("t1", mesos.TASK_RUNNING)
	st := f.update("t1", mesos.TASK_UNREACHABLE)
	if st.GetReason() != mesos.REASON_AGENT_REMOVED || st.GetMessage() != "health check timed out" ||
		st.UnreachableTime == nil || st.UUID != nil {
		t.Errorf("unreachable: %s", appendJSON(nil, st))
	}
	if ev := f.seek("FAILURE", isEvent(scheduler.Event_FAILURE)); ev.Failure.AgentID.GetValue() != o.AgentID.Value ||
		ev.Failure.ExecutorID != nil {
		t.Errorf("failure: %s", appendJSON(nil, ev))
	}
	f.reconcile("t1", nil)
	f.update("t1", mesos.TASK_UNKNOWN)
	f.reconcile("never-there", &o.AgentID)
	f.update("never-there", mesos.TASK_UNREACHABLE)
	c.ReconnectAgent("agent1")
	if st := f.update("t1", mesos.TASK_RUNNING); st.GetReason() != mesos.REASON_AGENT_REREGISTERED ||
		st.GetMessage() != "Unreachable agent re-reregistered" {
		t.Errorf("back: %s", appendJSON(nil, st))
	}
	f.offers()
	f.reconcile("never-there", &o.AgentID)
	if st := f.update("never-there", mesos.TASK_GONE); st.GetMessage() != "Reconciliation: Task is unknown to the agent" {
		t.Errorf("unknown to the agent: %q", st.GetMessage())
	}
}

// Recording 25: without checkpoint the tasks are lost with the connection.
func TestAgentLostWithoutCheckpoint(t *testing.T) {
	c := testCluster(t, 1, nil)
	f := newFramework(t, c, "web")
	no := false
	f.info.Checkpoint = &no
	f.subscribe()
	f.runTask("t1", f.offers()[0])
	c.DisconnectAgent("agent1")
	if st := f.update("t1", mesos.TASK_LOST); st.GetMessage() != "Agent agent1 disconnected" ||
		st.GetReason() != mesos.REASON_AGENT_DISCONNECTED {
		t.Errorf("lost: %s", appendJSON(nil, st))
	}
}

// Recording 29: a master restart closes the stream and invalidates earlier offers. The framework keeps its ID, and
// tasks reappear as their agents reregister.
func TestMasterRestart(t *testing.T) {
	c := testCluster(t, 2, nil)
	f := newFramework(t, c, "web").subscribe()
	offers := f.offers()
	f.runTask("t1", offers[0])
	if err := c.RestartMaster(0); err != nil {
		t.Fatal(err)
	}
	if err := <-f.ended; err == nil {
		t.Error("the stream closed cleanly, want a dropped connection")
	}
	id := f.id
	f.subscribe()
	if f.id != id {
		t.Errorf("id %s became %s", id, f.id)
	}
	f.accept(offers[1:], launchOp(testTask("old", &offers[1], 1)))
	back, dropped := 0, false
	f.seek("both agents and the refusal", func(ev *scheduler.Event) bool {
		switch ev.Type {
		case scheduler.Event_OFFERS:
			back += len(ev.Offers.Offers)
		case scheduler.Event_UPDATE:
			dropped = dropped || ev.Update.Status.GetState() == mesos.TASK_DROPPED
		}
		return back == 2 && dropped
	})
	f.must(&scheduler.Call{Type: scheduler.Call_RECONCILE, Reconcile: &scheduler.Call_Reconcile{}})
	st := f.update("t1", mesos.TASK_RUNNING)
	if st.GetReason() != mesos.REASON_RECONCILIATION || st.AgentID.GetValue() != offers[0].AgentID.Value {
		t.Errorf("after the restart: %s", appendJSON(nil, st))
	}

	// "stadion exec" finds the container in this list.
	tasks, err := http.Get("http://" + c.Addr() + "/tasks?task_id=t1")
	if err != nil {
		t.Fatal(err)
	}
	defer tasks.Body.Close()
	if body, _ := io.ReadAll(tasks.Body); !strings.Contains(string(body), "container_id") {
		t.Errorf("the new master does not know the task's container: %s", body)
	}
}

// The master does not respond about agents that have not reregistered yet. See the table in "KILL of an unknown task
// and reconciliation".
func TestReconcileBeforeAgentsAreBack(t *testing.T) {
	c := testCluster(t, 1, func(cfg *Config) { cfg.AgentReregisterBackoff = time.Hour })
	f := newFramework(t, c, "web").subscribe()
	o := f.offers()[0]
	f.runTask("t1", o)
	if err := c.RestartMaster(0); err != nil {
		t.Fatal(err)
	}
	f.subscribe()
	f.reconcile("t1", nil)
	f.reconcile("t1", &o.AgentID)
	f.reconcile("t1", &mesos.AgentID{Value: "never-seen"})
	st := f.update("t1", mesos.TASK_UNKNOWN)
	if st.AgentID.GetValue() != "never-seen" {
		t.Errorf("the update is for agent %q, want never-seen", st.AgentID.GetValue())
	}
}

// Recording 30: a disconnected framework is removed after its failover_timeout, or immediately if that is 0. Its calls
// get a 403.
func TestFrameworkDisconnect(t *testing.T) {
	c := testCluster(t, 1, nil)
	f := newFramework(t, c, "web").subscribe()
	f.runTask("t1", f.offers()[0])
	f.cancel()
	deadline := time.Now().Add(patience)
	for {
		status, text := f.call(&scheduler.Call{Type: scheduler.Call_REVIVE})
		if status == http.StatusForbidden && text == "Framework is not subscribed" {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("timed out; last response = %d %s", status, text)
		}
	}
	if n := len(c.Tasks()); n != 1 {
		t.Errorf("%d tasks while away, want 1", n)
	}
	f.subscribe()
	g := newFramework(t, c, "web")
	zero := 0.0
	g.info.FailoverTimeout = &zero
	g.subscribe()
	g.cancel()
	for {
		status, _ := g.call(&scheduler.Call{Type: scheduler.Call_REVIVE})
		if status == http.StatusBadRequest {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("the framework still exists with failover_timeout 0: status %d", status)
		}
	}
}

// Tasks that terminated while the framework was disconnected are reported as soon as it resubscribes.
func TestUpdatesAfterReturn(t *testing.T) {
	c := testCluster(t, 1, func(cfg *Config) { cfg.UpdateRetry = time.Hour })
	f := newFramework(t, c, "web").subscribe()
	f.runTask("t1", f.offers()[0])
	f.cancel()
	<-f.ended
	if !c.FinishTask(f.id, "t1", mesos.TASK_FINISHED, "Command exited with status 0") {
		t.Fatal("no such task")
	}
	f.subscribe()
	f.update("t1", mesos.TASK_FINISHED)
}

func TestFaultsOnRequest(t *testing.T) {
	c := testCluster(t, 1, func(cfg *Config) { cfg.UpdateRetry = 30 * time.Millisecond })
	f := newFramework(t, c, "web").subscribe()
	c.RejectCalls(1, 503)
	if status, _ := f.call(&scheduler.Call{Type: scheduler.Call_REVIVE}); status != 503 {
		t.Errorf("status of the rejected call = %d, want 503", status)
	}
	c.DropUpdates(1)
	f.runTask("t1", f.offers()[0])
	c.AbortStreams(false)
	if err := <-f.ended; err == nil {
		t.Error("the dropped stream closed cleanly, want an error")
	}
	f.subscribe()
	f.offers()
	c.DelayUpdates(1, time.Hour)
	if !c.FinishTask(f.id, "t1", mesos.TASK_FINISHED, "") {
		t.Fatal("no such task")
	}
	f.update("t1", mesos.TASK_FINISHED) // delivered by a retry
	c.AbortStreams(true)
	if err := <-f.ended; !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("the truncated stream closed with %v, want ErrUnexpectedEOF", err)
	}
}

// Two frameworks of one role share the agents.
func TestFairShare(t *testing.T) {
	c := testCluster(t, 6, nil)
	a := newFramework(t, c, "web").subscribe()
	all := a.offers()
	b := newFramework(t, c, "web").subscribe()
	for i := range all {
		a.must(&scheduler.Call{Type: scheduler.Call_DECLINE,
			Decline: &scheduler.Call_Decline{OfferIDs: []mesos.OfferID{all[i].ID}, Filters: noFilter()}})
	}
	if n := len(b.offers()); n == 0 {
		t.Error("the second framework received no offers")
	}
}

// Recording 03: a legacy framework sees roles instead of allocations and reservations.
func TestOldFramework(t *testing.T) {
	c := testCluster(t, 1, func(cfg *Config) {
		extra, err := ParseResources("cpus(web):1;mem(web):256", "*")
		if err != nil {
			t.Fatal(err)
		}
		cfg.Agents[0].Resources = append(cfg.Agents[0].Resources, extra...)
	})
	f := newFramework(t, c)
	role := "web"
	f.info.Roles, f.info.Role, f.info.Capabilities = nil, &role, nil
	f.subscribe()
	o := f.offers()[0]
	roles := map[string]float64{}
	for i := range o.Resources {
		r := &o.Resources[i]
		if r.AllocationInfo != nil || len(r.Reservations) > 0 {
			t.Errorf("resource %s", appendJSON(nil, r))
		}
		roles[r.GetRole()] += r.GetScalar().GetValue()
	}
	if o.AllocationInfo != nil || roles["web"] != 257 || roles["*"] != 14100 {
		t.Errorf("offer %s", appendJSON(nil, &o))
	}
	task := testTask("t1", &o, 1)
	task.Resources[0].Role = &role
	f.accept([]mesos.Offer{o}, launchOp(task))
	f.update("t1", mesos.TASK_RUNNING)
	f.reconcile("nosuch", nil)
	f.update("nosuch", mesos.TASK_LOST)
	f.must(&scheduler.Call{Type: scheduler.Call_KILL, Kill: &scheduler.Call_Kill{TaskID: mesos.TaskID{Value: "t1"}}})
	f.seek("no TASK_KILLING", func(ev *scheduler.Event) bool {
		if ev.Type == scheduler.Event_UPDATE && ev.Update.Status.GetState() == mesos.TASK_KILLING {
			t.Error("TASK_KILLING without the capability")
		}
		return ev.Type == scheduler.Event_UPDATE && ev.Update.Status.GetState() == mesos.TASK_KILLED
	})
}
