package haproxy

import (
	"cmp"
	"crypto/sha1"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/marathonapi/types"
)

const (
	startTimeout = 3 * time.Minute

	// publicAddress is reserved for documentation. The test assigns it to the loopback interface of its own network.
	publicAddress = "198.51.100.7"
)

// entrances holds the ports of a proxy. They are fixed, because the test has its own network.
type entrances struct{ http, https, firstService int }

var (
	haproxyEntrances = entrances{http: 7080, https: 7443, firstService: 11000}
	gatewayEntrances = entrances{http: 8080, https: 8443, firstService: 12000}
)

// settings holds the parts of an app's definition that affect the proxies. The zero value is one instance with a virtual host.
type settings struct {
	instances     int
	isTCP         bool // the app has only its service port
	isSticky      bool
	hasCert       bool // the service port terminates TLS
	hasCheck      bool // the app has a health check for /health that runs every two seconds and allows one failure
	balance       string
	allowed       string // the allowed network
	bindOptions   string
	serverOptions string
	backendLine   string // a further line of the backend's template
}

// app is a deployed app. Its tasks are simulated, so the cells run their own servers on its ports.
type app struct {
	settings
	name  string
	index int
	ports []int

	// These fields are set while a real server runs.
	pid    int
	orders string // the path of the file with the received orders
}

func (a *app) host() string { return a.name + ".example" }

// rig is a cluster with both proxies.
type rig struct {
	certificate string // the path of a PEM file with an RSA certificate and its key
	verdicts    tally
}

func startRig(t *testing.T, apps []*app) *rig {
	harness.Run(t, "", "ip", "address", "add", publicAddress+"/32", "dev", "lo")
	dir := t.TempDir()
	r := &rig{certificate: filepath.Join(dir, "site.pem")}
	harness.Run(t, dir, "sh", "-ec",
		"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=example -keyout key -out cert; cat cert key >site.pem")

	c := harness.StartCluster(t, harness.ClusterOptions{
		MesosFlags:  []string{"--simulated", "--allocation_interval=100ms", "--resources=cpus:64;mem:64000;disk:1000;ports:[14000-15999]"},
		ServerFlags: []string{"--etcd_lease_ttl=60s"},
	})
	api := c.Nodes[0].API
	r.deploy(t, api, apps)

	instances := 0
	for _, a := range apps {
		instances += len(a.ports)
	}
	api.AwaitTargets(c.StartGateway(t, "--http", loopback(gatewayEntrances.http), "--https", loopback(gatewayEntrances.https),
		"--service_ports=true", "--ssl_certs", r.certificate, "--cert_dir", dir), instances)

	config := filepath.Join(dir, "haproxy.cfg")
	harness.NoError(t, os.WriteFile(config, []byte(r.haproxyConfig(apps)), 0o600))
	startProgram(t, nil, "haproxy", "-db", "-f", config)
	harness.Await(t, startTimeout, "HAProxy serves", func() (bool, string) {
		status := r.behind(t, &app{name: "unknown"}, haproxyEntrances).status("GET", "/")
		return status == "503", status
	})
	return r
}

// deploy creates the apps and sets their indexes and ports.
func (r *rig) deploy(t *testing.T, api *harness.API, apps []*app) {
	var definitions []any
	for i, a := range apps {
		a.index = i
		definitions = append(definitions, r.define(a))
	}

	awaitDeployments := func() {
		harness.Await(t, startTimeout, "the leader has no deployments", func() (bool, string) {
			response, err := api.Try("GET", "/v2/deployments", nil)
			var deployments []any
			return err == nil && json.Unmarshal(response.Body, &deployments) == nil && len(deployments) == 0,
				fmt.Sprintf("%.1000s %v", response.Body, err)
		})
	}
	awaitDeployments()
	api.Must("PUT", "/v2/apps", definitions)
	awaitDeployments()

	var list struct{ Tasks []types.Task }
	api.Get("/v2/tasks", &list)
	for _, a := range apps {
		for _, task := range list.Tasks {
			if string(task.AppID) == "/"+a.name {
				a.ports = append(a.ports, int(task.Ports[0]))
			}
		}
		slices.Sort(a.ports)
	}
}

// define returns the definition of an app, with the labels that a user of marathon-lb would write.
func (r *rig) define(a *app) map[string]any {
	labels := map[string]string{"HAPROXY_GROUP": "external"}
	setIf := func(isSet bool, name, value string) {
		if isSet {
			labels["HAPROXY_0_"+name] = value
		}
	}
	setIf(!a.isTCP, "VHOST", a.host())
	setIf(a.isSticky, "STICKY", "true")
	setIf(a.hasCert, "SSL_CERT", r.certificate)
	setIf(a.balance != "", "BALANCE", a.balance)
	setIf(a.allowed != "", "BACKEND_NETWORK_ALLOWED_ACL", a.allowed)
	setIf(a.bindOptions != "", "BIND_OPTIONS", a.bindOptions)
	setIf(a.serverOptions != "", "BACKEND_SERVER_OPTIONS", "  server {serverName} {host_ipv4}:{port} "+a.serverOptions+"\n")
	setIf(a.backendLine != "", "BACKEND_HEAD", "backend {backend}\n  balance {balance}\n  mode {mode}\n  "+a.backendLine+"\n")

	definition := map[string]any{
		"id": "/" + a.name, "cmd": "sleep 1000", "cpus": 0.01, "mem": 32, "instances": max(a.instances, 1), "labels": labels,
		"portDefinitions": []any{map[string]int{"port": gatewayEntrances.firstService + a.index}},
	}
	if a.hasCheck {
		definition["healthChecks"] = []any{map[string]any{"protocol": "MESOS_HTTP", "path": "/health", "portIndex": 0,
			"delaySeconds": 0, "intervalSeconds": 2, "timeoutSeconds": 1, "maxConsecutiveFailures": 1}}
	}
	return definition
}

