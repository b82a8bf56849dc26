package traffic

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"stadion/compat-tests/harness"
	"stadion/marathonapi/types"
)

const (
	passwordHash = "$2b$04$tUwVEABxzq3/irysFhfLG.fAVx/LJwRJiloWpjQvYK3lvRKVk9Jda" // of "pw"
	users        = "admin:" + passwordHash + "\nred:" + passwordHash + "\nblue:" + passwordHash + "\n"
	permissions  = "admin * /\nred * /red\nred * /jobs/red\nblue * /blue\nblue * /jobs/blue\n"
)

// cluster consists of servers, a load balancer and an engine that runs real processes.
type cluster struct {
	*harness.Cluster // nil for "stadion dev"
	gateway          *harness.Gateway
	proxyURL         string // receives the clients' requests
	isKubernetes     bool
	links            [][]*harness.Link // set by startLinkedCluster, and indexed like Nodes; etcd comes first

	// mu keeps API requests out of a failover, so that the outcome of each request is known. It guards leader.
	mu     sync.RWMutex
	leader *harness.Node
}

// startServers starts a cluster without a gateway.
func startServers(t *testing.T, o harness.ClusterOptions) *cluster {
	o.MesosFlags = append(o.MesosFlags, "--allocation_interval=100ms")
	o.ServerFlags = append(o.ServerFlags, "--http_credentials_file", harness.NamedTempFile(t, "users", users),
		"--http_permissions_file", harness.NamedTempFile(t, "permissions", permissions))

	c := &cluster{Cluster: harness.StartCluster(t, o)}
	c.awaitLeader(t, nil)
	return c
}

func (c *cluster) startGateway(t *testing.T, flags ...string) *harness.Gateway {
	return c.StartGateway(t, append(flags, "--auth_credentials=admin:pw")...)
}

// startCluster starts two servers and a gateway. As in a new cluster from "stadion setup --gateway", there is no default kill delay.
func startCluster(t *testing.T, agents int, serverFlags ...string) *cluster {
	serverFlags = append([]string{"--kill_delay=0"}, serverFlags...)
	mesosFlags := []string{fmt.Sprint("--agents=", agents)}
	c := startServers(t, harness.ClusterOptions{Servers: 2, MesosFlags: mesosFlags, ServerFlags: serverFlags})
	c.gateway = c.startGateway(t, "--traefik")
	c.proxyURL = c.gateway.URL
	return c
}

func startSharedCluster(t *testing.T) *cluster {
	key := harness.NamedTempFile(t, "key", strings.Repeat("A", 43)+"=")
	return startCluster(t, 3, "--secrets_key_file", key, "--secrets_on_open_mesos")
}

func startTeamCluster(t *testing.T) *cluster {
	return startCluster(t, 1, "--etcd_lease_ttl=5s", "--autoscale_interval=1s", "--mesos_authentication_principal=stadion")
}

func startBlueGreenCluster(t *testing.T) *cluster {
	// The everyday run shares its cores with other packages, so the gateway gets more time to follow the new leader.
	return startCluster(t, 1, chooseSize([]string{"--kill_delay=2s"}, nil)...)
}

func startKubernetesCluster(t *testing.T) *cluster {
	if os.Getenv("KUBERNETES_TESTS") != "required" {
		t.Skip("needs a cluster: make test-long LONG=release-kubernetes")
	}

	namespace := "traffic-" + filepath.Base(t.Name())
	harness.Run(t, "", "kubectl", "create", "namespace", namespace)
	c := startCluster(t, 1, "--kubeconfig", os.Getenv("KUBECONFIG"), "--kubernetes_namespace", namespace,
		"--kubernetes_default_image", "busybox", "--default_engine", "kubernetes")
	c.isKubernetes = true
	return c
}

// startDev starts "stadion dev" with its embedded gateway.
func startDev(t *testing.T) *cluster { return startDevWith(t) }

func startDevWithServicePorts(t *testing.T) *cluster {
	return startDevWith(t, "--gateway_service_ports")
}

func startDevWith(t *testing.T, flags ...string) *cluster {
	address := fmt.Sprint("127.0.0.1:", harness.NewPorts(t).Next(t))
	dev := harness.Dev(t, append(flags, "--gateway_http", address)...)
	return &cluster{proxyURL: "http://" + address, leader: &harness.Node{API: dev.API}}
}

