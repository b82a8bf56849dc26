# shellcheck shell=bash
# The packages since Marathon 1.5 have a user of their own, and systemd reads the variables from /etc/default/marathon.
neighbors 2181 2888 3888 5050 80 443 9090 9091 9100 # ZooKeeper, Mesos, marathon-lb and the node exporter

add_user marathon
keystore /etc/marathon/marathon.jks JKS marathon
write /etc/default/marathon 600 <<END
MARATHON_HOSTNAME=$HOST
MARATHON_MASTER=zk://$ZOOKEEPER/mesos
MARATHON_ZK=zk://$ZOOKEEPER/marathon
MARATHON_MESOS_USER=root
MARATHON_MESOS_ROLE=prod
MARATHON_MESOS_AUTHENTICATION_PRINCIPAL=marathon
MARATHON_ACCEPTED_RESOURCE_ROLES_DEFAULT_BEHAVIOR=unreserved
MARATHON_GPU_SCHEDULING_BEHAVIOR=unrestricted
MARATHON_DRAINING_SECONDS=600
MARATHON_DISABLE_HTTP=
MARATHON_SSL_KEYSTORE_PATH=marathon.jks
MARATHON_SSL_KEYSTORE_PASSWORD=$SECRET
MARATHON_METRICS_STATSD=
MARATHON_METRICS_STATSD_HOST=127.0.0.1
MARATHON_METRICS_STATSD_PORT=8125
MARATHON_METRICS_NAME_PREFIX=production
MARATHON_SENTRY=https://$SECRET@sentry.test/1
END
start_unit marathon <<END
User=marathon
WorkingDirectory=/etc/marathon
EnvironmentFile=/etc/default/marathon
ExecStart=/usr/local/bin/java -cp /usr/share/marathon/lib/marathon.jar mesosphere.marathon.Main
END
