package explain

import (
	"fmt"
	"math"
	"net/url"
	"slices"
	"strings"

	"stadion/core"
	"stadion/offers"
)

// What a relaxed requirement counts against others when the nearest miss is chosen; a lack of resources counts by its
// share of what is wanted, which is at most 1.
const (
	sizePorts       = 1.5
	sizeConstraint  = 2
	sizeRole        = 3
	sizeMaintenance = 4
)

// suggestFix finds the one change with which the instance would fit the offer. The matcher names all reasons at once,
// so only an offer with a single one can be helped by a single change. The change is proven by matching again.
func (x *explainer) suggestFix(o *offers.Offer, why []offers.Reason) *NearMiss {
	m := &NearMiss{Host: o.Agent.Host, offer: o}
	for _, r := range why {
		m.Reasons = append(m.Reasons, r.String())
	}
	if r, single := rootCause(why); single {
		x.relax(m, x.cfg, x.spec, r, func(res offers.Match) bool { return len(res.Operations) > 0 })
	}
	return m
}

// rootCause is the reason to look at first, and whether it may be the only one: nothing of a role that is not accepted
// counts, and maintenance counts as a constraint, too.
func rootCause(why []offers.Reason) (cause offers.Reason, single bool) {
	for _, r := range []offers.Reason{offers.UnfulfilledRole, offers.AgentMaintenance} {
		if slices.Contains(why, r) {
			return r, true
		}
	}
	if len(why) == 0 {
		return 0, false
	}
	return why[0], len(why) == 1
}

// allFixes says all that has to change for the instance to fit the offer, where no single change is enough: it makes
// one change after another until nothing is in the way.
func (x *explainer) allFixes(o *offers.Offer) string {
	var all []string
	cfg, spec := x.cfg, x.spec
	for range offers.ReasonCount {
		why := x.try(cfg, spec, o, o.Resources, x.placed).Reasons
		if len(why) == 0 {
			break
		}
		cause, _ := rootCause(why)
		m := &NearMiss{offer: o}
		solved := func(res offers.Match) bool { return !slices.Contains(res.Reasons, cause) }
		if !x.relax(m, cfg, spec, cause, solved) {
			all = append(all, cause.String())
			break
		}
		if m.kind == anyPorts {
			m.Change, _ = x.otherPorts(o)
		}
		all = append(all, m.Change)
		cfg, spec = m.cfg, m.Changed
	}
	return strings.Join(all, " and ")
}

// attempt matches a definition with a change in it, and reports whether the change helps. size is how large it is.
type attempt func(cfg *offers.Config, spec core.RunSpec, change string, size float64) bool

// relax looks for the change that removes one reason: of those that may, the first for which enough is true of the
// match with it. It is noted in m.
func (x *explainer) relax(
	m *NearMiss, cfg *offers.Config, spec core.RunSpec, why offers.Reason, enough func(offers.Match) bool,
) bool {
	o := m.offer
	fits := func(cfg *offers.Config, spec core.RunSpec, change string, size float64) bool {
		if !enough(x.try(cfg, spec, o, o.Resources, x.placed)) {
			return false
		}
		m.Change, m.kind, m.size, m.Changed, m.cfg = change, change, size, spec, cfg
		return true
	}
	switch why {
	case offers.UnfulfilledRole:
		return fits(cfg, anyRole(spec), "accept resources of any role", sizeRole)
	case offers.AgentMaintenance:
		inService := *cfg
		inService.MaintenanceMode, inService.IgnoreDrains = false, true
		if o.Drained {
			return fits(&inService, spec, "end its drain", sizeMaintenance)
		}
		return fits(&inService, spec, "end its maintenance", sizeMaintenance)
	case offers.UnfulfilledConstraint:
		return x.relaxConstraints(o, cfg, spec, fits)
	case offers.InsufficientPorts:
		return fits(cfg, withAnyPorts(spec), anyPorts, sizePorts) ||
			x.inst.Reservation != nil && fits(cfg, withoutPorts(spec), anyPorts, sizePorts) ||
			fits(cfg, withoutPorts(spec), "it offers fewer ports than are asked for", sizePorts)
	case offers.DeclinedScarceResources:
		free := *cfg
		free.GPUBehavior = "unrestricted"
		labelled := core.WithLabel(spec, "GPU_SCHEDULING_BEHAVIOR", "unrestricted")
		return fits(&free, labelled, "let it use agents with GPUs", sizeConstraint)
	}
	return x.withLess(m, cfg, spec, fits)
}

