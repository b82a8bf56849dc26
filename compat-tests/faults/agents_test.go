package faults

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"time"

	"stadion/compat-tests/harness"
)

const (
	// agentHostFormat gives each emulated agent the name of its own machine.
	agentHostFormat = "agent%d." + domain
	// maxAgents includes one agent that a fault may add, and the agent that joins after every fault.
	maxAgents = instancesPerSite + 2
)

var (
	agentJoinToken   = regexp.MustCompile(`stadion setup --join (\S+) --agent`)
	reconnectCommand = regexp.MustCompile(`echo \S+ \| sudo tee \S+`)
)

// startAgentMachines boots a machine for each emulated agent, and makes the sites run in the networks of those machines.
func (c *cluster) startAgentMachines() {
	for n := range maxAgents {
		m := c.startMachine()
		m.name = fmt.Sprintf(agentHostFormat, n)
		c.dns.addresses[m.name] = m.Host
		m.Run("rm -r /etc/ssl/certs; mkdir /etc/ssl/certs; echo >/etc/ca-certificates.conf") // Indexing the public CAs takes seconds.
		harness.NoError(c.t, os.Symlink(m.NetworkNamespace(), c.dir+"/net-"+m.name))
		c.agentMachines = append(c.agentMachines, m)
	}
	c.dns.publish()

	script := fmt.Appendf(nil, "#!/bin/sh\nexec nsenter --net='%s'/net-$HOST '%s'\n", c.dir, c.testBinary)
	c.testBinary = c.dir + "/site"
	harness.NoError(c.t, os.WriteFile(c.testBinary, script, 0o755))
}

// startMesos starts the emulator, and takes the spare agents out of it.
func (c *cluster) startMesos() {
	c.startAgentMachines()
	harness.NoError(c.t, os.WriteFile(c.dir+"/credentials", []byte(mesosPrincipal+" "+mesosSecret), 0o600))
	harness.Start(c.t, "minimesos", "--work_dir", c.dir+"/mesos", "--agents", fmt.Sprint(maxAgents), "--agent_hostname", agentHostFormat,
		"--attributes", "rack:r%d", "--resources", "cpus:16;mem:8192", "--faults_port", mesosFaultsPort,
		"--credentials", c.dir+"/credentials", "--authenticate_http_readonly").Ready()

	c.agents = c.agentMachines[:instancesPerSite]
	for _, m := range c.agentMachines[instancesPerSite:] {
		c.disturbMesos("/unregister_agent?host=" + m.name)
	}
	c.followMaster()
}

// addAgent registers a spare agent with Mesos. It has no gateway yet.
func (c *cluster) addAgent() *machine {
	m := c.agentMachines[len(c.agents)]
	c.agents = c.agentMachines[:len(c.agents)+1]
	m.install(c.binary)
	c.disturbMesos("/return_agent?host=" + m.name)
	return m
}

// updateBootScript saves the token for agents that a server prints now. A fault calls it only where the manual says so.
func (c *cluster) updateBootScript(server *machine) {
	c.agentToken = agentJoinToken.FindStringSubmatch(server.Run("stadion setup"))[1]
}

// prepareAgent runs the boot script of an agent.
func (c *cluster) prepareAgent(m *machine) {
	m.Run("timeout 240 stadion setup --join " + c.agentToken + " --agent --hostname " + m.name)
}

// reconnectAgents follows the advice in the output of a recovery at a new address.
func (c *cluster) reconnectAgents(output string) {
	for _, m := range c.agents {
		if !strings.Contains(output, m.name) {
			c.t.Errorf("the recovery does not name %s:\n%s", m.name, output)
		}
		m.Run(strings.Replace(reconnectCommand.FindString(output), "sudo ", "", 1))
	}
}

// listsGatewayOf reports whether the cluster has registered the gateway of an agent.
func (c *cluster) listsGatewayOf(agent *machine) bool {
	var gateways any
	c.await("the cluster lists its gateways", func() bool {
		return c.call(c.witness, http.MethodGet, "/v2/gateways", nil, &gateways) == http.StatusOK
	})
	return strings.Contains(fmt.Sprint(gateways), agent.name)
}

func losePacketsOfAgents(c *cluster) {
	for _, m := range c.agents {
		m.losePackets(0.05)
	}
	c.hold(time.Minute)
}

// cutAgentFromServers releases an app that the agent's task calls. Mesos and the health checks still reach the agent.
func cutAgentFromServers(c *cluster) {
	c.agents[0].dropIncoming("-p tcp --sport 8443")
	c.hold(time.Minute)
	c.expectProblem(c.witness, c.agents[0].name)
}

func reloadFirewallOfAgent(c *cluster) {
	c.agents[0].Run("for table in nat mangle filter; do iptables -t $table -F; iptables -t $table -X; done")
	c.hold(time.Minute)
}

// prepareAgentLate deploys a caller that needs all agents, of which the last has no gateway yet.
func prepareAgentLate(c *cluster) {
	late := c.addAgent()
	c.await("the cluster accepts the caller", func() bool { return c.put(c.witness, till.callerDefinition(c.testBinary, len(c.agents))) })
	c.hold(30 * time.Second)

	var list struct{ Tasks []struct{ Host string } }
	c.call(c.witness, http.MethodGet, "/v2/apps"+till.id+"/tasks", nil, &list)
	if len(list.Tasks) != len(c.agents)-1 || strings.Contains(fmt.Sprint(list), late.name) {
		c.t.Errorf("the caller runs on %v, want all agents except %s", list.Tasks, late.name)
	}

	c.prepareAgent(late)
	c.deploy()
	c.remove(till)
}

// forgetAgent keeps an agent away until Mesos and the cluster have forgotten it. It then returns without an operator.
func forgetAgent(c *cluster) {
	agent := c.agents[0]
	agent.unplug()
	c.disturbMesos("/unregister_agent?host=" + agent.name)
	lost := time.Now()

	c.await("the cluster forgets the agent", func() bool { return !c.listsGatewayOf(agent) })
	c.note("the agent was forgotten after %s", seconds(time.Since(lost)))
	c.noteHealth(c.witness)

	agent.plugIn()
	c.disturbMesos("/return_agent?host=" + agent.name)
	c.await("the agent's gateway returns", func() bool { return c.listsGatewayOf(agent) })

	// All agents are listed again, so a revocation must not disturb them.
	c.operate(c.witness, "setup remove", c.agentToken)
	c.updateBootScript(c.witness)
	c.hold(time.Minute)
}

// recoverAtNewAddresses releases an app before it follows the advice of the recovery to reconnect the agents.
func recoverAtNewAddresses(c *cluster) {
	output := recoverFromBackup(c)
	server := c.machines()[0]
	c.await("the recovered cluster accepts a release", func() bool { return c.put(server, c.nextCart()) })
	c.join(c.join(output))
	c.expectProblem(server, c.agents[0].name)
	time.Sleep(20 * time.Second) // The release would strand the agents in this time.

	c.reconnectAgents(output)
	c.updateBootScript(server)
}
