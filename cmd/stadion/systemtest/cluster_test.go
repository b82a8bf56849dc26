package systemtest

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap"

	"stadion/cmd/stadion/commands"
	"stadion/cmd/stadion/commands/dev"
	"stadion/cmd/stadion/flags"
	"stadion/leader/store/etcdtest"
)

// beMain makes the test binary behave as stadion itself, so that tests can kill, stop and restart real processes.
const beMain = "STADION_TEST_IS_THE_BINARY"

func TestMain(m *testing.M) {
	if os.Getenv(beMain) != "" {
		os.Exit(commands.Main(os.Args[1:], os.DirFS("..")))
	}
	os.Exit(m.Run())
}

// atMost is the timeout for events that must eventually happen. It allows for slow machines.
const atMost = 2 * time.Minute

// cluster consists of etcd, an emulated Mesos with simulated tasks, and servers in separate processes.
type cluster struct {
	t        *testing.T
	endpoint string
	master   string
	ttl      int // seconds
	servers  []*subprocess
	flags    []string // passed to every server
}

func newCluster(t *testing.T, ttl, servers int, flags ...string) *cluster {
	t.Helper()
	c := &cluster{t: t, endpoint: "http://" + etcdtest.Start(t).Endpoint, master: mini(t), ttl: ttl, flags: flags}
	for range servers {
		c.start(etcdtest.FreePort(t))
	}
	return c
}