// relaxConstraints tries without the constraints that the agent does not meet.
func (x *explainer) relaxConstraints(o *offers.Offer, cfg *offers.Config, spec core.RunSpec, fits attempt) bool {
	home := *cfg
	home.HomeRegion = o.Agent.Region
	var unmet []string
	var met []core.Constraint
	for _, c := range spec.PlacementConstraints() {
		why := x.try(&home, withConstraints(spec, c), o, o.Resources, x.placed).Reasons
		if slices.Contains(why, offers.UnfulfilledConstraint) {
			unmet = append(unmet, c.Text())
		} else {
			met = append(met, c)
		}
	}
	region := "allow its region " + o.Agent.Region + " by a constraint"
	if len(unmet) == 0 {
		return fits(&home, spec, region, sizeConstraint)
	}
	rest := withConstraints(spec, met...)
	change, size := "drop the constraint "+strings.Join(unmet, " and the constraint "),
		sizeConstraint*float64(len(unmet))
	return fits(cfg, rest, change, size) || fits(&home, rest, change+" and "+region, size+sizeConstraint)
}

// amounts names the resource behind a reason and how to tell of it.
var amounts = map[offers.Reason]struct{ name, unit string }{
	offers.InsufficientCpus: {"cpus", "cpus"}, offers.InsufficientMemory: {"mem", "MiB of memory"},
	offers.InsufficientDisk: {"disk", "MiB of disk"}, offers.InsufficientGpus: {"gpus", "GPUs"},
}

// withLess tries with as much of the resources as is offered.
func (x *explainer) withLess(m *NearMiss, cfg *offers.Config, spec core.RunSpec, fits attempt) bool {
	var texts []string
	var kind string
	lacks, size := 0.0, 0.0
	need := &offers.Need{Spec: spec, Instance: x.inst}
	less := core.WithWorkload(spec, func(w *core.Workload) {
		for _, l := range offers.Lacks(x.settings(cfg, m.offer), m.offer, m.offer.Resources, need) {
			a := amounts[l.Reason]
			text, want := offers.FormatScalar(l.Amount)+" "+a.unit, max(wantOf(spec, a.name), l.Amount)
			if l.Volume == offers.NoVolume {
				scale(w, a.name, (want-l.Amount)/want)
			} else {
				v := &w.Volumes[l.Volume]
				text, want = text+" of "+diskOf(v.PersistentVolume)+" for volume "+v.Name, float64(v.Size)
				v.PersistentVolume = smaller(*v.PersistentVolume, l.Amount)
			}
			texts, kind = append(texts, text), a.name
			lacks, size = lacks+l.Amount, size+l.Amount/want
		}
	})
	if len(texts) == 0 || !fits(cfg, less, "it lacks "+strings.Join(texts, " and "), size) {
		return false
	}
	m.Lacks, m.kind = lacks, kind
	return true
}

// diskOf tells which disks a volume can lie on.
func diskOf(v *core.PersistentVolume) string {
	text := "type " + v.Type
	if v.ProfileName != nil {
		text += " with profile " + *v.ProfileName
	}
	if v.MaxSize != nil {
		text += fmt.Sprintf(" up to maxSize %d", *v.MaxSize)
	}
	for _, c := range v.Constraints {
		text += " with " + c.Text()
	}
	return text
}

// smaller is a volume with so many MiB less. Without any size it is nil, and left out: it needs no disk.
func smaller(v core.PersistentVolume, less float64) *core.PersistentVolume {
	if v.Size -= int64(math.Ceil(less)); v.Size <= 0 {
		return nil
	}
	return &v
}

// wantOf is how much of a scalar one instance asks for.
func wantOf(spec core.RunSpec, name string) float64 {
	n := core.Needs(spec)
	return *n.Of(name)
}

