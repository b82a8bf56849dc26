package explain

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"stadion/core"
	"stadion/offers"
)

// These weights rank the suggested changes, so that the nearest miss can be chosen. A smaller weight means a closer
// match. The weight of a resource shortage is the fraction of the request that is missing, so it is at most 1.
const (
	weightPorts       = 1.5
	weightConstraint  = 2
	weightRole        = 3
	weightMaintenance = 4
)

// suggestFix looks for a single change that would make the instance fit the offer, and verifies the change by matching
// again. The matcher reports all rejection reasons at once. If these have more than one root cause, no single change
// can help, so suggestFix tries none.
func (x *offerMatcher) suggestFix(o *offers.Offer, reasons []offers.Reason) *NearMiss {
	m := &NearMiss{Host: o.Agent.Host, offer: o}
	for _, r := range reasons {
		m.Reasons = append(m.Reasons, r.String())
	}
	if r, single := rootCause(reasons); single {
		x.relax(m, x.cfg, x.spec, r, func(remaining []offers.Reason) bool { return len(remaining) == 0 })
	}
	return m
}

// rootCause returns the rejection reason to address first, and reports whether it may be the only cause. Two reasons
// take precedence, because they cause other reasons. If the spec does not accept a role, the resources of that role
// also count as missing. An agent in maintenance also counts as failing a constraint.
func rootCause(reasons []offers.Reason) (cause offers.Reason, single bool) {
	for _, r := range []offers.Reason{offers.UnfulfilledRole, offers.AgentMaintenance} {
		if slices.Contains(reasons, r) {
			return r, true
		}
	}
	if len(reasons) == 0 {
		return 0, false
	}
	return reasons[0], len(reasons) == 1
}

// describeAllFixes describes all the changes that the instance needs in order to fit the offer, and the problems that
// these changes solve. It applies one change after another until the offer matches. It is used when no single change is
// enough.
func (x *offerMatcher) describeAllFixes(o *offers.Offer) (allFixes, obstacles string) {
	var fixes, problems []string
	cfg, spec := x.cfg, x.spec
	for range offers.ReasonCount {
		reasons := x.rejectReasons(cfg, spec, o)
		if len(reasons) == 0 {
			break
		}

		cause, _ := rootCause(reasons)
		m := &NearMiss{offer: o}
		solved := func(remaining []offers.Reason) bool { return !slices.Contains(remaining, cause) }
		if !x.relax(m, cfg, spec, cause, solved) {
			fixes = append(fixes, cause.String())
			problems = append(problems, "does not fit ("+cause.String()+")")
			break
		}

		if m.kind == dynamicPortsPlaceholder {
			m.Change, _ = x.suggestPortFix(o)
		}
		fixes = append(fixes, m.Change)
		problems = append(problems, m.describeObstacle())
		cfg, spec = m.cfg, m.ChangedSpec
	}
	return strings.Join(fixes, " and "), strings.Join(problems, " and ")
}

// proposal describes a change that may make an instance fit an agent.
type proposal struct {
	change   string // see NearMiss.Change
	obstacle string // the problem that it solves, as a phrase that follows the agent's name; may be empty
}

// extend adds a further change to both descriptions.
func (p proposal) extend(suffix string) proposal {
	return proposal{p.change + suffix, p.obstacle + suffix}
}

// tryChangeFunc matches a changed definition against the offer and reports whether the change helps. The size argument
// is the weight that ranks the change against others.
type tryChangeFunc func(cfg *offers.Config, spec core.RunSpec, p proposal, size float64) bool

