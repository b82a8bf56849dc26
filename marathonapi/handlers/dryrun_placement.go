package handlers

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/leader/observed"
	"stadion/marathonapi/types"
	"stadion/offers"
	"stadion/offers/inspect"
)

// placementEffort is the cost of placing one instance, in the unit of maxFitEffort.
const placementEffort = 10

// placement simulates the launches of a change on the known agents. It considers free resources, constraints, drains, taints
// and the fixed host ports of the same change. It does not consider roles, quotas or the ports of other tasks.
type placement struct {
	cfg    *offers.Config
	view   *state.View
	agents []inspect.Agent
	used   map[string]core.Resources // by agent ID
	totals map[string]core.Resources // by agent ID
	ports  map[agentPort]bool        // the fixed host ports that are taken
	effort int                       // see maxFitEffort
}

type agentPort struct {
	agent string
	port  int
}

// placeInstances returns a warning for each app or pod of a change whose instances would not all fit after the change. It also
// returns the IDs that it could not check. The argument target is the tree that the change would produce.
func (s *Server) placeInstances(r *request, ch core.Change, target core.Tree) (warnings []types.Warning, unchecked []core.PathID) {
	p := &placement{
		cfg:    &s.cfg.Offers,
		view:   &r.snap.View,
		agents: s.currentAgents(r),
		used:   map[string]core.Resources{},
		totals: map[string]core.Resources{},
		ports:  map[agentPort]bool{},
	}
	for _, a := range p.agents {
		p.used[a.ID], p.totals[a.ID] = a.Used, a.Total
	}

	var ids []core.PathID
	for _, spec := range ch.Put {
		ids = append(ids, spec.SpecID())
	}

	var specs []core.RunSpec
	kept := map[core.PathID][]offers.Placed{}
	for _, id := range slices.Concat(ids, ch.Unchanged, ch.Remove) {
		if _, isSeen := kept[id]; isSeen {
			continue
		}
		spec, exists := target.Spec(id)
		kept[id] = p.releaseInstances(id, spec)
		if !exists || spec.InstanceCount() == 0 {
			continue
		}

		// An instance that stays on its agent needs its files too.
		obstacle := observed.CertainFilesObstacle(p.view, p.cfg, spec)
		if obstacle != "" && len(warnings) < maxWarnings {
			w := types.Unrunnable(id, string(id), obstacle)
			w.Unplaced = spec.InstanceCount()
			warnings = append(warnings, w)
		} else if w := p.checkResize(spec, kept[id]); w.Unplaced > 0 && len(warnings) < maxWarnings {
			warnings = append(warnings, w)
		} else if len(kept[id]) < spec.InstanceCount() {
			specs = append(specs, spec)
		}
	}

	for _, spec := range specs {
		warning, isChecked := p.check(spec, kept[spec.SpecID()])
		if !isChecked {
			unchecked = append(unchecked, spec.SpecID())
		} else if warning.Unplaced > 0 && len(warnings) < maxWarnings {
			warnings = append(warnings, warning)
		}
	}
	return warnings, unchecked
}

// releaseInstances frees the resources of the instances that a change stops, and returns the instances that stay on their
// agents. The target is nil if the change removes the app or pod.
func (p *placement) releaseInstances(id core.PathID, target core.RunSpec) (kept []offers.Placed) {
	for i := range p.view.InstancesOf(id) {
		if !i.IsPlaced() {
			continue
		}

		if isKeptBy(target, i, len(kept)) {
			kept = append(kept, offers.Placed{Instance: i.ID, Version: target.SpecVersion(), Agent: i.Agent})
			p.takePorts(i.Agent.ID, core.HostPorts(target))
			continue
		}

		if old, isKnown := p.view.SpecOf(i); isKnown && i.IsLaunched() {
			// The list of agents may be older than the instance, so the instance may free more than the agent uses.
			p.used[i.Agent.ID] = subtractResources(p.used[i.Agent.ID], core.RequestedResources(old))
		}
	}
	return kept
}

// isKeptBy reports whether an instance stays on its agent under the target definition, which may be nil. The argument
// keptCount is the number of instances that already stay.
func isKeptBy(target core.RunSpec, i *core.Instance, keptCount int) bool {
	if target == nil {
		return false
	}

	isCurrent := i.Goal == core.GoalRunning && target.SpecVersionInfo().IsUpToDate(i.Version)
	isTiedToAgent := i.Reservation != nil
	return (isCurrent || isTiedToAgent) && keptCount < target.InstanceCount()
}

func (p *placement) takePorts(agent string, ports []int) {
	for _, port := range ports {
		if port > 0 {
			p.ports[agentPort{agent, port}] = true
		}
	}
}

