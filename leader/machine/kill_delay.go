package machine

import (
	"time"

	"stadion/core"
)

// assumeSubscribersMs is the time at the start of a term during which kills are delayed even if no event stream
// subscribes to instance_stopping_event. The gateways may still be reconnecting during this time.
const assumeSubscribersMs = 30_000

// StoppingSubscribers is the input that tells the machine whether any event stream subscribes to
// instance_stopping_event.
type StoppingSubscribers struct{ ArePresent bool }

func (StoppingSubscribers) event() {}

// machineForHeldKills lists the methods of Machine that the killHolder uses.
type machineForHeldKills interface {
	// specFor returns the definition that an instance runs.
	specFor(i *core.Instance) (core.RunSpec, bool)
	// engineOf returns the engine that an instance runs on.
	engineOf(i *core.Instance) core.Engine
	// killQueueOf returns the queue from which the kill of an instance is sent.
	killQueueOf(i *core.Instance) *killQueue
}

// killHolder postpones the kill of an instance until the instance no longer receives traffic. A kill waits until the
// gateways have applied its announcement (gateways.go), then for the kill delay, and finally for running requests.
type killHolder struct {
	*shared
	machine machineForHeldKills

	hasStoppingSubscribers bool // the last value of StoppingSubscribers

	applied  map[string]core.EventPosition // how far each gateway has followed this term, by gateway ID
	lastStop core.EventPosition            // the last instance_stopping_event of this term
	held     []heldKill                    // the kills that wait for gateways, ordered by position
	kept     []heldKill                    // earlier kills that no gateway has seen; see observed.KeptForGateways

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

	if h.state.GatewayCount() > 0 && h.mayReceiveTraffic(i) {
		h.holdKill(i)
		return
	}
	if delay := h.killDelayOf(i); delay > 0 {
		h.machine.killQueueOf(i).delayed[i.ID] = true
		h.timers.set(timerKillDelay, string(i.ID), h.now.Add(delay))
	}
}

// announceInheritedStop repeats the announcement of a kill that the previous leader did not complete, because the
// gateways may have missed it. Without a registered gateway, a new leader kills the instance immediately.
func (h *killHolder) announceInheritedStop(i *core.Instance) {
	hasPendingKill := i.Condition == core.Running && i.IsTerminating() && !i.Spec.IsRun()
	if hasPendingKill && h.state.GatewayCount() > 0 && h.mayReceiveTraffic(i) {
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

// mayReceiveTraffic reports whether a running instance has ports and is available.
func (h *killHolder) mayReceiveTraffic(i *core.Instance) bool {
	if h.availabilityOf(i) != core.Available || i.KillReason == core.KilledUnhealthy {
		return false
	}
	spec, ok := h.machine.specFor(i)
	return ok && len(core.HostPorts(spec)) > 0
}

// killDelayOf returns the time between the removal of a running instance from the load balancers and its kill. The delay
// is 0 if neither a gateway nor a Kubernetes Service sends traffic to the instance. It is also 0 for an instance that
// runs on Kubernetes, because the pod's preStop hook provides the delay there.
func (h *killHolder) killDelayOf(i *core.Instance) (delay time.Duration) {
	if h.machine.engineOf(i) != core.Mesos || !h.mayReceiveTraffic(i) {
		return 0
	}

	spec, _ := h.machine.specFor(i)
	if h.hasStoppingSubscribers || h.now < h.termStartedAt+assumeSubscribersMs {
		var isSet bool
		delay, isSet = core.ParseKillDelay(spec.SpecLabels()[core.LabelKillDelay])
		if !isSet {
			delay = ms(h.cfg.KillDelayMs)
		}
	}

	if h.cfg.EndpointDelayMs > 0 && h.mayHaveService(spec) {
		delay = max(delay, ms(h.cfg.EndpointDelayMs))
	}
	return delay
}

// mayHaveService reports whether a Kubernetes Service may list the instances of a version. The Service is built from
// that version or from a later one.
func (h *killHolder) mayHaveService(spec core.RunSpec) bool {
	current, ok := h.state.Spec(spec.SpecID())
	if !ok {
		return false
	}
	return current.SpecLabels()[core.LabelService] != core.ServiceNone || spec.SpecLabels()[core.LabelService] != core.ServiceNone
}

// forgetInstance discards the data about an instance that has been expunged.
func (h *killHolder) forgetInstance(id core.InstanceID) { delete(h.announcedAt, id) }

// onKillDelayTimer queues the kill of an instance whose delay has expired, once its running requests have finished.
func (h *killHolder) onKillDelayTimer(id core.InstanceID) {
	if h.isAwaitingRequests(id) {
		h.timers.set(timerKillDelay, string(id), h.now+requestDrainPollMs)
		return
	}
	delete(h.announcedAt, id)

	i, ok := h.state.Instance(id)
	if !ok {
		return
	}
	if kills := h.machine.killQueueOf(i); kills.delayed[id] {
		delete(kills.delayed, id)
		kills.add(i)
	}
}
