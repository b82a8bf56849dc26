package routing

import (
	"cmp"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/core/lazyregexp"
)

const maxHostLength = 253 // maximum length of a DNS name

// reservedCharacters holds the characters that stay percent-encoded when Traefik matches a path.
const reservedCharacters = ":/?#[]@!$&'()*+,;=%"

var (
	escapePattern = lazyregexp.New(`%[0-9A-Fa-f]{2}`)
	hostPattern   = lazyregexp.New(`^(\*\.)?[a-z0-9_-]+(\.[a-z0-9_-]+)*$`)
	// pathPattern accepts the characters that a client can send in a path without escaping them.
	pathPattern = lazyregexp.New(`^/[A-Za-z0-9._~!$&'()*+,;=:@%/\[\]|-]*$`)
)

// Matches reports whether m matches a request. The host must be normalized with NormalizeHost. The path must be the raw
// request path, without the query.
func (m Match) Matches(host, path string) bool {
	return matchesHost(m.Host, host) && m.matchesPath(path)
}

// Unescaped returns m with the percent-escapes in its path decoded, in the same way as Traefik decodes request paths before
// matching. Otherwise, a password on a path such as /my%20admin would never apply there.
func (m Match) Unescaped() Match {
	m.Path = escapePattern.Compiled().ReplaceAllStringFunc(m.Path, func(escape string) string {
		code, _ := strconv.ParseUint(escape[1:], 16, 8)
		if strings.IndexByte(reservedCharacters, byte(code)) >= 0 {
			return strings.ToUpper(escape)
		}
		return string([]byte{byte(code)})
	})
	return m
}

// Covers reports whether m matches every request that other matches.
func (m Match) Covers(other Match) bool {
	if !matchesHost(m.Host, other.Host) {
		return false
	}
	if m.ExactPath && !other.ExactPath {
		return false
	}

	coversEveryCase := m.IgnoreCase || !other.IgnoreCase || len(m.Path) <= len("/")
	return coversEveryCase && m.matchesPath(cmp.Or(other.Path, "/"))
}

// overlaps reports whether a request can match both m and other.
func (m Match) overlaps(other Match) bool {
	isSameHost := matchesHost(m.Host, other.Host) || matchesHost(other.Host, m.Host)
	return isSameHost && hasCommonPath(m, other)
}

// hasCommonPath reports whether a request path exists that both a and b match.
func hasCommonPath(a, b Match) bool {
	a.IgnoreCase = a.IgnoreCase || b.IgnoreCase
	b.IgnoreCase = a.IgnoreCase
	return a.matchesPath(cmp.Or(b.Path, "/")) || b.matchesPath(cmp.Or(a.Path, "/"))
}

// String returns the host and path, such as "shop.example/api". An asterisk represents any host.
func (m Match) String() string { return cmp.Or(m.Host, "*") + m.Path }

func (m Match) matchesPath(path string) bool {
	if len(path) < len(m.Path) {
		return false
	}
	if m.ExactPath && len(path) != len(m.Path) {
		return false
	}

	prefix := path[:len(m.Path)]
	if prefix == m.Path {
		return true
	}
	return m.IgnoreCase && strings.EqualFold(prefix, m.Path)
}

// matchesHost reports whether pattern matches host. If host is itself a wildcard, pattern must match everything that
// host matches. A wildcard matches subdomains of any depth.
func matchesHost(pattern, host string) bool {
	if suffix, isWildcard := strings.CutPrefix(pattern, "*"); isWildcard {
		return len(host) > len(suffix) && strings.HasSuffix(host, suffix)
	}
	return pattern == "" || pattern == host
}

// enclosingHosts returns the host patterns that match everything that a host or wildcard matches, starting with the host
// itself. For "a.example", they are "a.example", "*.example" and "".
func enclosingHosts(host string) []string {
	hosts := []string{host}
	for n := range len(host) {
		if host[n] == '.' && host[:n] != "*" {
			hosts = append(hosts, "*"+host[n:])
		}
	}
	if host != "" {
		hosts = append(hosts, "")
	}
	return hosts
}

// NormalizeHost converts a Host header or TLS server name to lower case and removes its port and trailing dot.
func NormalizeHost(host string) string {
	if colon := strings.LastIndexByte(host, ':'); colon > strings.LastIndexByte(host, ']') {
		host = host[:colon]
	}
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

// parseHost parses a host name or wildcard from a label value. It ignores a scheme, a port and a trailing slash.
func parseHost(value string) (host string, ok bool) {
	host = strings.TrimPrefix(strings.TrimPrefix(strings.ToLower(value), "http://"), "https://")
	host = strings.TrimSuffix(host, "/")
	if name, port, hasPort := strings.Cut(host, ":"); hasPort {
		if _, err := parsePort(port); err != nil {
			return "", false
		}
		host = name
	}

	host = strings.TrimSuffix(host, ".")
	return host, len(host) <= maxHostLength && hostPattern.MatchString(host)
}

// DNSLabel returns the name of an app in DNS and below --domain, such as "web-shop-prod" for /prod/shop/web.
func DNSLabel(id core.PathID) string { return discovery.ToDNSLabel(id.Hostname()) }
