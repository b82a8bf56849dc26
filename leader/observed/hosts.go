package observed

import (
	"net/netip"
	"strings"
)

// HostKey returns the form in which hosts are compared. It omits the domain, which a machine often does not know.
func HostKey(host string) string {
	if address, err := netip.ParseAddr(host); err == nil {
		return address.String()
	}

	name, _, _ := strings.Cut(strings.ToLower(host), ".")
	return name
}

// IsLoopback reports whether a host always means the local machine.
func IsLoopback(host string) bool {
	address, _ := netip.ParseAddr(host) // A name yields the zero address.
	return strings.HasSuffix("."+host, ".localhost") || address.IsLoopback()
}
