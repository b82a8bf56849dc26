package minimesos

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	"github.com/mesos/mesos-go/api/v1/lib/scheduler"

	processes "stadion/offers/minimesos/agent"
)

func processCluster(t *testing.T) *Cluster {
	return testCluster(t, 1, func(cfg *Config) { cfg.Simulated = nil })
}

func shellTask(id string, o *mesos.Offer, command string) mesos.TaskInfo {
	task := testTask(id, o, 0.1)
	task.Command.Value = &command
	return task
}

// processClusterIn starts a cluster in a work directory that an earlier cluster may have used.
func processClusterIn(t *testing.T, dir string) *Cluster {
	t.Helper()
	return testCluster(t, 1, func(cfg *Config) {
		cfg.Simulated, cfg.WorkDir, cfg.Helper = nil, dir, []string{os.Args[0], shimCommand}
	})
}

// TestProcesses runs real processes and checks output, exit codes, kills and the lingering executor.
func TestProcesses(t *testing.T) {
	c := processCluster(t)
	f := newFramework(t, c, "web").subscribe()
	o := f.offers()[0]
	f.accept([]mesos.Offer{o}, launchOp(shellTask("hello", &o, "echo hello"), shellTask("bad", &o, "exit 3"),
		shellTask("long", &o, "sleep 1000")))
	states := map[string]*mesos.TaskStatus{}
	f.seek("all three", func(ev *scheduler.Event) bool {
		if ev.Type == scheduler.Event_UPDATE {
			states[ev.Update.Status.TaskID.Value] = &ev.Update.Status
		}
		return states["hello"].GetState() == mesos.TASK_FINISHED && states["bad"].GetState() == mesos.TASK_FAILED &&
			states["long"].GetState() == mesos.TASK_RUNNING
	})
	if m := states["bad"].GetMessage(); m != "Command exited with status 3" {
		t.Errorf("bad: %q", m)
	}
	out, err := filepath.Glob(filepath.Join(c.cfg.WorkDir,
		"agents/agent1/slaves/*/frameworks/*/executors/hello/runs/*/stdout"))
	if err != nil || len(out) == 0 {
		t.Fatalf("no sandbox: %v", err)
	}
	if text, err := os.ReadFile(out[0]); err != nil || !strings.Contains(string(text), "hello\n") {
		t.Errorf("stdout %q %v", text, err)
	}
	views := c.Tasks()
	if len(views) != 1 || views[0].ID != "long" || views[0].PID == 0 {
		t.Fatalf("tasks of the agent %+v", views)
	}
	f.must(&scheduler.Call{Type: scheduler.Call_KILL, Kill: &scheduler.Call_Kill{TaskID: mesos.TaskID{Value: "long"}}})
	f.update("long", mesos.TASK_KILLING)
	f.update("long", mesos.TASK_KILLED)
	again := f.offers()[0]
	f.accept([]mesos.Offer{again}, launchOp(shellTask("long", &again, "true")))
	if st := f.update("long", mesos.TASK_DROPPED); st.GetMessage() != "Cannot reuse an already existing executor for a command task" {
		t.Errorf("id of a lingering executor: %q", st.GetMessage())
	}
}

