package main

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"stadion/marathonapi/types"
)

const (
	fleetApps         = 1000
	fleetAppInstances = 5
	// restartedApps is the number of apps with a VIP. Each of the other apps calls one of them, so every kill waits for agents.
	restartedApps = 100
	// fleetPollInterval is long, so that the polling does not inflate the leader's CPU time.
	fleetPollInterval = 500 * time.Millisecond
)

// measureAgents measures a cluster with a gateway on every agent.
func (b *bench) measureAgents() error {
	certificate, err := writeCertificate()
	if err != nil {
		return err
	}
	defer os.Remove(certificate)

	ports, err := freePorts(3)
	if err != nil {
		return err
	}
	leaderTLS, standbyTLS, standbyPlain := ports[0], ports[1], ports[2]

	// The random placement puts callers on most agents.
	c, err := newCluster(b.agentGateways, "--max_running_deployments", "10000", "--placement_strategy", "random",
		"--ssl_cert_file", certificate, "--ssl_key_file", certificate, "--https_address", "127.0.0.1", "--https_port", leaderTLS)
	if err != nil {
		return err
	}
	defer c.close()

	if err := c.postEach("/v2/apps", fleetApps, fleetApp); err != nil {
		return err
	}
	without, err := c.restartCalledApps(b.rounds)
	if err != nil {
		return err
	}

	servers := []string{"https://127.0.0.1:" + leaderTLS, "https://127.0.0.1:" + standbyTLS}
	agents, err := startFleet(c, servers, certificate)
	if err != nil {
		return err
	}
	defer agents.stop()

	if err := b.measureRestartWithAgents(c, agents, without); err != nil {
		return err
	}

	// The last value of a flag counts.
	standby := *c
	standby.url = "http://127.0.0.1:" + standbyPlain
	standby.server, err = startUnannounced(subjectCore,
		append(slices.Clone(c.serverArguments), "--http_port", standbyPlain, "--https_port", standbyTLS)...)
	if err != nil {
		return err
	}
	defer standby.server.stop()
	return b.measureFailoverWithAgents(c, &standby, agents)
}

func fleetApp(n int) object {
	definition := app(fmt.Sprint("/app", n), fleetAppInstances)
	port := object{"port": 0, "name": "http"}
	if n < restartedApps {
		port["labels"] = object{"VIP_0": fmt.Sprintf("/app%d:80", n)}
	} else {
		definition["env"] = object{"API_URL": fmt.Sprintf("http://app%d.marathon.l4lb.thisdcos.directory", n%restartedApps)}
	}
	definition["portDefinitions"] = []object{port}
	return definition
}

// restartCalledApps restarts the apps with a VIP several times, and returns the leader's CPU seconds for each round.
func (w *cluster) restartCalledApps(rounds int) (seconds []float64, _ error) {
	isIdle := func() (bool, error) {
		time.Sleep(fleetPollInterval)
		return w.isIdle()
	}
	if err := w.await("all apps run", isIdle); err != nil {
		return nil, err
	}

	for range rounds {
		before := w.server.cpu()
		for n := range restartedApps {
			if _, err := w.do(http.MethodPost, fmt.Sprintf("/v2/apps/app%d/restart", n), nil); err != nil {
				return nil, err
			}
		}
		if err := w.await("the apps have restarted", isIdle); err != nil {
			return nil, err
		}
		seconds = append(seconds, (w.server.cpu() - before).Seconds())
	}
	return seconds, nil
}

// measureRestartWithAgents repeats the restarts while the fleet and one real gateway follow the leader.
func (b *bench) measureRestartWithAgents(c *cluster, agents *fleet, without []float64) error {
	gateway, err := c.startAgentGateway("app0", "--marathon", agents.servers[0], "--marathon_ca_cert", agents.certificate)
	if err != nil {
		return err
	}
	defer gateway.stop()

	if err := c.await("all agents are current", func() (bool, error) { return c.areCurrent(agents) }); err != nil {
		return err
	}

	with, err := c.restartCalledApps(b.rounds)
	if err != nil {
		return err
	}
	if agents.confirmations.Load() == 0 {
		return fmt.Errorf("no kill has waited for any of the %d agents", len(agents.hosts))
	}

	b.record("agents-cpu", fmt.Sprintf("%d agents; %.2f s versus %.2f s; %d confirmations per round; the leader has %.0f MiB",
		len(agents.hosts), median(with), median(without), int(agents.confirmations.Load())/b.rounds, c.server.rss()/1024),
		ratios(with, without)...)
	b.record("agents-gateway-memory", "directly after the restarts", gateway.memory("RssAnon")/1024)
	return nil
}

