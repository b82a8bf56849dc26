package impatient

import (
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const (
	agents       = 6
	agentAddress = "127.0.%d.1"
	startTimeout = 3 * time.Minute
)

// cluster is an emulated Mesos with simulated tasks. The test itself responds on the tasks' ports.
type cluster struct {
	t          *testing.T
	ports      *harness.Ports
	master     string
	isMarathon bool // whether the scripts run against a real Marathon
	leader     atomic.Pointer[harness.API]

	plainAppMu sync.Mutex   // held while a plain app starts; see client.sleep
	plainApps  atomic.Int64 // the number of plain apps that have started
}

// startCluster starts Mesos for the apps of scripts. Their tasks terminate stopTime after a kill.
func startCluster(t *testing.T, stopTime time.Duration, scripts []script) *cluster {
	c := &cluster{t: t, ports: harness.NewPorts(t)}
	_, c.master = harness.Minimesos(t, t.TempDir(), "--simulated", "--simulation", "run=100ms,health=200ms,kill="+stopTime.String(),
		"--agents", strconv.Itoa(agents), "--agent_hostname", agentAddress, "--resources", c.ports.Resources(),
		"--allocation_interval", "100ms")

	mux := http.NewServeMux()
	for _, s := range scripts {
		mux.Handle(s.appID()+"/{release}", c.checkHandler(s))
	}
	server := &http.Server{Handler: mux}
	t.Cleanup(func() { _ = server.Close() })

	first, last := c.ports.TaskRange()
	for agent := range agents {
		for port := first; port <= last; port++ {
			listener, err := net.Listen("tcp", fmt.Sprintf(agentAddress+":%d", agent, port))
			harness.NoError(t, err)
			go func() { _ = server.Serve(listener) }()
		}
	}
	return c
}

// schedulerFlags returns the flags that Marathon and Stadion share, and the URL at which the scheduler will listen.
func (c *cluster) schedulerFlags() (flags []string, url string) {
	port := strconv.Itoa(c.ports.Next(c.t))
	return []string{"--master", c.master, "--hostname", "127.0.0.1", "--http_address", "127.0.0.1", "--http_port", port,
		"--mesos_leader_ui_url", "http://" + c.master, "--min_revive_offers_interval", "100",
	}, "http://127.0.0.1:" + port
}

func (c *cluster) startEtcd() string { return harness.StartEtcd(c.t, c.ports).Endpoint }

func (c *cluster) startStadion(etcd string, more ...string) *harness.Process {
	flags, url := c.schedulerFlags()
	server := harness.Start(c.t, slices.Concat([]string{"server", "--etcd_endpoints", etcd}, flags, more)...)
	c.awaitLeader(url)
	return server
}

func (c *cluster) startMarathon() {
	flags, url := c.schedulerFlags()
	zooKeeper := "zk://" + harness.StartZooKeeper(c.t) + "/marathon"
	flags = append(flags, "--zk", zooKeeper, "--logging_level", "warn", "--launch_tokens", "100000", "--max_instances_per_offer", "100")

	harness.StartBinary(c.t, *marathonProgram, nil, flags...)
	c.awaitLeader(url)
}

func (c *cluster) awaitLeader(url string) {
	api := harness.NewAPI(c.t, url)
	harness.Await(c.t, startTimeout, "the scheduler leads", func() (bool, string) {
		response, err := api.Try(http.MethodGet, "/v2/info", nil)
		info, _ := response.JSON().(object)
		return info["elected"] == true && info["frameworkId"] != nil, fmt.Sprint(info, err)
	})
	c.leader.Store(api)
}

// deploy creates the first release of each script's app, and waits until all of them are up.
func (c *cluster) deploy(scripts []script) {
	api := c.leader.Load()
	for _, s := range scripts {
		api.Must(http.MethodPost, "/v2/apps", s.definition(1))
	}

	api.AwaitDeployments(c.t, startTimeout)
}

func (c *cluster) runCommand(args ...string) {
	if output, err := exec.Command(harness.Binary(c.t), args...).CombinedOutput(); err != nil {
		c.t.Fatalf("stadion %s: %v\n%s", args, err, output)
	}
}

func onMarathon(c *cluster, deploy func()) {
	c.isMarathon = true
	c.startMarathon()
	deploy()
}

func steadyState(c *cluster, deploy func()) {
	c.startStadion(c.startEtcd())
	deploy()
}

// besideGateway registers a gateway, so that every kill also waits for its confirmation.
func besideGateway(c *cluster, deploy func()) {
	steadyState(c, deploy)

	api := c.leader.Load()
	address := func() string { return "127.0.0.1:" + strconv.Itoa(c.ports.Next(c.t)) }
	harness.Start(c.t, "gateway", "--marathon", api.URL, "--group", "external", "--http", address(), "--admin", address(),
		"--https=", "--appid=", "--disable_service_ports", "--dns=", "--dns_http=", "--state_dir", c.t.TempDir())

	harness.Await(c.t, startTimeout, "the gateway has registered", func() (bool, string) {
		body, _ := api.Must(http.MethodGet, "/v2/gateways", nil).JSON().(object)
		gateways, _ := body["gateways"].([]any)
		return len(gateways) == 1, fmt.Sprint(body)
	})
}

func afterFailover(c *cluster, deploy func()) {
	etcd := c.startEtcd()
	first := c.startStadion(etcd)
	deploy()

	first.Stop()
	c.startStadion(etcd)
}

// afterTakeover takes over a real Marathon if there is one. Otherwise, it imports the state of another Stadion through Marathon's API.
func afterTakeover(c *cluster, deploy func()) {
	etcd := c.startEtcd()
	if *marathonProgram != "" {
		c.startMarathon()
		deploy()
		c.startStadion(etcd, "--takeover_from", c.leader.Load().URL)
		return
	}

	standIn := c.startStadion(etcd, "--etcd_prefix", "/stand-in")
	deploy()

	file := filepath.Join(c.t.TempDir(), "state.tar.gz")
	c.runCommand("import", "--from", c.leader.Load().URL, file)
	standIn.Stop()
	c.runCommand("recover", "--etcd_endpoints", etcd, file)
	c.startStadion(etcd)
}
