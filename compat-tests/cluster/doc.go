// Package cluster tests a production-like setup of three etcd members, three servers and an emulated Mesos with real
// processes. It injects faults into everything except the tasks, while clients send requests and an observer watches
// the task processes.
//
//	clients ──► servers ──links──► etcd members
//	               └─────links──► minimesos ──► processes
//
//	nemesis    kills and stops servers, cuts or freezes their links to etcd and Mesos, stops and replaces
//	           etcd members, moves etcd's leader and makes the leader abdicate (F2, F3, F5, F8, F13)
//	registers  one app each, written with unique values and read by several clients; Porcupine checks
//	           that the history is linearizable
//	rolling    an app that is upgraded repeatedly; it must never have too many processes (R5) or too few
//	           running tasks according to the master (R7)
//	stable     an app that is never changed; it must have the same processes at the end (R6)
//	listener   reconstructs the tasks from the event stream across all leader changes (R10)
//
// Finally, the test heals all faults and checks that every acknowledged write is present (R1), that every deployment
// finishes (R9), that tasks and processes match one to one, without orphans or duplicates (R4), and that the listener
// has the same tasks as the API.
//
// The test prints its seed. Use -cluster.seed and -cluster.for to set the seed and the duration.
package cluster
