/*
Package queue is the launch queue: it knows which instances wait, and decides who gets which offer. Package offers says
whether one instance fits one offer; a [Planner] stores the result. The queue is deterministic and does no I/O.

	Follow(instance) ─► waiting ─► ready (no delay) ─► classes of equal requirements
	                                                       │
	Hold(offer) ──────► held ─────────────────────────► Match ─► Planner.Place, Planner.Call

Match (match.go) serves an offer in three steps: the holders of its reservations; specs with a placement strategy, which
choose among all held offers (placement.go); then everybody by round robin (classes.go). Launch tokens limit the rate
(tokens.go), agents on which launches fail are passed over for a while (penalty.go), an instance may wait
briefly for an agent with an unused GROUP_BY value (unused_values.go), and rejections are counted for
/v2/queue (stats.go).

Most of its rules are tested together with the life of instances, in core/machine and core/simulation.
*/
package queue
