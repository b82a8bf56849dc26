// Package admin serves the gateway's admin port: the status page, the Prometheus metrics, and the endpoints of
// marathon-lb that load balancers and zdd.py use. The port has no authentication, so clients outside private networks
// can use only the health check.
package admin
