package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

const (
	followedInstances = 5000
	followedAgents    = 500
	// quietPeriod is how long the gateway must be idle before its work counts as finished.
	quietPeriod = time.Second
)

// followingCost is the CPU time that the gateway and the server used during one change.
type followingCost struct {
	gateway time.Duration
	server  time.Duration
}

// measureGatewayFollowing compares the CPU time of a gateway with that of the server while one large app is launched
// and deleted. The app has a health check in every second round.
func (b *bench) measureGatewayFollowing() error {
	c, err := newCluster(followedAgents)
	if err != nil {
		return err
	}
	defer c.close()

	listener, err := c.launchReachableTask()
	if err != nil {
		return err
	}
	defer listener.Close()

	address, err := freeAddress()
	if err != nil {
		return err
	}
	gateway, err := start(subjectCore, "sh", "-c", `echo "ready: "; exec "$@"`, "sh", binary(), "gateway", "--marathon",
		c.url, "--group=external", "--dns", address, "--http=127.0.0.1:0", "--https=", "--appid=", "--admin=",
		"--dns_http=", "--state_dir", filepath.Join(c.dir, "gateway"), "--service_ports=false", "--drain_timeout=0")
	if err != nil {
		return err
	}
	defer gateway.stop()
	if err := awaitName(address, "large", dnsmessage.RCodeNameError); err != nil {
		return fmt.Errorf("%w: %s", err, gateway.stderrTail())
	}

	follow := func(method, path string, body any, want dnsmessage.RCode) (followingCost, error) {
		before := followingCost{gateway: gateway.cpu(), server: c.server.cpu()}
		if _, err := c.do(method, path, body); err != nil {
			return followingCost{}, err
		}
		// Poll rarely, so that the polling does not inflate the server's CPU time.
		err := c.await("the deployment has finished and the gateway is idle", func() (bool, error) {
			isIdle, err := c.isIdle()
			used := gateway.cpu()
			time.Sleep(quietPeriod)
			return isIdle && gateway.cpu()-used <= clockTick, err
		})
		if err != nil {
			return followingCost{}, err
		}
		cost := followingCost{gateway: gateway.cpu() - before.gateway, server: c.server.cpu() - before.server}
		return cost, awaitName(address, "large", want)
	}
	var launches, deletions []followingCost
	for round := range b.rounds {
		definition := routedApp("large", followedInstances)
		if round%2 == 1 {
			definition["healthChecks"] = []any{map[string]any{"protocol": "MESOS_HTTP", "path": "/"}}
		}
		launch, err := follow(http.MethodPost, "/v2/apps", definition, dnsmessage.RCodeSuccess)
		if err != nil {
			return err
		}
		deletion, err := follow(http.MethodDelete, "/v2/apps/large", nil, dnsmessage.RCodeNameError)
		if err != nil {
			return err
		}
		launches = append(launches, launch)
		deletions = append(deletions, deletion)
	}
	b.recordFollowing("gateway-cpu-launch", launches)
	b.recordFollowing("gateway-cpu-deletion", deletions)
	return nil
}

