/*
Package loop runs the machine in a single goroutine. It passes commands and events from its inbox to the machine,
commits each resulting batch to the store, and only then releases the batch's effects.

	Submit, Post ─► inbox ─► Step, Step, … ─► Settle ─► batch n+1 ┐
	 (bounded)                                                    │ closed when batch n is durable
	                         ┌── commit of batch n (one at a time)┘
	                         ▼
	           publish snapshot n ─► replies ─► calls ─► probes ─► events ─► log

Batch n+1 fills while batch n is being committed, so the store's latency is paid once per batch. An idle loop commits
the first input immediately and does not wait for more.

# Guarantees

  - The snapshot of a batch is taken when the batch is closed and is published after the commit, so it never shows
    changes that are not durable. It is published before the replies, so clients can read their own writes.
  - A batch without rows is still committed if it has replies, events, launches or kills. The commit confirms that this
    server is still the leader, and ensures that a batch number that clients have seen is never reused. A batch that
    only declines offers or controls probes needs no transaction.
  - Batch numbers increase by one. The number of a batch without a transaction may be reused in the next term, with a
    different Term.
  - When the inbox is full, Submit fails with Unavailable and Post blocks.
  - While the store is unavailable, new commands are rejected and reads are served from the last snapshot. The commit is
    retried until it succeeds, leadership is lost or the term is stopped.
  - SystemClock does not jump when the wall clock does.
*/
package loop
