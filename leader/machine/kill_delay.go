package machine

import (
	"slices"
	"time"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/offers"
)

const (
	// gatewayMargin is the time that the requests which a gateway has routed last get to reach their instance.
	gatewayMargin = 200 * time.Millisecond
	// reconnectTime is the time that other load balancers get to find a new leader. marathon-lb pauses longer after each
	// failed attempt, and its pauses reach about 20 seconds during an election.
	reconnectTime = 30 * time.Second
	// noticeableWait is the time by which a kill may exceed its configured delay before it counts as postponed. Scripts pause for
	// whole seconds, and a working gateway needs less.
	noticeableWait = 500 * time.Millisecond
)

// machineForHeldKills lists the methods of Machine that the killHolder uses.
type machineForHeldKills interface {
	// specFor returns the definition that an instance runs.
	specFor(i *core.Instance) (core.RunSpec, bool)
	// engineOf returns the engine that an instance runs on.
	engineOf(i *core.Instance) core.Engine
	// killQueueOf returns the queue from which the kill of an instance is sent.
	killQueueOf(i *core.Instance) *killQueue
	// passAgents holds kills until the agents of their callers have seen them, and returns the kills that may proceed.
	passAgents(kills []heldKill) []heldKill
	// putInstance stores an instance.
	putInstance(i *core.Instance)
	// publishStatus publishes the status_update_event for task k of an instance.
	publishStatus(i *core.Instance, k int, u offers.StatusUpdate)
}

// killHolder postpones the kill of an instance until the instance no longer receives traffic. A kill waits until the
// gateways have applied its announcement (gateways.go, agent_kills.go), then for the kill delay, and finally for running requests.
// Other load balancers confirm nothing. They remove the instance because its tasks are shown as TASK_KILLING during the delay.
//
// Scripts expect Marathon's timing, so the time that no user has configured must not cost them a request. See allowsDefaultDelay,
// hurryKill and observed.GivesWay.
type killHolder struct {
	*shared
	machine machineForHeldKills

	applied  map[string]core.EventPosition // how far each gateway has followed this term, by gateway ID
	lastStop core.EventPosition            // the last instance_stopping_event of this term
	held     []heldKill                    // the kills that wait for gateways, ordered by position
	kept     []heldKill                    // earlier kills that no gateway has seen; see observed.KeptForGateways
	released []heldKill                    // the kills whose delays start at the end of this batch

	draining    map[string][]core.InstanceID       // instances with running requests, by gateway ID; each list is sorted
	announcedAt map[core.InstanceID]core.Timestamp // when each kill that may wait for running requests was announced
}

func newKillHolder(s *shared, machine machineForHeldKills) *killHolder {
	return &killHolder{
		shared:      s,
		machine:     machine,
		applied:     make(map[string]core.EventPosition),
		draining:    make(map[string][]core.InstanceID),
		announcedAt: make(map[core.InstanceID]core.Timestamp),
	}
}

// announceStop publishes instance_stopping_event if a running instance has begun to terminate. It also postpones the
// kill, first until the registered gateways have removed the instance, and then for the kill delay. The old argument is
// the instance's previous row.
func (h *killHolder) announceStop(old, i *core.Instance) {
	wasOrIsRunning := old.Condition == core.Running || i.Condition == core.Running
	beginsToTerminate := !old.IsTerminating() && i.IsTerminating()
	if !wasOrIsRunning || !beginsToTerminate || i.Spec.IsRun() {
		return
	}

	h.publishStop(i)

	// No delay is needed if the task is already terminating, or has only just started running and has received no
	// traffic.
	if old.Condition != i.Condition {
		return
	}

	if h.mayPostponeKill(i) {
		h.holdKill(i)
	}
}

// announceInheritedStop repeats the announcement of a kill that the previous leader did not complete, because the
// load balancers may have missed it.
func (h *killHolder) announceInheritedStop(i *core.Instance) {
	hasPendingKill := i.Condition == core.Running && i.IsTerminating() && !i.Spec.IsRun()
	if hasPendingKill && h.mayPostponeKill(i) {
		h.publishStop(i)
		h.holdKill(i)
	}
}

func (h *killHolder) publishStop(i *core.Instance) {
	body := core.InstanceStopping{AppID: i.Spec, InstanceID: i.ID, TaskIDs: make([]core.TaskID, len(i.Tasks))}
	for n := range i.Tasks {
		body.TaskIDs[n] = i.Tasks[n].ID
	}

	h.publish(core.EventInstanceStopping, i.Spec, body)
	h.lastStop = core.EventPosition{Batch: h.batch.Seq, Index: uint32(len(h.batch.Events))}
}

