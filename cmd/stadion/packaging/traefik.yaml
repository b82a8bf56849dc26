# Static configuration for a Traefik 3 that reads its routes from a gateway on the same machine:
#
#   stadion gateway --group external --traefik_provider 127.0.0.1:9092
#   traefik --configFile traefik.yaml
#
# A change reaches Traefik within about 0.7 s, which is well within the default kill delay.
providers:
  providersThrottleDuration: 100ms
  http:
    endpoint: http://127.0.0.1:9092
    pollInterval: 500ms
  # Enable a file that sets a default certificate, as described in the manual's page "Use Traefik 3". Without a default
  # certificate, Traefik generates an RSA key for every change, which can take longer than the kill delay.
  # file: {filename: /etc/traefik/tls.yaml}

entryPoints:
  web:
    address: ":80"
    forwardedHeaders:
      # The load balancers in front of Traefik, whose X-Forwarded-Proto header counts.
      trustedIPs: [10.0.0.0/8]
  websecure:
    address: ":443"
    http:
      # The gateway's routers have no TLS settings. Add a certResolver here to obtain certificates with ACME.
      tls: {}

global:
  checkNewVersion: false
