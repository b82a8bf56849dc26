// Package proxies sends the requests of load balancers, service discovery, the web UI and deployment scripts, and
// checks the parts of the responses that these clients rely on (http-api.md 15). The tests use a service with real
// processes, health checks and readiness checks.
package proxies