// mayReceiveTraffic reports whether a running instance may be in the routes of a load balancer.
func (h *killHolder) mayReceiveTraffic(i *core.Instance) bool {
	// Only gateways and Services wait for the ports. The load balancers that need an announcement see a running task without checks.
	if i.AwaitsPorts {
		return h.killDelayOf(i).isAnnounced
	}
	return h.availabilityOf(i) == core.Available && i.KillReason != core.KilledUnhealthy
}

// mayPostponeKill reports whether the kill of a running instance may have to wait for a gateway or for a delay.
func (h *killHolder) mayPostponeKill(i *core.Instance) bool {
	spec, isKnown := h.machine.specFor(i)
	if !isKnown || !h.mayReceiveTraffic(i) {
		return false
	}

	// A label can route to a port that the definition does not declare.
	if labels := spec.SpecLabels(); labels[core.LabelKillDelay] != "" || discovery.HasRoutingLabel(labels) {
		return true
	}

	// A VIP can lead to a port that has no host port.
	if h.state.AgentGatewayCounts().All > 0 && len(offers.DeclaredPorts(spec)) > 0 {
		return true
	}

	appliesToAllPorts := h.state.GatewayCount() > 0 || h.cfg.IsKillDelaySet || h.cfg.EndpointDelayMs > 0
	return appliesToAllPorts && len(core.HostPorts(spec)) > 0
}

// killDelay describes how long the kills of one version on one engine wait after the gateways have removed the instances.
type killDelay struct {
	duration time.Duration
	// isAnnounced is set if the tasks are shown as TASK_KILLING meanwhile.
	isAnnounced bool
	// isUnconfirmed is set if the delay protects a load balancer that does not report its progress.
	isUnconfirmed bool
	// isDefault is set if the tasks receive SIGTERM noticeably later, although no user has configured a delay.
	isDefault bool
}

// killDelayFor returns the kill delay of a spec, and whether a user has set it with the label or the flag.
func (c *Config) killDelayFor(spec core.RunSpec) (delay time.Duration, isSet bool) {
	if delay, hasLabel := core.ParseKillDelay(spec.SpecLabels()[core.LabelKillDelay]); hasLabel {
		return delay, true
	}
	return ms(c.KillDelayMs), c.IsKillDelaySet
}

// configuredDelayOf returns the kill delay that a user has set for an instance, or 0 if there is none.
func (h *killHolder) configuredDelayOf(i *core.Instance) time.Duration {
	spec, isKnown := h.machine.specFor(i)
	if !isKnown {
		return 0
	}

	if delay, isSet := h.cfg.killDelayFor(spec); isSet {
		return delay
	}
	return 0
}

// allowsDefaultDelay reports whether the kill of an instance may wait longer than its user has configured.
func (h *killHolder) allowsDefaultDelay(i *core.Instance) bool {
	if i.IsKillUrgent {
		return false
	}

	d, isHeld := h.state.HolderOf(i.Spec)
	if !isHeld {
		return h.shouldRun(i.Spec)
	}

	action, _ := d.CurrentActionOn(i.Spec)
	switch {
	case action.Kind == core.ActionStop:
		// A deleted app has nowhere to send its traffic, unless a protected release has deferred the removal. The earlier steps
		// may then have given its routes to a new app or to an existing one.
		return slices.ContainsFunc(d.Steps[:d.CurrentStep], func(s core.Step) bool { return !isRemoval(s) })
	case action.Kind == core.ActionScale && d.CurrentStep < len(d.Steps) && !d.IsNative:
		// A deployment with further steps cannot give way, and scripts expect scaling down to take no time.
		return false
	}
	return h.shouldRun(i.Spec)
}

// shouldRun reports whether a spec is neither deleted nor suspended.
func (h *killHolder) shouldRun(id core.PathID) bool {
	spec, exists := h.state.Spec(id)
	return exists && spec.InstanceCount() > 0
}

