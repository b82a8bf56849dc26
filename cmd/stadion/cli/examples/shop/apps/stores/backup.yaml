# This second Postgres holds the nightly dumps of one week, as the databases mon to sun.
# In production, add a constraint that keeps it away from the agent of db, and keep another copy outside the cluster.
id: /${var.stage}/shop/backup
role: ${var.stage}
cpus: 0.1
mem: 256
container:
  type: DOCKER
  docker: {image: "postgres:17"}
  portMappings:
    - {containerPort: 5432, hostPort: 0, labels: {VIP_0: "/${var.stage}-shop-backup:5432"}}
  volumes:
    - {containerPath: pgdata, mode: RW, persistent: {size: 4096}} # seven copies of db, and the incoming one
    - {containerPath: /var/lib/postgresql/data, hostPath: pgdata, mode: RW}
networks: [{mode: container/bridge}]
env:
  POSTGRES_USER: shop
  POSTGRES_PASSWORD: {secret: backup}
secrets:
  backup: {source: "${var.stage}/shop/backup"}
healthChecks:
  - {protocol: TCP, intervalSeconds: 5, timeoutSeconds: 4, maxConsecutiveFailures: 0}
taskKillGracePeriodSeconds: 60
