// Package minimesos emulates Apache Mesos. It provides agents and a master that serves the v1 scheduler HTTP API and
// the operator API. "stadion dev", the tests and the benchmarks use it so that they do not need a Mesos installation.
//
// minimesos models the behavior of Apache Mesos 1.12 that Stadion's features and tests need, and is not a complete
// implementation. For example, it has no offer constraints, because no framework in this repository sends them.
// compat-tests/mesosproto/FACTS.md lists how its containers differ, and summarizes recordings of a real Mesos cluster.
// Comments cite these recordings by number, as in "recording 33".
//
//	      POST /api/v1/scheduler                  GET /state, POST /api/v1 ...
//	               |                                        |
//	  scheduler_http.go, stream.go                 operator*.go, routes.go
//	               v                                        v
//	+----------------------------- Cluster.mu -----------------------------+
//	| master     the master's view of frameworks, offers and tasks         |
//	|   calls.go, accept.go, validate*.go, operations.go, allocator.go     |
//	|                 | launch, kill, acknowledge     ^ statuses           |
//	|                 v                               |                    |
//	| node       an agent and its persistent state                         |
//	|                 | runner                        ^ emit               |
//	+-----------------|-------------------------------|--------------------+
//	                  v                               |
//	   simRunner (in memory, timers)     processRunner (package agent)
//
// Design notes:
//
//   - One mutex guards all state, and code that holds it must not block. Blocking work is therefore queued for other
//     goroutines. Each event stream has a goroutine that writes its queued events. Each agent with real processes has a
//     goroutine that runs its queued requests.
//   - RestartMaster replaces the master and keeps the nodes. The new master rebuilds its state from the registry and
//     the agents.
//   - Frameworks send hundreds of thousands of calls, so connections that carry protobuf calls bypass net/http
//     (call_connections.go).
//   - Tests can inject master and agent failures, and can drop, delay, duplicate or fabricate offers and updates
//     (faults*.go, masters.go). CallStats shows whether each offer and update got exactly one response. "stadion
//     minimesos --faults_port" exposes these features over HTTP.
//   - The message types come from mesos-go. For speed, the allocator does not calculate with mesos.Resource but with
//     the type "resources" of this package.
package minimesos
