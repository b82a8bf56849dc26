package preview

import (
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/leader/observed"
	"stadion/offers"
)

// The machine does no I/O. It returns requests, such as "launch this task", and expects their results as later inputs. This file
// simulates the components that serve those requests: Mesos and Kubernetes (the engines), the health checker and the secret cache.
// Every request succeeds immediately, and its result is appended to world.inbox.

// taskAddresses is the placeholder address of every simulated task. A bound app starts only when its target has an address.
var taskAddresses = []core.IPAddress{{Address: "192.0.2.1", Protocol: "IPv4"}}

// dueProbe is a recurring health check that the server runs itself.
type dueProbe struct {
	machine.Probe
	at core.Timestamp // time of the next result
}

// connect sends the events of a successful connection to an engine, with the facts that the real scheduler has learned from it.
func (w *world) connect(engine core.Engine) {
	c := w.before.Connection(engine)
	subscribed := offers.Subscribed{FrameworkID: c.FrameworkID, MasterURL: c.MasterURL, HomeRegion: c.HomeRegion, Claims: c.Claims}
	if engine != core.Mesos {
		subscribed.Principal = "preview" // Only Mesos needs a configured principal for reservations.
	}

	// The machine acts only after the master has listed an agent of its instances, which proves that it is the right cluster.
	known := map[string]bool{}
	for i := range w.view().Instances() {
		if i.Agent == nil || i.Agent.Engine != engine || known[i.Agent.ID] {
			continue
		}
		known[i.Agent.ID] = true
		if w.before.Cordon(i.Agent.ID) != nil {
			subscribed.Cordoned = append(subscribed.Cordoned, i.Agent.ID)
		}
	}

	events := []offers.Event{subscribed, offers.KnownAgents{MasterURL: c.MasterURL, IDs: known}, offers.Surveyed(c.Survey),
		offers.Quotas(c.Quotas)}
	for _, event := range events {
		w.machine.Step(w.now, machine.EngineEvent{Engine: engine, Event: event}, &w.batch)
	}

	// A release needs instances that have been healthy for some time. Keep the time that the real scheduler has already observed.
	w.machine.State().SetObservedSince(engine, c.ObservedSince)
}

// resumeTasks finishes the transitions that are in progress in the snapshot. Tasks that are being killed terminate, and tasks that
// are starting become healthy. Tasks that fail a check keep failing it, and unreachable tasks stay unreachable.
func (w *world) resumeTasks() {
	for i := range w.view().Instances() {
		if i.Reservation != nil {
			w.addReservation(i)
		}

		switch {
		case !i.IsLaunched() || i.Condition.IsUnreachable():
		case i.Condition == core.Killing || i.Condition.IsTerminal():
			w.terminate(i)
		case observed.HasFailedCheck(w.before, i, w.now):
			w.failing[i.Tasks[0].ID] = true
		case observed.AvailabilityOf(w.before, i) != core.Available:
			w.report(i, core.TaskRunning)
		}
	}
}

// perform serves the requests that the machine has added to the current batch, and starts the next batch.
func (w *world) perform() {
	b := &w.batch
	for _, p := range b.Probes {
		w.startProbe(p)
	}
	for _, source := range b.Secrets {
		w.inbox = append(w.inbox, machine.SecretReport{Source: source})
	}
	for _, calls := range b.Calls {
		for _, call := range calls.Calls {
			w.handleCall(calls.Engine, call)
		}
	}

	*b = machine.Batch{Seq: b.Seq + 1, Writes: b.Writes[:0], Events: b.Events[:0], Measurements: b.Measurements[:0]}
}

// handleCall responds to a call of the machine as an engine would.
func (w *world) handleCall(engine core.Engine, call offers.Call) {
	switch c := call.(type) {
	case offers.Accept:
		a := w.pool.closeOffers(c.OfferIDs)
		for n := range c.Operations {
			if used := a.apply(&c.Operations[n]); len(c.Operations[n].Tasks()) > 0 {
				w.launch(core.TaskID(c.Operations[n].Tasks()[0].TaskID), used)
			}
		}
		w.recordAction()
	case offers.Decline:
		w.pool.closeOffers(c.OfferIDs)
	case offers.Revive:
		w.pool.revives++
	case offers.Kill:
		id, _ := c.TaskID.Instance()
		if i, exists := w.view().Instance(id); exists && !i.Condition.IsUnreachable() { // An unreachable agent gets no kill.
			w.terminate(i)
		}
	case offers.Preflight:
		result := offers.PreflightResult{Config: core.ConfigRefOf(c.Spec)}
		w.inbox = append(w.inbox, machine.EngineEvent{Engine: engine, Event: result})
	}
}

// launch reports a new instance as running, and records the resources that its termination will free.
func (w *world) launch(task core.TaskID, used []offers.Resource) {
	id, _ := task.Instance()
	if i, exists := w.view().Instance(id); exists {
		w.used[i.Tasks[0].ID] = used
		w.report(i, core.TaskRunning)
	}
}

// terminate reports all tasks of an instance as killed, and returns their resources to the agent. A repeated call does nothing.
func (w *world) terminate(i *core.Instance) {
	task := i.Tasks[0].ID
	if w.terminated[task] {
		return
	}
	w.terminated[task] = true

	if a := w.pool.agentOf(i); a != nil {
		used, isKnown := w.used[task]
		if !isKnown {
			used = w.resourcesFreedBy(i, a)
		}
		a.exchange(nil, used)
	}

	delete(w.used, task)
	w.report(i, core.TaskKilled)
	w.recordAction()
}

