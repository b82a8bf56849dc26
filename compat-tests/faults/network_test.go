package faults

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"stadion/compat-tests/harness"
)

const (
	domain      = "example.test"
	masterHost  = "mesos." + domain
	maxMachines = 20

	// The load and the master run outside the machines. Each has its own address, so that a firewall can separate them.
	masterAddress = "10.77.0.252"
	notFromClient = "! -s " + harness.HubHost
)

// networkScript adds the address of Mesos to the hub. The kernel forwards to the master's loopback port, because a relay would
// hide a dead connection. It must not do so while a frame only crosses a bridge.
const networkScript = `
ip address add ` + masterAddress + `/24 dev hub
echo 1 >/proc/sys/net/ipv4/conf/all/route_localnet
iptables -t nat -A PREROUTING -d ` + masterAddress + ` -j DNAT --to 127.0.0.1
[ ! -d /proc/sys/net/bridge ] || echo 0 >/proc/sys/net/bridge/bridge-nf-call-iptables
`

// shell runs a script outside the machines.
func shell(t *testing.T, script string) {
	t.Helper()
	output, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, output)
	}
}

// machineName returns the host name of the machine with an address.
func machineName(address string) string {
	return "stadion" + address[strings.LastIndex(address, ".")+1:] + "." + domain
}

// startNetwork creates the network and its DNS server.
func startNetwork(t *testing.T) *nameServer {
	harness.StartHub(t)
	shell(t, networkScript)

	addresses := map[string]string{masterHost: masterAddress}
	for n := 1; n <= maxMachines; n++ {
		address := fmt.Sprint("10.77.0.", n)
		addresses[machineName(address)] = address
	}
	return startNameServer(t, addresses)
}

// dropIncoming silently discards the packets to the machine that match arguments of iptables, until repairNetwork is called.
// All faults use the table raw, because an agent's gateway has its rules in the other tables.
func (m *machine) dropIncoming(match string) {
	m.Run("iptables -t raw -A PREROUTING -i eth0 " + match + " -j DROP")
	m.dropsPackets = true
}

// losePackets discards a share of the machine's incoming packets. It spares the load, whose failures would not be Stadion's.
func (m *machine) losePackets(share float64) {
	m.dropIncoming(fmt.Sprint(notFromClient, " -m statistic --mode random --probability ", share))
}

// cutFrom discards all packets between the machine and its peers.
func (m *machine) cutFrom(peers ...*machine) {
	for _, peer := range peers {
		m.dropPacketsFrom(peer.Host)
		peer.dropIncoming("-s " + m.Host)
	}
}

// cutFromMaster discards all packets between the machine and the Mesos master.
func (m *machine) cutFromMaster() {
	m.dropPacketsFrom(masterAddress)
	shell(m.t, fmt.Sprintf("iptables -t raw -A PREROUTING -s %s -d %s -j DROP", m.Host, masterAddress))
}

// dropPacketsFrom also counts the packets to the address, because a peer that receives nothing may send nothing.
func (m *machine) dropPacketsFrom(address string) {
	m.Run("iptables -t raw -A OUTPUT -d " + address)
	m.dropIncoming("-s " + address)
}

// connectionEnds matches the local port, the remote address and the remote port in a line of "ss".
var connectionEnds = regexp.MustCompile(`10\.77\.0\.\d+\]?:(\d+) +\S*(10\.77\.0\.\d+)\]?:(\d+)`)

// forgetConnections discards all further packets of the machine's open connections, except for those of the load.
func (m *machine) forgetConnections() {
	var incoming, outgoing string
	for _, ends := range connectionEnds.FindAllStringSubmatch(m.Run("ss -Htn state established"), -1) {
		if port, peer, peerPort := ends[1], ends[2], ends[3]; peer != harness.HubHost && peer != m.Host {
			incoming += fmt.Sprintf("-A PREROUTING -s %s -p tcp --sport %s --dport %s -j DROP\n", peer, peerPort, port)
			outgoing += fmt.Sprintf("-A PREROUTING -s %s -p tcp --sport %s --dport %s -j DROP\n", m.Host, port, peerPort)
		}
	}

	m.Run("printf '*raw\n" + incoming + "COMMIT\n' | iptables-restore --noflush")
	shell(m.t, "printf '*raw\n"+outgoing+"COMMIT\n' | iptables-restore --noflush")
	m.dropsPackets = true
}

