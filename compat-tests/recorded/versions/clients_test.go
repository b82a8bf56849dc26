package versions

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	marathon "github.com/gambol99/go-marathon"

	"stadion/compat-tests/harness"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

const debianPython = "/usr/bin/python3"

// Both clients work with Marathon 1.6 and fail with 1.11.
func TestOldClientsWithVersion16(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "1.6")
	c.createRecordedState(load(t, "1.6").Sent)

	t.Run("go-marathon kills a task", func(t *testing.T) {
		config := marathon.NewDefaultConfig()
		config.URL = c.URL
		goMarathon, err := marathon.NewClient(config)
		if err != nil {
			t.Fatal(err)
		}
		id := c.RunningTasks(t, "/team/bridge", 1)[0].ID
		if task, err := goMarathon.KillTask(id, nil); err != nil || task.ID != id {
			t.Errorf("KillTask(%s) = %+v, %v", id, task, err)
		}
	})
	t.Run("marathon-python reads responses and events", func(t *testing.T) {
		if missing := harness.CheckInstalled(t, "python3-marathon", func() bool {
			return exec.Command(debianPython, "-c", "import marathon").Run() == nil
		}); missing != "" {
			t.Skip(missing)
		}
		script := exec.CommandContext(t.Context(), debianPython, "testdata/marathon_python_reads.py", c.URL)
		if out, err := script.CombinedOutput(); err != nil {
			t.Errorf("script failed: %v\n%s", err, out)
		}
	})
}

// servers starts a leader and a standby with compatibility version 1.4. restart replaces both with one new server.
func servers(t *testing.T, auditLog string) (standby *harness.API, restart func() *harness.API) {
	ports := harness.NewPorts(t)
	etcd := harness.StartEtcd(t, ports)
	_, master := harness.Minimesos(t, t.TempDir(), "--simulated")
	start := func() (*harness.Process, *harness.API) {
		port := strconv.Itoa(ports.Next(t))
		p := harness.Start(t, "server", "--master", master, "--etcd_endpoints", etcd.Endpoint,
			"--etcd_lease_ttl", "60s", "--hostname", "127.0.0.1", "--http_address", "127.0.0.1", "--http_port", port,
			"--initial_compat_version", "1.4", "--audit_log_file", auditLog)
		api := harness.NewAPI(t, "http://127.0.0.1:"+port)
		harness.Await(t, timeout, "the start of the server", func() (bool, string) {
			response, err := api.Try(http.MethodGet, "/v2/apps", nil)
			return err == nil && response.Status == http.StatusOK, p.Stderr()
		})
		return p, api
	}
	first, _ := start()
	second, standby := start()
	return standby, func() *harness.API {
		second.Stop()
		first.Stop()
		_, api := start()
		return api
	}
}

func TestSelectingAndRaisingTheVersionThroughAStandby(t *testing.T) {
	t.Parallel()
	auditLog := filepath.Join(t.TempDir(), "audit.log")
	standby, restart := servers(t, auditLog)
	stadion := func(args ...string) string {
		out, err := exec.Command(harness.Binary(t), append(args, "--server", standby.URL)...).CombinedOutput()
		if err != nil {
			t.Fatalf("stadion %v: %v\n%s", args, err, out)
		}
		return string(out)
	}
	expect := func(what, got, want string) {
		t.Helper()
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want it to contain %s", what, got, want)
		}
	}
	// A standby redirects event streams to the leader, and the client repeats its headers there.
	openStream := func(version string) *client.Stream {
		header := http.Header{types.CompatVersionHeader: {version}}
		stream, err := standby.Client().OpenStream(t.Context(), map[string][]string{"event_type": {"api_post_event"}},
			header)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { stream.Close() })
		return stream
	}
	nextEvent := func(stream *client.Stream) string {
		event, err := stream.Next()
		if err != nil {
			t.Fatal(err)
		}
		return string(event.Data)
	}
	following, pinned := openStream(""), openStream("1.4")

	standby.Must(http.MethodPost, "/v2/apps", `{"id":"/before","cmd":"sleep 1","instances":0}`)
	expect("the command", stadion("cluster", "compat-version"), "1.4")
	expect("a client without the header", string(standby.Must(http.MethodGet, "/v2/apps", nil).Body), `"uris"`)
	expect("Stadion's own client", stadion("cluster", "api", "/v2/apps"), `"role"`)
	expect("the stream without a version", nextEvent(following), `"uris"`)
	nextEvent(pinned)

	expect("raising the version", stadion("cluster", "compat-version", "1.11"), "from 3600 to 300 seconds")
	standby.Must(http.MethodPost, "/v2/apps", `{"id":"/after","cmd":"sleep 1","instances":0}`)
	expect("the stream without a version", nextEvent(following), `"role"`)
	expect("the stream with version 1.4", nextEvent(pinned), `"uris"`)

	expect("after a restart", string(restart().Must(http.MethodGet, "/v2/compatibility", nil).Body),
		`"version":"1.11"`)
	audit, err := os.ReadFile(auditLog)
	if err != nil {
		t.Fatal(err)
	}
	expect("the audit log", string(audit), `{"from":"1.4","to":"1.11"}`)
}
