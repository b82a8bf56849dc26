package harness

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// ClusterOptions configures StartCluster. The zero value selects one server and one agent.
type ClusterOptions struct {
	Servers     int
	MesosFlags  []string // flags of StartMesos, which override the defaults
	ServerFlags []string // flags of every server, which override the defaults
	// NodeFlags returns further flags of each server, in the order of Cluster.Nodes. It may be nil.
	NodeFlags func(c *Cluster) []string
	Binary    string // program of the servers; empty for the binary under test
}

// Cluster consists of Mesos, one etcd member and one or more servers.
type Cluster struct {
	Dir    string // contains the task sandboxes
	Master string // host:port
	Mesos  *Process
	Etcd   *Etcd
	Ports  *Ports // provides free ports for further processes
	Nodes  []*Node

	t          testing.TB
	mesosFlags []string
}

// Node is one server of a Cluster. It keeps its address when it is restarted. It is safe for concurrent use.
type Node struct {
	*API

	t       testing.TB
	args    []string
	mu      sync.Mutex
	binary  string
	process *Process
}

// StartCluster starts a cluster without waiting for its servers. When the test finishes, all processes and any leftover
// tasks are killed.
func StartCluster(t testing.TB, o ClusterOptions) *Cluster {
	t.Helper()
	c := &Cluster{t: t, Dir: t.TempDir(), Ports: NewPorts(t)}
	KillLeftovers(t, c.Dir)
	c.Etcd = StartEtcd(t, c.Ports)
	c.mesosFlags = slices.Concat(defaultMesosFlags(t, c.Dir), o.MesosFlags)
	c.StartMesos()
	for range max(o.Servers, 1) {
		port := strconv.Itoa(c.Ports.Next(t))
		args := []string{"server", "--master", c.Master, "--etcd_endpoints", c.Etcd.Endpoint,
			"--http_address", "127.0.0.1", "--hostname", "127.0.0.1", "--http_port", port}
		n := &Node{API: NewAPI(t, "http://127.0.0.1:"+port), t: t, args: append(args, o.ServerFlags...)}
		if o.NodeFlags != nil {
			n.args = append(n.args, o.NodeFlags(c)...)
		}
		n.StartBinary(cmp.Or(o.Binary, Binary(t)))
		c.Nodes = append(c.Nodes, n)
	}
	return c
}

// StartMesos starts Mesos and waits until it is ready. After c.Mesos was killed, it recovers the tasks.
func (c *Cluster) StartMesos() {
	c.t.Helper()
	c.Mesos = StartMesos(c.t, c.mesosFlags...)
	c.Master = strings.TrimPrefix(c.Mesos.Ready(), "http://")
}

// URLs returns the URLs of the servers that have not exited.
func (c *Cluster) URLs() []string {
	var urls []string
	for _, n := range c.Nodes {
		if !n.Process().HasExited() {
			urls = append(urls, n.URL)
		}
	}
	return urls
}

// FindLeader returns the server that names itself as the leader, or nil if there is none.
func (c *Cluster) FindLeader() *Node {
	for _, n := range c.Nodes {
		response, err := n.Try(http.MethodGet, "/v2/leader", nil)
		if err != nil || response.Status != http.StatusOK {
			continue
		}
		var body struct{ Leader string }
		err = json.Unmarshal(response.Body, &body)
		if err == nil && "http://"+body.Leader == n.URL {
			return n
		}
	}
	return nil
}

// RestartExited starts the servers that have exited, as systemd would, and returns how many there were.
func (c *Cluster) RestartExited() int {
	restarted := 0
	for _, n := range c.Nodes {
		if n.Process().HasExited() {
			n.Start()
			restarted++
		}
	}
	return restarted
}

// Process returns the process that was started last.
func (n *Node) Process() *Process {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.process
}

// Start starts the server again with additional environment variables, and returns the new process.
func (n *Node) Start(env ...string) *Process {
	n.t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.process = StartBinary(n.t, n.binary, env, n.args...)
	return n.process
}

// StartBinary is like Start, but replaces the server's program first.
func (n *Node) StartBinary(path string) *Process {
	n.t.Helper()
	n.mu.Lock()
	n.binary = path
	n.mu.Unlock()
	return n.Start()
}
