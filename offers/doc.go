/*
Package offers matches offers against the needs of waiting instances, builds the tasks to launch, and reports why an
offer did not fit. It performs no I/O.

It also defines the plain values that are exchanged with an engine (Call and Event). The driver in offers/mesos converts
them to and from the Mesos protocol, so the scheduler never sees a Mesos type.

	Mesos ──Event──► machine ──Offer, Need──► offers.TryMatch ──► Match (TaskInfo, Operation)
	  ▲                                                            │ commit
	  └───────────────────────── Call ◄────────────────────────────┘

All functions are deterministic. Random choices, such as ports, use a generator that the caller seeds. The recordings in
compat-tests/recorded/behavior define how Marathon matches offers and builds tasks.

# How a need is matched

	Need ─ reservation? ── yes ─► all volumes offered? ─► resources of the reservation ─► LAUNCH
	         │ no
	         ├─ persistent volumes ─► unreserved resources and disks ─► RESERVE, CREATE (the launch follows later)
	         └─ else ─► resources of the accepted roles ─► LAUNCH or LAUNCH_GROUP

Every path runs the same checks (rejectReasons in match.go) and collects all reasons to reject the offer. Ports are checked only
if everything else fits. Amounts are integer thousandths (scalar.go), as in Mesos, so sums have no rounding errors.

# Choosing among offers

TryMatch reports whether an offer fits. Score rates how well it fits under the spec's placement strategy, which comes
from a label or else from the server's flag. The caller tries the best offer first. Without a strategy, package queue
spreads the instances over the agents of the offers that it holds.

# Adding a constraint operator

 1. Add a row to operators (operator.go), and write the functions that the row refers to. The row also
    determines the API's validation and messages, and the choice of instances to kill.
 2. Describe the operator in the manual's page on placement.
 3. Update the two fixtures in marathonapi/testdata that quote the error for an unknown operator, which lists
    all operators.
 4. If Kubernetes has an equivalent, add a case to kubernetes/export/place.go. Otherwise, the export reports
    the constraint as not exported.

# Performance

Compile runs once per version of a spec and prepares the data that does not depend on the offer: amounts, port requests,
regular expressions, labels and the environment. Counts tracks where the other instances run. If the caller keeps Counts
current, the cost of a constraint does not depend on the number of instances. Rejecting an offer does not allocate.

# Deliberate differences from Marathon

The codes refer to the list of deviations in behaviour.md.

  - An offer from the wrong region is rejected with a reason (D-11).
  - Patterns use RE2 where possible (D-15).
  - GROUP_BY without a number accepts only a new or smallest group (D-16).
  - A panic during matching affects only one spec (D-16).
  - An instance with a reservation counts for constraints, because the caller lists it as placed (D-34).
  - A port has one mapping per protocol (D-35).
  - Executor resources are included in the match (D-36).
  - A port may name several networks (D-37).
  - A reservation is released if its instance has abandoned it (reconcile.go).
  - The smallest mount disk that fits is used.
  - GROUP_BY still determines which instances to kill when two groups are equally large (kills.go).
*/
package offers
