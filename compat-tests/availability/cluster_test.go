package availability

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"stadion/compat-tests/harness"
)

const (
	passwordHash = "$2b$04$tUwVEABxzq3/irysFhfLG.fAVx/LJwRJiloWpjQvYK3lvRKVk9Jda" // of "pw"
	users        = "admin:" + passwordHash + "\nred:" + passwordHash + "\nblue:" + passwordHash + "\n"
	permissions  = "admin * /\nred * /red\nred * /jobs/red\nblue * /blue\nblue * /jobs/blue\n"
)

// cluster consists of two servers, a gateway and an emulated Mesos with real processes.
type cluster struct {
	*harness.Cluster
	gatewayURL string
	// mu keeps API requests out of a failover, so that the outcome of each request is known. It guards leader.
	mu     sync.Mutex
	leader *harness.Node
}

func startCluster(t *testing.T) *cluster {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "users"), []byte(users), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "permissions"), []byte(permissions), 0o600))
	c := &cluster{Cluster: harness.StartCluster(t, harness.ClusterOptions{Servers: 2,
		MesosFlags: []string{"--allocation_interval=100ms"},
		ServerFlags: []string{"--etcd_lease_ttl=5s", "--autoscale_interval=1s", "--mesos_authentication_principal=stadion",
			"--http_credentials_file", filepath.Join(dir, "users"), "--http_permissions_file", filepath.Join(dir, "permissions")}})}
	c.awaitLeader(t)
	address := fmt.Sprint("127.0.0.1:", c.Ports.Next(t))
	c.gatewayURL = "http://" + address
	harness.Start(t, "gateway", "--marathon", strings.Join(c.URLs(), ","), "--auth_credentials=admin:pw", "--group=external",
		"--http", address, "--admin", fmt.Sprint("127.0.0.1:", c.Ports.Next(t)), "--state_dir", t.TempDir(), "--https=",
		"--appid=", "--dns=", "--dns_http=", "--service_ports=false", "--drain_timeout=0")
	return c
}

func userURL(node *harness.Node, user string) string {
	return strings.Replace(node.URL, "://", "://"+user+":pw@", 1)
}

// awaitLeader waits until a leader serves requests. The caller holds mu.
func (c *cluster) awaitLeader(t *testing.T) {
	await(t, "a leader serves requests", func() (bool, string) {
		c.RestartExited()
		for _, node := range c.Nodes {
			api := harness.NewAPI(t, userURL(node, "admin"))
			response, err := api.Try("GET", "/v2/leader", nil)
			if err == nil && strings.Contains(string(response.Body), strings.TrimPrefix(node.URL, "http://")) {
				c.leader = node
				response, err = api.Try("GET", "/v2/deployments", nil)
				return err == nil && response.Status == http.StatusOK, string(response.Body)
			}
		}
		return false, "no leader"
	})
}

// call sends a request that must succeed, and returns the body of the response.
func (c *cluster) call(t *testing.T, user, method, path string, body any) string {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.awaitLeader(t)
	response := harness.NewAPI(t, userURL(c.leader, user)).Must(method, path, body)
	return string(response.Body)
}

// runCommand runs a command of the command line that must succeed.
func (c *cluster) runCommand(t *testing.T, user string, args ...string) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.awaitLeader(t)
	command := exec.CommandContext(t.Context(), harness.Binary(t), append(args, "--server", userURL(c.leader, user))...)
	command.Env = []string{"HOME=" + t.TempDir()}
	output, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("stadion %v: %v\n%s", args, err, output)
	}
}

func (c *cluster) replaceLeader(t *testing.T, isCrash bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if isCrash {
		c.leader.Process().Kill()
	} else {
		c.leader.Process().Stop()
	}
	c.awaitLeader(t)
}

// findProcesses returns the PIDs of an app's tasks by release.
func (c *cluster) findProcesses(t *testing.T, app string) map[string][]int {
	processes, err := harness.Processes(c.Dir)
	must(t, err)
	pids := map[string][]int{}
	for _, p := range processes {
		args := strings.Fields(p.Command)
		if len(args) == 3 && args[1] == app {
			pids[args[2]] = append(pids[args[2]], p.Pid)
		}
	}
	return pids
}
