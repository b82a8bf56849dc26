package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	estateInstances    = 6 // per app
	estateVariables    = 10
	estateAppsPerTeam  = 100
	estateAppsPerAgent = 5
	// All agents offer the same ports, which are above the range of the black-box tests. Each agent has enough CPUs for 160 tasks.
	firstEstatePort, lastEstatePort = 30000, 30199
)

// estate is a cluster that runs a typical company's workload. The server uses its default flags. Each app has six instances,
// ten environment variables, a health check and a virtual host. Every task's port accepts connections.
type estate struct {
	*cluster
	apps    int
	targets *http.Server
	faults  *cluster // the emulator's fault injection API
}

// newEstate starts an estate's cluster. The number of apps must be a multiple of estateAppsPerTeam. Call deploy to launch the apps.
func newEstate(apps int, serverFlags ...string) (*estate, error) {
	resources := fmt.Sprintf("cpus:16;mem:65536;disk:100000;ports:[%d-%d]", firstEstatePort, lastEstatePort)
	ports, err := freePorts(1)
	if err != nil {
		return nil, err
	}
	faultsPort := ports[0]

	c, err := newDefaultCluster([]string{"--resources", resources, "--faults_port", faultsPort}, apps/estateAppsPerAgent, serverFlags...)
	if err != nil {
		return nil, err
	}

	respond := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	e := &estate{cluster: c, apps: apps, targets: &http.Server{Handler: respond, ReadHeaderTimeout: requestTimeout}}
	e.faults = &cluster{url: "http://127.0.0.1:" + faultsPort, client: c.client}
	if err := e.serveTaskPorts(); err != nil {
		e.close()
		return nil, err
	}

	// Simulated tasks report no resource usage until it is set explicitly.
	if err := e.setUsage(0.0123, 12.3); err != nil {
		e.close()
		return nil, err
	}
	return e, nil
}

// setUsage sets each task's CPU usage in cores and its memory usage in MiB.
func (e *estate) setUsage(cpus, mem float64) error {
	_, err := e.faults.do(http.MethodPost, fmt.Sprintf("/set_usage?cpus=%g&mem=%g&prefix=team", cpus, mem), nil)
	return err
}

func (e *estate) close() {
	_ = e.targets.Close() // The benchmark no longer needs the listeners.
	e.cluster.close()
}

// serveTaskPorts responds with HTTP 200 on behalf of the simulated tasks, which do not open any ports.
func (e *estate) serveTaskPorts() error {
	config := net.ListenConfig{Control: bindToLoopback}
	for port := firstEstatePort; port <= lastEstatePort; port++ {
		listener, err := config.Listen(context.Background(), "tcp4", fmt.Sprint(":", port))
		if err != nil {
			return fmt.Errorf("listen on a port of the simulated tasks: %w", err)
		}
		go func() { _ = e.targets.Serve(listener) }() // Serve returns when the server is closed.
	}
	return nil
}

// bindToLoopback lets one socket serve the loopback addresses of all agents, without being reachable from other machines. Several
// estates can share the port.
func bindToLoopback(_, _ string, conn syscall.RawConn) error {
	var optionErr error
	err := conn.Control(func(fd uintptr) {
		optionErr = errors.Join(unix.BindToDevice(int(fd), "lo"), unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1))
	})
	return errors.Join(err, optionErr)
}

// estateAppID returns the ID of app number n. Apps are numbered from 0.
func estateAppID(n int) string {
	return fmt.Sprintf("/team%d/app%d", n/estateAppsPerTeam, n%estateAppsPerTeam)
}

// estateHost returns the virtual host of app number n.
func estateHost(n int) string {
	return fmt.Sprintf("app%d.team%d.example.com", n%estateAppsPerTeam, n/estateAppsPerTeam)
}

// estateApp returns the definition of app number n. Versions of the app differ in their environment variables.
func estateApp(n, instances, version int) object {
	env := map[string]string{}
	for k := range estateVariables {
		env[fmt.Sprint("KEY", k)] = fmt.Sprintf("value-%d-%d", k, version)
	}

	definition := app(estateAppID(n), instances)
	definition["env"] = env
	definition["portDefinitions"] = []object{{"port": 0, "name": "http"}}
	definition["healthChecks"] = []object{{"protocol": "MESOS_HTTP", "path": "/health"}}
	definition["labels"] = map[string]string{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": estateHost(n)}
	return definition
}

// deploy sets the instance count and version of the given number of apps, starting at the first app. It sends one request per team and
// waits until all deployments have finished. The number of apps must be a multiple of estateAppsPerTeam.
func (e *estate) deploy(apps, instances, version int) error {
	for team := range apps / estateAppsPerTeam {
		var definitions []object
		for n := range estateAppsPerTeam {
			definitions = append(definitions, estateApp(team*estateAppsPerTeam+n, instances, version))
		}

		id := fmt.Sprint("/team", team)
		if _, err := e.do(http.MethodPut, "/v2/groups"+id, object{"id": id, "apps": definitions}); err != nil {
			return err
		}
	}
	return e.awaitDeployments()
}

// awaitDeployments waits until all deployments have finished. It polls infrequently to limit its effect on the server's CPU time.
func (w *cluster) awaitDeployments() error {
	return w.await("all deployments have finished", func() (bool, error) {
		time.Sleep(quietPeriod)
		return w.isIdle()
	})
}

// estateGateway is a gateway process that serves an estate's apps.
type estateGateway struct {
	*process
	address, adminURL string
}

// startGateway starts a gateway with the listeners and the service ports that "stadion setup" configures, and waits until it is ready.
func (e *estate) startGateway() (*estateGateway, error) {
	args := []string{"-c", `echo "ready: "; exec "$@"`, "sh", binary(), "gateway", "--marathon", e.url, "--group=external",
		"--service_ports=needed", "--appid=", "--state_dir", filepath.Join(e.dir, "gateway"), "--drain_timeout=0"}

	addresses := map[string]string{}
	for _, flag := range []string{"--http", "--https", "--admin", "--dns", "--dns_http"} {
		address, err := freeAddress()
		if err != nil {
			return nil, err
		}
		addresses[flag] = address
		args = append(args, flag, address)
	}

	p, err := start(subjectCore, "sh", args...)
	if err != nil {
		return nil, err
	}

	g := &estateGateway{process: p, address: addresses["--http"], adminURL: "http://" + addresses["--admin"]}
	if err := e.awaitOK(p, g.adminURL+"/_haproxy_health_check", ""); err != nil {
		p.stop()
		return nil, err
	}
	return g, nil
}

// awaitOK waits until a process responds with HTTP 200. The host argument sets the Host header. If it is "", the URL's host is used.
func (e *estate) awaitOK(p *process, url, host string) error {
	request, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	request.Host = host

	for deadline := time.Now().Add(readyTimeout); time.Now().Before(deadline); time.Sleep(10 * pollInterval) {
		response, err := e.client.Do(request)
		if err != nil {
			continue // The process has not opened its port yet.
		}

		_ = response.Body.Close()
		if response.StatusCode == http.StatusOK {
			return nil
		}
	}
	return fmt.Errorf("%s has not responded with 200 for the host %q within %s: %s", url, host, readyTimeout, p.stderrTail())
}
