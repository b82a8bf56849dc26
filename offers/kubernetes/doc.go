// Package kubernetes is the adapter to a Kubernetes cluster: nodes are agents, their free room is an offer, pods are
// tasks, and what a watch shows of them are status updates. It has the same methods as the adapter to Mesos, so nothing
// outside asks which engine it speaks to. No type of client-go leaves the package.
//
//	           +-- lists and watches: nodes, all bound pods, our pods
//	           v
//	driver: rows of nodes and pods --> offers --------> sink(Event)
//	           ^                  \--> statuses ---/
//	           |
//	Send --> launches, kills --> API server
//
// What a pod looks like is in pod.go (its node, names and end), container.go, resources.go, volume.go, probe.go,
// fetch.go, security.go and parameters.go (flags of docker run). testdata/pods shows it for one definition each.
// Whatever has no counterpart is refused there and nowhere else: Config.Unsupported translates a launch that never
// happens.
//
// Rules (K-01 to K-33, named where they are kept, are in engine.md beside this file):
//
//   - States are compared, events are not counted: whatever a watch missed is found by the next list.
//   - The cluster's scheduler binds, its controllers clean up; we only choose the node.
//   - Nothing here may hinder the cluster's people: drains, upgrades and deletions work while the server is away.
package kubernetes
