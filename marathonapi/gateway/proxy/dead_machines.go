package proxy

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// windowCheckInterval must be well below tcpUserTimeout, so that a full receive window is noticed in time.
const windowCheckInterval = tcpUserTimeout / 3

// detectDeadMachine makes a connection fail if the peer's machine acknowledges no data for tcpUserTimeout.
//
// Linux also applies TCP_USER_TIMEOUT to a healthy peer whose receive window is full because the app is not reading.
// Only the configured timeouts may limit such a pause, so the option is turned off while the window is full.
func detectDeadMachine(_, _ string, conn syscall.RawConn) error {
	// Control fails once the connection is closed, which stops the checks.
	return conn.Control(func(fd uintptr) {
		timeout := tcpUserTimeout
		if isWindowFull(int(fd)) {
			timeout = 0
		}
		// Ignore errors, because some sandboxed kernels lack this option. Keep-alive probes still work on those kernels.
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(timeout.Milliseconds()))
		time.AfterFunc(windowCheckInterval, func() { _ = detectDeadMachine("", "", conn) })
	})
}

// isWindowFull reports whether data is waiting to be sent although the peer has acknowledged all earlier data.
func isWindowFull(fd int) bool {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	return err == nil && info.Unacked == 0 && info.Notsent_bytes > 0
}