// Closing with killTasks leaves no process behind.
func TestCloseKills(t *testing.T) {
	c := processCluster(t)
	f := newFramework(t, c, "web").subscribe()
	o := f.offers()[0]
	f.accept([]mesos.Offer{o}, launchOp(shellTask("long", &o, "sleep 1000")))
	f.update("long", mesos.TASK_RUNNING)
	pid := c.Tasks()[0].PID
	if err := c.Close(true); err != nil {
		t.Fatal(err)
	}
	deadline := time.Now().Add(patience)
	for syscall.Kill(pid, 0) == nil {
		if time.Now().After(deadline) {
			t.Fatalf("process %d is still running", pid)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

const shimCommand = "minimesos-test-shim"

// TestMain lets the test binary be the task shim.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == shimCommand {
		os.Exit(processes.ShimMain(os.Args[2:]))
	}
	os.Exit(m.Run())
}

// A cluster restarted in the same WorkDir recovers its agents, running tasks, reservations and unacknowledged updates.
func TestClusterRestartOnWorkDir(t *testing.T) {
	dir := t.TempDir()
	c := processClusterIn(t, dir)
	f := newFramework(t, c, "web")
	f.autoAck = false
	f.subscribe()
	o := f.offers()[0]
	reserved := reserveOp("web", scalar("mem", 100))
	f.accept([]mesos.Offer{o}, reserved, launchOp(shellTask("long", &o, "sleep 1000"), shellTask("short", &o, "true")))
	finished := func() bool {
		for _, v := range c.Tasks() {
			if v.ID == "short" {
				return v.State == mesos.TASK_FINISHED
			}
		}
		return false
	}
	f.seekFile(finished)
	f.acknowledge(f.update("long", mesos.TASK_STARTING))
	f.acknowledge(f.update("long", mesos.TASK_RUNNING))
	if err := c.Close(false); err != nil {
		t.Fatal(err)
	}
	c = processClusterIn(t, dir)
	f.c, f.autoAck = c, true
	f.subscribe()
	var back mesos.Offer
	ended := false
	f.seek("the open update and an offer", func(ev *scheduler.Event) bool {
		if ev.Type == scheduler.Event_OFFERS {
			back = ev.Offers.Offers[0]
		}
		ended = ended || ev.Type == scheduler.Event_UPDATE && ev.Update.Status.TaskID.Value == "short" &&
			ev.Update.Status.GetState() == mesos.TASK_FINISHED
		return ended && back.Hostname != ""
	})
	if back.AgentID.Value != o.AgentID.Value {
		t.Errorf("agent %s became %s", o.AgentID.Value, back.AgentID.Value)
	}
	if cpus := c.kinds.fromProto(back.Resources).scalar("cpus"); cpus != 3900 {
		t.Errorf("offered %d thousandths of a cpu, want 3900", cpus)
	}
	found := false
	for i := range back.Resources {
		found = found || len(back.Resources[i].Reservations) > 0 && back.Resources[i].Scalar.GetValue() == 100
	}
	if !found {
		t.Errorf("the reservation is gone: %s", appendJSON(nil, &back))
	}
	f.must(&scheduler.Call{Type: scheduler.Call_KILL, Kill: &scheduler.Call_Kill{TaskID: mesos.TaskID{Value: "long"}}})
	f.update("long", mesos.TASK_KILLED)
}

// An agent that is killed between TASK_STARTING and TASK_RUNNING sends TASK_RUNNING after it restarts. That window is
// long when an image is being started.
func TestRunningIsReportedAfterRestart(t *testing.T) {
	dir := t.TempDir()
	c := processClusterIn(t, dir)
	f := newFramework(t, c, "web").subscribe()
	o := f.offers()[0]
	var tasks []mesos.TaskInfo
	for i := range 10 {
		tasks = append(tasks, shellTask(strconv.Itoa(i), &o, "sleep 1000"))
	}
	f.accept([]mesos.Offer{o}, launchOp(tasks...))
	allRun := func() {
		t.Helper()
		running := map[string]bool{}
		f.seek("TASK_RUNNING of all", func(ev *scheduler.Event) bool {
			if ev.Type == scheduler.Event_UPDATE && ev.Update.Status.GetState() == mesos.TASK_RUNNING {
				running[ev.Update.Status.TaskID.Value] = true
			}
			return len(running) == len(tasks)
		})
	}
	allRun()
	if err := c.Close(false); err != nil {
		t.Fatal(err)
	}
	states, err := filepath.Glob(filepath.Join(dir, "agents/*/meta/tasks/*/state.json"))
	if err != nil || len(states) != len(tasks) {
		t.Fatalf("checkpoints %v, %v", states, err)
	}
	for _, path := range states {
		text, err := json.Marshal(map[string]any{"state": mesos.TASK_STARTING})
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	f.c = processClusterIn(t, dir)
	f.subscribe()
	allRun()
}

// After a simulated cluster is killed, a new cluster in the same WorkDir has the same agents and reservations. The
// tasks are lost.
func TestSimulatedClusterRestartOnWorkDir(t *testing.T) {
	killed, next := t.TempDir(), t.TempDir()
	f := newFramework(t, testCluster(t, 2, func(cfg *Config) { cfg.WorkDir = killed }), "web").subscribe()
	o := f.offers()[0]
	f.accept([]mesos.Offer{o}, reserveOp("web", scalar("mem", 100)), launchOp(shellTask("lost", &o, "true")))
	f.update("lost", mesos.TASK_RUNNING)
	for deadline := time.Now().Add(patience); ; time.Sleep(5 * time.Millisecond) { // a killed process writes no more
		data, err := os.ReadFile(filepath.Join(killed, "registry.json"))
		if strings.Contains(string(data), `"reservations"`) {
			if err := os.WriteFile(filepath.Join(next, "registry.json"), data, 0o644); err != nil {
				t.Fatal(err)
			}
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("no reservation in the registry: %s %v", data, err)
		}
	}
	f.c = testCluster(t, 2, func(cfg *Config) { cfg.WorkDir = next })
	f.subscribe()
	f.seek("the reservation of the same agent", func(ev *scheduler.Event) bool {
		if ev.Type != scheduler.Event_OFFERS {
			return false
		}
		found := false
		for _, back := range ev.Offers.Offers {
			reserved := strings.Contains(string(appendJSON(nil, &back)), `"reservations"`)
			found = found || reserved && back.AgentID.Value == o.AgentID.Value
		}
		return found
	})
	f.must(&scheduler.Call{Type: scheduler.Call_RECONCILE, Reconcile: &scheduler.Call_Reconcile{
		Tasks: []scheduler.Call_Reconcile_Task{{TaskID: mesos.TaskID{Value: "lost"}, AgentID: &o.AgentID}}}})
	f.update("lost", mesos.TASK_GONE)
}

// If the process dies after marking an agent as gone but before killing its tasks, the next agent gets a new ID and
// kills them. Mesos likewise shuts down an agent that is marked as gone.
func TestGoneAgentLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	c := processClusterIn(t, dir)
	f := newFramework(t, c, "web").subscribe()
	o := f.offers()[0]
	f.accept([]mesos.Offer{o}, launchOp(shellTask("long", &o, "sleep 1000")))
	f.update("long", mesos.TASK_RUNNING)
	pid := c.Tasks()[0].PID
	if err := c.Close(false); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "registry.json")
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var reg registryFile
	if err := json.Unmarshal(data, &reg); err != nil {
		t.Fatal(err)
	}
	reg.Gone = map[string]time.Time{o.AgentID.Value: time.Now()}
	if data, err = json.Marshal(reg); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, data, 0o644); err != nil {
		t.Fatal(err)
	}
	c = processClusterIn(t, dir)
	f.c = c
	f.subscribe()
	if next := f.offers()[0]; next.AgentID.Value == o.AgentID.Value {
		t.Errorf("agent %s is back", o.AgentID.Value)
	}
	for deadline := time.Now().Add(patience); syscall.Kill(pid, 0) == nil; time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("process %d is still running", pid)
		}
	}
	if left := c.Tasks(); len(left) != 0 {
		t.Errorf("tasks left: %v", left)
	}
}