// relax tries the changes that could remove a rejection reason. It stops at the first change for which isSolved accepts
// the remaining reasons, and records that change in m. It reports whether it found such a change.
func (x *offerMatcher) relax(
	m *NearMiss, cfg *offers.Config, spec core.RunSpec, reason offers.Reason, isSolved func([]offers.Reason) bool,
) bool {
	o := m.offer
	fits := func(cfg *offers.Config, spec core.RunSpec, p proposal, weight float64) bool {
		if !isSolved(x.rejectReasons(cfg, spec, o)) {
			return false
		}
		m.Change = p.change
		m.obstacle = p.obstacle
		m.kind = p.change
		m.distance = weight
		m.ChangedSpec = spec
		m.cfg = cfg
		return true
	}

	switch reason {
	case offers.UnfulfilledRole:
		return fits(cfg, withAnyRole(spec), proposal{change: "accept resources of any role"}, weightRole)
	case offers.AgentMaintenance:
		if taints := cfg.UntoleratedTaints(spec.SpecID(), o); len(taints) > 0 && !cfg.IgnoreTaints && !o.Drained {
			return relaxTaints(m, cfg, spec, taints, fits)
		}
		if o.Drained {
			return fits(ignoringOutages(cfg), spec, proposal{"stop draining the agent", "is drained"}, weightMaintenance)
		}
		return fits(ignoringOutages(cfg), spec, proposal{"take the agent out of maintenance", "is in maintenance"}, weightMaintenance)
	case offers.UnfulfilledConstraint:
		return x.relaxConstraints(o, cfg, spec, fits)
	case offers.InsufficientPorts:
		if fits(cfg, withDynamicPorts(spec), proposal{change: dynamicPortsPlaceholder}, weightPorts) {
			return true
		}
		if x.inst.Reservation != nil && fits(cfg, withoutPorts(spec), proposal{change: dynamicPortsPlaceholder}, weightPorts) {
			return true
		}
		return fits(cfg, withoutPorts(spec), proposal{change: "it offers fewer ports than required"}, weightPorts)
	case offers.DeclinedScarceResources:
		unrestricted := *cfg
		unrestricted.GPUBehavior = "unrestricted"
		labeled := core.WithLabel(spec, "GPU_SCHEDULING_BEHAVIOR", "unrestricted")
		return fits(&unrestricted, labeled, proposal{change: "set the label GPU_SCHEDULING_BEHAVIOR=unrestricted"}, weightConstraint)
	}
	return x.relaxResources(m, cfg, spec, fits)
}

// relaxConstraints matches the spec again without the constraints that the agent does not meet.
func (x *offerMatcher) relaxConstraints(o *offers.Offer, cfg *offers.Config, spec core.RunSpec, fits tryChangeFunc) bool {
	if x.isSeparatedFrom(o, cfg, spec) {
		return x.relaxDedication(o, cfg, spec, fits)
	}
	if cfg.MayDropSecretVolumes(o.Agent) && offers.NeedsSecretVolumes(spec) {
		return x.relaxIsolator(o, cfg, spec, fits)
	}
	if lacksNames(o, cfg, spec) {
		return x.relaxNames(o, cfg, spec, fits)
	}

	withAgentRegion := *cfg
	withAgentRegion.HomeRegion = o.Agent.Region
	var unmet []string
	var met []core.Constraint
	for _, c := range spec.PlacementConstraints() {
		reasons := x.rejectReasons(&withAgentRegion, withConstraints(spec, c), o)
		if slices.Contains(reasons, offers.UnfulfilledConstraint) {
			unmet = append(unmet, c.Describe())
		} else {
			met = append(met, c)
		}
	}

	region := "add a constraint that allows region " + o.Agent.Region
	if len(unmet) == 0 {
		return fits(&withAgentRegion, spec, proposal{change: region}, weightConstraint)
	}

	relaxed := withConstraints(spec, met...)
	constraints := strings.Join(unmet, " and the constraint ")
	removal := proposal{"remove the constraint " + constraints, "does not meet " + constraints}
	weight := weightConstraint * float64(len(unmet))
	return fits(cfg, relaxed, removal, weight) ||
		fits(&withAgentRegion, relaxed, removal.extend(" and "+region), weight+weightConstraint)
}

// scalarResources maps each resource shortage to the resource's name and the unit shown in messages.
var scalarResources = map[offers.Reason]struct{ name, unit string }{
	offers.InsufficientCpus:   {"cpus", "cpus"},
	offers.InsufficientMemory: {"mem", "MiB of memory"},
	offers.InsufficientDisk:   {"disk", "MiB of disk"},
	offers.InsufficientGpus:   {"gpus", "GPUs"},
}

