/*
Package fence prevents two installations from controlling one Mesos framework or Kubernetes namespace. The election in
etcd cannot do that, because a restored, recovered or cloned copy has an etcd of its own.

Each leader publishes a Claim at the engine and renews it as a heartbeat. The claim names the leader's term and its last
batch. The store lists its recent terms in a Record. Before a leader connects, it reads the engine's claim:

  - If the store contains that term and batch, this is an ordinary failover, and the leader connects immediately.
  - Otherwise, the leader watches the claim. It stops if the claim is renewed. If the claim stays silent, the leader
    connects and treats the engine's tasks as unfamiliar.

Silence does not prove death. The other installation may be cut off, Mesos before 1.9 cannot renew a claim, and a fresh
clone looks like a standby. Two installations can therefore still meet. The one whose etcd has had a quorum for longer
then takes the engine back, and the other one records that it has yielded. A healthy majority thus wins against a machine
that was cut off and recovered, and a recovered cluster wins against lost machines that return. No decision compares
the clocks of two machines.
*/
package fence
