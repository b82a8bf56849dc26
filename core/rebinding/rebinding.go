// Package rebinding protects servers without authentication against DNS rebinding. In this attack, a site points its own name at
// 127.0.0.1. Its pages send no Origin header when they read from that name, so only the Host header reveals them.
package rebinding

import (
	"net"
	"net/url"
	"path"
	"slices"
	"strings"
)

// privateSuffixes lists the top-level domains that no site can register. Containers use names such as "host.docker.internal", and
// names without a domain.
var privateSuffixes = []string{"", ".localhost", ".internal", ".mesos", ".test"}

// IsForeignHost reports whether a Host header has a name that another site could own.
func IsForeignHost(header string, ownHosts ...string) bool {
	host := normalize((&url.URL{Host: header}).Hostname())
	isOwn := slices.ContainsFunc(ownHosts, func(own string) bool { return normalize(own) == host })
	return !isOwn && net.ParseIP(host) == nil && !slices.Contains(privateSuffixes, path.Ext(host))
}

func normalize(host string) string { return strings.ToLower(strings.TrimRight(host, ".")) }
