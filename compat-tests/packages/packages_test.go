package packages

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

// machine is a directory that holds the changes to /etc, /usr and /var that the test's commands have made.
type machine struct {
	t   *testing.T
	dir string
}

// mountOverlays is a shell script that mounts the machine in $0. It makes systemd appear to be running.
const mountOverlays = `
for tree in etc usr var; do
	mkdir -p "$0/upper/$tree" "$0/work/$tree"
	mount -t overlay overlay -o "lowerdir=/$tree,upperdir=$0/upper/$tree,workdir=$0/work/$tree" "/$tree"
done
mount -t tmpfs tmpfs /run
mkdir -p /run/systemd/system
`

// startUnit is a shell script that starts the server like systemd, with the environment, user and command of the
// installed unit.
const startUnit = `
setting() { sed -n "s/^$1=//p" /usr/lib/systemd/system/stadion.service; }
exec env -i $(grep -v '^#' "$(setting EnvironmentFile)") \
	setpriv --reuid "$(setting User)" --regid "$(setting User)" --clear-groups --no-new-privs $(setting ExecStart)
`

// newMachine returns a machine whose systemctl only records its arguments.
func newMachine(t *testing.T) *machine {
	m := &machine{t: t, dir: t.TempDir()}
	m.run(`rm -f /usr/bin/systemctl /var/systemctl.log
		printf '#!/bin/sh\necho "$*" >>/var/systemctl.log\n' >/usr/bin/systemctl
		chmod 755 /usr/bin/systemctl`)
	return m
}

// unshareArgs returns the arguments with which unshare runs a shell script on the machine.
func (m *machine) unshareArgs(script string) []string {
	return []string{"--mount", "sh", "-ec", "PATH=/usr/sbin:/usr/bin:/sbin:/bin" + mountOverlays + script, m.dir}
}

// run runs a shell script on the machine and returns its output. It fails the test if the script fails.
func (m *machine) run(script string) string {
	m.t.Helper()
	output, err := exec.Command("unshare", m.unshareArgs(script)...).CombinedOutput()
	if err != nil {
		m.t.Fatalf("%s: %v\n%s", script, err, output)
	}
	return strings.TrimSpace(string(output))
}

// expect checks the output of a shell script.
func (m *machine) expect(script, want string) {
	m.t.Helper()
	if got := m.run(script); got != want {
		m.t.Errorf("%s printed %q, want %q", script, got, want)
	}
}

// expectSystemctl checks the calls of systemctl since the previous check.
func (m *machine) expectSystemctl(want ...string) {
	m.t.Helper()
	m.expect("cat /var/systemctl.log; rm /var/systemctl.log", strings.Join(want, "\n"))
}

func (m *machine) startServer() *harness.Process {
	return harness.StartBinary(m.t, "unshare", nil, m.unshareArgs(startUnit)...)
}

// units lists the units of a machine in the order in which they start.
var units = []string{"stadion-etcd.service", "stadion-machine.service", "stadion.service", "stadion-gateway.service"}

// packageManager holds the commands for one package format.
type packageManager struct{ format, program, install, printVersion, remove string }

func TestDebLifecycle(t *testing.T) {
	testLifecycle(t, packageManager{"deb", "dpkg", "dpkg --install ", "dpkg-query --show --showformat '${Version}' stadion",
		"dpkg --remove stadion"})
}

func TestRPMLifecycle_Slow(t *testing.T) {
	// rpm ignores dependencies here, because it does not know the packages of a Debian machine.
	const rpm = "rpm --dbpath /var/lib/rpm "
	testLifecycle(t, packageManager{"rpm", "rpm", rpm + "--upgrade --nodeps ", rpm + "--query --queryformat '%{VERSION}' stadion",
		rpm + "--erase stadion"})
}

// testLifecycle installs and configures a package, deploys an app, upgrades the package, removes it and installs it again.
func testLifecycle(t *testing.T, manager packageManager) {
	t.Parallel()
	harness.RequireProgram(t, manager.program)
	if os.Getuid() != 0 && os.Getenv("CI") != "true" {
		t.Skip("only root can mount overlays")
	}

	m := newMachine(t)
	directories := map[string]string{} // by version
	for _, version := range []string{"1.0.0", "1.1.0"} {
		directories[version] = harness.BuildRelease(t, version, manager.format)
	}

	install := func(version string, callsPerUnit ...string) {
		name := fmt.Sprintf("stadion_%s_linux_%s.%s", version, runtime.GOARCH, manager.format)
		m.run(manager.install + filepath.Join(directories[version], name))
		m.expect(manager.printVersion, version)
		calls := []string{"daemon-reload"}
		for _, unit := range units {
			for _, call := range callsPerUnit {
				calls = append(calls, call+" "+unit)
			}
		}
		m.expectSystemctl(calls...)
	}
	install("1.0.0", "is-active --quiet", "try-restart")
	m.expect("stat -c '%a %U:%G' /etc/default/stadion /etc/stadion", "600 root:root\n750 root:stadion")
	m.expect(`bash -c 'source /usr/share/bash-completion/completions/stadion && complete -p stadion'`,
		"complete -o default -F __start_stadion stadion")
	// The unit does not restart the server after this exit code.
	if code := m.startServer().Wait(); code != 112 {
		t.Errorf("the unconfigured server exited with code %d, want 112", code)
	}

	ports := harness.NewPorts(t)
	_, master := harness.Minimesos(t, t.TempDir(), "--simulated")
	configuration := m.run(fmt.Sprintf(`printf 'MARATHON_%%s\n' MASTER=%s ETCD_ENDPOINTS=%s HTTP_PORT=%d \
		HTTP_ADDRESS=127.0.0.1 HOSTNAME=127.0.0.1 >>/etc/default/stadion; cat /etc/default/stadion`,
		master, harness.StartEtcd(t, ports).Endpoint, ports.Next(t)))
	server := m.startServer()
	api := harness.NewAPI(t, server.Ready())
	api.Must(http.MethodPost, "/v2/apps", map[string]any{"id": "/web", "cmd": "sleep 1000", "cpus": 0.1, "mem": 32},
		http.StatusCreated)
	before := api.RunningTasks(t, "/web", 1)
	server.Stop()
	m.expect("test $(id -u stadion) -gt 0 && test $(id -u stadion) -lt 1000 && echo system user", "system user")

	install("1.1.0", "is-active --quiet", "try-restart")
	m.expect("cat /etc/default/stadion", configuration)
	server = m.startServer()
	if after := harness.NewAPI(t, server.Ready()).RunningTasks(t, "/web", 1); after[0] != before[0] {
		t.Errorf("the task after the upgrade is %v, want %v", after[0], before[0])
	}
	server.Stop()

	m.run(manager.remove + "; test ! -e /usr/bin/stadion")
	var calls []string
	for _, unit := range slices.Backward(units) {
		calls = append(calls, "cat "+unit, "is-enabled --quiet "+unit, "disable --now "+unit)
	}
	m.expectSystemctl(calls...)

	install("1.1.0", "enable --now --no-block")
	m.expect("ls /etc/stadion", "")
}
