# shellcheck shell=bash disable=SC2154 # dcos_master sets zookeepers.
# DC/OS 2.2 has Marathon 1.11, whose variables are mostly in the unit's environment file. Its masters also run an etcd for Calico.
dcos_master 2379 2380

write /opt/mesosphere/etc/marathon <<END
MARATHON_ZK=zk://$zookeepers/marathon
MARATHON_MESOS_ROLE="slave_public"
MARATHON_MESOS_USER="root"
MARATHON_MESOS_AUTHENTICATION_PRINCIPAL="dcos_marathon"
MARATHON_ENABLE_FEATURES="vips,task_killing,external_volumes,gpu_resources"
MARATHON_DEFAULT_NETWORK_NAME=dcos
MARATHON_NEW_GROUP_ENFORCE_ROLE=top
MARATHON_MAX_INSTANCES_PER_OFFER=100
MARATHON_DECLINE_OFFER_DURATION=300000
MARATHON_TASK_LAUNCH_TIMEOUT=86400000
MARATHON_TASK_LAUNCH_CONFIRM_TIMEOUT=1800000
MARATHON_TASK_RESERVATION_TIMEOUT=1800000
LIBPROCESS_PORT=15101
END
write /var/lib/dcos/marathon/environment <<<"MARATHON_GPU_SCHEDULING_BEHAVIOR=unrestricted"
write /opt/mesosphere/bin/marathon.sh 755 <<END
#!/bin/bash -a
MARATHON_HOSTNAME=$HOST MARATHON_ACCEPTED_RESOURCE_ROLES_DEFAULT_BEHAVIOR=unreserved MARATHON_ZK_COMPRESSION=
exec java -Duser.dir=/var/lib/dcos/marathon -server -cp /opt/mesosphere/marathon.jar mesosphere.marathon.Main \\
	--master zk://$zookeepers/mesos --mesos_leader_ui_url /mesos --metrics_statsd --metrics_statsd_host localhost --metrics_statsd_port 61825
END
start_dcos_marathon
