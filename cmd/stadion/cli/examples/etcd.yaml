# Three members of etcd. "stadion help clusters" explains the variables.
id: /${var.stage}/etcd
role: ${var.stage}
instances: 3
cpus: 0.1
mem: 256
env:
  ETCD_NAME: m${STADION_MEMBER}
  ETCD_DATA_DIR: /data/etcd
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  ETCD_ADVERTISE_CLIENT_URLS: http://${STADION_MEMBER}.etcd-${var.stage}.marathon.l4lb.thisdcos.directory:2379
  ETCD_INITIAL_ADVERTISE_PEER_URLS: http://${STADION_MEMBER}.etcd-${var.stage}.marathon.l4lb.thisdcos.directory:2380
  ETCD_INITIAL_CLUSTER: "\
    m1=http://1.etcd-${var.stage}.marathon.l4lb.thisdcos.directory:2380,\
    m2=http://2.etcd-${var.stage}.marathon.l4lb.thisdcos.directory:2380,\
    m3=http://3.etcd-${var.stage}.marathon.l4lb.thisdcos.directory:2380"
  ETCD_INITIAL_CLUSTER_STATE: ${var.state}
networks: [{mode: container/bridge}]
container:
  type: DOCKER
  docker: {image: "${var.image}"}
  portMappings:
    - {containerPort: 2379, hostPort: 0, labels: {VIP_0: "/etcd-${var.stage}:2379"}}
    - {containerPort: 2380, hostPort: 0, labels: {VIP_0: "/etcd-${var.stage}:2380"}}
  volumes:
    - {containerPath: data, mode: RW, persistent: {size: 1024}}
    - {containerPath: /data, hostPath: data, mode: RW}
healthChecks:
  - {protocol: HTTP, path: /health, intervalSeconds: 3, timeoutSeconds: 2, maxConsecutiveFailures: 0}
taskKillGracePeriodSeconds: 30
