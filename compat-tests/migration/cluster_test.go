package migration

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"

	"stadion/compat-tests/harness"
)

const (
	limit     = 2 * time.Minute
	principal = "marathon"
	user      = "admin"
	exitFlag  = 112
)

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "java" {
		runAsJava()
	}
	harness.MainWithMachines(m)
}

// cluster is an emulated Mesos with real processes, an etcd, and a directory in ZooKeeper for Marathon's election.
type cluster struct {
	*testing.T
	version  string      // the version that Marathon reports
	password string      // for Marathon's API and ZooKeeper nodes; empty for none
	tls      *tls.Config // if set, Marathon serves only HTTPS, as with --disable_http
	host     string      // the address at which Marathon and its ZooKeeper are reached; loopback by default

	mesosFlags      []string // additional flags of the master
	credentialFlags []string // flags with which every scheduler authenticates to the master
	marathonFlags   []string // additional flags of the stand-ins' schedulers
	metricsPrefix   string   // Marathon's --metrics_name_prefix, unless it has the default

	workDir, master string
	ports           *harness.Ports
	etcd            *harness.Etcd
	zooKeeper       string        // host:port
	zkLink          *harness.Link // the address of ZooKeeper that Marathon reports
	zkPath          string
	conn            *zk.Conn
	terms           atomic.Int32 // of all Marathons together
	stopMarathons   []func()
	reconciler      *reconciler // if set before Marathon starts, it delays Marathon's reconciliation
}

// start starts Mesos and etcd, and creates Marathon's nodes in ZooKeeper.
func (c *cluster) start() *cluster {
	c.workDir, c.ports = c.TempDir(), harness.NewPorts(c)
	c.host = cmp.Or(c.host, "127.0.0.1")
	harness.KillLeftovers(c, c.workDir)
	_, c.master = harness.Minimesos(c, c.workDir, append(c.mesosFlags, "--allocation_interval", "100ms")...)
	c.etcd = harness.StartEtcd(c, c.ports)
	if c.zooKeeper == "" {
		return c
	}
	c.zkLink = harness.NewLinkAt(c, c.nextAddress(), c.zooKeeper)
	c.zkPath = cmp.Or(c.zkPath, "/"+strings.ReplaceAll(c.Name(), "/", "-"))
	c.conn = c.connectZooKeeper()
	for _, node := range []string{"", "/leader-curator", "/state", "/state/group", "/state/group/2",
		"/state/group/2/root"} {
		_, err := c.conn.Create(c.zkPath+node, nil, 0, c.acl())
		harness.NoError(c, err)
	}
	return c
}

// nextAddress returns an unused host:port.
func (c *cluster) nextAddress() string { return fmt.Sprint(c.host, ":", c.ports.Next(c)) }

// stop stops the stand-ins. It has to run before the cleanups of the processes that they have started.
func (c *cluster) stop() {
	for _, stop := range slices.Backward(c.stopMarathons) {
		stop()
	}
}

func (c *cluster) connectZooKeeper() *zk.Conn {
	conn := harness.ConnectZooKeeper(c, c.zooKeeper)
	if c.password != "" {
		harness.NoError(c, conn.AddAuth("digest", []byte(user+":"+c.password)))
	}
	return conn
}

func (c *cluster) acl() []zk.ACL {
	if c.password != "" {
		return append(zk.AuthACL(zk.PermAll), zk.WorldACL(zk.PermRead)...)
	}
	return zk.WorldACL(zk.PermAll)
}

func (c *cluster) scheme() string {
	if c.tls != nil {
		return "https"
	}
	return "http"
}

func (c *cluster) ignoresFence() bool { return strings.HasPrefix(c.version, "1.4.") }

func (c *cluster) latchDir() string { return c.zkPath + "/leader-curator" }

func (c *cluster) fencePath() string { return c.latchDir() + "/stadion-latch-0" }

// fence returns the address in the fence, or "" if there is no fence.
func (c *cluster) fence() string {
	address, _, err := c.conn.Get(c.fencePath())
	if !errors.Is(err, zk.ErrNoNode) {
		harness.NoError(c, err)
	}
	return string(address)
}

// serverArgs returns the arguments of a server with Marathon's identity. Later flags override earlier ones.
func (c *cluster) serverArgs(port int, flags ...string) []string {
	flags = slices.Concat(c.credentialFlags, flags)
	return append([]string{"server", "--master", c.master, "--etcd_endpoints", c.etcd.Endpoint,
		"--hostname", "127.0.0.1", "--http_address", "127.0.0.1", "--http_port", fmt.Sprint(port), "--mesos_role", "prod",
		"--mesos_authentication_principal", principal, "--min_revive_offers_interval", "100"}, flags...)
}

// expectExit runs the binary to completion, checks its exit code and that its output contains every phrase, and returns
// the output.
func (c *cluster) expectExit(code int, args []string, phrases ...string) string {
	c.Helper()
	cmd := exec.CommandContext(c.Context(), harness.Binary(c), args...)
	timeout := time.AfterFunc(limit, func() { _ = cmd.Process.Kill() })
	defer timeout.Stop()
	out, _ := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code {
		c.Fatalf("stadion %s exited with code %d, want %d:\n%s", args, cmd.ProcessState.ExitCode(), code, out)
	}
	c.expectPhrases(string(out), phrases...)
	return string(out)
}

func (c *cluster) expectPhrases(output string, phrases ...string) {
	c.Helper()
	for _, phrase := range phrases {
		if !strings.Contains(output, phrase) {
			c.Errorf("the output lacks %q:\n%s", phrase, output)
		}
	}
}

