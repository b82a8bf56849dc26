//go:build !linux

package proxy

import "net"

// hasUnacknowledgedData assumes that data may be on its way, because only Linux is asked.
func hasUnacknowledgedData(*net.TCPConn) bool { return true }