// Recording 13: the command executor uses the task's kill policy and ignores the one in the KILL call.
func TestKillPolicyOfTheCallIsIgnored(t *testing.T) {
	c := processCluster(t)
	f := newFramework(t, c, "web").subscribe()
	o := f.offers()[0]
	task := shellTask("deaf", &o, "trap '' TERM; echo ready; while true; do sleep 0.05; done")
	task.KillPolicy = &mesos.KillPolicy{GracePeriod: &mesos.DurationInfo{Nanoseconds: int64(300 * time.Millisecond)}}
	f.accept([]mesos.Offer{o}, launchOp(task))
	f.update("deaf", mesos.TASK_RUNNING)
	f.seekFile(func() bool {
		_, text, _ := get(t, c, "/files/read?offset=0&path=/frameworks/"+f.id+"/executors/deaf/runs/latest/stdout")
		return strings.Contains(text, "ready")
	})
	begin := time.Now()
	f.must(&scheduler.Call{Type: scheduler.Call_KILL, Kill: &scheduler.Call_Kill{TaskID: task.TaskID,
		KillPolicy: &mesos.KillPolicy{GracePeriod: &mesos.DurationInfo{Nanoseconds: int64(time.Hour)}}}})
	st := f.update("deaf", mesos.TASK_KILLED)
	if took := time.Since(begin); st.GetMessage() != "Command terminated with signal Killed" ||
		took < 300*time.Millisecond {
		t.Errorf("%q after %s", st.GetMessage(), took)
	}
}

