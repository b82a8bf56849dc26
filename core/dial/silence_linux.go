package dial

import (
	"fmt"
	"os"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// isAwaitingPeer reports whether a socket has requested a connection and received no response. It assumes so if the state is unknown.
func isAwaitingPeer(socket syscall.RawConn) bool {
	const synSent = 2 // TCP_SYN_SENT
	isAwaiting := true
	_ = socket.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			isAwaiting = info.State == synSent
		}
	})
	return isAwaiting
}

// detectDeadMachine makes a connection fail if the peer's machine acknowledges no data for the timeout. It calls setUserTimeout
// often enough to notice a full receive window in time.
func detectDeadMachine(conn syscall.RawConn, timeout time.Duration) error {
	// Control fails once the connection is closed, which stops the checks.
	return conn.Control(func(fd uintptr) {
		setUserTimeout(int(fd), timeout)
		time.AfterFunc(timeout/3, func() { _ = detectDeadMachine(conn, timeout) })
	})
}

// setUserTimeout sets TCP_USER_TIMEOUT. Linux also applies that option to a healthy peer whose receive window is full because the
// program is not reading, so the option is turned off during such a pause.
func setUserTimeout(fd int, timeout time.Duration) {
	if isWindowFull(fd) {
		timeout = 0
	}
	// Ignore errors, because some sandboxed kernels lack this option. Keep-alive probes still work on those kernels.
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(timeout.Milliseconds()))
}

// isWindowFull reports whether data is waiting to be sent although the peer has acknowledged all earlier data.
func isWindowFull(fd int) bool {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	return err == nil && info.Unacked == 0 && info.Notsent_bytes > 0
}

// LimitSilenceOfPort applies Dialer.MaxSilence to all open connections of this process to a remote port. It is meant for a library
// that accepts no dialer, and must be called at least three times per maxSilence.
func LimitSilenceOfPort(port int, maxSilence time.Duration) error {
	files, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return fmt.Errorf("list the open connections: %w", err)
	}

	keepAlive := keepAliveFor(maxSilence)
	for _, file := range files {
		fd, err := strconv.Atoi(file.Name())
		if err != nil || remotePort(fd) != port {
			continue
		}

		// The owner may close the descriptor at any time. The calls then fail, or give another connection harmless options.
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1)
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, int(keepAlive.Interval.Seconds()))
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPCNT, keepAlive.Count)
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, int(keepAlive.Idle.Seconds()))
		setUserTimeout(fd, maxSilence)
	}
	return nil
}

// remotePort returns the port to which a file descriptor is connected, or 0.
func remotePort(fd int) int {
	peer, _ := unix.Getpeername(fd) // The result is nil for a file.
	switch peer := peer.(type) {
	case *unix.SockaddrInet4:
		return peer.Port
	case *unix.SockaddrInet6:
		return peer.Port
	}
	return 0
}
