package zookeeper

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"

	"stadion/compat-tests/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

const limit = 3 * time.Minute

// publish creates an election node as a Mesos master does. The node with the lowest sequence number leads.
func publish(t *testing.T, c *zk.Conn, master string) string {
	u, err := url.Parse("http://" + master)
	if err != nil {
		t.Fatal(err)
	}
	port, _ := strconv.Atoi(u.Port())
	body, _ := json.Marshal(map[string]any{"address": map[string]any{"hostname": u.Hostname(), "ip": u.Hostname(),
		"port": port},
		"hostname": u.Hostname(), "id": "m-" + u.Port(), "pid": "master@" + u.Host, "port": port, "version": "1.11.0"})
	node, err := c.Create("/mesos/json.info_", body, zk.FlagEphemeral|zk.FlagSequence, zk.WorldACL(zk.PermAll))
	if err != nil {
		t.Fatal(err)
	}
	return node
}

// TestMasterThroughZooKeeper checks that --master zk://…/mesos finds the leading master and that the server follows a
// change of leader. Tasks are launched through both masters (D-25, F15).
func TestMasterThroughZooKeeper(t *testing.T) {
	addr := harness.StartZooKeeper(t)
	c := harness.ConnectZooKeeper(t, addr)
	if _, err := c.Create("/mesos", nil, 0, zk.WorldACL(zk.PermAll)); err != nil {
		t.Fatal(err)
	}
	ports := harness.NewPorts(t)
	etcd := harness.StartEtcd(t, ports)
	_, first := harness.Minimesos(t, t.TempDir(), "--simulated")
	_, second := harness.Minimesos(t, t.TempDir(), "--simulated")
	leading := publish(t, c, first)
	publish(t, c, second)
	server := harness.Start(t, "server", "--master", "zk://"+addr+"/mesos", "--etcd_endpoints", etcd.Endpoint,
		"--http_address", "127.0.0.1", "--hostname", "127.0.0.1",
		"--http_port", strconv.Itoa(ports.Next(t)), "--etcd_lease_ttl", "60s")
	api := harness.NewAPI(t, server.Ready())
	running := func(id string) {
		t.Helper()
		api.Must("POST", "/v2/apps", map[string]any{"id": id, "cmd": "sleep 1000", "cpus": 0.1, "mem": 16})
		harness.Await(t, limit, id+" runs", func() (bool, string) {
			var got struct {
				App struct {
					TasksRunning int `json:"tasksRunning"`
				} `json:"app"`
			}
			api.Get("/v2/apps"+id, &got)
			return got.App.TasksRunning == 1, fmt.Sprint(got.App.TasksRunning)
		})
	}
	running("/through-the-first")
	if err := c.Delete(leading, -1); err != nil {
		t.Fatal(err)
	}
	harness.Await(t, limit, "the server follows", func() (bool, string) {
		text := server.Stderr()
		return strings.Contains(text, second), text
	})
	// In this test, the second master belongs to another cluster with its own agents, so an operator has to confirm
	// that it is the right one.
	harness.Await(t, limit, "it is doubted", func() (bool, string) {
		var mode struct{ Active bool }
		api.Get("/v2/safemode", &mode)
		return mode.Active, server.Stderr()
	})
	api.Must("DELETE", "/v2/safemode", nil)
	running("/through-the-second")
}
