//go:build !linux

package dial

import (
	"syscall"
	"time"
)

// detectDeadMachine returns nil, because only Linux can limit the time for which data stays unacknowledged.
func detectDeadMachine(time.Duration) func(_, _ string, conn syscall.RawConn) error { return nil }

// LimitSilenceOfPort does nothing, because servers run only on Linux.
func LimitSilenceOfPort(int, time.Duration) error { return nil }
