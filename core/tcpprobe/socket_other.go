//go:build !linux

package tcpprobe

import "syscall"

// withholdAck does nothing, because only Linux can delay the last packet of a handshake.
func withholdAck(_, _ string, _ syscall.RawConn) error { return nil }