// killDelayOf returns the delay for an instance that may receive traffic.
func (h *killHolder) killDelayOf(i *core.Instance) killDelay {
	spec, isKnown := h.machine.specFor(i)
	if !isKnown {
		return killDelay{}
	}

	// A gateway does not replace the default, because another load balancer may serve the same routes.
	isRouted := discovery.HasRoutingLabel(spec.SpecLabels())
	allowsDefault := h.allowsDefaultDelay(i)
	wanted, isSet := h.cfg.killDelayFor(spec)
	applies := isSet || (isRouted && allowsDefault)

	var delay killDelay
	hasGateways := h.state.GatewayCount() > 0
	isOnMesos := h.machine.engineOf(i) == core.Mesos
	switch {
	case applies && wanted > 0 && !h.isDownUntilKill(i.ID):
		mayHaveOtherBalancer := isRouted || !hasGateways
		delay = killDelay{duration: wanted, isAnnounced: true, isUnconfirmed: mayHaveOtherBalancer && allowsDefault}
	case isOnMesos && (hasGateways || h.state.AgentGatewayCounts().All > 0):
		delay.duration = gatewayMargin
	}

	var preStop time.Duration
	serviceDelay := ms(h.cfg.EndpointDelayMs)
	isConfigured := isSet && wanted > 0
	switch {
	case !isOnMesos:
		// The pod's preStop hook sleeps too, so only the remainder is needed.
		preStop = core.PreStopDelay(spec, serviceDelay)
		delay.duration = max(delay.duration-preStop, 0)
	case h.mayHaveService(spec) && (isConfigured || allowsDefault):
		delay.duration = max(delay.duration, serviceDelay)
	}

	delay.isDefault = !isConfigured && delay.duration+preStop >= noticeableWait
	return delay
}

// hurryKillsFor ends the default delays that would hold up a change which is being applied, given its deployment.
func (h *killHolder) hurryKillsFor(ch core.Change, d *core.Deployment) {
	for _, id := range ch.KillRequested {
		h.hurryKill(id)
	}

	// Stadion's own clients wait for their results, so they need not cost a visitor a request.
	isPatient := ch.IsNative || ch.By.IsAutomatic()
	for _, a := range d.AffectedSpecs() {
		mayWait := isPatient && h.shouldRun(a.Spec)
		if !mayWait {
			h.hurryDelayedKills(a.Spec)
		}
	}

	// A suspension during a release has no action of its own.
	for _, s := range ch.Put {
		if s.InstanceCount() == 0 {
			h.hurryDelayedKills(s.SpecID())
		}
	}
}

// hurryDelayedKills ends the default delays of a spec's instances.
func (h *killHolder) hurryDelayedKills(id core.PathID) {
	if h.state.Counts(id).Terminating == 0 {
		return
	}

	for _, i := range slices.Collect(h.state.InstancesOf(id)) {
		if h.machine.killQueueOf(i).delayed[i.ID] {
			h.hurryKill(i.ID)
		}
	}
}

// hurryKill records that a client is waiting for the kill of an instance, and ends its default delay if that has begun.
func (h *killHolder) hurryKill(id core.InstanceID) {
	i, exists := h.state.Instance(id)
	if !exists || i.Condition != core.Running || i.IsKillUrgent {
		return
	}

	urgent := i.Clone()
	urgent.IsKillUrgent = true
	h.machine.putInstance(urgent)

	isInDefaultDelay := h.timers.isSet(timerKillDelay, string(id)) && h.configuredDelayOf(i) == 0
	if isInDefaultDelay || h.timers.isSet(timerKillAnnouncement, string(id)) {
		h.restartKillDelay(id)
	}
}

// markPostponed records that an instance whose kill is still waiting terminates later than its user has configured.
func (h *killHolder) markPostponed(id core.InstanceID) {
	i, exists := h.state.Instance(id)
	if !exists || i.IsKillPostponed || !h.machine.killQueueOf(i).delayed[id] {
		return
	}

	postponed := i.Clone()
	postponed.IsKillPostponed = true
	h.machine.putInstance(postponed)
}

// startKillDelays starts the delays of the kills that no longer wait for a gateway. It runs after all decisions of a batch,
// because only then is it known whether an app stops all of its instances at once.
func (h *killHolder) startKillDelays() {
	type version struct {
		spec     core.PathID
		at       core.Timestamp
		engine   core.Engine
		isUrgent bool
	}

	// Computing a delay parses labels and may visit all instances of the spec.
	delays := make(map[version]killDelay)
	for _, kill := range h.released {
		i, exists := h.state.Instance(kill.instance)
		if !exists || !isCurrentTask(i, kill.task) {
			continue
		}
		if i.Condition != core.Running || !h.mayReceiveTraffic(i) {
			h.onKillDelayTimer(i.ID)
			continue
		}

		key := version{i.Spec, i.Version, h.machine.engineOf(i), i.IsKillUrgent}
		if _, isKnown := delays[key]; !isKnown {
			delays[key] = h.killDelayOf(i)
		}
		h.startKillDelay(i, delays[key])
	}
	h.released = nil
}