// checkResize counts the kept instances of a resident spec that would be larger than their whole agent. The warning names the first.
func (p *placement) checkResize(spec core.RunSpec, kept []offers.Placed) (w types.Warning) {
	if !spec.IsResident() {
		return w
	}

	requested := core.RequestedResources(spec)
	size := core.Resources{CPUs: requested.CPUs, Mem: requested.Mem}
	for _, i := range kept {
		total := p.totals[i.Agent.ID]
		field, needed, available := findShortage(size, total)
		if isKnown := total.Mem > 0; !isKnown || field == "" {
			continue
		}

		if w.Unplaced == 0 {
			w = types.Warning{ID: spec.SpecID(), Kind: types.WarningPlacement, Field: field, Remedy: "choose a smaller size"}
			w = w.WithMessage(string(w.ID), fmt.Sprintf("does not fit agent %s, which holds its volumes: it needs %s, "+
				"but the agent has %s in total", i.Agent.Host, needed, available))
		}
		w.Unplaced++
	}
	return w
}

// check places the instances that a spec needs in addition to the kept ones. The warning's Unplaced is 0 if all of them fit.
func (p *placement) check(spec core.RunSpec, kept []offers.Placed) (w types.Warning, isChecked bool) {
	if p.effort > maxFitEffort {
		return w, false
	}

	compiled := offers.Compile(p.cfg, spec)
	field, reason := explainNoFit(spec, compiled, p.agents, &p.effort)
	if reason == "" && p.view.Connection(core.Mesos).Survey.IsKnown {
		reason = observed.FilesObstacle(p.view, p.cfg, spec)
	}

	w = types.Warning{ID: spec.SpecID(), Kind: types.WarningPlacement, Field: cmp.Or(field, "instances"), Remedy: placementRemedy}
	count := spec.InstanceCount()
	if reason != "" {
		w.Unplaced = count - len(kept)
		if count > 1 {
			reason += fmt.Sprintf("; %d of %d instances would not fit", w.Unplaced, count)
		}
		w = w.WithMessage(string(w.ID), "fits no agent: "+reason)
	} else {
		need := &offers.Need{Spec: spec, Compiled: compiled, Counts: offers.NewCounts(compiled, kept), TargetInstances: count}
		w.Unplaced = p.place(need, count-len(kept))
		w = w.WithMessage(string(w.ID)+":", fmt.Sprintf("%d of %s would not fit, given the agents' free resources "+
			"and its constraints and ports", w.Unplaced, format.Count(count, "instance")))
	}

	hasAgents := slices.ContainsFunc(p.agents, func(a inspect.Agent) bool { return compiled.RunsOn(a.Engine, &core.Instance{}) })
	return w, hasAgents && p.effort <= maxFitEffort
}

// place puts instances on the agents in turn, as offers would arrive, and returns the number of instances that are left.
func (p *placement) place(need *offers.Need, left int) int {
	size := core.RequestedResources(need.Spec)
	for _, v := range core.PersistentVolumes(need.Spec) {
		size.Disk += float64(v.Size)
	}
	ports := core.HostPorts(need.Spec)

	for before := 0; left != before; {
		before = left
		for _, a := range p.agents {
			p.effort += 1 + len(ports) + need.Compiled.TakeCost()
			if left == 0 || p.effort > maxFitEffort {
				return left
			}

			used := p.used[a.ID].Plus(size)
			shortage, _, _ := findShortage(used, a.Total)
			if shortage != "" || !p.isAvailable(&a, need, ports) {
				continue
			}

			p.used[a.ID] = used
			p.takePorts(a.ID, ports)
			p.effort += placementEffort
			id := core.InstanceID(strconv.Itoa(left))
			need.Counts.Add(offers.Placed{Instance: id, Version: need.Spec.SpecVersion(), Agent: a.AgentInfo})
			left--
		}
	}
	return left
}

// isAvailable reports whether an agent accepts an instance with the given host ports, regardless of free resources.
func (p *placement) isAvailable(a *inspect.Agent, need *offers.Need, ports []int) bool {
	if a.Closed || a.Unreachable || p.view.Drain(a.ID) != nil {
		return false
	}
	if len(p.cfg.UntoleratedTaints(need.Spec.SpecID(), &offers.Offer{Taints: a.Taints})) > 0 {
		return false
	}

	isTaken := func(port int) bool { return p.ports[agentPort{a.ID, port}] }
	if !a.HasPrivatePorts && slices.ContainsFunc(ports, isTaken) {
		return false
	}
	return need.AllowsAgent(a.AgentInfo, &core.Instance{})
}
