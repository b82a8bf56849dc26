package proxy

import (
	"net"

	"golang.org/x/sys/unix"
)

// hasUnacknowledgedData reports whether the peer's machine may not have received all data that was written to the connection.
func hasUnacknowledgedData(conn *net.TCPConn) bool {
	socket, err := conn.SyscallConn()
	if err != nil {
		return false
	}

	queued := 0
	_ = socket.Control(func(fd uintptr) { queued, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) })
	return queued > 0
}
