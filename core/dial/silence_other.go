//go:build !linux

package dial

import (
	"syscall"
	"time"
)

// isAwaitingPeer returns true, because the state of a socket is read only on Linux.
func isAwaitingPeer(syscall.RawConn) bool { return true }

// detectDeadMachine does nothing, because only Linux can limit the time for which data stays unacknowledged.
func detectDeadMachine(syscall.RawConn, time.Duration) error { return nil }

// LimitSilenceOfPort does nothing, because servers run only on Linux.
func LimitSilenceOfPort(int, time.Duration) error { return nil }
