package observed

import (
	"fmt"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/offers"
)

// ReservedSize returns the CPUs and memory that the reservation of an instance is known to hold.
func ReservedSize(cluster *state.View, cfg *offers.Config, i *core.Instance) core.Size {
	if size := i.Reservation.Size; size != nil {
		return *size
	}
	if spec, isKnown := cluster.SpecOf(i); isKnown {
		return cfg.SizeOf(spec)
	}
	return core.Size{}
}

// FindUndersized returns an instance that should run, but whose reservation is too small for the given definition. It returns
// nil if there is none.
func FindUndersized(cluster *state.View, cfg *offers.Config, spec core.RunSpec) *core.Instance {
	if !spec.IsResident() {
		return nil
	}

	needed := cfg.SizeOf(spec)
	for i := range cluster.InstancesOf(spec.SpecID()) {
		if i.Goal == core.GoalRunning && i.HoldsData() && !ReservedSize(cluster, cfg, i).Covers(needed) {
			return i
		}
	}
	return nil
}

// ResizeObstacle explains why a reservation of a spec is still too small for the given definition. The result is a clause that
// starts in lower case, or "" if all reservations are large enough.
func ResizeObstacle(cluster *state.View, cfg *offers.Config, spec core.RunSpec, now core.Timestamp) string {
	i := FindUndersized(cluster, cfg, spec)
	if i == nil {
		return ""
	}

	missing := cfg.SizeOf(spec).Minus(ReservedSize(cluster, cfg, i)).Resources()
	var amounts []string
	if missing.CPUs > 0 {
		amounts = append(amounts, offers.FormatScalar(missing.CPUs)+" CPUs")
	}
	if missing.Mem > 0 {
		amounts = append(amounts, format.Size(missing.Mem)+" of memory")
	}

	return fmt.Sprintf("the new size needs another %s on agent %s, which holds the volumes, but %s",
		strings.Join(amounts, " and "), i.Agent.Host, describeResizeWait(cluster, cfg, i, missing, now))
}

// describeResizeWait explains why the missing resources have not been added to an instance's reservation.
func describeResizeWait(cluster *state.View, cfg *offers.Config, i *core.Instance, missing core.Resources, now core.Timestamp) string {
	switch outage := OutageOf(cluster, cfg, i, now); {
	case outage != "": // Such an agent offers nothing, however much room it has.
		return "the agent is " + outage.Phrase() + "; put it back into service in Mesos"
	case i.WasDrained(): // The survey may not show the drain yet.
		return "the agent has offered no room for that since it was drained; check that it is back in service"
	case i.Condition.IsUnreachable():
		return "the agent is unreachable"
	case i.Agent.Engine == core.Mesos && cfg.Principal == "":
		return "the server cannot reserve resources without --mesos_authentication_principal"
	case i.Reservation.IsResizing:
		return "the reservation has not been confirmed yet; if this lasts, check the master's log and its ACL reserve_resources"
	}

	for _, q := range cluster.Connection(i.Agent.Engine).Quotas[i.Role] {
		if needed := *missing.Field(q.Resource); needed > 0 && q.Consumed+needed > q.Limit+QuotaPrecision {
			return fmt.Sprintf("the quota of role %s has no room for that", i.Role)
		}
	}
	return "the agent has offered no room for that; choose a smaller size, roll back, or move other tasks away if the agent is large enough"
}

// OutageOf returns why Mesos has taken the agent of an instance out of service, or "" if it has not. The instance may be nil.
func OutageOf(cluster *state.View, cfg *offers.Config, i *core.Instance, now core.Timestamp) core.OutageState {
	if i == nil || i.Agent == nil {
		return ""
	}

	survey := cluster.Connection(core.Mesos).Survey
	agent := survey.Agent(i.Agent.ID)
	if agent == nil {
		return ""
	}
	return cfg.OutageState(agent.Outage, now)
}

// lacksRoomToGrow reports whether a deployment has waited too long for a reservation to grow. It is false while a task on the
// agent is about to free its resources.
func lacksRoomToGrow(cluster *state.View, cfg *offers.Config, spec core.RunSpec, now core.Timestamp) bool {
	d, isHeld := cluster.HolderOf(spec.SpecID())
	i := FindUndersized(cluster, cfg, spec)
	if !isHeld || i == nil || i.Reservation.IsResizing {
		return false
	}

	since, isObserved := observedSince(cluster, i.Agent.Engine)
	if !isObserved || now < max(since, d.StepStartedAt, i.QueuedAt)+patienceMs {
		return false
	}

	for other := range cluster.Instances() {
		isNeighbor := other.Reservation == nil && other.IsLaunched() && other.Agent.ID == i.Agent.ID
		if isNeighbor && isLeaving(cluster, other) {
			return false
		}
	}
	return true
}
