/*
Package fence prevents two installations from controlling one Mesos framework or Kubernetes namespace. The election in
etcd cannot do that, because a recovered or cloned copy has an etcd of its own.

Each installation stores a generation in its Record, and its leader publishes that number in a Claim at the engine. A
recovery or a takeover raises the generation. Before a leader connects, it reads the claim:

  - If the claim is absent, lower or equal, the leader connects.
  - If the claim is higher, the leader stores it, and the installation waits on all engines until it is recovered.
  - A store that has never used the engine also waits for a lower claim.

A clone has the generation of its original. A leader that is displaced by its own generation, while etcd confirms its
leadership, therefore adds one and connects again.

Heartbeats never decide between generations. They only keep an operator from recovering a cluster that is still running.
On Kubernetes, each heartbeat renews the claim. On Mesos, only a subscription does, and the master counts the heartbeats.
*/
package fence
