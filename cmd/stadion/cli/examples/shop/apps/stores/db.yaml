# The definition does not use the tag, so a release does not restart the database.
id: /${var.stage}/shop/db
role: ${var.stage}
cpus: ${var.db_cpus}
mem: ${var.db_mem}
container:
  type: DOCKER
  docker: {image: "postgres:17"}
  portMappings:
    - {containerPort: 5432, hostPort: 0, labels: {VIP_0: "/${var.stage}-shop-db:5432"}}
  volumes:
    - {containerPath: pgdata, mode: RW, persistent: {size: 512}}
    - {containerPath: /var/lib/postgresql/data, hostPath: pgdata, mode: RW}
    - {containerPath: /run/secrets/db, secret: db}
networks: [{mode: container/bridge}]
env:
  POSTGRES_USER: shop
  POSTGRES_PASSWORD_FILE: /run/secrets/db # The image sets this password only while the volume is empty.
secrets:
  db: {source: "${var.stage}/shop/db"}
healthChecks:
  - protocol: COMMAND
    command: {value: exec pg_isready -q -h 127.0.0.1 -U shop} # Without exec, a timeout leaves a child whose death restarts Postgres.
    delaySeconds: 2
    intervalSeconds: 5
    timeoutSeconds: 4
    maxConsecutiveFailures: 720 # One hour, because a kill would only prolong a recovery. With 0, Mesos kills at the first failure.
taskKillGracePeriodSeconds: 60
