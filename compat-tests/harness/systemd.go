package harness

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// SystemdMachine is a Machine that boots a real systemd, which enforces the sandbox of the units. It has the programs in this
// host's /usr, a copy of its /etc without enabled units, and no other files. Its disk is in memory and survives a reboot.
type SystemdMachine struct {
	*Machine
	root, shared string
	cgroups      []string
	container    *exec.Cmd // nil while the machine is off
	pid          int       // of systemd
}

// prepareDisk fills the directory in its first argument, and keeps it mounted. The second argument is the binary.
const prepareDisk = `
mount -t tmpfs -o mode=755 tmpfs /run
mount -t tmpfs -o mode=755 tmpfs "$0"
cd "$0"
mkdir usr var root
cp -a /etc etc
rm -rf etc/systemd/system/* etc/rc?.d etc/init.d etc/fstab etc/hostname etc/machine-id
tr -d - </proc/sys/kernel/random/uuid >etc/machine-id # Without an ID, systemd would enable all installed units.
for unit in getty.target timers.target systemd-logind.service ldconfig.service systemd-journal-catalog-update.service; do
	ln -s /dev/null etc/systemd/system/$unit
done
install -D -m 600 /dev/null etc/default/stadion # as the package does
mount --bind -o ro /usr usr
mount -t tmpfs -o mode=755 tmpfs usr/local
mkdir -p usr/local/bin usr/local/share/ca-certificates
touch usr/local/bin/stadion
mount --bind -o ro "$1" usr/local/bin/stadion
echo prepared
while :; do sleep 1000 & wait; done 2>/dev/null
`

// bootSystemd creates a new network and boots the machine in it. Its arguments are the disk, the shared directory, the address, the
// hub's port and the control groups. The MAC address is fixed, because the machine's peers remember it during a reboot.
const bootSystemd = `
ip netns delete machine 2>/dev/null || true
ip netns add machine
ip link add "$3" type veth peer name eth0 netns machine address "$(printf 02:00:00:00:00:%02x "${2##*.}")"
ip link set "$3" master hub up
ip -n machine address add "$2/24" dev eth0
ip -n machine link set eth0 up
ip -n machine link set lo up
for cgroup in "${@:4}"; do mkdir "$cgroup"; echo $$ >"$cgroup/cgroup.procs"; done
exec systemd-nspawn --directory="$0" --bind="$1:/shared" --machine=machine --network-namespace-path=/run/netns/machine --quiet \
	--capability=CAP_NET_ADMIN \
	--register=no --keep-unit --console=passive --link-journal=no --resolv-conf=off --timezone=off --boot systemd.unit=multi-user.target
`

// StartSystemdMachine boots a machine that has the binary in its PATH and is connected to the hub. It runs until the test ends.
// The machine can read and write the directory shared as /shared.
func StartSystemdMachine(t *testing.T, shared string) *SystemdMachine {
	t.Helper()
	RequireProgram(t, "systemd-nspawn")

	m := &SystemdMachine{root: t.TempDir(), shared: shared}
	m.Machine = newMachine(t, "bash", "-ec", prepareDisk, m.root, Binary(t))
	t.Cleanup(m.PowerOff)
	m.logOnFailure("systemctl --failed; journalctl --no-pager --lines 80")

	m.PowerOn()
	return m
}

// PowerOn boots the machine, and waits until systemd has started its enabled units.
func (m *SystemdMachine) PowerOn() {
	m.t.Helper()

	// systemd manages everything below its control group, so each machine needs its own in every hierarchy that systemd uses.
	m.cgroups = nil
	name := "stadion-test-" + rand.Text()
	for _, hierarchy := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/systemd", "/sys/fs/cgroup/unified"} {
		if _, err := os.Stat(hierarchy + "/cgroup.procs"); err == nil {
			m.cgroups = append(m.cgroups, filepath.Join(hierarchy, name))
		}
	}

	disk := fmt.Sprintf("/proc/%d/ns/", m.init.Process.Pid)
	args := []string{"--mount=" + disk + "mnt", "--pid=" + disk + "pid_for_children",
		"bash", "-ec", bootSystemd, m.root, m.shared, m.Host, m.HubPort}
	container := exec.Command("nsenter", append(args, m.cgroups...)...)
	container.Stderr = new(strings.Builder)
	NoError(m.t, container.Start())
	m.container = container

	// nsenter starts systemd-nspawn, which starts systemd.
	Await(m.t, machineTimeout, "systemd starts on "+m.Host, func() (bool, string) {
		m.pid = findChild(findChild(container.Process.Pid, "systemd-nspawn"), "systemd")
		return m.pid != 0, ""
	})
	m.namespaces = []string{"--all", "--target", strconv.Itoa(m.pid)}
	m.Await("systemctl is-active multi-user.target")
}

// findChild returns the ID of a process's child that has the name, or 0.
func findChild(parent int, name string) int {
	children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", parent))
	for child := range strings.FieldsSeq(string(children)) {
		if command, _ := os.ReadFile("/proc/" + child + "/comm"); string(command) == name+"\n" {
			pid, _ := strconv.Atoi(child)
			return pid
		}
	}
	return 0
}

// PowerOff kills the machine's processes without notice to its peers. It loses /run, /tmp, the routes and the firewall's rules.
func (m *SystemdMachine) PowerOff() {
	if m.container == nil {
		return
	}

	_ = exec.Command("ip", "link", "delete", m.HubPort).Run() // The device is missing if the boot has failed.
	if m.pid != 0 {
		_ = syscall.Kill(m.pid, syscall.SIGKILL)
	} else {
		m.Machine.Destroy()
	}
	_ = m.container.Wait()
	if m.t.Failed() {
		m.t.Logf("systemd-nspawn for %s: %s", m.Host, m.container.Stderr)
	}
	m.container, m.pid, m.namespaces = nil, 0, nil

	// A control group that remains is empty and harms no other test.
	for _, cgroup := range m.cgroups {
		_ = exec.Command("find", cgroup, "-depth", "-type", "d", "-delete").Run()
	}
}

// Reboot powers the machine off and on.
func (m *SystemdMachine) Reboot() {
	m.t.Helper()
	m.PowerOff()
	m.PowerOn()
}

// Destroy powers the machine off and discards its disk.
func (m *SystemdMachine) Destroy() {
	m.PowerOff()
	m.Machine.Destroy()
}

// NetworkNamespace returns the path with which nsenter enters the machine's network until the next reboot.
func (m *SystemdMachine) NetworkNamespace() string { return fmt.Sprintf("/proc/%d/ns/net", m.pid) }
