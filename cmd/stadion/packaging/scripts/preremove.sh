#!/bin/sh
# Runs before the deb or rpm package is removed or upgraded. For a removal, dpkg passes "remove" and rpm passes 0.
# The user stadion and /etc/stadion are kept, because the directory may contain keys.
set -e

case $1 in
remove | 0)
	if [ -d /run/systemd/system ]; then
		for unit in stadion-gateway stadion stadion-machine stadion-etcd; do
			if systemctl cat $unit.service >/dev/null 2>&1; then
				# postinstall.sh enables the unit again, unless the machine has been purged or reset.
				if systemctl is-enabled --quiet $unit.service; then
					touch /etc/stadion/$unit.was-enabled || true
				fi
				systemctl disable --now $unit.service || true
			fi
		done
	fi
	;;
esac
