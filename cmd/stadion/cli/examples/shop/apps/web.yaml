id: /${var.stage}/shop/web
# To run your own image, remove cmd and PROGRAM, and add this to container:
#   docker: {image: "registry.example.com/shop:${var.tag}"}
cmd: exec python3 -uc "$PROGRAM" web
container:
  type: MESOS
  volumes:
    - containerPath: web.conf
      content: ${var.conf}
instances: ${var.web_instances}
cpus: 0.1
mem: 64
env:
  PROGRAM: ${var.program}
  DATABASE: ${var.db_host}:${var.db_port}
  TAG: ${var.tag}
labels:
  STADION_VERSION: ${var.tag}
  HAPROXY_GROUP: external
  HAPROXY_0_VHOST: ${var.domain}
healthChecks:
  - {protocol: HTTP, path: /health, intervalSeconds: 2, timeoutSeconds: 1}
