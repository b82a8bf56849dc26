id: /${var.stage}/nats
role: ${var.stage}
instances: 3
cpus: 0.1
mem: 256
args:
  - --name=m${STADION_MEMBER}
  - --jetstream
  - --store_dir=/data
  - --http_port=8222
  - --cluster_name=${var.stage}
  - --cluster=nats://0.0.0.0:6222
  - --cluster_advertise=${STADION_MEMBER}.nats-${var.stage}.marathon.l4lb.thisdcos.directory:6222
  - "--routes=\
    nats://1.nats-${var.stage}.marathon.l4lb.thisdcos.directory:6222,\
    nats://2.nats-${var.stage}.marathon.l4lb.thisdcos.directory:6222,\
    nats://3.nats-${var.stage}.marathon.l4lb.thisdcos.directory:6222"
networks: [{mode: container/bridge}]
container:
  type: DOCKER
  docker: {image: "${var.image}"}
  portMappings:
    - {containerPort: 4222, hostPort: 0, labels: {VIP_0: "/nats-${var.stage}:4222"}}
    - {containerPort: 6222, hostPort: 0, labels: {VIP_0: "/nats-${var.stage}:6222"}}
    - {containerPort: 8222, hostPort: 0}
  volumes:
    - {containerPath: data, mode: RW, persistent: {size: 1024}}
    - {containerPath: /data, hostPath: data, mode: RW}
healthChecks:
  - {protocol: HTTP, path: /healthz, portIndex: 2, intervalSeconds: 3, timeoutSeconds: 2, maxConsecutiveFailures: 0}
taskKillGracePeriodSeconds: 30
