// Package relay lets the containers of "stadion dev" use the gateway's DNS names and VIPs.
//
// In production, each agent has a name server on port 53 and a local network for VIPs. stadion dev can create neither, because
// it runs as an ordinary user, and its loopback addresses are out of reach for a container. It therefore starts a helper
// container in each Docker network that a task uses. The helper adds addresses to its own interface, opens sockets on them, and
// passes the sockets to stadion dev, which serves them. Nothing on the host changes, and the helper exits together with stadion dev.
package relay
