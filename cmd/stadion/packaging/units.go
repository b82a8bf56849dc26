// Package packaging holds the files that are shipped with Stadion, and embeds those that "stadion setup" installs.
package packaging

import _ "embed"

// ServerUnit is the systemd unit of the server. It starts /usr/local/bin/stadion.
//
//go:embed stadion.service
var ServerUnit string

// VIPNetworkScript is the shell script that creates the route and the firewall rules for the VIPs of an agent.
//
//go:embed vip-network.sh
var VIPNetworkScript string

// KeepVIPNetworkScript is the shell script that runs VIPNetworkScript again whenever the route or the rules have changed.
//
//go:embed keep-vip-network.sh
var KeepVIPNetworkScript string
