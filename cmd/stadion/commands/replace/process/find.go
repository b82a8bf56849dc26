package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/procfs"

	"stadion/cmd/stadion/takeover"
	"stadion/core/ctxtime"
)

const (
	dialTimeout = 3 * time.Second
	// acceptTimeout is the time that a busy Marathon may take to accept a connection.
	acceptTimeout = 15 * time.Second
	pollInterval  = 20 * time.Millisecond

	// The states in /proc/net/tcp.
	tcpEstablished = 1
	tcpListening   = 10
)

// ErrNotFound means that this machine has no process of the Marathon in question.
var ErrNotFound = errors.New("no process of this Marathon runs on this machine")

// Find returns the server of a Marathon cluster that runs on this machine. That is the process which serves the source's URL or,
// if the URL leads to a load balancer or another machine, a member of Marathon's leader election. Find needs root.
func Find(ctx context.Context, s takeover.Source) (*Marathon, error) {
	candidates, err := listCandidates()
	if err != nil {
		return nil, err
	}
	u, err := url.Parse(s.URL)
	if err != nil || len(candidates) == 0 {
		return nil, ErrNotFound
	}

	// One name may have the addresses of all servers.
	var addresses []string
	hosts, _ := net.DefaultResolver.LookupHost(ctx, u.Hostname())
	for _, host := range hosts {
		addresses = append(addresses, net.JoinHostPort(host, cmp.Or(u.Port(), u.Scheme)))
	}

	m, err := FindAt(ctx, addresses...)
	if !errors.Is(err, ErrNotFound) {
		return m, err
	}
	return FindAt(ctx, s.ListMembers(ctx)...)
}

// FindAt returns the Marathon on this machine that serves one of the addresses, which have the form host:port. They must come from
// the operator or from Marathon's leader election, never from a process. FindAt sends no data.
func FindAt(ctx context.Context, addresses ...string) (*Marathon, error) {
	candidates, err := listCandidates()
	if err != nil {
		return nil, err
	}

	result := ErrNotFound
	for _, address := range addresses {
		m, err := findServer(ctx, address, candidates)
		if err == nil {
			return m, nil
		}
		if !errors.Is(err, ErrNotFound) {
			result = err
		}
	}
	return nil, result
}

// candidate is a process whose command line looks like Marathon's.
type candidate struct {
	procfs.Proc
	startTime uint64 // in clock ticks since boot; distinguishes the process from a later one with its ID
}

func listCandidates() ([]candidate, error) {
	all, err := procfs.AllProcs()
	if err != nil {
		return nil, fmt.Errorf("list the processes: %w", err)
	}

	var candidates []candidate
	for _, p := range all {
		command, _ := p.CmdLine() // The process may have exited.
		if _, isMarathon := marathonArguments(command); !isMarathon {
			continue
		}
		if stat, err := p.Stat(); err == nil {
			candidates = append(candidates, candidate{Proc: p, startTime: stat.Starttime})
		}
	}
	return candidates, nil
}

func (c candidate) path(name string) string { return "/proc/" + strconv.Itoa(c.PID) + "/" + name }

// checkAlive returns an error if the process has exited. Its ID may then belong to another process, so call it after reading /proc.
func (c candidate) checkAlive() error {
	if stat, err := c.Stat(); err != nil || stat.Starttime != c.startTime {
		return fmt.Errorf("the process %d of Marathon has exited", c.PID)
	}
	return nil
}

// sharesNamespace reports whether the process is in the caller's namespace of a kind, such as net.
func (c candidate) sharesNamespace(kind string) (bool, error) {
	own, err := os.Readlink("/proc/self/ns/" + kind)
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil // The kernel has no such namespaces.
	}
	if err != nil {
		return false, err
	}

	other, err := os.Readlink(c.path("ns/" + kind))
	return own == other, err
}

// findServer connects to an address and returns the candidate that accepts the connection.
func findServer(ctx context.Context, address string, candidates []candidate) (*Marathon, error) {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, ErrNotFound
	}
	defer conn.Close()
	client, server := endpoint(conn.LocalAddr()), endpoint(conn.RemoteAddr())

	ctx, cancel := context.WithTimeout(ctx, acceptTimeout)
	defer cancel()
	for {
		m, err := findHolder(client, server, candidates)
		if !errors.Is(err, errNotAccepted) {
			return m, err
		}

		if !ctxtime.Sleep(ctx, pollInterval) {
			return nil, fmt.Errorf("identify the process at %s: %w", address, err)
		}
	}
}

var errNotAccepted = errors.New("the connection was not accepted")

