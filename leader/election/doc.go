/*
Package election uses an etcd lease to elect the one server that may write, and lets all servers observe the current
leader. The scheduler reaches etcd only through this package and leader/store. The packages under cmd/stadion also use the
etcd client, for health checks, backups and the installation.

	candidate ──► lease (TTL) ──► key <prefix>/v1/leader/<lease>[-<scheme>][.<listen id>] = host:port
	                                │  the lowest create revision leads; each other key waits for its predecessor
	                                ▼
	              Term{Key, Rev} ──► the fence that every write of leader/store checks
	                   │
	              Expired closes: the lease has expired by the local clock; etcd may be unreachable
	              Lost closes: the key was deleted, the leader resigned, or etcd responds after the lease expired

A lease alone is not enough to act safely, because a process that was suspended for longer than its lease still believes
that it is the leader. A Term therefore carries its key and the key's create revision, which together are called the
fence. etcd accepts a write only if the key still exists with that revision. Safety does not depend on the Lost channel,
which only makes a former leader stop sooner. Each new leader's key has a higher create revision, so the revision also
serves as the number of the term.

A request that reaches an etcd member without a Raft leader is rejected and retried on the next member
(require_leader.go). A member that lags behind the others receives no requests until it has recovered (member_monitor.go).

Two candidates with the same host:port are an error. However, a process that restarts before its lease expires finds its
own old key. A duplicate is therefore reported only if the other key still exists after its lease would have expired.

The lease is long enough to survive short outages, so waiting for it to expire would delay the failover after a crash.
Instead, each candidate probes the port of the candidate directly ahead of it, and deletes that candidate's key if its
process is certainly gone (dead_predecessor.go). A process is gone if its port is closed, or if a restarted process responds on
that port and does not hold the key (peer.go).

A restarted process also deletes its own old key. It recognizes the key by the listen ID, which identifies the socket
that the process listens on (see Options.ListenID).

The package also detects when etcd has been restored to an older state (etcd_rollback.go).
*/
package election
