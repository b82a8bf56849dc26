/*
Package proxy is the gateway's built-in proxy for HTTP, TCP and UDP. It serves a routing.Table and switches to a new
table without closing any connection.

	socket ──► frontend ──┬─► HTTP: route, redirect, password ──┬─► backend ──► target
	                      └─► TCP tunnel, UDP session ──────────┘

A socket is an open port. A frontend describes how the traffic for one local address is handled. Several frontends can
share a socket. Update builds an immutable snapshot of the frontends and routes, which requests read without a lock.
Backends and targets outlive a snapshot, because they hold counters, balancing positions and connection failures.

Each HTTP request gets one decision, which names its route, its forwarded path and all restrictions that it must pass.
The request then gets its own connection to a target, unless its backend allows reuse or speaks h2c.

The proxy opens no port before the first table arrives. The Go runtime raises the open-file limit to the hard limit at
startup, so the proxy does not raise that limit itself.
*/
package proxy
