#!/bin/sh
# Runs after the deb or rpm package is installed or upgraded. It enables only the units that a removal of the package has
# disabled, because a new service needs to be configured first.
set -e

getent group stadion >/dev/null || groupadd --system stadion
getent passwd stadion >/dev/null ||
	useradd --system --gid stadion --no-create-home --home-dir /nonexistent --shell /usr/sbin/nologin stadion
[ -d /etc/stadion ] || install -d -m 750 -g stadion /etc/stadion

if [ -d /run/systemd/system ]; then
	# A machine that an older version has set up may lack directories and units. The machine service reports a failure.
	/usr/bin/stadion upgrade-machine || true
	systemctl daemon-reload || true
	# Restart a running server, so that it uses the new binary. Its tasks keep running.
	# The other units exist only after "stadion setup". They are restarted one at a time, beginning with etcd.
	for unit in stadion-etcd stadion-machine stadion stadion-gateway; do
		if [ -e /etc/stadion/$unit.was-enabled ]; then
			rm /etc/stadion/$unit.was-enabled
			systemctl enable --now --no-block $unit.service || true
		elif [ -e /etc/systemd/system/$unit.service.d/agent.conf ]; then
			# No other gateway can take over the connections of this machine's tasks, such as those to a database.
			echo "$unit keeps running the previous version, because a restart closes the connections to VIPs."
			echo "Drain this agent, and then run: systemctl restart $unit"
		elif systemctl is-active --quiet $unit.service; then
			systemctl try-restart $unit.service || true
		fi
	done
fi