// haproxyConfig returns a configuration with the effect of the one that marathon-lb 1.15 generates for the apps. It leaves out logs,
// statistics and the port for app IDs, and allows fewer connections, so that HAProxy needs no higher limit of open files.
func (r *rig) haproxyConfig(apps []*app) string {
	var config strings.Builder
	add := func(format string, args ...any) { fmt.Fprintf(&config, format+"\n", args...) }

	var ciphers []string
	for _, encryption := range []string{"AES128-GCM-SHA256", "AES256-GCM-SHA384", "AES128-SHA256"} {
		ciphers = append(ciphers, "ECDHE-RSA-"+encryption, "DHE-RSA-"+encryption, encryption)
	}
	ciphers = append(ciphers, "ECDHE-RSA-AES256-SHA384", "DHE-RSA-AES256-SHA256", "AES256-SHA256")

	add("global\n maxconn 1500\n tune.ssl.default-dh-param 2048")
	add(" ssl-default-bind-ciphers %s\n ssl-default-bind-options no-sslv3 no-tlsv10 no-tls-tickets", strings.Join(ciphers, ":"))
	add("defaults\n retries 3\n backlog 10000\n option redispatch\n option http-server-close")
	for _, timeout := range []string{"connect 3s", "client 30s", "server 30s", "tunnel 1h", "http-keep-alive 1s", "http-request 15s",
		"queue 30s"} {
		add(" timeout %s", timeout)
	}

	for _, a := range apps {
		mode, certificate := "http", ""
		if a.isTCP {
			mode = "tcp"
		}
		if a.hasCert {
			certificate = "ssl crt " + r.certificate
		}
		add("frontend %s\n mode %s\n use_backend %[1]s", a.name, mode)
		add(" bind %s %s %s", loopback(haproxyEntrances.firstService+a.index), certificate, a.bindOptions)
		add("backend %s\n mode %s\n %s", a.name, mode, strings.Join(a.backendLines(), "\n "))
	}

	sites := slices.DeleteFunc(slices.Clone(apps), func(a *app) bool { return a.isTCP })
	add("frontend http\n mode http\n bind %s", loopback(haproxyEntrances.http))
	for _, a := range sites {
		add(" use_backend %s if { hdr(host) -i %s }", a.name, a.host())
	}
	add("frontend https\n mode http\n bind %s ssl crt %s", loopback(haproxyEntrances.https), r.certificate)
	for _, a := range sites {
		add(" use_backend %s if { ssl_fc_sni %s }", a.name, a.host())
	}
	return config.String()
}

func (a *app) backendLines() []string {
	lines := []string{"balance " + cmp.Or(a.balance, "roundrobin"), a.backendLine}
	if !a.isTCP {
		lines = append(lines, "option forwardfor", "http-request set-header X-Forwarded-Port %[dst_port]",
			"http-request add-header X-Forwarded-Proto https if { ssl_fc }")
	}
	if a.allowed != "" && a.isTCP {
		lines = append(lines, "tcp-request content reject unless { src "+a.allowed+" }")
	} else if a.allowed != "" {
		lines = append(lines, "http-request deny unless { src "+a.allowed+" }")
	}
	if a.isSticky {
		lines = append(lines, "cookie mesosphere_server_id insert indirect nocache")
	}
	if a.hasCheck {
		lines = append(lines, "option httpchk GET /health", "timeout check 1s")
	}

	for _, port := range a.ports {
		line := fmt.Sprintf("server %s %s %s", serverName(port), loopback(port), a.serverOptions)
		if a.isSticky {
			line += " check cookie " + stickyCookie(port)
		}
		if a.hasCheck {
			line += " check inter 2s fall 2"
		}
		lines = append(lines, line)
	}
	return lines
}

// serverName returns marathon-lb's name for an instance.
func serverName(port int) string { return fmt.Sprint("127_0_0_1_", port) }

// stickyCookie returns the value of marathon-lb's cookie for an instance.
func stickyCookie(port int) string {
	return fmt.Sprintf("%.5x", sha1.Sum([]byte(serverName(port))))
}

func loopback(port int) string { return fmt.Sprint("127.0.0.1:", port) }

// startProgram runs a program until the test finishes, and then kills it with its workers. It returns the process ID.
func startProgram(t *testing.T, env []string, command ...string) int {
	harness.RequireProgram(t, command[0])
	pid := harness.StartBinary(t, command[0], env, command[1:]...).Pid()
	t.Cleanup(func() { _ = syscall.Kill(-pid, syscall.SIGKILL) })
	return pid
}
