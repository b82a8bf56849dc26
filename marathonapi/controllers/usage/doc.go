// Package usage collects the CPU and memory usage of running instances from the engines.
// The manual describes the behavior (docs/autoscaling.md).
//
// The leader runs one Collector per term. The Collector reads the list of instances from the scheduler's snapshot and
// keeps the latest samples in its own memory. Package charts keeps their history. No sample reaches the scheduler or etcd.
//
// In a large Mesos cluster, a round queries only some of the agents (schedule.go). It always includes the agents with autoscaled
// instances, and those with instances that await a sample.
//
// A round of queries stops after a minute, so it starts with the agents that have waited longest. Agents that run
// autoscaled apps are ordered as if they had waited 2 minutes longer. They normally go first, but cannot starve the others.
//
// An instance has started once its current launch has passed all health and readiness checks, and its latest sample covers
// only the time after that (start.go). An instance without checks passes them when it starts running. A new leader does not
// know the earlier results, so it treats an unhealthy instance as started once a failed check counts.
//
// The drivers take the measurements (usage.go in offers/mesos and offers/kubernetes). The Mesos driver skips a sample if a
// value is absent or the CPU time has decreased, and looks up an agent's address again after a failed query.
//
// # Adding a measurement
//
//  1. Add the field to the sample in offers/inspect/usage.go, and fill it in usage.go of offers/mesos and offers/kubernetes.
//     The emulator must report it too (offers/minimesos/agent/usage.go).
//  2. Add the field to types.Amount. The compiler then names the arithmetic that must handle it.
//  3. Copy the value from the sample in collector.go. If a definition requests the resource, copy the request there and in
//     marathonapi/status/usage.go.
//  4. Show the value in usage.go of cmd/stadion/cli and marathonapi/ui, in the UI's templates, and in
//     marathonapi/status/overview/series.go. Package charts describes how to add a chart. Then run "make docs".
package usage