func (h *killHolder) startKillDelay(i *core.Instance, delay killDelay) {
	if delay.isAnnounced {
		h.announceKill(i)
	}
	if delay.isDefault {
		h.markPostponed(i.ID)
	}

	// A load balancer that is still reconnecting routes to the instances of earlier terms. Traefik reads the tasks only
	// after an event, so the announcement is repeated later, and the delay starts then.
	reconnectedAt := h.termStartedAt.Add(reconnectTime)
	mayBeMissed := delay.isUnconfirmed && i.ActiveSince < h.termStartedAt && h.now < reconnectedAt

	switch {
	case mayBeMissed:
		h.timers.set(timerKillAnnouncement, string(i.ID), reconnectedAt)
	case delay.duration > 0:
		h.timers.set(timerKillDelay, string(i.ID), h.now.Add(delay.duration))
	default:
		h.onKillDelayTimer(i.ID)
	}
}

// reconnectWaitOf returns for how much longer the kills of a spec may wait for load balancers to find this leader.
func (h *killHolder) reconnectWaitOf(id core.PathID) time.Duration {
	remaining := h.termStartedAt.Add(reconnectTime).Sub(h.now)
	if remaining <= 0 {
		return 0
	}

	// One instance represents the others, because computing a delay may visit all of them.
	for i := range h.state.InstancesOf(id) {
		if i.Condition != core.Running || i.ActiveSince >= h.termStartedAt || i.IsKillUrgent {
			continue
		}
		if h.killDelayOf(i).isUnconfirmed {
			return remaining
		}
		break
	}
	return 0
}

// announceKill shows the running tasks of an instance as TASK_KILLING, in the API and in events.
func (h *killHolder) announceKill(i *core.Instance) {
	if !i.IsKillAnnounced {
		i = i.Clone()
		i.IsKillAnnounced = true
		h.machine.putInstance(i)
	}

	for k := range i.Tasks {
		if i.Tasks[k].Condition == core.Running {
			h.machine.publishStatus(i, k, offers.StatusUpdate{State: core.TaskKilling})
		}
	}
}

// restartKillDelay computes and announces the delay of a waiting kill again at the end of the batch.
func (h *killHolder) restartKillDelay(id core.InstanceID) {
	h.cancelKillDelay(id)

	if i, exists := h.state.Instance(id); exists && h.machine.killQueueOf(i).delayed[id] {
		h.released = append(h.released, heldKill{instance: id, task: i.Tasks[0].ID})
	}
}

// mayHaveService reports whether a Kubernetes Service may list the instances of a version. The Service is built from
// that version or from a later one.
func (h *killHolder) mayHaveService(spec core.RunSpec) bool {
	current, ok := h.state.Spec(spec.SpecID())
	return ok && (core.WantsService(current) || core.WantsService(spec))
}

// forgetInstance discards the data about an instance that has been expunged.
func (h *killHolder) forgetInstance(id core.InstanceID) {
	delete(h.announcedAt, id)
	h.cancelKillDelay(id)
	h.timers.cancel(timerKillPostponed, string(id))
}

// cancelKillDelay cancels the timers of a delay that has begun, without sending the kill.
func (h *killHolder) cancelKillDelay(id core.InstanceID) {
	h.timers.cancel(timerKillDelay, string(id))
	h.timers.cancel(timerKillAnnouncement, string(id))
}

// onKillDelayTimer queues the kill of an instance whose delay has expired, once its running requests have finished.
func (h *killHolder) onKillDelayTimer(id core.InstanceID) {
	if h.isAwaitingRequests(id) {
		h.timers.set(timerKillDelay, string(id), h.now+requestDrainPollMs)
		return
	}
	delete(h.announcedAt, id)
	h.timers.cancel(timerKillPostponed, string(id))

	i, ok := h.state.Instance(id)
	if !ok {
		return
	}
	if kills := h.machine.killQueueOf(i); kills.delayed[id] {
		delete(kills.delayed, id)
		kills.add(i)
	}
}
