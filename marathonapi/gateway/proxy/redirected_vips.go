package proxy

import (
	"encoding/binary"
	"net"

	"golang.org/x/sys/unix"
)

// isRedirected reports whether the machine's firewall changes the port of the connections to e to Config.VIPPort.
func (c *Config) isRedirected(e endpoint) bool {
	return c.VIPPort != 0 && !e.udp && c.VIPNetwork.Contains(e.addr)
}

// originalPort returns the port to which the client has connected, before the firewall redirected the IPv4 connection. It returns 0
// if the kernel has no record of the connection.
func originalPort(conn *net.TCPConn) (port uint16) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0
	}

	// Control fails only for a closed connection.
	_ = raw.Control(func(fd uintptr) {
		// The kernel returns a sockaddr_in. The package unix has no getter for that type, but this one has a large enough buffer.
		address, err := unix.GetsockoptIPv6Mreq(int(fd), unix.SOL_IP, unix.SO_ORIGINAL_DST)
		if err == nil {
			port = binary.BigEndian.Uint16(address.Multiaddr[2:4])
		}
	})
	return port
}
