id: /${var.stage}/shop/worker
args: [python, -u, worker.py] # Unlike cmd, args keeps the image's entry point.
cpus: 0.1
mem: 64
container:
  type: DOCKER
  docker: {image: "${var.image}:${var.tag}"}
  portMappings: []
networks: [{mode: container/bridge}]
env:
  REDIS_HOST: ${var.stage}-shop-redis.marathon.l4lb.thisdcos.directory
  REDIS_PASSWORD: {secret: redis}
secrets:
  redis: {source: "${var.stage}/shop/redis"}
labels:
  STADION_VERSION: ${var.tag}