// scale leaves so much of one scalar to each task and to the executor.
func scale(w *core.Workload, name string, by float64) {
	cut := func(n *float64) { *n = float64(int64(*n*by*1000)) / 1000 }
	cut(w.Executor.Of(name))
	for n := range w.Tasks {
		cut(w.Tasks[n].Of(name))
	}
}

func withConstraints(spec core.RunSpec, list ...core.Constraint) core.RunSpec {
	return core.WithWorkload(spec, func(w *core.Workload) { w.Constraints = list })
}

// withoutPorts asks for no host port at all.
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

// anyPorts is the kind of change that otherPorts puts into words.
const anyPorts = "ports"

// otherPorts says what is to be done about fixed ports that an agent does not offer: those that instances of ours have
// there can be freed, others are none of its ports, as far as anybody but the agent can tell. lasting is true
// where waiting does not help.
func (x *explainer) otherPorts(o *offers.Offer) (change string, lasting bool) {
	if x.inst.Reservation != nil {
		return "its reservation lacks ports that it asks for now: go back to the ports that it had", true
	}
	var free []offers.Range
	reserved := map[string][]offers.Range{} // by reservation
	for n := range o.Resources {
		r := &o.Resources[n]
		if _, id := offers.ReservationLabels(r); r.Name == "ports" && id != "" {
			reserved[id] = append(reserved[id], r.Ranges...)
		} else if r.Name == "ports" {
			free = append(free, r.Ranges...)
		}
	}
	missing := slices.DeleteFunc(fixedPorts(x.spec), func(p int) bool { return within(free, p) })
	if len(missing) == 0 {
		return "port 0 with requirePorts is none: set requirePorts to false", true
	}
	for i := range x.view.Instances() {
		if i.Agent == nil || i.Agent.ID != o.Agent.ID || !i.Condition.Active() && i.Reservation == nil {
			continue
		}
		for _, p := range missing {
			if slices.ContainsFunc(i.Tasks, func(t core.Task) bool { return slices.Contains(t.HostPorts, p) }) ||
				i.Reservation != nil && within(reserved[i.Reservation.ID], p) {
				return x.heldPort(p, i), false
			}
		}
	}
	var ranges []string
	for _, r := range free[:min(len(free), manyRanges)] {
		ranges = append(ranges, fmt.Sprintf("%d-%d", r.Begin, r.End))
	}
	return fmt.Sprintf("port %d is outside of the ports it offers: ask for one of %s", missing[0],
		strings.Join(ranges, ", ")), true
}

func within(ranges []offers.Range, port int) bool {
	return slices.ContainsFunc(ranges, func(r offers.Range) bool {
		return r.Begin <= uint64(port) && uint64(port) <= r.End
	})
}

// heldPort says how a port is freed that an instance has, or its reservation.
func (x *explainer) heldPort(port int, by *core.Instance) string {
	switch {
	case !x.sees(by.Spec):
		return fmt.Sprintf("port %d is taken there by another app or pod: free it", port)
	case by.Goal != core.GoalStopped || !by.HoldsData():
		return fmt.Sprintf("port %d is taken there by %s: free it", port, by.Spec)
	}
	request := by.WipeRequest()
	if by.Orphaned() {
		request = "DELETE /v2/volumes/" + url.PathEscape(by.Reservation.Volumes[0].ID)
	}
	return fmt.Sprintf("port %d is reserved there with the volumes of %s: %s frees it, and destroys their data", port,
		by.Spec, request)
}

const manyRanges = 5 // of ports that are named

// fixedPorts are the host ports that only will do.
func fixedPorts(spec core.RunSpec) []int {
	return slices.DeleteFunc(core.HostPorts(spec), func(port int) bool { return port <= core.AnyHostPort })
}

// withAnyPorts asks for as many host ports, but for none in particular.
func withAnyPorts(spec core.RunSpec) core.RunSpec {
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

func anyRole(spec core.RunSpec) core.RunSpec {
	return core.WithWorkload(spec, func(w *core.Workload) { w.AcceptedRoles = []string{"*", spec.SpecRole()} })
}
