package harness

import (
	"bufio"
	_ "embed" // for the script that replaces systemd
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

const (
	// HubHost is the address at which the machines reach the test process.
	HubHost = "10.77.0.254"
	// isolatedVariable is set in the copy of the test process that has its own network.
	isolatedVariable = "STADION_TEST_ISOLATED"
	machineTimeout   = 3 * time.Minute
)

//go:embed testdata/systemctl
var systemctlScript string

// MainWithMachines is like Main for a package that starts machines. As root, it runs the tests in a network namespace of
// their own.
func MainWithMachines(m *testing.M) {
	if os.Getuid() == 0 && os.Getenv(isolatedVariable) == "" {
		// Without ip, the loopback interface would stay down.
		script := `command -v ip >/dev/null || exec "$@"; exec unshare --net sh -ec 'ip link set lo up; exec "$@"' sh "$@"`
		args := append([]string{"/usr/bin/env", isolatedVariable + "=1", "sh", "-c", script, "sh"}, os.Args...)
		panic(syscall.Exec(args[0], args, os.Environ()))
	}
	Main(m)
}

func shell(t *testing.T, script string) {
	t.Helper()
	output, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, output)
	}
}

// StartHub creates the network of the machines. Only one test of a package can use it at a time, and the process must have its own
// network namespace, as MainWithMachines provides.
func StartHub(t *testing.T) {
	t.Helper()
	if os.Getuid() != 0 && os.Getenv("CI") != "true" {
		t.Skip("only root can create the namespaces of the machines")
	}
	RequireProgram(t, "ip")
	RequireProgram(t, "curl")
	// Without a fixed MAC address, the bridge would change its address when a machine is destroyed.
	shell(t, "ip link add hub address 02:00:00:00:00:fe type bridge; ip address add "+HubHost+"/24 dev hub; ip link set hub up")
	t.Cleanup(func() { shell(t, "ip link delete hub") })
}

// Machine has its own network, processes, /etc, /run and /var/lib. A script takes the place of systemd. It runs the real units
// with their users, capabilities and environment files, but without their sandbox.
type Machine struct {
	Host    string // the machine's IP address
	HubPort string // the network device that connects the hub to the machine
	t       *testing.T
	init    *exec.Cmd
	// namespaces holds the options with which nsenter enters the machine. It is empty while the machine does not run.
	namespaces []string
}

// boot is the first process of a machine. Its arguments are an empty directory, the binary and the text of systemctl.
const boot = `
mount -t tmpfs tmpfs "$0"
mkdir "$0/upper" "$0/work"
mount -t overlay overlay -o "lowerdir=/etc,upperdir=$0/upper,workdir=$0/work" /etc
for dir in /run /var/lib /var/log /usr/local/bin; do mount -t tmpfs -o mode=755 tmpfs $dir; done
[ ! -d /usr/local/share/ca-certificates ] || mount -t tmpfs -o mode=755 tmpfs /usr/local/share/ca-certificates
printf %s "$2" >/usr/local/bin/systemctl
chmod 755 /usr/local/bin/systemctl
touch /usr/local/bin/stadion
mount --bind "$1" /usr/local/bin/stadion
install -D -m 600 /dev/null /etc/default/stadion # as the package does
hostname machine
echo booted
while :; do sleep 1000 & wait; done 2>/dev/null
`

var machineCount int

// StartMachine boots a machine that has the binary in its PATH and is connected to the hub. It runs until the test ends.
func StartMachine(t *testing.T) *Machine {
	t.Helper()
	m := newMachine(t, "--net", "--uts", "bash", "-ec", boot, t.TempDir(), Binary(t), systemctlScript)
	dir := fmt.Sprintf("/proc/%d/ns/", m.init.Process.Pid)
	m.namespaces = []string{"--net=" + dir + "net", "--mount=" + dir + "mnt", "--uts=" + dir + "uts", "--pid=" + dir + "pid_for_children"}
	m.logOnFailure("tail -n 15 /run/units/*.log")

	shell(t, fmt.Sprintf("ip link add %[1]s type veth peer name eth0 netns %[2]d; ip link set %[1]s master hub up",
		m.HubPort, m.init.Process.Pid))
	m.Run("ip link set lo up; ip address add " + m.Host + "/24 dev eth0; ip link set eth0 up")
	return m
}

