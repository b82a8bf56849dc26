//go:build !linux

package proxy

import "net"

// canInspectSockets is true where isOpenAndSilent works.
const canInspectSockets = false

// isOpenAndSilent returns false, because the state of a socket is read only on Linux.
func isOpenAndSilent(net.Conn) bool { return false }

// hasUnacknowledgedData assumes that data may be on its way, because only Linux is asked.
func hasUnacknowledgedData(*net.TCPConn) bool { return true }
