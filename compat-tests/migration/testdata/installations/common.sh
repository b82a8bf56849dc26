# shellcheck shell=bash
# Functions for the scripts in this folder, which install a stand-in for Marathon on a machine with systemd. The scripts are our own.
# They reproduce how each installation passes settings to Java: the user, the unit, the files, the arguments and the variables.
#
# The test sets HOST, ZOOKEEPER (host:port) and SECRET, and puts the program java and the machine's certificate into /shared.
ln -s /shared/java /usr/local/bin/java

add_user() { useradd --system --user-group "$1"; }

# write PATH [MODE [GROUP]] creates a file from the standard input.
write() { install -D -m "${2:-644}" -g "${3:-root}" /dev/stdin "$1"; }

# start_unit NAME creates, enables and starts a unit. The standard input holds its service section.
start_unit() {
	{ printf '[Install]\nWantedBy=multi-user.target\n[Service]\nRestart=always\n' && cat; } | write "/etc/systemd/system/$1.service"
	systemctl enable --now --quiet "$1"
}

# neighbors PORT... starts a program that holds the TCP ports of the machine's other services. It also logs what it receives
# on the UDP ports of StatsD and of DC/OS's Telegraf.
neighbors() {
	write /etc/neighbors.py <<-'END'
		import select, socket, sys
		held = [socket.create_server(("", int(port))) for port in sys.argv[1:]]
		collectors = [socket.socket(type=socket.SOCK_DGRAM) for _ in range(2)]
		for collector, port in zip(collectors, (8125, 61825)): collector.bind(("", port))
		with open("/run/statsd", "w", buffering=1) as log:
		    while True: [print(c.getsockname()[1], c.recv(65536), file=log) for c in select.select(collectors, [], [])[0]]
	END
	start_unit neighbors <<<"ExecStart=/usr/bin/python3 /etc/neighbors.py $*"
	until [ -e /run/statsd ]; do sleep 0.1; done
}

# keystore PATH TYPE GROUP creates a keystore with the machine's certificate, and with the CA as a trusted certificate.
keystore() {
	openssl pkcs12 -export -in "/shared/$HOST.pem" -name marathon -passout "pass:$SECRET" -out /run/exported.p12
	keytool="keytool -J-XX:TieredStopAtLevel=1 -noprompt"
	$keytool -importkeystore -srckeystore /run/exported.p12 -srcstorepass "$SECRET" -destkeystore /run/keystore -deststoretype "$2" \
		-deststorepass "$SECRET"
	$keytool -importcert -alias ca -file /shared/ca.pem -keystore /run/keystore -storepass "$SECRET"
	write "$1" 640 "$3" </run/keystore
	rm /run/exported.p12 /run/keystore
}

# dcos_master PORT... prepares a master of DC/OS: the names of ZooKeeper, Marathon's user, the unit's environment and the other services.
dcos_master() {
	add_user dcos_marathon
	echo "${ZOOKEEPER%:*}" zk-{1..5}.zk >>/etc/hosts
	# shellcheck disable=SC2034 # The caller reads it.
	zookeepers=$(echo zk-{1..5}.zk:2181 | tr ' ' ,)
	mkdir -p /var/lib/dcos/marathon

	# DNS, Admin Router, ZooKeeper, Exhibitor, Mesos, Mesos-DNS, Cosmos, IAM, Metronome, CockroachDB, Telegraf and dcos-net
	neighbors 53 80 443 2181 2888 3888 8181 5050 8123 7070 8101 9000 9443 15055 15101 15201 8090 26257 61053 61091 62080 62501 "$@"
}

start_dcos_marathon() {
	start_unit dcos-marathon <<-END
		User=dcos_marathon
		EnvironmentFile=/opt/mesosphere/etc/marathon
		EnvironmentFile=-/var/lib/dcos/marathon/environment
		ExecStart=/opt/mesosphere/bin/marathon.sh
	END
}