// newMachine runs unshare with further arguments, and waits for the first line of its output. All processes in the new namespaces
// are killed when the test or its process ends.
func newMachine(t *testing.T, args ...string) *Machine {
	t.Helper()
	machineCount++
	m := &Machine{t: t, Host: fmt.Sprint("10.77.0.", machineCount), HubPort: fmt.Sprint("m", machineCount)}

	m.init = exec.Command("unshare", append([]string{"--mount", "--pid", "--mount-proc", "--kill-child"}, args...)...)
	m.init.Stderr = os.Stderr
	m.init.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	output, err := m.init.StdoutPipe()
	NoError(t, err)
	NoError(t, m.init.Start())
	t.Cleanup(m.Destroy)

	if !bufio.NewScanner(output).Scan() {
		t.Fatal("the machine did not boot")
	}
	return m
}

// logOnFailure logs the output of a script at the end of a test that has failed.
func (m *Machine) logOnFailure(script string) {
	m.t.Cleanup(func() {
		if m.t.Failed() {
			logs, _ := m.Try(script)
			m.t.Logf("logs of %s:\n%s", m.Host, logs)
		}
	})
}

// Destroy disconnects the machine and kills its processes, so that its peers get no notice, as after a power failure.
func (m *Machine) Destroy() {
	if m.init.ProcessState != nil {
		return
	}
	_, _ = m.Try("ip link delete eth0")
	_ = m.init.Process.Kill()
	_ = m.init.Wait()
	m.namespaces = nil
}

// PowerOff kills the machine's processes without notice to its peers. Unlike a real power failure, it loses no unsynced writes.
func (m *Machine) PowerOff() {
	m.t.Helper()
	m.Run("ip link set eth0 down; kill -9 -1; rm -f /run/units/*.pid /run/units/*.failed")
}

// PowerOn connects the machine and starts its enabled units.
func (m *Machine) PowerOn() {
	m.t.Helper()
	m.Run("ip link set eth0 up; shopt -s nullglob; cd /run/units; for unit in *.enabled; do systemctl start ${unit%.enabled}; done")
}

// DropPacketsTo silently discards the machine's packets to a host, until Reconnect or PowerOff is called.
func (m *Machine) DropPacketsTo(host string) {
	m.t.Helper()
	m.Run("ip neighbor replace " + host + " lladdr 02:00:00:00:00:00 dev eth0 nud permanent")
}

// Reconnect undoes all calls of DropPacketsTo.
func (m *Machine) Reconnect() {
	m.t.Helper()
	m.Run("ip neighbor flush dev eth0 nud all")
}

// NetworkNamespace returns the path with which nsenter enters the machine's network.
func (m *Machine) NetworkNamespace() string {
	return fmt.Sprintf("/proc/%d/ns/net", m.init.Process.Pid)
}

// Try runs a shell script as root and returns its output.
func (m *Machine) Try(script string) (string, error) {
	if len(m.namespaces) == 0 {
		return "", errors.New("the machine is not running")
	}

	command := []string{"env", "-i", "HOME=/run", "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "bash", "-ec", script}
	output, err := exec.Command("nsenter", slices.Concat(m.namespaces, command)...).CombinedOutput()
	return strings.TrimSpace(string(output)), err
}

// Run is like Try, but stops the test if the script fails.
func (m *Machine) Run(script string) string {
	m.t.Helper()
	output, err := m.Try(script)
	if err != nil {
		m.t.Fatalf("on %s, %s: %v\n%s", m.Host, script, err, output)
	}
	return output
}

// ExpectFailure checks that a script fails with a phrase in its output.
func (m *Machine) ExpectFailure(script, phrase string) {
	m.t.Helper()
	output, err := m.Try(script)
	if err == nil || !strings.Contains(output, phrase) {
		m.t.Errorf("on %s, %s returned %v, want a failure with %q:\n%s", m.Host, script, err, phrase, output)
	}
}

// Await repeats a script until it succeeds.
func (m *Machine) Await(script string) {
	m.t.Helper()
	Await(m.t, machineTimeout, "on "+m.Host+", "+script, func() (bool, string) {
		output, err := m.Try("sleep 0.2; " + script)
		return err == nil, output
	})
}
