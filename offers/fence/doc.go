/*
Package fence prevents two installations from controlling one Mesos framework or Kubernetes namespace. The election in
etcd cannot do that, because a restored, recovered or cloned copy has an etcd of its own.

Each leader publishes a Claim at the engine and sends heartbeats. The claim names the leader's term and its last
batch. The store lists its recent terms in a Record. Before a leader connects, it reads the engine's claim:

  - If the store contains that term and batch, this is an ordinary failover, and the leader connects immediately.
  - If another installation has replaced this one, the rule below decides, even while that installation is stopped.
  - Otherwise, the leader watches the heartbeats. It stops if they continue. If the holder stays silent, the leader
    connects and treats the engine's tasks as unfamiliar.

On Kubernetes, each heartbeat renews the claim. On Mesos, only a subscription does, and the master counts the heartbeats.

Silence does not prove death. The other installation may be cut off, an ACL may hide its claim, and a recent
clone looks like a standby. Two installations can therefore still meet. The one whose etcd has had a quorum for longer
then takes the engine back, and the other one records that it has yielded. A healthy majority thus wins against a machine
that was cut off and recovered, and a recovered cluster wins against lost machines that return. No decision compares
the clocks of two machines.
*/
package fence
