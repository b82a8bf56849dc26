#!/bin/sh
# Created by "stadion setup", which keeps your changes to this file. It runs vip-network.sh again whenever its route or rules have
# changed, for example after a reload of the firewall. The gateway therefore needs neither privileges nor a restart.
set -u
script=${0%/*}/vip-network.sh
error=/run/stadion-vip-network/error # The gateway reports the contents of this file to the leader.
umask 022
mkdir -p "${error%/*}"

list_rules() {
	for table in mangle nat; do iptables --wait -t $table -S; done | grep STADION-VIPS
	ip -4 route show table local root "$MARATHON_VIP_NETWORK"
}

complete=unknown
while [ -e "$script" ]; do
	found=$(list_rules 2>/dev/null)
	if [ "$found" = "$complete" ]; then
		rm -f $error
	elif ! output=$(/bin/sh "$script" 2>&1); then
		[ -e $error ] || echo "Cannot restore the rules of the VIP network: $output"
		echo "$output" >$error.new && mv $error.new $error
	elif [ "$found" = "$(list_rules 2>/dev/null)" ]; then
		# The rules count as complete only if the script has changed nothing, because a reload may still be under way.
		complete=$found
	else
		echo "Restored the rules of the VIP network."
		rm -f $error
	fi
	sleep 2
done