// 33-operator-endpoints: an agent's v1 API serves sandbox files.
func TestAgentOperatorAPI(t *testing.T) {
	c := processCluster(t)
	f := newFramework(t, c, "web").subscribe()
	o := f.offers()[0]
	f.accept([]mesos.Offer{o}, launchOp(shellTask("hello", &o, "echo hello; sleep 1000")))
	f.update("hello", mesos.TASK_RUNNING)
	box := "/frameworks/" + f.id + "/executors/hello/runs/latest"
	hostPath := filepath.Join(c.nodes[0].runner.sandbox(f.id, "hello"), "stdout")
	f.seekFile(func() bool {
		text, err := os.ReadFile(hostPath)
		return err == nil && string(text) == "hello\n"
	})
	agentURL := "http://127.0.0.1:" + strconv.Itoa(int(c.nodes[0].port))
	if c.nodes[0].cfg.IP != "" {
		agentURL = "http://" + net.JoinHostPort(c.nodes[0].cfg.IP, strconv.Itoa(int(c.nodes[0].port)))
	}
	for _, x := range []struct {
		call   string
		status int
		want   string
	}{
		{`{"type":"GET_HEALTH"}`, 200, `{"type":"GET_HEALTH","get_health":{"healthy":true}}`},
		{`{"type":"READ_FILE","read_file":{"path":"` + box + `/stdout","offset":1}}`, 200,
			`{"type":"READ_FILE","read_file":{"size":6,"data":"ZWxsbwo="}}`},
		{`{"type":"READ_FILE","read_file":{"path":"` + box + `/stdout","offset":9}}`, 200,
			`{"type":"READ_FILE","read_file":{"size":6,"data":""}}`},
		{`{"type":"READ_FILE","read_file":{"path":"` + box + `/nosuch","offset":0}}`, 404, ""},
		{`{"type":"LIST_FILES","list_files":{"path":"` + box + `"}}`, 200, box + `/stdout","nlink":1,"size":6,`},
		{`{"type":"LIST_FILES"}`, 400, "Failed to validate agent::Call: Expecting 'list_files' to be present"},
		{`{"type":"GET_FLAGS"}`, 501, "The call GET_FLAGS is not supported"},
	} {
		resp, err := http.Post(agentURL+"/api/v1", typeJSON, strings.NewReader(x.call))
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil || resp.StatusCode != x.status || !strings.Contains(string(text), x.want) ||
			x.want == "" && len(text) > 0 {
			t.Errorf("%s: response = %d %s, %v; want the status and body of the case",
				x.call, resp.StatusCode, text, err)
		}
	}
	resp, err := http.Get(agentURL + "/monitor/statistics")
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(resp.Body)
	resp.Body.Close()
	if err != nil || !strings.Contains(string(text), `"executor_id":"hello"`) {
		t.Errorf("statistics: %s %v", text, err)
	}
}