// startAgentGateway starts a gateway like that of an agent, and waits until it resolves the name of an app.
func (w *cluster) startAgentGateway(appName string, flags ...string) (*process, error) {
	ports, err := freePorts(1)
	if err != nil {
		return nil, err
	}

	// A loopback network needs no privileges. It lacks the firewall rules, so the gateway must not belong to an agent.
	gateway, err := startUnannounced(otherCore, append([]string{"gateway", "--hostname=real", "--vip_network=127.128.0.0/9",
		"--vip_port", ports[0], "--state_dir", filepath.Join(w.dir, "agent"), "--http=", "--https=", "--appid=", "--admin=", "--dns=",
		"--dns_http=", "--service_ports=false", "--drain_timeout=0", "--resolvers=127.0.0.1:1"}, flags...)...)
	if err != nil {
		return nil, err
	}

	if err := awaitName("127.128.0.0:"+ports[0], appName, dnsmessage.RCodeSuccess); err != nil {
		gateway.stop()
		return nil, fmt.Errorf("%w: %s", err, gateway.stderrTail())
	}
	return gateway, nil
}

// measureFailoverWithAgents kills the leader and waits until the agents follow the standby.
func (b *bench) measureFailoverWithAgents(c, standby *cluster, agents *fleet) error {
	serves := func() (bool, error) {
		_, err := standby.isIdle()
		return err == nil, nil
	}
	if err := standby.await("the standby forwards requests", serves); err != nil {
		return err
	}

	if err := c.server.cmd.Process.Kill(); err != nil {
		return err
	}
	killedAt := time.Now()
	<-c.server.exited
	if err := standby.await("the standby leads", serves); err != nil {
		return err
	}
	election := time.Since(killedAt)

	var slowest time.Duration
	err := standby.await("all agents are current again", func() (bool, error) {
		time.Sleep(fleetPollInterval / 5)
		sentAt := time.Now()
		if _, err := standby.runningCount("/app0"); err != nil {
			return false, err
		}
		slowest = max(slowest, time.Since(sentAt))
		return standby.areCurrent(agents)
	})
	if err != nil {
		return err
	}

	following := time.Since(killedAt) - election

	agents.stop()
	if err := standby.awaitQuiet(); err != nil {
		return err
	}
	handshakes, err := agents.timeHandshakes(agents.servers[1])
	if err != nil {
		return err
	}

	details := fmt.Sprintf("%d agents; %.1f s versus %.1f s; the election took %.1f s", len(agents.hosts), following.Seconds(),
		handshakes.Seconds(), election.Seconds())
	b.record("agents-failover", details, following.Seconds()/handshakes.Seconds())
	b.record("agents-failover-latency", details, float64(slowest.Milliseconds()))
	return nil
}

// areCurrent reports whether all agents have confirmed a full update, and the leader lists them as current.
func (w *cluster) areCurrent(agents *fleet) (bool, error) {
	if int(agents.following.Load()) < len(agents.hosts) {
		return false, nil
	}

	var list types.GatewayList
	err := w.get(types.GatewaysPath, &list)
	current := slices.DeleteFunc(list.Gateways, func(g types.Gateway) bool { return g.State != types.GatewayCurrent })
	return len(current) >= len(agents.hosts), err
}

// startUnannounced runs the binary with a command that prints no line when it is ready.
func startUnannounced(core int, args ...string) (*process, error) {
	return start(core, "sh", append([]string{"-c", `echo "ready: "; exec "$@"`, "sh", binary()}, args...)...)
}

func freePorts(count int) (ports []string, _ error) {
	for len(ports) < count {
		address, err := freeAddress()
		if err != nil {
			return nil, err
		}
		if _, port, _ := net.SplitHostPort(address); !slices.Contains(ports, port) {
			ports = append(ports, port)
		}
	}
	return ports, nil
}