// unplug takes the machine off the hub, although its link stays up.
func (m *machine) unplug() {
	m.isOff.Store(true)
	shell(m.t, "ip link set "+m.HubPort+" nomaster")
}

func (m *machine) plugIn() {
	shell(m.t, "ip link set "+m.HubPort+" master hub")
	m.isOff.Store(false)
}

// changeAddress gives a machine that is switched off an address that no machine has had.
func (m *machine) changeAddress() {
	m.Host = "10.77.0.41"
	m.Run("ip address flush dev eth0; ip address add " + m.Host + "/24 dev eth0")
}

// matchedRule finds a rule with a packet count above zero in the output of "iptables -S -v".
var matchedRule = regexp.MustCompile(`(?m)^-A .* -c [1-9]`)

// repairNetwork removes all rules that discard packets. It fails the test if a machine's rules have had no effect.
func (c *cluster) repairNetwork() {
	shell(c.t, "iptables -t raw -F")
	for _, m := range append(c.machines(), c.agents...) {
		if !m.dropsPackets {
			continue
		}
		m.dropsPackets = false
		if rules := m.Run("iptables -t raw -S -v; iptables -t raw -F"); !matchedRule.MatchString(rules) {
			c.t.Errorf("the fault has affected no packet of %s:\n%s", m.name, rules)
		}
	}
}

// detourScript takes the hub's port of a machine, and moves it to a new bridge. That bridge must not respond to ARP requests for
// the hub's addresses, or frames would bypass the TAP devices.
const detourScript = `
ip link add %[1]s-bridge arp off up type bridge
ip link set %[1]s-inner master %[1]s-bridge up
ip link set %[1]s-outer master hub up
for tap in %[1]s-inner %[1]s-outer; do
	until ip -details link show $tap | grep -q 'state forwarding'; do sleep 0.1; done
done
ip link set %[1]s master %[1]s-bridge
`

// delayFrames delays the machine's frames in both directions, until restore is called. Not every kernel has netem, so the frames pass
// through this process:
//
//	machine -- bridge -- TAP device -- forwardFrames -- TAP device -- hub
func (m *machine) delayFrames(delay time.Duration) (restore func()) {
	port := m.HubPort
	inner, outer := openTAP(m.t, port+"-inner"), openTAP(m.t, port+"-outer")
	var current atomic.Int64
	current.Store(int64(delay))
	go forwardFrames(inner, outer, &current)
	go forwardFrames(outer, inner, &current)
	shell(m.t, fmt.Sprintf(detourScript, port))

	began := time.Now()
	_ = m.checkGateway() // Only the duration matters.
	if took := time.Since(began); took < 2*delay {
		m.t.Fatalf("a request to %s took %s, although each frame is delayed by %s", m.name, took, delay)
	}

	return func() {
		// Removing the detour loses the frames in it, so let them leave first.
		current.Store(0)
		time.Sleep(2 * delay)
		shell(m.t, "ip link set "+port+" master hub")
	}
}

// openTAP creates a network device that exists until the test ends. Each read or write of the file is one Ethernet frame.
func openTAP(t *testing.T, name string) *os.File {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	harness.NoError(t, err)
	request, err := unix.NewIfreq(name)
	harness.NoError(t, err)
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
	harness.NoError(t, unix.IoctlIfreq(fd, unix.TUNSETIFF, request))

	device := os.NewFile(uintptr(fd), name)
	t.Cleanup(func() { device.Close() })
	return device
}

// forwardFrames copies each frame after a delay in nanoseconds, until the source is closed.
func forwardFrames(from, to *os.File, delay *atomic.Int64) {
	const maxFrameBytes, maxQueuedFrames = 2048, 4096
	type frame struct {
		data []byte
		due  time.Time
	}

	queue := make(chan frame, maxQueuedFrames)
	defer close(queue)
	go func() {
		for f := range queue {
			time.Sleep(time.Until(f.due))
			_, _ = to.Write(f.data) // A device that is down or closed loses the frame.
		}
	}()

	for {
		data := make([]byte, maxFrameBytes)
		n, err := from.Read(data)
		if err != nil {
			return
		}
		queue <- frame{data: data[:n], due: time.Now().Add(time.Duration(delay.Load()))}
	}
}
