// Package dependencies tests that Stadion recovers by itself when a service that it depends on is absent at the start, goes
// away and returns, or is cut off in the middle of a response. Every service requires credentials. Run it with
// "make test-long LONG=dependencies".
//
// The faults are injected into the connections, so a restart closes all connections for longer than any session or lease, but
// the service keeps its process. ZooKeeper, etcd and Kubernetes are real. The other services are emulated.
package dependencies