func mini(t *testing.T) string {
	t.Helper()
	m, err := dev.StartMinimesos(dev.MinimesosOptions{AbortsOnReusedTaskID: true, Log: zap.NewNop(),
		Emulator: flags.Emulator{Agents: 2, Dir: t.TempDir(), IsSimulated: true,
			Resources: "cpus:100;mem:100000;disk:100000;ports:[31000-31999]"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.Close(true) })
	return m.Addr()
}

// subprocess is one server or another sub-command.
type subprocess struct {
	t      *testing.T
	addr   string
	cmd    *exec.Cmd
	exited chan struct{}
	// output is the path of the log file. Unlike a pipe, a file already holds everything logged before a response.
	output string
}

func (s *subprocess) log() string {
	text, err := os.ReadFile(s.output)
	if err != nil {
		s.t.Error(err)
	}
	return string(text)
}

// launch starts a subcommand that runs until the test finishes.
func launch(t *testing.T, addr string, args ...string) *subprocess {
	t.Helper()
	s := &subprocess{t: t, addr: addr, cmd: exec.Command(os.Args[0], args...), exited: make(chan struct{})}
	s.cmd.Env = append(os.Environ(), beMain+"=1")
	out, err := os.Create(filepath.Join(t.TempDir(), "output"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	s.output, s.cmd.Stdout, s.cmd.Stderr = out.Name(), out, out
	if err := s.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { _ = s.cmd.Wait(); close(s.exited) }()
	t.Cleanup(func() {
		_ = s.cmd.Process.Kill()
		<-s.exited

		// A killed process cannot report a race through its exit code.
		if strings.Contains(s.log(), "WARNING: DATA RACE") {
			t.Errorf("the server %s has a data race", addr)
		}
		if t.Failed() {
			t.Logf("log of %s:\n%s", addr, s.log())
		}
	})
	return s
}

func (c *cluster) start(port int, flags ...string) *subprocess {
	c.t.Helper()
	args := append([]string{"server", "--master", c.master, "--etcd_endpoints", c.endpoint, "--hostname", "127.0.0.1",
		"--http_address", "127.0.0.1",
		"--http_port", strconv.Itoa(port), "--etcd_lease_ttl", strconv.Itoa(c.ttl) + "s"}, c.flags...)
	s := launch(c.t, net.JoinHostPort("127.0.0.1", strconv.Itoa(port)), append(args, flags...)...)
	c.servers = append(c.servers, s)
	eventually(c.t, atMost, "the server listens", func() bool {
		select {
		case <-s.exited:
			return true
		default:
		}
		conn, err := net.DialTimeout("tcp", s.addr, atMost)
		if err == nil {
			_ = conn.Close()
		}
		return err == nil
	})
	return s
}

// port returns the server's port. A server restarted on the same port need not wait for the old lease to expire.
func (s *subprocess) port() int {
	s.t.Helper()
	_, text, _ := net.SplitHostPort(s.addr)
	n, err := strconv.Atoi(text)
	if err != nil {
		s.t.Fatal(err)
	}
	return n
}

// eventually waits until f returns true and fails the test after the limit.
func eventually(t *testing.T, limit time.Duration, what string, f func() bool) {
	t.Helper()
	for end := time.Now().Add(limit); !f(); {
		if time.Now().After(end) {
			t.Fatalf("not within %s: %s", limit, what)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// call sends a request without following redirects. Status 0 means that there was no response.
func (s *subprocess) call(method, path, body string) (int, http.Header, string) {
	return callURL(method, "http://"+s.addr+path, body)
}

var testTransport = &http.Transport{DisableKeepAlives: true, DialContext: (&net.Dialer{Timeout: atMost}).DialContext,
	ResponseHeaderTimeout: atMost}

func callURL(method, url, body string) (int, http.Header, string) {
	req, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		return 0, nil, err.Error()
	}
	req.Header.Set("Content-Type", "application/json")
	res, err := testTransport.RoundTrip(req)
	if err != nil {
		return 0, nil, err.Error()
	}
	defer func() { _ = res.Body.Close() }()
	b, err := io.ReadAll(res.Body)
	if err != nil {
		return 0, nil, err.Error()
	}
	return res.StatusCode, res.Header, string(b)
}

// reportedLeader returns the address of the leader according to this server.
func (s *subprocess) reportedLeader() string {
	status, _, text := s.call("GET", "/v2/leader", "")
	var l struct{ Leader string }
	if status != 200 || json.Unmarshal([]byte(text), &l) != nil {
		return ""
	}
	return l.Leader
}

// leader waits until the live servers agree on a leader, and returns the leader and the standbys.
func (c *cluster) leader() (*subprocess, []*subprocess) {
	c.t.Helper()
	var lead *subprocess
	var others []*subprocess
	eventually(c.t, atMost, "a leader that all name", func() bool {
		lead, others = nil, nil
		name := ""
		for _, s := range c.servers {
			if s.hasExited() {
				continue
			}
			who := s.reportedLeader()
			if who == "" || name != "" && who != name {
				return false
			}
			if name = who; who == s.addr {
				lead = s
			} else {
				others = append(others, s)
			}
		}
		return lead != nil
	})
	return lead, others
}

func (s *subprocess) hasExited() bool {
	select {
	case <-s.exited:
		return true
	default:
		return false
	}
}

// exitCode waits for the process to exit and returns its exit code.
func (s *subprocess) exitCode(limit time.Duration) int {
	s.t.Helper()
	select {
	case <-s.exited:
		return s.cmd.ProcessState.ExitCode()
	case <-time.After(limit):
		s.t.Fatalf("%s still runs after %s", s.addr, limit)
		return -1
	}
}

func (s *subprocess) signal(sig syscall.Signal) {
	s.t.Helper()
	if err := s.cmd.Process.Signal(sig); err != nil {
		s.t.Fatal(err)
	}
}

func testApp(id string, instances int) string {
	return fmt.Sprintf(`{"id":%q,"cmd":"sleep 1000","cpus":0.1,"mem":16,"instances":%d}`, id, instances)
}

// apps lists the ids of all apps.
func (s *subprocess) apps() []string {
	status, _, text := s.call("GET", "/v2/apps", "")
	var l struct{ Apps []struct{ ID string } }
	if status != 200 || json.Unmarshal([]byte(text), &l) != nil {
		return nil
	}
	out := []string{}
	for _, a := range l.Apps {
		out = append(out, a.ID)
	}
	slices.Sort(out)
	return out
}

// tasks lists the ids of the running tasks of an app.
func (s *subprocess) tasks(app string) []string {
	status, _, text := s.call("GET", "/v2/apps"+app+"/tasks", "")
	var l struct{ Tasks []struct{ ID, State string } }
	if status != 200 || json.Unmarshal([]byte(text), &l) != nil {
		return nil
	}
	out := []string{}
	for _, k := range l.Tasks {
		if k.State == "TASK_RUNNING" {
			out = append(out, k.ID)
		}
	}
	slices.Sort(out)
	return out
}

// deploy posts an app and waits for its tasks.
func (s *subprocess) deploy(id string, instances int) []string {
	s.t.Helper()
	if status, _, text := s.call("POST", "/v2/apps", testApp(id, instances)); status != 201 {
		s.t.Fatalf("POST %s: %d %s", id, status, text)
	}
	eventually(s.t, atMost, "the tasks of "+id+" run", func() bool { return len(s.tasks(id)) == instances })
	return s.tasks(id)
}
