id: /${var.stage}/shop/nginx
dependencies: ["/${var.stage}/shop/web"] # nginx resolves the name of the web app when it starts.
instances: ${var.instances}
cpus: 0.1
mem: 128
container:
  type: DOCKER
  docker: {image: "nginx:1.27"}
  portMappings:
    - {containerPort: 80, hostPort: 0}
  volumes:
    # The image fills in the environment variables and writes the result to /etc/nginx/conf.d.
    - containerPath: /etc/nginx/templates/default.conf.template
      content: ${var.nginx_conf}
networks: [{mode: container/bridge}]
env:
  WEB_HOST: ${var.stage}-shop-web.marathon.l4lb.thisdcos.directory
labels:
  HAPROXY_GROUP: external
  HAPROXY_0_VHOST: ${var.domain}
healthChecks:
  - {protocol: HTTP, path: /health, intervalSeconds: 3, timeoutSeconds: 2}
taskKillGracePeriodSeconds: 30
