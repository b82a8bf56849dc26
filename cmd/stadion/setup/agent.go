package setup

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"strings"

	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/packaging"
)

const (
	agentFlag = " --agent"

	// agentVIPNetwork is reserved and never routed, unlike 11.0.0.0/8, which is public and which DC/OS uses for its own VIPs.
	agentVIPNetwork = "247.0.0.0/8"
	// These ports are above the ports that Mesos offers by default, and above the ephemeral ports of Linux.
	agentVIPPort      = "61247"
	agentAdminAddress = "127.0.0.1:61248"

	vipNetworkScript = installation.GatewayDir + "/vip-network.sh"
	agentDropIn      = unitDir + "/" + installation.GatewayUnit + ".d/agent.conf"

	keepVIPNetworkScript = installation.GatewayDir + "/keep-vip-network.sh"
	vipNetworkUnit       = "stadion-vip-network.service"
)

const agentDropInText = `# Created by "stadion setup", which keeps your changes to this file.
[Service]
Environment=MARATHON_VIP_NETWORK=` + agentVIPNetwork + `
Environment=MARATHON_VIP_PORT=` + agentVIPPort + `
ExecStartPre=+/bin/sh ` + vipNetworkScript + `
`

// vipNetworkUnitText is a unit of its own, because the gateway parses untrusted traffic and must not control the firewall.
const vipNetworkUnitText = `# Created by "stadion setup", which keeps your changes to this file.
[Unit]
Description=Firewall rules of Stadion's VIP network
After=` + installation.GatewayUnit + ` docker.service
PartOf=` + installation.GatewayUnit + `
StartLimitIntervalSec=0

[Service]
Environment=MARATHON_VIP_NETWORK=` + agentVIPNetwork + `
Environment=MARATHON_VIP_PORT=` + agentVIPPort + `
EnvironmentFile=` + installation.GatewayEnvFile + `
ExecStart=/bin/sh ` + keepVIPNetworkScript + `
RuntimeDirectory=stadion-vip-network
Restart=always
RestartSec=5
ProtectSystem=full
ProtectHome=yes

[Install]
WantedBy=` + installation.GatewayUnit + `
`

// isAgentOnly reports whether the flags request a gateway for the machine's own tasks, but none for other clients.
func (o Options) isAgentOnly() bool { return o.IsAgent && !o.HasGateway && !o.IsGatewayOnly }

// identifyAgent decides whether the machine's gateway serves the tasks of a local Mesos agent.
func (r *run) identifyAgent() error {
	if err := checkNetworkPrograms(); err != nil && r.IsAgent && !r.isPreviewOnly() {
		return err
	}

	// The unit of a machine that starts over still needs vipNetworkScript.
	wasAgent := r.machine.HasGateway && r.Layout.Has(agentDropIn)

	if r.IsAgent || wasAgent {
		r.machine.IsAgent = true
		r.machine.HasGateway = true
	}
	return nil
}

// checkNetworkPrograms returns an error if a program that vipNetworkScript needs is missing.
func checkNetworkPrograms() error {
	for _, program := range []string{"ip", "iptables", "iptables-restore"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("--agent requires the program %s; install iproute2 and iptables", program)
		}
	}
	return nil
}

// agentOnlySettings returns the settings of a gateway that other machines cannot reach.
func agentOnlySettings(host string) installation.Environment {
	return environmentOf(map[string]string{
		"hostname": host, "admin": agentAdminAddress, "service_ports": "false",
		"http": "", "https": "", "appid": "", "dns": "", "dns_http": "",
		"drain_timeout": "1s", // No other gateway can take over the connections.
	})
}

func (r *run) planAgentFiles() {
	r.add(file{name: keepVIPNetworkScript, access: installation.RootOnly, contents: []byte(packaging.KeepVIPNetworkScript)},
		file{name: unitDir + "/" + vipNetworkUnit, access: installation.Public, contents: []byte(vipNetworkUnitText)})
	r.add(file{name: vipNetworkScript, access: installation.RootOnly, contents: []byte(packaging.VIPNetworkScript)},
		file{name: agentDropIn, access: installation.Public, contents: []byte(agentDropInText)},
		file{name: trustDropIn, access: installation.Public, contents: []byte(trustDropInText)})
}

// agentSettings returns the gateway's environment, including the defaults in agentDropIn.
func (r *run) agentSettings() (installation.Environment, error) {
	settings := environmentOf(map[string]string{"vip_network": agentVIPNetwork, "vip_port": agentVIPPort})
	own, err := r.gatewaySettings()
	maps.Copy(settings, own)
	return settings, err
}

// resolverAddress returns the IP address at which the gateway with the given settings is the name server of its machine.
func resolverAddress(settings installation.Environment) string {
	address, _, _ := strings.Cut(settings.Flag("vip_network"), "/")
	return address
}

// routeVIPs runs vipNetworkScript. The gateway's unit runs it too, but would show an error only in its log.
func (r *run) routeVIPs(ctx context.Context) error {
	settings, err := r.agentSettings()
	if err != nil {
		return err
	}

	script := exec.CommandContext(ctx, "/bin/sh", r.Layout.Path(vipNetworkScript))
	script.Env = append(os.Environ(), settings.List()...)
	if output, err := script.CombinedOutput(); err != nil {
		return fmt.Errorf("run %s: %w: %s", vipNetworkScript, err, strings.TrimSpace(string(output)))
	}
	return nil
}

// startAgentGateway starts the gateway and waits until the machine reaches its name server.
func (r *run) startAgentGateway(ctx context.Context) error {
	settings, err := r.agentSettings()
	if err != nil {
		return err
	}
	checkResolver := func(ctx context.Context) error { return dial(ctx, resolverAddress(settings)+":53") }

	if err := installation.Systemctl(ctx, "enable", "--now", vipNetworkUnit); err != nil {
		return err
	}

	// A gateway that was already running has not read agentDropIn.
	if r.IsAgent && checkResolver(ctx) != nil {
		if err := installation.Systemctl(ctx, "try-restart", installation.GatewayUnit); err != nil {
			return err
		}
	}
	return r.start(ctx, installation.GatewayUnit, r.HasGateway || r.IsAgent, checkResolver)
}

// printKeptAgentSettings explains why --gateway has had no effect on a gateway that was set up for an agent.
func (r *run) printKeptAgentSettings() error {
	if !r.machine.IsAgent {
		return nil
	}
	settings, err := r.agentSettings()
	if err != nil {
		return err
	}

	if r.HasGateway && settings.Flag("group") == "" {
		fmt.Fprintf(r.Out, "\nThe gateway still serves only this machine, because setup keeps existing settings. To change that,\n"+
			"delete %s, stop %s and run this command again.\n", installation.GatewayEnvFile, installation.GatewayUnit)
	}
	return nil
}
