package observed

import (
	"net/netip"
	"slices"
	"strings"
)

// HostSet holds the names and addresses of machines. It maps an address, or the first label of a name, to the domains of that label.
type HostSet map[string][]string

// Add adds names or addresses to the set.
func (s HostSet) Add(hosts ...string) {
	for _, host := range hosts {
		if name, domain := splitHost(host); !slices.Contains(s[name], domain) {
			s[name] = append(s[name], domain)
		}
	}
}

// Contains reports whether a host may be one of the machines. A machine often does not know its whole domain, so node1.dc1 matches
// node1 and node1.dc1.example.com, but not node1.dc2.
func (s HostSet) Contains(host string) bool {
	name, domain := splitHost(host)
	return slices.ContainsFunc(s[name], func(other string) bool {
		return strings.HasPrefix(domain, other) || strings.HasPrefix(other, domain)
	})
}

// splitHost returns an address, or the first label of a name and its domain. The domain is empty or ends with a dot.
func splitHost(host string) (name, domain string) {
	if address, err := netip.ParseAddr(host); err == nil {
		return address.String(), ""
	}

	// These suffixes are the defaults of machines that do not know their domain.
	host = strings.ToLower(host)
	for _, suffix := range []string{".", ".localdomain", ".local"} {
		host = strings.TrimSuffix(host, suffix)
	}

	name, domain, _ = strings.Cut(host+".", ".")
	return name, domain
}

// IsLoopback reports whether a host always means the local machine.
func IsLoopback(host string) bool {
	address, _ := netip.ParseAddr(host) // A name yields the zero address.
	return strings.HasSuffix("."+host, ".localhost") || address.IsLoopback()
}
