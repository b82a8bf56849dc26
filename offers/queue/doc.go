/*
Package queue implements the launch queue, which tracks waiting instances and assigns offers to them. Package offers
decides whether one instance fits one offer, and a [Planner] stores the result. The queue is deterministic and performs
no I/O.

	UpdateInstance ───► waiting ─► ready (no delay) ─► classes of equal requirements
	                                                       │
	Hold(offer) ──────► held ─────────────────────────► Match ─► Planner.Place, Planner.AddCall

Match (match.go) distributes an offer in three steps. Instances whose reservations are in the offer come first. Specs
with a scored strategy then choose among all held offers (placement.go). Finally, all specs share the remaining
resources in a round robin (classes.go). By default, the launches go to the agents with the fewest instances (deal.go), and
a spec skips an offer if its instances fit on agents that have fewer of them (spread.go). An agent that has its share takes
only a few more instances while the offers of other agents are missing (absent_agents.go).

Specs that have no class and keep rejecting offers are parked in groups, which reject an offer once for all members (parking.go).

Job runs do not get the resources that a waiting app or pod needs (claims.go).

Launch tokens limit the launch rate (launch_rate_limit.go). Agents on which launches fail are avoided for a while (penalty.go), and
are no longer preferred for being empty (suspects.go).

An instance may wait briefly for an agent whose GROUP_BY value no other instance uses (unused_values.go). Rejections are
counted for /v2/queue (stats.go). The queue requests no offers for instances that are waiting for a secret (secrets.go)
or for a task of the app to which they are bound (bindings.go).

Most of these rules are tested together with the instance lifecycle, in leader/machine and leader/simulation.
*/
package queue
