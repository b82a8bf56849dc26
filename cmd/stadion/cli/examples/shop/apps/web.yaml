id: /${var.stage}/shop/web
instances: ${var.instances}
cpus: 0.1
mem: 128
container:
  type: DOCKER
  docker: {image: "${var.image}:${var.tag}"}
  portMappings:
    - {containerPort: 8000, hostPort: 0, labels: {VIP_0: "/${var.stage}-shop-web:8000"}}
networks: [{mode: container/bridge}]
env:
  PGHOST: ${var.stage}-shop-db.marathon.l4lb.thisdcos.directory
  PGPASSWORD: {secret: db}
  REDIS_HOST: ${var.stage}-shop-redis.marathon.l4lb.thisdcos.directory
  REDIS_PASSWORD: {secret: redis}
secrets:
  db: {source: "${var.stage}/shop/db"}
  redis: {source: "${var.stage}/shop/redis"}
labels:
  STADION_VERSION: ${var.tag}
healthChecks:
  - {protocol: HTTP, path: /health, intervalSeconds: 3, timeoutSeconds: 2, maxConsecutiveFailures: 10}
taskKillGracePeriodSeconds: 30
