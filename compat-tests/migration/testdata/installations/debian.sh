# shellcheck shell=bash
# The Debian package up to Marathon 1.4 runs as root. Its script turns each file in /etc/marathon/conf into a variable
# MARATHON_CMD_<NAME>, and derives --master from /etc/mesos/zk. The variables in /etc/default/marathon end up under both names.
neighbors 2181 2888 3888 5050 4400 80 8000 9090 # ZooKeeper, Mesos, Chronos, HAProxy, Bamboo and HAProxy's statistics

write /etc/mesos/zk <<<"zk://$ZOOKEEPER/mesos"
write /etc/default/marathon <<<"MARATHON_MESOS_ROLE=prod"
printf %s "$SECRET" | write /etc/marathon/mesos.secret 600
keystore /etc/marathon/marathon.jks JKS root
while read -r name value; do write "/etc/marathon/conf/$name" 600 <<<"$value"; done <<END
hostname $HOST
http_address $HOST
https_address $HOST
https_port 443
ssl_keystore_path /etc/marathon/marathon.jks
ssl_keystore_password $SECRET
zk zk://admin:$SECRET@$ZOOKEEPER/marathon
http_credentials admin:$SECRET
?mesos_authentication
mesos_authentication_principal marathon
mesos_authentication_secret_file /etc/marathon/mesos.secret
default_accepted_resource_roles *
kill_chunk_size 7
reporter_graphite tcp://graphite:2003?prefix=$SECRET
END

write /usr/local/bin/marathon 755 <<'END'
#!/bin/bash -a
. /etc/default/marathon
MARATHON_CMD_MESOS_ROLE=$MARATHON_MESOS_ROLE
MARATHON_CMD_MASTER=$(</etc/mesos/zk)
for file in /etc/marathon/conf/*; do
	name=$(basename "$file" | tr -d '?')
	export "MARATHON_CMD_${name^^}=$(<"$file")"
done
exec java -Xmx512m -cp /tmp/marathon-1.jar mesosphere.marathon.Main
END
start_unit marathon <<<"ExecStart=/usr/local/bin/marathon"
