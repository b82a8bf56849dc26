# shellcheck shell=bash
# The Docker image runs as nobody, with its own files and process IDs, usually in the host's network. A script takes the place of
# Docker. It starts the container in the same control group as Docker's systemd driver.
neighbors 2181 2888 3888 5050 2375 5000 8081 8300 8500 # ZooKeeper, Mesos, Docker, a registry, cAdvisor and Consul

image=/var/lib/docker/image
mkdir -p $image/{usr,shared,proc}
ln -s usr/lib usr/lib64 $image
keystore $image/run/secrets/keystore PKCS12 nogroup
printf %s "$SECRET" | write $image/run/secrets/mesos.1 640 nogroup
ln -s /run/secrets/mesos.1 $image/run/secrets/mesos
write /run/secrets/mesos.1 <<<"a file of the host"
ln -s /run/secrets/mesos.1 /run/secrets/mesos

write /var/lib/docker/run 700 <<END
#!/bin/bash -e
mount --rbind /usr $image/usr
mount --bind /shared $image/shared
mount -t proc proc $image/proc
exec env -i MESOSPHERE_HTTP_CREDENTIALS=admin:$SECRET MESOSPHERE_KEYSTORE_PATH=/run/secrets/keystore MESOSPHERE_KEYSTORE_PASS=$SECRET \\
	MARATHON_MAX_RUNNING_DEPLOYMENTS=30 /usr/sbin/chroot --userspec=65534:65534 $image \\
	/usr/local/bin/java -cp /marathon/lib/marathon.jar mesosphere.marathon.Main --hostname $HOST --master zk://$ZOOKEEPER/mesos \\
	--zk zk://admin:$SECRET@$ZOOKEEPER/marathon --mesos_user root --mesos_role prod --default_accepted_resource_roles '*' \\
	--mesos_authentication --mesos_authentication_principal marathon --mesos_authentication_secret_file /run/secrets/mesos \\
	--metrics_datadog --metrics_datadog_host 127.0.0.1 --metrics_datadog_port 8125 --launch_tokens 500
END

write /usr/local/bin/docker 755 <<'END'
#!/bin/bash -e
scope=docker-$(sha256sum <<<marathon | cut -c 1-64).scope
case $1 in
start) systemctl is-active --quiet $scope ||
	setsid --fork systemd-run --scope --collect --unit $scope unshare --mount --pid --fork /var/lib/docker/run &>>/run/docker.log ;;
stop) ! systemctl is-active --quiet $scope || systemctl stop $scope ;;
update) echo "${2#--restart=}" >/var/lib/docker/policy ;;
inspect) printf '[{"Name": "/marathon", "HostConfig": {"RestartPolicy": {"Name": "%s"}}}]' "$(</var/lib/docker/policy)" ;;
*) false ;;
esac
END
docker update --restart=always marathon
docker start marathon
