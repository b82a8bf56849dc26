package helm

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"stadion/compat-tests/harness"
)

// laptop is a machine outside the cluster. It has no DNS server, and no route to pods or Services.
type laptop struct {
	*row
	home string
}

// startLaptop creates a laptop that can reach only one TCP port of the first node. The hosts resolve to that node.
func (r *row) startLaptop(port string, hosts ...string) *laptop {
	r.Helper()
	const rule = `INPUT -i tolaptop -p tcp ! --dport "$1" -j REJECT`
	r.Cleanup(func() {
		harness.Run(r, "", "sh", "-ec", "iptables -w -D "+rule+"; ip link delete tolaptop; ip netns delete laptop", "", port)
	})
	harness.Run(r, "", "sh", "-ec", `ip netns add laptop
		ip link add tolaptop type veth peer name eth0 netns laptop
		ip addr add 10.93.0.1/24 dev tolaptop
		ip link set tolaptop up
		ip -n laptop link set lo up
		ip -n laptop addr add 10.93.0.2/24 dev eth0
		ip -n laptop link set eth0 up
		ip -n laptop route add "$0" via 10.93.0.1
		iptables -w -I `+rule, harness.FirstNodeAddress, port)

	l := &laptop{row: r, home: r.TempDir()}
	kubeconfig := strings.Replace(r.kubectl("config view --raw"), "127.0.0.1", harness.FirstNodeAddress, 1)
	hostsFile := fmt.Sprintf("127.0.0.1 localhost\n%s node1 %s\n", harness.FirstNodeAddress, strings.Join(hosts, " "))
	harness.NoError(r, os.WriteFile(filepath.Join(l.home, "kubeconfig"), []byte(kubeconfig), 0o600))
	harness.NoError(r, os.WriteFile(filepath.Join(l.home, "hosts"), []byte(hostsFile), 0o600))
	harness.NoError(r, os.Symlink(harness.Binary(r), filepath.Join(l.home, "stadion")))
	return l
}

// command returns a command that runs a script. The script's background processes exit with it.
func (l *laptop) command(script string) *exec.Cmd {
	command := exec.Command("nsenter", "--net=/run/netns/laptop", "unshare", "--mount", "--pid", "--fork", "--mount-proc",
		"bash", "-ec", "mount --bind hosts /etc/hosts\n"+script)
	command.Dir = l.home
	command.Env = []string{"HOME=" + l.home, "KUBECONFIG=kubeconfig", "PATH=" + l.home + ":" + os.Getenv("PATH")}
	return command
}

// expect runs a script and checks that it succeeds with a phrase in its output.
func (l *laptop) expect(script, phrase string) {
	l.Helper()
	if output, err := try(l.command(script), ""); err != nil || !strings.Contains(output, phrase) {
		l.Errorf("%s\nreturned %v, want success and %q:\n%s", script, err, phrase, output)
	}
}