// findHolder returns the candidate that holds the server's end of a connection. It checks all candidates, because a container can
// forge such an end inside its own network.
func findHolder(client, server netip.AddrPort, candidates []candidate) (*Marathon, error) {
	var holder *candidate
	var holdersUser int
	result := ErrNotFound
	for _, c := range candidates {
		owner, err := c.socketOwner(client, server)
		switch {
		case err == nil && holder != nil:
			return nil, fmt.Errorf("both the processes %d and %d claim to serve %s", holder.PID, c.PID, server)
		case err == nil:
			holder, holdersUser = &c, owner
		case errors.Is(err, errNotAccepted):
			return nil, err
		case errors.Is(err, fs.ErrPermission):
			result = fmt.Errorf("the process %d may be Marathon, but only root can check that", c.PID)
		}
	}

	if holder == nil {
		return nil, result
	}
	return holder.read(holdersUser)
}

// canReachContainer reports whether a connection may lead to a port that this machine publishes for a container. It does not if it
// leads to another machine, or if a program in the machine's own network, such as a load balancer, has received it.
func canReachContainer(client, server netip.AddrPort) bool {
	addresses, _ := net.InterfaceAddrs() // Without them, no address is known to be local.
	isLocal := slices.ContainsFunc(addresses, func(a net.Addr) bool {
		network, isIP := a.(*net.IPNet)
		return isIP && addrPort(network.IP, 0).Addr() == server.Addr()
	})
	if !isLocal {
		return false
	}

	sockets, err := readSockets(os.Getpid())
	if err != nil {
		return false
	}
	for _, s := range sockets {
		if addrPort(s.LocalAddr, s.LocalPort) == server && addrPort(s.RemAddr, s.RemPort) == client {
			return false
		}
	}
	return true
}

// readSockets returns the TCP sockets in the network namespace of a process.
func readSockets(pid int) (procfs.NetTCP, error) {
	tables, err := procfs.NewFS("/proc/" + strconv.Itoa(pid))
	if err != nil {
		return nil, err
	}
	sockets, err := tables.NetTCP() //nolint:staticcheck // Netlink would show only the caller's network namespace.
	if err != nil {
		return nil, err
	}

	ipv6, _ := tables.NetTCP6() //nolint:staticcheck // As above. The kernel may have no IPv6.
	return append(sockets, ipv6...), nil
}

// socketOwner returns the ID of the user who accepted a connection, if the process holds the server's end of it.
func (c candidate) socketOwner(client, server netip.AddrPort) (int, error) {
	sharesNetwork, netErr := c.sharesNamespace("net")
	sharesUsers, userErr := c.sharesNamespace("user")
	if err := errors.Join(netErr, userErr); err != nil {
		return 0, err
	}

	// Another network has its own loopback addresses, and the owner of a user namespace can give it any other address.
	canForgeClient := client.Addr().IsLoopback() || !sharesUsers
	if !sharesNetwork && canForgeClient {
		return 0, ErrNotFound
	}

	// With CAP_NET_RAW, which Docker grants by default, a container can also forge the packets of any client.
	if !sharesNetwork && !canReachContainer(client, server) {
		return 0, ErrNotFound
	}

	sockets, err := readSockets(c.PID)
	if err != nil {
		return 0, err
	}

	for _, s := range sockets {
		// A container sees its own address instead of the published one.
		isServer := !sharesNetwork || addrPort(s.LocalAddr, s.LocalPort) == server
		if !isServer || addrPort(s.RemAddr, s.RemPort) != client || s.St != tcpEstablished {
			continue
		}
		if s.Inode == 0 {
			return 0, errNotAccepted
		}

		held, err := c.FileDescriptorTargets()
		if err != nil {
			return 0, err
		}
		if slices.Contains(held, socketLink(s.Inode)) {
			return int(s.UID), nil
		}
	}
	return 0, ErrNotFound
}

// socketLink returns the target of a link in /proc/PID/fd to a socket.
func socketLink(inode uint64) string { return fmt.Sprintf("socket:[%d]", inode) }

func endpoint(a net.Addr) netip.AddrPort {
	tcp, _ := a.(*net.TCPAddr)
	return addrPort(tcp.IP, uint64(tcp.Port))
}

// addrPort returns an endpoint in a form that is the same for Go's IPv4 sockets and Java's IPv6 sockets.
func addrPort(ip net.IP, port uint64) netip.AddrPort {
	address, _ := netip.AddrFromSlice(ip)
	return netip.AddrPortFrom(address.Unmap(), uint16(port))
}
