package setup

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const (
	limit = 3 * time.Minute
	// isolatedVariable is set in the copy of the test process that has its own network.
	isolatedVariable = "STADION_TEST_ISOLATED"
	master           = "10.77.0.254:5050"
)

func TestMain(m *testing.M) {
	if os.Getuid() == 0 && os.Getenv(isolatedVariable) == "" {
		args := append([]string{"/usr/bin/env", isolatedVariable + "=1", "unshare", "--net"}, os.Args...)
		panic(syscall.Exec(args[0], args, os.Environ()))
	}
	harness.Main(m)
}

func shell(t *testing.T, script string) {
	t.Helper()
	output, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, output)
	}
}

// startNetwork creates the network of the machines, with an emulated Mesos at the address master.
func startNetwork(t *testing.T) {
	if os.Getuid() != 0 && os.Getenv("CI") != "true" {
		t.Skip("only root can create the namespaces of the machines")
	}
	harness.RequireProgram(t, "ip")
	harness.RequireProgram(t, "curl")
	shell(t, "ip link set lo up; ip link add hub type bridge; ip address add 10.77.0.254/24 dev hub; ip link set hub up")
	t.Cleanup(func() { shell(t, "ip link delete hub") })
	_, address := harness.Minimesos(t, t.TempDir(), "--simulated")
	harness.NewLinkAt(t, master, address)
}

// machine has its own network, processes, /etc, /run and /var/lib.
type machine struct {
	t    *testing.T
	host string
	init *exec.Cmd
}

// boot is the first process of a machine. Its arguments are an empty directory and the binary.
const boot = `
mount -t tmpfs tmpfs "$0"
mkdir "$0/upper" "$0/work"
mount -t overlay overlay -o "lowerdir=/etc,upperdir=$0/upper,workdir=$0/work" /etc
for dir in /run /var/lib /var/log /usr/local/bin; do mount -t tmpfs -o mode=755 tmpfs $dir; done
cp testdata/systemctl /usr/local/bin/
touch /usr/local/bin/stadion
mount --bind "$1" /usr/local/bin/stadion
hostname machine
echo booted
while :; do sleep 1000 & wait; done
`

var machineCount int

func startMachine(t *testing.T) *machine {
	t.Helper()
	machineCount++
	m := &machine{t: t, host: fmt.Sprint("10.77.0.", machineCount)}
	m.init = exec.Command("unshare", "--net", "--mount", "--uts", "--pid", "--mount-proc", "--kill-child",
		"bash", "-ec", boot, t.TempDir(), harness.Binary(t))
	m.init.Stderr = os.Stderr
	m.init.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	output, err := m.init.StdoutPipe()
	if err == nil {
		err = m.init.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			logs, _ := m.try("tail -n 15 /run/units/*.log")
			t.Logf("logs of %s:\n%s", m.host, logs)
		}
		m.destroy()
	})
	if !bufio.NewScanner(output).Scan() {
		t.Fatal("the machine did not boot")
	}
	shell(t, fmt.Sprintf("ip link add m%[1]d type veth peer name eth0 netns %[2]d; ip link set m%[1]d master hub up",
		machineCount, m.init.Process.Pid))
	m.run("ip link set lo up; ip address add " + m.host + "/24 dev eth0; ip link set eth0 up")
	return m
}

// destroy disconnects the machine and kills its processes, so that its peers get no notice, as after a power failure.
func (m *machine) destroy() {
	if m.init.ProcessState != nil {
		return
	}
	_, _ = m.try("ip link delete eth0")
	_ = m.init.Process.Kill()
	_ = m.init.Wait()
}

// try runs a shell script as root and returns its output.
func (m *machine) try(script string) (string, error) {
	namespaces := fmt.Sprintf("/proc/%d/ns/", m.init.Process.Pid)
	output, err := exec.Command("nsenter", "--net="+namespaces+"net", "--mount="+namespaces+"mnt", "--uts="+namespaces+"uts",
		"--pid="+namespaces+"pid_for_children", "env", "-i", "HOME=/run", "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
		"bash", "-ec", script).CombinedOutput()
	return strings.TrimSpace(string(output)), err
}

func (m *machine) run(script string) string {
	m.t.Helper()
	output, err := m.try(script)
	if err != nil {
		m.t.Fatalf("on %s, %s: %v\n%s", m.host, script, err, output)
	}
	return output
}

// expectFailure checks that a script fails with a phrase in its output.
func (m *machine) expectFailure(script, phrase string) {
	m.t.Helper()
	output, err := m.try(script)
	if err == nil || !strings.Contains(output, phrase) {
		m.t.Errorf("on %s, %s returned %v, want a failure with %q:\n%s", m.host, script, err, phrase, output)
	}
}

// await repeats a script until it succeeds.
func (m *machine) await(script string) {
	m.t.Helper()
	harness.Await(m.t, limit, "on "+m.host+", "+script, func() (bool, string) {
		output, err := m.try("sleep 0.2; " + script)
		return err == nil, output
	})
}

// find returns the first group of a regular expression in the output of setup.
func find(t *testing.T, output, pattern string) string {
	t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(output)
	if match == nil {
		t.Fatalf("the output does not match %s:\n%s", pattern, output)
	}
	return match[1]
}

func joinCommand(t *testing.T, output string) string {
	t.Helper()
	return find(t, output, `sudo (stadion setup --join \S+)`)
}

// curl returns the start of a command that sends an authenticated request to the machine's server.
func (m *machine) curl(password, path string) string {
	return "curl -fsS -m 5 --cacert /var/lib/stadion/ca.crt -u admin:" + password + " https://" + m.host + ":8443" + path
}
