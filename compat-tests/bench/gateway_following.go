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