// report sends a status update for each task of an instance that has not terminated.
func (w *world) report(i *core.Instance, taskState core.TaskState) {
	for _, t := range i.Tasks {
		if t.Condition.IsTerminal() {
			continue
		}

		u := offers.StatusUpdate{TaskID: t.ID, AgentID: i.Agent.ID, State: taskState, Timestamp: w.now}
		if taskState == core.TaskRunning {
			u.Healthy, u.IPs = core.Healthy, taskAddresses
		}
		w.inbox = append(w.inbox, machine.EngineEvent{Engine: i.Agent.Engine, Event: u})
	}
}

// startProbe passes a readiness check immediately, and schedules a health check. The checks of a failing task get no result.
func (w *world) startProbe(p machine.Probe) {
	switch {
	case p.Stop || w.failing[p.Task]:
	case p.Readiness:
		w.inbox = append(w.inbox, machine.ReadinessReport{Instance: p.Instance, Task: p.Task, Name: p.Name, Ready: true})
	case w.needsResult(p):
		w.probes = append(w.probes, dueProbe{p, w.now + core.Timestamp(p.InitialDelayMs)})
	}
}

// needsResult reports whether the machine still waits for a health check to succeed, either for the first time or for long enough to
// finish a release. Any other result changes nothing, and simulating it would take most of the time of a preview.
func (w *world) needsResult(p machine.Probe) bool {
	i, exists := w.view().Instance(p.Instance)
	if !exists || i.Condition != core.Running || i.Tasks[0].ID != p.Task {
		return false
	}

	health := w.view().Health(p.Instance)
	if health == nil || !health.Results[p.Check].Alive {
		return true
	}

	release := w.view().Release(i.Spec)
	spec, exists := w.view().Spec(i.Spec)
	isCandidate := release != nil && exists && spec.SpecVersionInfo().IsUpToDate(i.Version)
	return isCandidate && health.Results[p.Check].PassedForMs() < 1000*core.Timestamp(release.Conditions().HealthySeconds)
}

// runProbes reports a success for each health check that is due.
func (w *world) runProbes() {
	for n := range w.probes {
		if p := &w.probes[n]; p.at <= w.now {
			w.inbox = append(w.inbox, machine.HealthReport{Instance: p.Instance, Task: p.Task, Check: p.Check})
			p.at = w.now + core.Timestamp(max(p.IntervalMs, 1000))
		}
	}
}

// demand summarizes the waiting instances of one role that have no reservation, and can therefore start on any agent.
type demand struct {
	instances int
	smallest  core.Resources // the minimum CPUs and the minimum memory; an agent with less fits none of the instances
	lastSpec  core.PathID    // the spec of the last added instance, whose size is already part of smallest
}

// with returns the demand with one more instance.
func (d demand) with(v *state.View, i *core.Instance) demand {
	d.instances++
	if i.Spec == d.lastSpec {
		return d
	}

	if spec, isKnown := v.SpecOf(i); isKnown {
		size := core.RequestedResources(spec)
		if d.lastSpec != "" {
			size.CPUs, size.Mem = min(size.CPUs, d.smallest.CPUs), min(size.Mem, d.smallest.Mem)
		}
		d.smallest, d.lastSpec = core.Resources{CPUs: size.CPUs, Mem: size.Mem}, i.Spec
	}
	return d
}

// sendOffers sends resource offers to the machine, and reports whether it has sent any. An instance with a reservation gets an offer
// from its own agent. The other waiting instances get offers from the agents in turn.
func (w *world) sendOffers() bool {
	var list []offers.Offer
	demands := map[string]demand{} // by role
	for id, counts := range w.view().AllCounts() {
		if counts.Waiting == 0 && !w.specs[id].mayHaveReservations {
			continue
		}

		for i := range w.view().InstancesOf(id) {
			if i.Reservation == nil && i.IsScheduled() {
				demands[i.Role] = demands[i.Role].with(w.view(), i)
			} else if a := w.pool.agentOf(i); a != nil && i.Reservation != nil {
				if o, isNew := w.pool.newOffer(a, i.Role); isNew {
					list = append(list, o)
				}
			}
		}
	}
	for _, role := range slices.Sorted(maps.Keys(demands)) {
		// Offer the agents with enough room first. The others are slow to reject, and are needed only to let the machine conclude
		// that an instance fits nowhere.
		d := demands[role]
		next := w.pool.nextOffers(role, max(minOffers, d.instances), d.smallest)
		if len(next) == 0 {
			next = w.pool.nextOffers(role, len(w.pool.listed), core.Resources{})
		}
		*w.effort += len(w.pool.listed) / agentsPerEffort
		list = append(list, next...)
	}

	for n := range list {
		engine := list[n].Agent.Engine
		list[n].FrameworkID = w.view().Connection(engine).FrameworkID
		w.inbox = append(w.inbox, machine.EngineEvent{Engine: engine, Event: offers.ResourceOffers{Offers: list[n : n+1]}})
	}
	return len(list) > 0
}
