// Package gateway implements "stadion gateway", which provides DNS and routes traffic for the apps on all engines. It
// reads the flags and connects the parts:
//
//   - watch follows the API and keeps the state of all apps.
//   - routing computes the routing table from that state.
//   - proxy, nameserver and traefik serve the table.
//
// The gateway uses only the HTTP API, so it also works with Marathon. gateway.md is the specification.
package gateway
