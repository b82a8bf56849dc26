id: /${var.stage}/shop/worker
cmd: exec python3 -uc "$PROGRAM" worker
cpus: 0.1
mem: 64
env:
  PROGRAM: ${var.program}
  DATABASE: ${var.db_host}:${var.db_port}
labels:
  STADION_VERSION: ${var.tag}
portDefinitions: []
