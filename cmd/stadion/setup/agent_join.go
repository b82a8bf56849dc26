package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"time"

	"stadion/cmd/stadion/installation"
)

const (
	// agentJoinTimeout is longer than the time after which the cluster releases the name of a terminated agent.
	agentJoinTimeout  = time.Minute
	agentJoinInterval = 2 * time.Second

	trustDropIn = unitDir + "/" + installation.MachineUnit + ".d/trust.conf"
)

const trustDropInText = `# Created by "stadion setup", which keeps your changes to this file.
[Service]
# The system trusts the cluster's CA only for the servers, so the service rebuilds the bundle of CAs when they change.
ReadWritePaths=` + installation.TrustBundleDirs + `
`

func systemName() string {
	name, _ := os.Hostname() // The name is only compared.
	return name
}

// isRenamedAgent reports whether a prepared agent joins under another name, as does a machine that boots from a copy of its disk.
// The host is the value of --hostname.
func (o Options) isRenamedAgent(saved installation.Machine, host string) bool {
	if !saved.IsAgentOnly || !o.joinsAsAgent() {
		return false
	}
	if host != "" {
		return host != saved.Host
	}
	return systemName() != saved.SystemName
}

var hostnameSetting = regexp.MustCompile(`(?m)^` + installation.Variable("hostname") + `=.*\n?`)

// saveAgentCredentials gives the gateway its identity. It stops a gateway that runs with another one.
func (r *run) saveAgentCredentials(ctx context.Context, credentials string) error {
	if credentials == r.Layout.AgentCredentials() {
		return nil
	}

	if r.hasUnit(installation.GatewayUnit) {
		if err := installation.Systemctl(ctx, "stop", installation.GatewayUnit); err != nil {
			return err
		}
	}

	if settings, err := r.Layout.Read(installation.GatewayEnvFile); err == nil {
		line := environmentOf(map[string]string{"hostname": r.machine.Host}).Encode()
		settings = hostnameSetting.ReplaceAllLiteral(settings, []byte(line))
		if err := r.Layout.Write(installation.GatewayEnvFile, settings, installation.ForGateway); err != nil {
			return err
		}
	}
	return r.Layout.Write(installation.GatewayCredentialsFile, []byte(credentials+"\n"), installation.ForGateway)
}

// trustServers lets the fetcher of Mesos download the files of containers from the servers.
func (r *run) trustServers(ctx context.Context) error {
	readDirectory := r.report
	if r.machine.IsServer {
		readDirectory = r.cluster.AgentDirectory
	}
	d, err := readDirectory(ctx)
	if err != nil {
		return err
	}

	err = r.Layout.InstallTrust(ctx, d.ServersCA)
	if errors.Is(err, installation.ErrNoTrustStore) {
		fmt.Fprintf(r.Out, "  Warning: %v.\n  Docker containers get no configuration or secret files until you add %s to its CAs.\n",
			err, installation.CAFile)
		return nil
	}
	if err != nil {
		return err
	}

	// Setup does not add the operator's CAs. They are valid for any name, and a compromised server could choose them.
	if untrusted := r.Layout.UntrustedCAs(d.TrustedCAs); len(untrusted) > 0 {
		fmt.Fprintf(r.Out, "  Warning: this system does not trust your own CA (%s), which is in %s.\n"+
			"  If it has issued the servers' certificates, Docker containers get no configuration or secret files until you add it to\n"+
			"  the system's CAs.\n", strings.Join(untrusted, "; "), installation.GatewayCAsFile)
	}
	if !r.IsAgent {
		return nil
	}

	// A service that was already running has not read trustDropIn.
	return installation.Systemctl(ctx, "try-restart", installation.MachineUnit)
}

// awaitRoutes waits until the gateway follows the leader. A successful join does not prove that, because it uses another port.
func (r *run) awaitRoutes(ctx context.Context) error {
	settings, err := r.agentSettings()
	if err != nil || settings.Flag("admin") == "" {
		return err
	}

	return await(ctx, r.Layout, installation.GatewayUnit, func(ctx context.Context) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+settings.Flag("admin")+"/ready", nil)
		if err != nil {
			return err
		}
		response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()

		reason, err := io.ReadAll(response.Body)
		if response.StatusCode != http.StatusOK {
			return errors.New(string(bytes.TrimSpace(reason)))
		}
		return err
	})
}
