// Package kubernetes is the driver for a Kubernetes cluster. It presents nodes as agents, their free resources as
// offers, pods as tasks, and changes of pods as status updates. It has the same methods as the Mesos driver, so callers
// do not need to know which engine they use. No client-go type is used outside this folder.
//
//	           +-- lists and watches: nodes, all bound pods, our pods
//	           v
//	driver: state of nodes and pods --> offers --------> sink(Event)
//	           ^                   \--> statuses ---/
//	           |
//	Send --> launches, kills --> API server
//
// Package translate builds the pods. Package export writes manifests that run without Stadion.
//
// engine.md in this directory specifies the driver's rules. The main principles are:
//
//   - The driver compares states instead of counting events, so the next full list detects any change that a watch has
//     missed.
//   - The driver only chooses the node. The Kubernetes scheduler binds the pod, and the cluster's controllers clean up.
//   - The driver never blocks cluster administrators. Drains, upgrades and deletions work while Stadion is down.
package kubernetes