func userURL(node *harness.Node, user string) string {
	return strings.Replace(node.URL, "://", "://"+user+":pw@", 1)
}

// awaitLeader waits until a leader serves requests. It does not query the failed server, which may never respond.
func (c *cluster) awaitLeader(t *testing.T, failed *harness.Node) {
	await(t, "a leader serves requests", func() (bool, string) {
		for _, node := range c.Nodes {
			if node == failed {
				continue
			}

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

// replaceLeader terminates the leader, restarts it as systemd would, and waits for the next leader.
func (c *cluster) replaceLeader(t *testing.T, terminate func(*harness.Process)) {
	c.mu.Lock()
	defer c.mu.Unlock()

	terminate(c.leader.Process())
	c.RestartExited()
	c.awaitLeader(t, nil)
}

// session is one user's access to a cluster.
type session struct {
	*cluster
	t    *testing.T
	user string
}

// api returns a client of the current leader. Unlike call, it must not be used while the leader may be replaced.
func (s *session) api() *harness.API { return harness.NewAPI(s.t, userURL(s.leader, s.user)) }

// call sends a request that must succeed or have a wanted status, and returns the body of the response.
func (s *session) call(method, path string, body any, want ...int) string {
	s.t.Helper()
	s.mu.RLock()
	defer s.mu.RUnlock()
	return string(s.api().Must(method, path, body, want...).Body)
}

// run runs a command of the command line, and returns its output and exit code.
func (s *session) run(input string, args ...string) (string, int) {
	s.mu.RLock()
	defer s.mu.RUnlock()

	ctx, cancel := context.WithTimeout(s.t.Context(), waitTimeout)
	defer cancel()
	command := exec.CommandContext(ctx, harness.Binary(s.t), append(args, "--server", userURL(s.leader, s.user))...)
	command.Env = []string{"HOME=" + s.t.TempDir()}
	command.Stdin = strings.NewReader(input)

	output, err := command.CombinedOutput()
	if command.ProcessState == nil || ctx.Err() != nil {
		s.t.Fatalf("stadion %v has not finished: %v\n%s", args, err, output)
	}
	return string(output), command.ProcessState.ExitCode()
}

func (s *session) mustRun(args ...string) {
	s.t.Helper()
	if output, code := s.run("", args...); code != 0 {
		s.t.Fatalf("stadion %v exits with %d, want 0:\n%s", args, code, output)
	}
}

// put sends a definition as a Marathon client does, and returns the ID of the deployment.
func (s *session) put(app object, query string) string {
	s.t.Helper()
	return decode[struct{ DeploymentID string }](s.t, s.call("PUT", fmt.Sprint("/v2/apps", app["id"], query), app)).DeploymentID
}

type appStatus struct {
	Version                 string
	Instances, TasksHealthy int
	Tasks                   []types.Task
	LastTaskFailure         struct{ State string }
}

func (s *session) readApp(id string) appStatus {
	s.t.Helper()
	return decode[struct{ App appStatus }](s.t, s.call("GET", "/v2/apps"+id+"?embed=app.tasks&embed=app.lastTaskFailure", nil)).App
}

type deployment struct {
	ID, Failure    string
	AffectedApps   []string
	Stall          struct{ WaitingFor string }
	CurrentActions []struct {
		ReadinessCheckResults []struct {
			Ready  bool
			TaskID string
		}
	}
}

// listDeployments returns the deployments of the apps whose IDs have a prefix.
func (s *session) listDeployments(prefix string) []deployment {
	return slices.DeleteFunc(decode[[]deployment](s.t, s.call("GET", "/v2/deployments?embed=stall", nil)), func(d deployment) bool {
		return !slices.ContainsFunc(d.AffectedApps, func(id string) bool { return strings.HasPrefix(id, prefix) })
	})
}

func (s *session) awaitDeploymentsOf(prefix string) {
	s.t.Helper()
	await(s.t, "the deployments of "+prefix+" finish", func() (bool, string) {
		list := s.listDeployments(prefix)
		return len(list) == 0, fmt.Sprintf("%+v", list)
	})
}

func encode(t *testing.T, value any) string {
	text, err := json.Marshal(value)
	harness.NoError(t, err)
	return string(text)
}

func decode[T any](t *testing.T, text string) (value T) {
	t.Helper()
	harness.NoError(t, json.Unmarshal([]byte(text), &value))
	return value
}