// A default executor exits within a second of its last task. A group launched with the same executor ID during that
// time terminates with the executor. A group with a different ID runs.
func TestGroupForAnEndingExecutor(t *testing.T) {
	c := testCluster(t, 1, func(cfg *Config) { cfg.Simulated, cfg.ExecutorExitDelay = nil, time.Hour })
	f := newFramework(t, c, "web").subscribe()
	launch := func(executor, id string) {
		o := f.offers()[0]
		f.accept([]mesos.Offer{o}, groupOf(f, executor, shellTask(id, &o, "sleep 1000")))
	}
	launch("ex", "a")
	f.update("a", mesos.TASK_RUNNING)
	f.must(&scheduler.Call{Type: scheduler.Call_KILL, Kill: &scheduler.Call_Kill{TaskID: mesos.TaskID{Value: "a"}}})
	f.update("a", mesos.TASK_KILLED)
	launch("ex", "b")
	if st := f.update("b", mesos.TASK_FAILED); st.GetMessage() != "Executor terminated" ||
		st.GetReason() != mesos.REASON_EXECUTOR_TERMINATED || st.GetSource() != mesos.SOURCE_AGENT {
		t.Errorf("status of a group sent to a terminating executor = %v, want REASON_EXECUTOR_TERMINATED", st)
	}
	launch("ex.2", "c")
	f.update("c", mesos.TASK_RUNNING)
}

// A restarted cluster can terminate the tasks of an agent that it no longer has.
func TestRemovedAgentLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	c := processClusterIn(t, dir)
	f := newFramework(t, c, "web").subscribe()
	o := f.offers()[0]
	f.accept([]mesos.Offer{o}, launchOp(shellTask("long", &o, "sleep 1000")))
	f.update("long", mesos.TASK_RUNNING)
	pid := c.Tasks()[0].PID
	if err := c.Close(false); err != nil {
		t.Fatal(err)
	}
	next := testCluster(t, 0, func(cfg *Config) { cfg.Simulated, cfg.WorkDir, cfg.Helper = nil, dir, c.cfg.Helper })
	if err := next.KillRemovedAgents(); err != nil || syscall.Kill(pid, 0) == nil {
		t.Errorf("process %d is still running: %v", pid, err)
		_ = processClusterIn(t, dir).Close(true)
	}
}

// KillTasks honors a task's grace period until the context expires. The next cluster immediately reports the task as
// killed, and does not report it as gone if queried before that.
func TestKillTasks(t *testing.T) {
	dir := t.TempDir()
	c := processClusterIn(t, dir)
	f := newFramework(t, c, "web").subscribe()
	o := f.offers()[0]
	deaf := shellTask("deaf", &o, "trap '' TERM; echo >"+dir+"/up; sleep 1000")
	deaf.KillPolicy = &mesos.KillPolicy{GracePeriod: &mesos.DurationInfo{Nanoseconds: int64(time.Hour)}}
	f.accept([]mesos.Offer{o}, launchOp(deaf))
	f.update("deaf", mesos.TASK_RUNNING)
	f.seekFile(func() bool {
		_, err := os.Stat(dir + "/up")
		return err == nil
	})
	f.autoAck = false
	hurry, now := context.WithCancel(t.Context())
	var killing sync.WaitGroup
	killing.Go(func() { c.KillTasks(hurry) })
	f.update("deaf", mesos.TASK_KILLING)
	now()
	killing.Wait()
	if err := c.Close(true); err != nil {
		t.Fatal(err)
	}
	f.c = testCluster(t, 1, func(cfg *Config) {
		cfg.Simulated, cfg.WorkDir, cfg.Helper, cfg.UpdateRetry = nil, dir, c.cfg.Helper, time.Hour
	})
	f.subscribe()
	f.must(&scheduler.Call{Type: scheduler.Call_RECONCILE, Reconcile: &scheduler.Call_Reconcile{
		Tasks: []scheduler.Call_Reconcile_Task{{TaskID: deaf.TaskID, AgentID: &o.AgentID}}}})
	f.seek("the end of the task", func(ev *scheduler.Event) bool {
		st := ev.GetUpdate().GetStatus()
		if st.TaskID.Value != "deaf" {
			return false
		}
		if isTerminal(st.GetState()) && st.GetState() != mesos.TASK_KILLED {
			t.Fatalf("terminal state = %s (%s), want TASK_KILLED", st.GetState(), st.GetMessage())
		}
		f.acknowledge(&st)
		return isTerminal(st.GetState())
	})
}