// processes returns the process IDs of each task once the given number of tasks have exactly one process each.
func (c *cluster) processes(tasks int) (pids map[string][]int) {
	c.Helper()
	harness.Await(c, limit, fmt.Sprint(tasks, " tasks have one process each"), func() (bool, string) {
		pids = harness.TaskPids(c, c.workDir)
		return len(pids) == tasks && len(slices.Concat(slices.Collect(maps.Values(pids))...)) == tasks, fmt.Sprint(pids)
	})
	return pids
}

// expectNoRestart waits until Mesos has confirmed the given number of tasks to the scheduler behind api. It then checks
// that exactly that many tasks are running, and that the tasks in before still have the same processes.
func (c *cluster) expectNoRestart(api *harness.API, before map[string][]int, tasks int) {
	c.Helper()
	harness.Await(c, limit, "every task has been reconciled", func() (bool, string) {
		var metrics struct {
			Counters map[string]struct{ Count int }
		}
		res := api.Do(http.MethodGet, "/metrics", nil)
		_ = json.Unmarshal(res.Body, &metrics)
		n := metrics.Counters[cmp.Or(c.metricsPrefix, "marathon")+".mesos.task-updates.task-running.counter"].Count
		return n >= tasks, fmt.Sprint("status ", res.Status, ", ", n, " of ", tasks)
	})
	api.AwaitDeployments(c.T, limit)
	c.expectTasksSurvive(before, tasks)
}

// awaitLeader waits until a request to api is served by the server at address.
func (c *cluster) awaitLeader(api *harness.API, address string) {
	c.Helper()
	harness.Await(c, limit, address+" serves the requests", func() (bool, string) {
		response := api.Do(http.MethodGet, "/v2/info", nil)
		if response.Header.Get("X-Marathon-Via") != "" { // Through a standby of Marathon, only this route has the server's own name.
			response = api.Do(http.MethodGet, "/v2/status", nil)
		}
		body := string(response.Body)
		return strings.Contains(body, `"leader":"`+address+`"`), body
	})
}

func sleeper(id string, instances int, more object) object {
	app := object{"id": id, "cmd": "exec sleep 1000", "cpus": 0.1, "mem": 16, "instances": instances}
	maps.Copy(app, more)
	return app
}

func sleepingPod(id string) object {
	return object{"id": id, "containers": []any{object{"name": "one",
		"exec": object{"command": object{"shell": "exec sleep 1000"}}, "resources": object{"cpus": 0.1, "mem": 16}}}}
}

// furnishedTasks is the number of tasks that furnish starts.
const furnishedTasks = 7

// deployFixtures deploys apps in nested groups, two pods and the resident app /resident.
func deployFixtures(t *testing.T, api *harness.API) {
	t.Helper()
	web := sleeper("web", 2, object{"dependencies": []string{"db"}, "labels": object{"HAPROXY_GROUP": "external"},
		"env": object{"COLOR": "red"}, "portDefinitions": []any{object{"port": 10800, "name": "http"}},
		"constraints":     []any{[]string{"hostname", "LIKE", ".*"}},
		"upgradeStrategy": object{"minimumHealthCapacity": 0.5, "maximumOverCapacity": 0.5}})
	db := sleeper("db", 1, object{"healthChecks": []any{object{"protocol": "COMMAND",
		"command": object{"value": "true"}, "intervalSeconds": 3600, "delaySeconds": 0}}})
	api.Must(http.MethodPut, "/v2/groups", object{
		"apps": []any{sleeper("alone", 1, object{"labels": object{"version": "7"}})},
		"groups": []any{object{"id": "shop", "apps": []any{web, db},
			"groups": []any{object{"id": "jobs", "apps": []any{sleeper("nightly", 0, nil)}}}}}})
	api.Must(http.MethodPost, "/v2/apps", database("/resident", 1, ".*"))
	for _, id := range []string{"/pod", "/shop/jobs/pod"} {
		api.Must(http.MethodPost, "/v2/pods", sleepingPod(id))
	}
	api.AwaitDeployments(t, limit)
}

// definitions returns one sorted line per group, app and pod, with the fields that have to survive a migration.
func definitions(t *testing.T, api *harness.API) (lines []string) {
	t.Helper()
	type group struct {
		ID           string
		Dependencies []string
		Groups       []group
		Apps         []struct {
			ID, Cmd              string
			Instances            int
			Labels, Env          map[string]string
			Dependencies         []string
			Constraints          [][]string
			PortDefinitions      []struct{ Port int }
			UpgradeStrategy, Mem any
			HealthChecks         []struct{ Command any }
		}
	}
	var add func(group)
	add = func(g group) {
		lines = append(lines, fmt.Sprint("group ", g.ID, " ", g.Dependencies))
		for _, app := range g.Apps {
			lines = append(lines, fmt.Sprint("app ", app))
		}
		for _, child := range g.Groups {
			add(child)
		}
	}
	var root group
	api.Get("/v2/groups", &root)
	add(root)
	var pods []struct{ ID string }
	api.Get("/v2/pods", &pods)
	for _, p := range pods {
		lines = append(lines, "pod "+p.ID)
	}
	slices.Sort(lines)
	return lines
}

func (c *cluster) expectDefinitions(api *harness.API, want []string) {
	c.Helper()
	if got := definitions(c.T, api); !slices.Equal(got, want) {
		c.Errorf("the definitions are\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
