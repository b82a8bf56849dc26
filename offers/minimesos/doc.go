// Package minimesos emulates Apache Mesos: a master that speaks the v1 scheduler HTTP API and the operator API, and its
// agents. stadion dev, the tests and the benchmarks use it, so that none of them needs an installed Mesos. Where it
// differs from Apache Mesos 1.12, minimesos is wrong. It has no offer constraints, as no framework here sends any.
// What differs for containers is listed in compat-tests/mesosproto/FACTS.md.
//
//	      POST /api/v1/scheduler                  GET /state, POST /api/v1 ...
//	               |                                        |
//	  scheduler_http.go, stream.go                 operator*.go, routes.go
//	               v                                        v
//	+----------------------------- Cluster.mu -----------------------------+
//	| master     frameworks, offers and tasks as the master knows them     |
//	|   calls.go, accept.go, validate*.go, operations.go, allocator.go     |
//	|                 | launch, kill, acknowledge     ^ statuses           |
//	|                 v                               |                    |
//	| node       an agent with all that it keeps on its disk               |
//	|                 | runner                        ^ emit               |
//	+-----------------|-------------------------------|--------------------+
//	                  v                               |
//	   simRunner (in memory, timers)     processRunner (package agent)
//
// Rules:
//
//   - One mutex guards all tables, and nothing under it blocks. Each stream has a queue and a goroutine that writes it;
//     so has each agent with real processes for its orders.
//   - RestartMaster replaces the master and keeps the nodes: a new master learns all from the registry and the agents.
//   - Frameworks send hundreds of thousands of calls, so that connections with calls in protobuf are served without
//     net/http (call_connections.go).
//   - Tests can make masters and agents fail, and lose, delay, repeat or invent offers and updates (faults*.go,
//     masters.go). CallStats tells whether each offer and each update was answered once. stadion minimesos
//     --faults_port has it all.
//   - mesos-go has the messages. The allocator computes with a type of its own, resources, which is faster.
package minimesos
