# Redis only counts visits and passes orders to the worker, so it has no volume.
id: /${var.stage}/shop/redis
# The image has no variable for a password file. Its entry point drops the privileges of root.
cmd: exec docker-entrypoint.sh redis-server --save "" --requirepass "$(cat /run/secrets/redis)"
cpus: 0.1
mem: 64
container:
  type: DOCKER
  docker: {image: "redis:7"}
  portMappings:
    - {containerPort: 6379, hostPort: 0, labels: {VIP_0: "/${var.stage}-shop-redis:6379"}}
  volumes:
    - {containerPath: /run/secrets/redis, secret: redis}
networks: [{mode: container/bridge}]
secrets:
  redis: {source: "${var.stage}/shop/redis"}
healthChecks:
  - {protocol: TCP, intervalSeconds: 5, timeoutSeconds: 4}
taskKillGracePeriodSeconds: 10
