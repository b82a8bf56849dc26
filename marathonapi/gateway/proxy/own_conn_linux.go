package proxy

import (
	"errors"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// canInspectSockets is true where isOpenAndSilent works.
const canInspectSockets = true

// isOpenAndSilent reports whether the peer has neither closed the connection nor sent unread data. It does not block.
func isOpenAndSilent(conn net.Conn) bool {
	tcp, isTCP := conn.(syscall.Conn)
	if !isTCP {
		return false
	}
	socket, err := tcp.SyscallConn()
	if err != nil {
		return false
	}

	_ = socket.Control(func(fd uintptr) { _, _, err = unix.Recvfrom(int(fd), make([]byte, 1), unix.MSG_PEEK|unix.MSG_DONTWAIT) })
	return errors.Is(err, unix.EAGAIN)
}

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
