package server

import (
	"crypto/sha256"
	"encoding/hex"
	"net"
	"os"
)

// listenID returns an ID for this process's listening sockets, derived from the kernel's boot ID, the network namespace
// and the addresses. It returns "" if the ID cannot be determined.
//
// Two running processes cannot have the same ID, because they cannot listen on the same ports. Any earlier process with
// this ID has therefore exited.
func listenID(listeners []net.Listener) string {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	namespace, err := os.Readlink("/proc/self/ns/net")
	if err != nil {
		return ""
	}

	h := sha256.New()
	h.Write(boot)
	h.Write([]byte(namespace))
	for _, l := range listeners {
		h.Write([]byte(" " + l.Addr().String()))
	}
	return hex.EncodeToString(h.Sum(nil)[:8])
}
