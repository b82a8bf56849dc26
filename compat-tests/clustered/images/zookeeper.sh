#!/bin/sh
# The entry point of the stand-in for ZooKeeper's image. It reads the same variables as the official one.
set -eu
# shellcheck disable=SC2086 # Each word is a line of the configuration.
printf '%s\n' dataDir=/data dataLogDir=/datalog tickTime=2000 initLimit=5 syncLimit=2 admin.enableServer=false \
	$ZOO_SERVERS ${ZOO_CFG_EXTRA:-} >/tmp/zoo.cfg
[ -e /data/myid ] || echo "$ZOO_MY_ID" >/data/myid

exec "$JAVA_HOME/bin/java" -Xmx128m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp '/usr/share/java/*' \
	org.apache.zookeeper.server.quorum.QuorumPeerMain /tmp/zoo.cfg
