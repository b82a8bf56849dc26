#!/bin/sh
# Runs after the deb or rpm package is installed or upgraded. It does not enable the service, which needs to be
# configured first.
set -e

getent group stadion >/dev/null || groupadd --system stadion
getent passwd stadion >/dev/null ||
	useradd --system --gid stadion --no-create-home --home-dir /nonexistent --shell /usr/sbin/nologin stadion
[ -d /etc/stadion ] || install -d -m 750 -g stadion /etc/stadion

if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
	# Restart a running server, so that it uses the new binary. Its tasks keep running.
	# The other units exist only after "stadion setup". They are restarted one at a time, beginning with etcd.
	for unit in stadion-etcd stadion-machine stadion stadion-gateway; do
		if systemctl is-active --quiet $unit.service; then
			systemctl try-restart $unit.service || true
		fi
	done
fi
