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

// announceStop publishes instance_stopping_event if a running instance has begun to terminate. It also postpones the
// kill, first until the registered gateways have removed the instance, and then for the kill delay. The old argument is
// the instance's previous row.
func (m *Machine) announceStop(old, i *core.Instance) {
	wasOrIsRunning := old.Condition == core.Running || i.Condition == core.Running
	beginsToTerminate := !old.IsTerminating() && i.IsTerminating()
	if !wasOrIsRunning || !beginsToTerminate || i.Spec.IsRun() {
		return
	}

	m.publishStop(i)

	// No delay is needed if the task is already terminating, or has only just started running and has received no
	// traffic.
	if old.Condition != i.Condition {
		return
	}

	if m.hasAwaitedGateway() && m.mayReceiveTraffic(i) {
		m.holdKill(i)
		return
	}
	if delay := m.killDelayOf(i); delay > 0 {
		m.killQueueOf(i).delayed[i.ID] = true
		m.timers.set(timerKillDelay, string(i.ID), m.now.Add(delay))
	}
}

// announceInheritedStop repeats the announcement of a kill that the previous leader did not complete, because the
// gateways may have missed it. Without a registered gateway, a new leader kills the instance immediately.
func (m *Machine) announceInheritedStop(i *core.Instance) {
	hasPendingKill := i.Condition == core.Running && i.IsTerminating() && !i.Spec.IsRun()
	if hasPendingKill && m.hasAwaitedGateway() && m.mayReceiveTraffic(i) {
		m.publishStop(i)
		m.holdKill(i)
	}
}

func (m *Machine) publishStop(i *core.Instance) {
	body := core.InstanceStopping{AppID: i.Spec, InstanceID: i.ID, TaskIDs: make([]core.TaskID, len(i.Tasks))}
	for n := range i.Tasks {
		body.TaskIDs[n] = i.Tasks[n].ID
	}

	m.publish(core.EventInstanceStopping, i.Spec, body)
	m.gateways.lastStop = core.EventPosition{Batch: m.batch.Seq, Index: uint32(len(m.batch.Events))}
}

// mayReceiveTraffic reports whether a running instance has ports and is available.
func (m *Machine) mayReceiveTraffic(i *core.Instance) bool {
	if m.availabilityOf(i) != core.Available || i.KillReason == core.KilledUnhealthy {
		return false
	}
	spec, ok := m.specFor(i)
	return ok && len(core.HostPorts(spec)) > 0
}

// killDelayOf returns the time between the removal of a running instance from the load balancers and its kill. The delay
// is 0 if neither a gateway nor a Kubernetes Service sends traffic to the instance. It is also 0 for an instance that
// runs on Kubernetes, because the pod's preStop hook provides the delay there.
func (m *Machine) killDelayOf(i *core.Instance) (delay time.Duration) {
	if m.connectionOf(i).engine != core.Mesos || !m.mayReceiveTraffic(i) {
		return 0
	}

	spec, _ := m.specFor(i)
	if m.hasStoppingSubscribers || m.now < m.termStartedAt+assumeSubscribersMs {
		var isSet bool
		delay, isSet = core.ParseKillDelay(spec.SpecLabels()[core.LabelKillDelay])
		if !isSet {
			delay = ms(m.cfg.KillDelayMs)
		}
	}

	if m.cfg.EndpointDelayMs > 0 && m.mayHaveService(spec) {
		delay = max(delay, ms(m.cfg.EndpointDelayMs))
	}
	return delay
}

// mayHaveService reports whether a Kubernetes Service may list the instances of a version. The Service is built from
// that version or from a later one.
func (m *Machine) mayHaveService(spec core.RunSpec) bool {
	current, ok := m.state.Spec(spec.SpecID())
	if !ok {
		return false
	}
	return current.SpecLabels()[core.LabelService] != core.ServiceNone || spec.SpecLabels()[core.LabelService] != core.ServiceNone
}

// onKillDelayTimer queues the kill of an instance whose delay has expired, once its running requests have finished.
func (m *Machine) onKillDelayTimer(id core.InstanceID) {
	if m.isAwaitingRequests(id) {
		m.timers.set(timerKillDelay, string(id), m.now+requestDrainPollMs)
		return
	}
	delete(m.gateways.drainUntil, id)

	i, ok := m.state.Instance(id)
	if !ok {
		return
	}
	if kills := &m.connectionOf(i).kills; kills.delayed[id] {
		delete(kills.delayed, id)
		kills.add(i)
	}
}
