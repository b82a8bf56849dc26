package e2e

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"stadion/compat-tests/harness"
	"stadion/core"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

// leaderAndStandby starts two servers on a Mesos with two agents, and returns the leader and the API of the standby.
func leaderAndStandby(t *testing.T, flags ...string) (*harness.Process, *harness.API) {
	dir, ports := t.TempDir(), harness.NewPorts(t)
	harness.KillLeftovers(t, dir)
	_, master := harness.Minimesos(t, dir, "--agents", "2")
	etcd := harness.StartEtcd(t, ports)
	start := func() (*harness.Process, *harness.API) {
		port := strconv.Itoa(ports.Next(t))
		p := harness.Start(t, append([]string{"server", "--master", master, "--etcd_endpoints", etcd.Endpoint,
			"--http_address", "127.0.0.1", "--hostname", "127.0.0.1", "--http_port", port}, flags...)...)
		api := harness.NewAPI(t, "http://127.0.0.1:"+port)
		harness.Await(t, harness.ReadyTimeout, "the agents are listed", func() (bool, string) {
			list, err := api.Client().Agents(t.Context(), client.AgentQuery{})
			return list.States[types.AgentReady] == 2, fmt.Sprint(list, err)
		})
		return p, api
	}
	leader, _ := start()
	_, standby := start()
	return leader, standby
}

// U-20, U-21: logs, files and command execution on Mesos work through a standby. The standby has only one connection
// for forwarded requests, and streams must not occupy it.
func TestSandboxThroughStandby(t *testing.T) {
	audit := filepath.Join(t.TempDir(), "audit")
	leader, s := leaderAndStandby(t, "--task_exec", "--audit_log_file", audit, "--access_control_allow_origin", "*",
		"--leader_proxy_max_open_connections", "1")
	c := s.Client()
	s.Must("POST", "/v2/apps", map[string]any{"id": "/a", "cpus": 0.1, "mem": 32, "cmd": harness.SandboxScript})
	first := s.RunningTasks(t, "/a", 1)[0]
	harness.CheckClientDisconnect(t, c, first)
	harness.CheckSandbox(t, c, first)
	harness.CheckPodSandbox(t, s)
	second := s.RunningTasks(t, "/a", 1)[0]
	// A real executor writes the last line of stderr itself.
	lastLines := harness.ReadAll(c.Logs(t.Context(), first, client.LogOptions{Tail: 1}))
	if !regexp.MustCompile(`^last words\n(complaint|I.* process\.cpp:.*)\n$`).MatchString(lastLines) {
		t.Errorf("of a task that was replaced: %q", lastLines)
	}
	if _, err := c.Logs(t.Context(), second, client.LogOptions{Since: 1}); !strings.Contains(fmt.Sprint(err), "without timestamps") {
		t.Errorf("log since a time: error = %v, want it to say that Mesos has no timestamps", err)
	}
	for origin, want := range map[string]int{s.URL: 101, "http://elsewhere.example": 403, "null": 403} {
		conn, res, err := websocket.Dial(t.Context(), s.URL+"/v2/tasks/"+second.ID+"/exec?command=env&command=TOKEN=x"+
			"&command=cat", &websocket.DialOptions{HTTPHeader: http.Header{"Origin": {origin}}})
		if res == nil || res.StatusCode != want {
			t.Fatalf("from a page of %s: %v, want %d", origin, err, want)
		} else if conn != nil {
			defer conn.CloseNow()
		}
	}
	if text, err := os.ReadFile(audit); strings.Count(string(text), `["env","TOKEN=xxxxxxxx","cat"]`) != 1 {
		t.Errorf("the audit log, while the command runs: %s, %v", text, err)
	}
	log, err := c.Logs(t.Context(), second, client.LogOptions{Follow: true, Tail: -1})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	leader.Stop()
	if _, err := io.ReadAll(log); err == nil {
		t.Error("reading an interrupted log succeeded, want an error")
	}
}

// U-20: a very long unterminated line is not read from its beginning, and following a log continues after rotation.
func TestLongLineAndRotation(t *testing.T) {
	s := harness.Dev(t)
	s.Must("POST", "/v2/apps", map[string]any{"id": "/a", "cpus": 0.1, "mem": 32, "cmd": "exec sleep 1000"})
	task := s.RunningTasks(t, "/a", 1)[0]
	shell := func(script string) {
		if _, err := s.Client().Exec(t.Context(), task, core.Process{Stdin: strings.NewReader(script)}); err != nil {
			t.Fatal(err)
		}
	}
	shell("head -c 5000000 /dev/zero > stdout")
	log, err := s.Client().Logs(t.Context(), task, client.LogOptions{Stream: "stdout", Tail: 1, Follow: true})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	if _, err := io.CopyN(io.Discard, log, 4<<20); err != nil {
		t.Fatal(err)
	}
	shell("mv stdout stdout.1; echo anew > stdout")
	if got, err := io.ReadAll(io.LimitReader(log, 4)); string(got) != "anew" {
		t.Errorf("after 4 MiB: %q, %v", got, err)
	}
}

// U-25: a drain moves the instances off an agent and continues under the next leader.
func TestDrainOverFailover(t *testing.T) {
	leader, s := leaderAndStandby(t)
	c, ctx := s.Client(), t.Context()
	s.Must("POST", "/v2/apps", map[string]any{"id": "/a", "cpus": 0.1, "mem": 32, "cmd": "exec sleep 1000",
		"instances": 2, "portDefinitions": []any{}})
	task := s.RunningTasks(t, "/a", 2)[0]
	if _, err := c.Exec(ctx, task, core.Process{}); !strings.Contains(fmt.Sprint(err), "--task_exec") {
		t.Errorf("U-21: Exec() error = %v, want it to mention --task_exec", err)
	}
	list, err := c.Agents(ctx, client.AgentQuery{})
	if err != nil {
		t.Fatal(err)
	}
	from, to := list.Agents[0], list.Agents[1]
	if from.Instances == 0 {
		from, to = to, from
	}
	for _, a := range []types.Agent{to, from} { // drain both, so that the move waits for the next leader
		if _, err := c.Drain(ctx, a.ID, false); err != nil {
			t.Fatal(err)
		}
	}
	leader.Kill()
	harness.Await(t, 2*time.Minute, "the next leader ends one drain", func() (bool, string) {
		_, err := c.EndDrain(ctx, to.ID, false)
		return err == nil, fmt.Sprint(err)
	})
	harness.Await(t, 2*time.Minute, "all has moved", func() (bool, string) {
		list, err := c.Agents(ctx, client.AgentQuery{})
		a := list.Agents
		return len(a) == 2 && a[0].ID == from.ID && a[0].State == types.AgentDrained && a[0].Used.CPUs == 0 &&
			a[1].Instances == 2 && a[1].Used.CPUs == 0.2, fmt.Sprint(list, err)
	})
}
