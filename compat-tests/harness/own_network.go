package harness

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// ownNetworkVariable is set in the copy of the test binary that runs in its own network namespace.
const ownNetworkVariable = "STADION_TEST_OWN_NETWORK"

// RerunInOwnNetwork runs the current test with the given flags in a child process that has its own network and packet filter.
// It returns true in the parent, whose test should then return, and false in the child.
func RerunInOwnNetwork(t *testing.T, flags ...string) bool {
	if os.Getenv(ownNetworkVariable) != "" {
		Run(t, "", "ip", "link", "set", "lo", "up")
		return false
	}

	RequireProgram(t, "ip")
	RequireProgram(t, "iptables")
	if output, err := exec.Command("unshare", "--net", "true").CombinedOutput(); err != nil {
		t.Skipf("cannot create a network namespace; this requires root: %v: %s", err, output)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}

	cmd := exec.Command("unshare", append([]string{"--net", self, "-test.v", "-test.run=^" + t.Name() + "$"}, flags...)...)
	cmd.Env = append(os.Environ(), ownNetworkVariable+"=1", BinaryVariable+"="+Binary(t))
	output, err := cmd.CombinedOutput()
	t.Logf("%s", output)
	if err != nil {
		t.Fatal(err)
	}
	return true
}

// DropPackets silently discards the packets from and to the server's port. The test must have called RerunInOwnNetwork.
func (n *Node) DropPackets(t testing.TB) {
	port := n.URL[strings.LastIndexByte(n.URL, ':')+1:]
	for _, direction := range []string{"--sport", "--dport"} {
		Run(t, "", "iptables", "--append", "INPUT", "--protocol", "tcp", direction, port, "--jump", "DROP")
	}
}
