package faults

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/marathonapi/types"
)

// gatewayHealthCheck is the check that the manual recommends for a load balancer in front of the gateways.
const gatewayHealthCheck = ":9090/_haproxy_health_check"

// units lists the services of a server with a gateway, in the order in which a shutdown stops them.
var units = []string{"stadion-gateway", "stadion", "stadion-machine", "stadion-etcd"}

// machine is a harness.Machine with a host name.
type machine struct {
	*harness.Machine
	t    *testing.T
	name string
	// sites sends every request to this machine's gateway, whichever host the URL names.
	sites *http.Client

	dropsPackets bool // the firewall has rules for repairNetwork to remove
	isOff        atomic.Bool

	// The load's health check of the gateway is running, and its last result.
	isBeingChecked, passesCheck atomic.Bool
}

func (m *machine) shortName() string { return strings.TrimSuffix(m.name, "."+domain) }

func (m *machine) powerOff() {
	m.isOff.Store(true)
	m.PowerOff()
}

func (m *machine) powerOn() {
	m.PowerOn()
	m.isOff.Store(false)
}

// signal sends a signal to all processes of a unit.
func (m *machine) signal(unit, signal string) {
	m.Run(fmt.Sprintf("kill -%s -- -$(cat /run/units/%s.service.pid)", signal, unit))
}

// mainPID returns the ID of a unit's process within the machine.
func (m *machine) mainPID(unit string) string {
	return m.Run("pgrep --parent $(cat /run/units/" + unit + ".service.pid)")
}

func (m *machine) restart(unit string) { m.Run("systemctl try-restart " + unit + ".service") }

// install replaces the machine's binary. Running units keep the previous one.
func (m *machine) install(binary string) {
	m.Run("mount --bind '" + binary + "' /usr/local/bin/stadion")
}

// installPackage replaces the binary and runs the package's script, which restarts the units.
func (m *machine) installPackage(binary string) {
	script, err := filepath.Abs("../../cmd/stadion/packaging/scripts/postinstall.sh")
	harness.NoError(m.t, err)

	m.install(binary)
	m.Run("mkdir -p /run/systemd/system; sed s,/usr/bin/stadion,stadion, '" + script + "' >/run/postinstall; sh /run/postinstall")
}

// version returns the version of the installed binary.
func (m *machine) version() string { return strings.Fields(m.Run("stadion --version"))[1] }

// healthCheckClient opens a connection for each check, as load balancers do.
var healthCheckClient = &http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}

// checkGateway returns an error unless the machine's gateway passes its health check.
func (m *machine) checkGateway() error {
	_, err := get(healthCheckClient, "http://"+m.name+gatewayHealthCheck)
	return err
}

// health is the result of "stadion cluster".
type health struct {
	types.Installation
	isHealthy bool // the exit code was 0
}

// checkHealth runs "stadion cluster" on the machine. If the command prints no JSON, its output becomes the only problem.
func (m *machine) checkHealth() health {
	output, err := m.Try("timeout 60 stadion cluster -o json")
	h := health{isHealthy: err == nil}

	_, document, _ := strings.Cut(output, "{")
	if json.NewDecoder(strings.NewReader("{"+document)).Decode(&h.Installation) != nil {
		h.Problems = []string{fmt.Sprintf("%v: %s", err, output)}
	}
	return h
}

func (h health) String() string {
	if h.isHealthy {
		return "healthy"
	}
	return fmt.Sprintf("%q", h.Problems)
}
