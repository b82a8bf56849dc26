package offers

import (
	"cmp"
	"slices"

	"stadion/core"
)

// SizeOf returns the CPUs and memory that the reservation of one instance of a spec must hold.
func (c *Config) SizeOf(spec core.RunSpec) core.Size {
	w := core.WorkloadOf(spec)

	var total scalars
	app, isApp := spec.(*core.App)
	switch {
	case !isApp:
		total = podExecutorScalars(w)
	case customExecutor(app, c.DefaultExecutor) != "":
		total = Compile(c, spec).executor
	}

	for _, task := range w.Tasks {
		total = total.plus(scalarsOf(task))
	}
	return total.size()
}

func (s scalars) size() core.Size { return core.Size{MilliCPUs: s.cpus, MilliMem: s.mem} }

// MeasureReservation returns the size of an instance's reservation, given an offer and the definition that the instance runs.
// It returns false if the offer does not show the size. The result is too small while another offer holds a part of the reservation.
func MeasureReservation(cfg *Config, o *Offer, i *core.Instance, spec core.RunSpec) (core.Size, bool) {
	if o.Role != "" && o.Role != i.Role {
		return core.Size{}, false
	}

	t := attempt{cfg: cfg, remaining: o.Resources, inst: i, role: i.Role}
	f := t.filter()
	idle, _, _ := t.sumAccepted(&f)

	// The volumes are offered exactly when no task uses the reservation. If the record disagrees, a status update is on its way.
	_, hasVolumes := t.offeredVolumes()
	if !i.IsLaunched() {
		return idle.size(), hasVolumes
	}
	if hasVolumes || o.Agent.ID != i.Agent.ID {
		return core.Size{}, false
	}

	return idle.size().Plus(cfg.SizeOf(spec)).Minus(sizeOfFinished(i, spec)), true
}

// sizeOfFinished returns the resources of a pod's terminated containers, which Mesos offers while the others still run.
// Kubernetes holds them until the whole pod has terminated.
func sizeOfFinished(i *core.Instance, spec core.RunSpec) (sum core.Size) {
	pod, isPod := spec.(*core.Pod)
	if !isPod || i.Agent.Engine != core.Mesos {
		return sum
	}

	for n, resources := range core.WorkloadOf(pod).Tasks {
		hasFinished := func(t core.Task) bool { return t.Container == pod.Containers[n].Name && t.Condition.IsTerminal() }
		if slices.ContainsFunc(i.Tasks, hasFinished) {
			sum = sum.Plus(scalarsOf(resources).size())
		}
	}
	return sum
}

// GrowReservation returns the operation that adds unreserved resources to an instance's reservation, and the resources that it
// consumes. It returns no operation unless the remaining resources of the offer hold the whole amount.
func GrowReservation(cfg *Config, o *Offer, remaining []Resource, i *core.Instance, amount core.Size) ([]Operation, []Resource) {
	t := attempt{cfg: cfg, remaining: remaining, role: i.Role, required: scalars{cpus: amount.MilliCPUs, mem: amount.MilliMem}}
	f := resourceFilter{unreservedOnly: true}

	// A working instance is not stopped in the hope of a preemption.
	offered, _, _ := t.sumAccepted(&f)
	free := offered.size()
	for _, other := range o.Preemptible {
		free = free.Minus(scalarsOf(other.Resources).size())
	}
	if amount.IsZero() || !free.Covers(amount) || cfg.Principal == "" {
		return nil, nil
	}

	taken := t.takeScalars(&f)
	consumed := taken.concat(nil, nil)

	var reserved []Resource
	for _, r := range consumed {
		reserved = append(reserved, t.asReserved(r, i.Reservation))
	}
	return []Operation{{Reserve: reserved}}, consumed
}

// ShrinkReservation returns the operations that release up to the given amount from the offered part of an instance's reservation.
func ShrinkReservation(cfg *Config, o *Offer, i *core.Instance, amount core.Size) (ops []Operation) {
	t := attempt{cfg: cfg, inst: i, role: i.Role, required: scalars{cpus: amount.MilliCPUs, mem: amount.MilliMem}}
	f := t.filter()

	// The master's ACLs may protect the parts that another principal has reserved. Those parts therefore come last, and each
	// part gets its own operation.
	rank := func(r Resource) int {
		if n := len(r.Reservations); n > 0 && r.Reservations[n-1].Principal == cfg.Principal {
			return 0
		}
		return 1
	}
	t.remaining = slices.SortedStableFunc(slices.Values(o.Resources), func(a, b Resource) int { return cmp.Compare(rank(a), rank(b)) })

	taken := t.takeScalars(&f)
	for _, r := range taken.concat(nil, nil) {
		ops = append(ops, Operation{Unreserve: []Resource{r}})
	}
	return ops
}
