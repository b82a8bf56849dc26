/*
Package machine is the heart: Step takes one event and the present time, changes the tables and appends what follows
to a batch. It is deterministic and does no I/O: the same events on the same state give the same bytes (design.md 2.1).

	event ─► Step ─► tables change, effects appended, what was touched is marked
	         Settle ─► for everything marked: what is missing now?   (level-triggered)
	                   deployments.Next, kills, launch queue, revive and suppress, timers

Step is cheap and only notes facts. Settle looks at the state as it is and derives what to do next; it remembers no
procedure, so after a failover the same function on the loaded tables goes on where the last leader was. The loop calls
Settle once per batch, so a thousand status updates of one app cost one look at that app.

Package offers/queue decides which waiting instance gets which offer; the machine stores that (launch.go).

The rows of instances are the ledger of reservations (reservations.go). Volumes that an agent offers and no row explains get
a row of their own, so that they end only when somebody asks for it or nobody wants them for long (volumes.go).

Jobs (jobs.go) are decided by the clock (jobs_clock.go) into runs. A run has an instance while it waits for an offer or has a task,
and is looked at like a spec (runs.go); the run of a workflow makes runs of its steps (workflows.go).

Safe mode (safemode.go) suspends replacements or kills on an engine while the view of that engine may be wrong.

There is a connection for each engine (connection.go): a cluster manager with agents of its own. An event names the engine it
comes from, an agent the one it belongs to, and calls go to the engine of their agent or offer. Nothing else asks which it is.
*/
package machine
