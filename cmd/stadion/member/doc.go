// Package member implements the sidecar of the servers in the Helm chart. It gives its pod what "stadion setup" gives a machine:
// credentials, a certificate and an etcd member. It keeps the files of package installation below Root, on the pod's volume.
//
// # Credentials
//
// The chart renders no secret. A pod creates one immutable Secret with a CA, passwords and the random ID of its volume, which
// makes that volume the founder. The first pod wins, and every empty volume adopts its Secret. A volume with etcd data keeps its
// credentials, starts without the API server, and creates the Secret again if it is missing.
//
// # Membership
//
//   - A volume with etcd data runs it. If the cluster has removed that member, or has been recovered without it, the data is set
//     aside and the volume counts as empty.
//   - An empty volume creates the etcd cluster only if it is the founder and has never been a member. A replaced volume has
//     another ID, so lost volumes never start a second cluster.
//   - Any other empty volume waits for a quorum, removes the previous member of its pod, joins as a learner and promotes itself.
//
// # Recovery
//
// "stadion recover" selects and checks the data, and passes it to the member with Recover. The member builds a new etcd cluster
// from that data, which the other pods then join.
package member
