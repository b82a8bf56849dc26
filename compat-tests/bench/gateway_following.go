package main

import (
	"fmt"
	"net/http"
	"path/filepath"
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
		definition := app("/large", followedInstances)
		definition["portDefinitions"] = []any{map[string]any{"port": 0}}
		definition["labels"] = map[string]string{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "large.example"}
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
	b.add(compareFollowing("PX8", "gateway: CPU time to follow a launch ÷ server", launches, gateway),
		compareFollowing("PX9", "gateway: CPU time to follow a deletion ÷ server", deletions, gateway))
	return nil
}

func compareFollowing(id, description string, costs []followingCost, gateway *process) measurement {
	m := measurement{ID: id, Description: description, Must: 1, Moonshot: 0.5, Enforced: true}
	var ratios []float64
	for _, cost := range costs {
		ratios = append(ratios, cost.gateway.Seconds()/cost.server.Seconds())
		m.Size = fmt.Sprintf("%d instances; last round %s versus %s; %s MiB afterwards", followedInstances, cost.gateway,
			cost.server, formatNumber(gateway.rss()/1024))
	}
	m.setFromRounds(ratios)
	return m
}
