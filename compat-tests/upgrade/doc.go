// Package upgrade replaces the tasks of a service while clients use it. A test proxy discovers the backends as real
// proxies do, either by polling the API or from the event stream, and sends each request to one of them. No request may
// fail.
//
//	clients --> proxy --(one connection per request)--> web service on agent 0, 1
//	              ^ /v2/apps/service/tasks, /v2/events
//	              |
//	           stadion  <-- PUT, DELETE /v2/deployments/{id}, force, scale, a version that crashes
//
// The web service shuts down gracefully. After SIGTERM it reports itself as unhealthy, keeps serving until the proxy
// has noticed, and then exits. See Load and web.py in the harness package for the protocol.
package upgrade
