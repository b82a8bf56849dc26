// Package discovery defines the DNS names and virtual IPs (VIPs) by which apps find each other. It derives them from
// definitions, parses them, and finds the names that a definition mentions. The gateway, the engines and all checks use it,
// so that they agree about a name. The package performs no I/O.
package discovery