// relaxResources matches the spec again with its resources reduced to the amounts in the offer.
func (x *offerMatcher) relaxResources(m *NearMiss, cfg *offers.Config, spec core.RunSpec, fits tryChangeFunc) bool {
	var phrases, amounts []string
	var kind string
	shortfall, weight := 0.0, 0.0
	need := x.newNeed(cfg, spec, nil)

	reduced := core.WithWorkload(spec, func(w *core.Workload) {
		for _, l := range offers.Shortfalls(x.configFor(cfg, m.offer), m.offer, m.offer.Resources, need) {
			resource := scalarResources[l.Reason]
			text := offers.FormatScalar(l.Amount) + " " + resource.unit
			want := max(requestedAmount(spec, resource.name), l.Amount)
			if l.Volume == offers.NoVolume {
				scaleResource(w, resource.name, (want-l.Amount)/want)
			} else {
				v := &w.Volumes[l.Volume]
				text += " of " + describeDisk(v.PersistentVolume) + " for volume " + v.Name
				want = float64(v.Size)
				v.PersistentVolume = shrinkVolume(*v.PersistentVolume, l.Amount)
			}

			phrases = append(phrases, text)
			amounts = append(amounts, formatResource(resource.name, l.Amount))
			kind = resource.name
			shortfall += l.Amount
			weight += l.Amount / want
		}
	})

	shortage := proposal{"it lacks " + strings.Join(phrases, " and "), "is short by " + strings.Join(amounts, " and ")}
	if len(phrases) == 0 || !fits(cfg, reduced, shortage, weight) {
		return false
	}
	m.Shortfall = shortfall
	m.kind = kind
	return true
}

// describeDisk describes the disks on which a volume can be placed.
func describeDisk(v *core.PersistentVolume) string {
	text := "type " + v.Type
	if v.ProfileName != nil {
		text += " with profile " + *v.ProfileName
	}
	if v.MaxSize != nil {
		text += fmt.Sprintf(" up to maxSize %d", *v.MaxSize)
	}
	for _, c := range v.Constraints {
		text += " with " + c.Describe()
	}
	return text
}

// shrinkVolume returns a copy of v with its size reduced by the given number of MiB. If the size drops to zero, it
// returns nil, so that the volume is omitted and needs no disk.
func shrinkVolume(v core.PersistentVolume, reduction float64) *core.PersistentVolume {
	v.Size -= int64(math.Ceil(reduction))
	if v.Size <= 0 {
		return nil
	}
	return &v
}

// requestedAmount returns the amount of a scalar resource that one instance requests.
func requestedAmount(spec core.RunSpec, name string) float64 {
	n := core.RequestedResources(spec)
	return *n.Field(name)
}

// scaleResource multiplies one scalar resource of the executor and of each task by a factor, rounding down to three
// decimals.
func scaleResource(w *core.Workload, name string, factor float64) {
	apply := func(n *float64) { *n = float64(int64(*n*factor*1000)) / 1000 }
	apply(w.Executor.Field(name))
	for n := range w.Tasks {
		apply(w.Tasks[n].Field(name))
	}
}

func withConstraints(spec core.RunSpec, list ...core.Constraint) core.RunSpec {
	return core.WithWorkload(spec, func(w *core.Workload) { w.Constraints = list })
}

// withoutPorts returns a copy of spec that requests no host ports.
func withoutPorts(spec core.RunSpec) core.RunSpec {
	changed := core.WithHostPorts(spec, func(_, _ *int) *int { return nil })
	switch c := changed.(type) {
	case *core.App:
		c.PortDefinitions, c.RequirePorts = nil, false
	case *core.Pod:
		for n := range c.Containers {
			c.Containers[n].Endpoints = nil
		}
	}
	return changed
}

// dynamicPortsPlaceholder is the temporary text of a change from fixed host ports to dynamic ports. It is later
// replaced with the result of suggestPortFix.
const dynamicPortsPlaceholder = "ports"