// routedApp returns the definition of an app with a virtual host.
func routedApp(name string, instances int) object {
	definition := app("/"+name, instances)
	definition["portDefinitions"] = []object{{"port": 0}}
	definition["labels"] = map[string]string{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": name + ".example"}
	return definition
}

// launchReachableTask launches an app with one task, and serves the task's port until the result is closed. Simulated
// tasks open no ports, and a gateway that reaches no task never becomes idle, because it keeps trying the others.
func (w *cluster) launchReachableTask() (io.Closer, error) {
	if _, err := w.do(http.MethodPost, "/v2/apps", routedApp("reachable", 1)); err != nil {
		return nil, err
	}
	if err := w.await("the reachable task runs", w.isIdle); err != nil {
		return nil, err
	}

	var list struct {
		Tasks []struct {
			Host  string
			Ports []int
		}
	}
	if err := w.get("/v2/apps/reachable/tasks", &list); err != nil {
		return nil, err
	}

	task := list.Tasks[0]
	listener, err := net.Listen("tcp", net.JoinHostPort(task.Host, strconv.Itoa(task.Ports[0])))
	if err != nil {
		return nil, fmt.Errorf("listen on the port of the reachable task: %w", err)
	}

	server := &http.Server{Handler: http.NotFoundHandler(), ReadHeaderTimeout: quietPeriod}
	go func() { _ = server.Serve(listener) }() // returns when the server is closed
	return server, nil
}

func (b *bench) recordFollowing(name string, costs []followingCost) {
	var gateway, server []float64
	for _, cost := range costs {
		gateway = append(gateway, cost.gateway.Seconds())
		server = append(server, cost.server.Seconds())
	}
	details := fmt.Sprintf("%d instances; %.2f s versus %.2f s", followedInstances, median(gateway), median(server))
	b.record(name, details, ratios(gateway, server)...)
}

// measureGatewayOverhead compares the CPU time of launching many apps with and without a gateway.
func (b *bench) measureGatewayOverhead() error {
	size := fmt.Sprintf("%d apps of %d instances from %d clients", b.routedApps, instancesPerApp, clients)
	return b.compareWithGateway("gateway-cpu-many-apps", size, b.rounds, b.launchInDev)
}

// devWorkload does some work in a cluster and returns its CPU time in seconds. The gateway is off if dnsAddress is empty.
type devWorkload func(c *cluster, dnsAddress string) (float64, error)

// compareWithGateway records the ratio of a workload's CPU time with and without a gateway. "stadion dev" runs all components
// in one process, so its CPU time includes the work that the gateway causes in the server.
func (b *bench) compareWithGateway(name, size string, rounds int, work devWorkload) error {
	var with, without []float64
	for range rounds {
		cpu, err := runInDev("", "", work)
		if err != nil {
			return err
		}
		without = append(without, cpu)

		dnsAddress, err := freeAddress()
		if err != nil {
			return err
		}
		cpu, err = runInDev("127.0.0.1:0", dnsAddress, work)
		if err != nil {
			return err
		}
		with = append(with, cpu)
	}

	b.record(name, fmt.Sprintf("%s; %.2f s versus %.2f s", size, median(with), median(without)), ratios(with, without)...)
	return nil
}

// runInDev runs a workload in a new "stadion dev". The gateway is off if its addresses are empty.
func runInDev(httpAddress, dnsAddress string, work devWorkload) (float64, error) {
	c, err := newDevCluster(followedAgents, "--gateway_http="+httpAddress, "--gateway_dns="+dnsAddress,
		"--max_running_deployments", "1000000")
	if err != nil {
		return 0, err
	}
	defer c.close()

	return work(c, dnsAddress)
}

// launchInDev is a devWorkload that launches many apps.
func (b *bench) launchInDev(c *cluster, dnsAddress string) (float64, error) {
	before := c.server.cpu()
	err := c.postEach("/v2/apps", b.routedApps, func(n int) object {
		definition := app(fmt.Sprint("/app", n), instancesPerApp)
		definition["portDefinitions"] = []object{{"port": 0}}
		return definition
	})
	if err != nil {
		return 0, err
	}

	// Poll rarely, so that the polling does not inflate the CPU time.
	err = c.await("all apps run", func() (bool, error) {
		time.Sleep(quietPeriod)
		return c.isIdle()
	})
	if err != nil {
		return 0, err
	}
	time.Sleep(quietPeriod)
	cpu := c.server.cpu() - before

	// The result counts only if the gateway has learned of all apps.
	for n := 0; dnsAddress != "" && n < b.routedApps; n++ {
		if err := awaitName(dnsAddress, fmt.Sprint("app", n), dnsmessage.RCodeSuccess); err != nil {
			return 0, err
		}
	}
	return cpu.Seconds(), nil
}
