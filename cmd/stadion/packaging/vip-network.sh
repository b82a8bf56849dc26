#!/bin/sh
# Created by "stadion setup", which keeps your changes to this file. It runs as root before the gateway starts, and leads this
# machine's connections to VIPs to the gateway. The route and the rules last until the next boot, and concern no other addresses.
set -eu
network=$MARATHON_VIP_NETWORK
port=$MARATHON_VIP_PORT
resolver=${network%/*}

# Only packets from these interfaces may reach a VIP. A name that ends in + is a prefix.
interfaces="lo docker+ br-+ mesos+ cni+"

# Docker's default bridge can have another name, and its containers have no other name server than the gateway.
bridge_option='{{index .Options "com.docker.network.bridge.name"}}'
interfaces="$interfaces $(timeout 10 docker network inspect --format "$bridge_option" bridge 2>/dev/null || true)"

routes=$(ip -4 route show table all root "$network")
if echo "$routes" | grep -v "^local $network dev lo " | grep . >&2; then
	echo "This machine already uses $network. Set MARATHON_VIP_NETWORK to an unused network in /etc/stadion-gateway/gateway.env." >&2
	exit 1
fi

# The redirection lets a VIP have a port that another program uses on all addresses.
iptables-restore --wait --noflush <<EOF
*mangle
:STADION-VIPS - [0:0]
$(for interface in $interfaces; do echo "-A STADION-VIPS -i $interface -j RETURN"; done)
-A STADION-VIPS -j DROP
COMMIT
*nat
:STADION-VIPS - [0:0]
-A STADION-VIPS -p tcp -j DNAT --to-destination :$port
-A STADION-VIPS -p udp -d $resolver --dport 53 -j DNAT --to-destination :$port
-A STADION-VIPS -j ACCEPT
COMMIT
EOF

# The rules must precede those of Docker, which sends a published port of every local address to its container.
insert_jump() {
	iptables --wait -t "$1" -C "$2" -d "$network" -j STADION-VIPS 2>/dev/null ||
		iptables --wait -t "$1" -I "$2" -d "$network" -j STADION-VIPS
}
insert_jump mangle PREROUTING
insert_jump nat PREROUTING
insert_jump nat OUTPUT

ip route replace local "$network" dev lo src 127.0.0.1