// suggestPortFix suggests a fix for fixed ports that an agent does not offer. If one of Stadion's instances holds a
// missing port, the fix is to free that port. An offer does not show whether another framework is using a port, so any
// other missing port is assumed to be outside the agent's ranges. The permanent result is true if waiting will not
// solve the problem.
func (x *offerMatcher) suggestPortFix(o *offers.Offer) (change string, permanent bool) {
	if x.inst.Reservation != nil {
		return "the instance's reservation does not include the new ports; restore the previous ports", true
	}

	var free []offers.Range
	reserved := map[string][]offers.Range{} // by reservation ID
	for n := range o.Resources {
		r := &o.Resources[n]
		if r.Name != "ports" {
			continue
		}
		if _, id := offers.ReservationLabels(r); id != "" {
			reserved[id] = append(reserved[id], r.Ranges...)
		} else {
			free = append(free, r.Ranges...)
		}
	}

	missing := slices.DeleteFunc(fixedPorts(x.spec), func(p int) bool { return containsPort(free, p) })
	if len(missing) == 0 {
		return "port 0 is not valid with requirePorts; set requirePorts to false", true
	}

	for i := range x.view.Instances() {
		mayHoldPorts := i.Condition.IsActive() || (i.Reservation != nil && !i.IsDiscarded())
		if i.Agent == nil || i.Agent.ID != o.Agent.ID || !mayHoldPorts {
			continue
		}
		for _, p := range missing {
			isUsed := slices.ContainsFunc(i.Tasks, func(t core.Task) bool { return slices.Contains(t.HostPorts, p) })
			isReserved := i.Reservation != nil && containsPort(reserved[i.Reservation.ID], p)
			if isUsed || isReserved {
				return x.describeHeldPort(p, i), false
			}
		}
	}

	var ranges []string
	for _, r := range free[:min(len(free), maxListedRanges)] {
		ranges = append(ranges, fmt.Sprintf("%d-%d", r.Begin, r.End))
	}
	return fmt.Sprintf("port %d is outside the agent's port ranges; use a port in %s", missing[0],
		strings.Join(ranges, ", ")), true
}

func containsPort(ranges []offers.Range, port int) bool {
	return slices.ContainsFunc(ranges, func(r offers.Range) bool {
		return r.Begin <= uint64(port) && uint64(port) <= r.End
	})
}

// describeHeldPort describes how to free a port that an instance or its reservation holds.
func (x *offerMatcher) describeHeldPort(port int, holder *core.Instance) string {
	switch {
	case !x.canView(holder.Spec):
		return fmt.Sprintf("port %d is in use by another app or pod; free the port", port)
	case holder.Goal != core.GoalStopped || !holder.HoldsData():
		return fmt.Sprintf("port %d is in use by %s; free the port", port, holder.Spec)
	}

	text := fmt.Sprintf("port %d is reserved with the volumes of %s; use another port", port, holder.Spec)
	if holder.IsOrphaned() {
		text += ", or, if nobody needs their data, destroy it with " + deleteVolumeRequest(holder)
	}
	return text
}

const maxListedRanges = 5 // maximum number of port ranges in a message

// fixedPorts returns the specific host ports that a spec requires.
func fixedPorts(spec core.RunSpec) []int {
	return slices.DeleteFunc(core.HostPorts(spec), func(port int) bool { return port <= core.AnyHostPort })
}

// withDynamicPorts returns a copy of spec in which every host port is dynamic.
func withDynamicPorts(spec core.RunSpec) core.RunSpec {
	changed := core.WithHostPorts(spec, func(host, _ *int) *int {
		if host == nil {
			return nil
		}
		return new(0)
	})
	if app, ok := changed.(*core.App); ok {
		app.RequirePorts = false
	}
	return changed
}

func withAnyRole(spec core.RunSpec) core.RunSpec {
	return core.WithWorkload(spec, func(w *core.Workload) { w.AcceptedRoles = []string{"*", spec.SpecRole()} })
}
