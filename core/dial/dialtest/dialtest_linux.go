// Package dialtest simulates network faults for tests.
package dialtest

import (
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// DropIncoming discards all packets that arrive for a socket, like a firewall that has forgotten it, until repair is called. It
// skips the test if the kernel cannot filter packets.
func DropIncoming(t testing.TB, socket syscall.Conn) (repair func()) {
	t.Helper()
	raw, err := socket.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}

	dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET}}
	_ = raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll)
	})
	if err != nil {
		t.Skipf("cannot filter packets: %v", err)
	}

	return func() {
		// A closed socket needs no repair.
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0) })
	}
}
