# Runs three etcd members and three servers on one host, so that you can try a failover. Build and load the image as
# described in ../docs/installation.md, and then run:
#   STADION_IMAGE=stadion:0.2.0 MESOS_MASTER=10.0.0.1:5050 docker compose -f cmd/stadion/packaging/compose.yaml up
x-etcd: &etcd
  image: quay.io/coreos/etcd:v3.6.6
  restart: always
x-server: &server
  image: ${STADION_IMAGE:?name of the Stadion image}
  restart: always
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  depends_on: [etcd1, etcd2, etcd3]
services:
  etcd1:
    <<: *etcd
    command:
      - etcd
      - --name=etcd1
      - --listen-client-urls=http://0.0.0.0:2379
      - --advertise-client-urls=http://etcd1:2379
      - --listen-peer-urls=http://0.0.0.0:2380
      - --initial-advertise-peer-urls=http://etcd1:2380
      - --initial-cluster=etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380
  etcd2:
    <<: *etcd
    command: [etcd, --name=etcd2, "--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://etcd2:2379", "--listen-peer-urls=http://0.0.0.0:2380", "--initial-advertise-peer-urls=http://etcd2:2380", "--initial-cluster=etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380"]
  etcd3:
    <<: *etcd
    command: [etcd, --name=etcd3, "--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://etcd3:2379", "--listen-peer-urls=http://0.0.0.0:2380", "--initial-advertise-peer-urls=http://etcd3:2380", "--initial-cluster=etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380"]
  stadion1:
    <<: *server
    command: [server, "--master=${MESOS_MASTER:?address of a Mesos master}", "--etcd_endpoints=http://etcd1:2379,http://etcd2:2379,http://etcd3:2379", "--hostname=stadion1"]
    ports: ["8081:8080"]
  stadion2:
    <<: *server
    command: [server, "--master=${MESOS_MASTER:?address of a Mesos master}", "--etcd_endpoints=http://etcd1:2379,http://etcd2:2379,http://etcd3:2379", "--hostname=stadion2"]
    ports: ["8082:8080"]
  stadion3:
    <<: *server
    command: [server, "--master=${MESOS_MASTER:?address of a Mesos master}", "--etcd_endpoints=http://etcd1:2379,http://etcd2:2379,http://etcd3:2379", "--hostname=stadion3"]
    ports: ["8083:8080"]
