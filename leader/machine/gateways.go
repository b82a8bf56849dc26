package machine

import (
	"slices"
	"time"

	"stadion/core"
	"stadion/core/state"
)

const (
	// gatewayRetention is how long a gateway stays registered without reporting.
	gatewayRetention = 24 * time.Hour
	// holdStartMs is the time after which the loop is woken to start the timeout of a held kill.
	holdStartMs = 100
	// requestDrainTimeout limits the time from the announcement of a kill until it stops waiting for running requests.
	requestDrainTimeout = 30 * time.Second
	// requestDrainPollMs is the interval at which such a kill checks the reports of the gateways.
	requestDrainPollMs = 100
)

// ReportGateway registers a gateway or records its progress. It has no result. It fails with a Conflict error if
// state.MaxGateways other gateways are registered.
type ReportGateway struct {
	ID, Version, User string
	// Applied is the last event that the gateway's routes reflect. It is nil if the routes are from an earlier term.
	Applied *core.EventPosition
	// Draining lists the instances that have left the gateway's routes and are still serving its requests.
	Draining []core.InstanceID
}

// RemoveGateway deregisters a gateway, so that no kill waits for it. It has no result.
type RemoveGateway struct{ ID string }

func (ReportGateway) command() {}
func (RemoveGateway) command() {}

// gatewayProgress holds the kills that wait for gateways, and how far each gateway has followed this term.
type gatewayProgress struct {
	applied  map[string]core.EventPosition // by gateway ID
	lastStop core.EventPosition            // the last instance_stopping_event of this term
	held     []heldKill                    // ordered by position

	draining   map[string][]core.InstanceID       // by gateway ID; each list is sorted
	drainUntil map[core.InstanceID]core.Timestamp // when each postponed kill stops waiting for running requests
}

// heldKill is a kill that waits until the gateways have applied its instance_stopping_event.
type heldKill struct {
	instance core.InstanceID
	task     core.TaskID // identifies the launch, because a relaunched instance keeps its ID
	position core.EventPosition
	deadline core.Timestamp // 0 until the event has been published
}

func (m *Machine) reportGateway(c ReportGateway) error {
	old, isKnown := m.state.Gateway(c.ID)
	if !isKnown && m.state.GatewayCount() >= state.MaxGateways {
		return core.Errorf(core.Conflict, "The limit of %d gateways has been reached. Remove the gateways that no longer "+
			"exist with DELETE /v2/gateways/ID.", state.MaxGateways)
	}

	if c.Applied != nil {
		m.gateways.applied[c.ID] = *c.Applied
	}
	m.gateways.draining[c.ID] = slices.Sorted(slices.Values(c.Draining))

	g := core.Gateway{ID: c.ID, Version: c.Version, User: c.User, SeenAt: m.now}
	if !isKnown {
		m.log(false, "", "gateway %s has registered", c.ID)
		m.state.PutGateway(&g)
		return nil
	}

	hasCaughtUp := c.Applied != nil && !c.Applied.IsBefore(m.gateways.lastStop)
	g.IsLate = old.IsLate && !hasCaughtUp
	if old.IsLate && hasCaughtUp {
		m.log(false, "", "gateway %s has caught up", c.ID)
	}

	// Most reports change nothing but the time, so the row is rewritten only once per refresh interval.
	if m.now.Sub(old.SeenAt) < core.GatewayRefreshInterval {
		g.SeenAt = old.SeenAt
	}
	if g != *old {
		m.state.PutGateway(&g)
	}
	return nil
}

func (m *Machine) removeGateway(id string) {
	m.state.RemoveGateway(id)
	delete(m.gateways.applied, id)
	delete(m.gateways.draining, id)
}

// removeSilentGateways deregisters the gateways that have not reported for gatewayRetention. After a long downtime of
// the servers, it first gives the gateways time to reconnect.
func (m *Machine) removeSilentGateways() {
	if m.now.Sub(m.termStartedAt) < core.GatewayRefreshInterval {
		return
	}

	for _, g := range slices.Collect(m.state.Gateways()) {
		if m.now.Sub(g.SeenAt) > gatewayRetention {
			m.log(true, "", "removing gateway %s, which has not reported for a day", g.ID)
			m.removeGateway(g.ID)
		}
	}
}

// slowestGateway returns the progress of the slowest gateway that kills wait for, or false if there is no such gateway.
func (m *Machine) slowestGateway() (slowest core.EventPosition, exists bool) {
	for g := range m.state.Gateways() {
		if g.IsLate {
			continue
		}
		if applied := m.gateways.applied[g.ID]; !exists || applied.IsBefore(slowest) {
			slowest = applied
			exists = true
		}
	}
	return slowest, exists
}

// hasAwaitedGateway reports whether kills wait for at least one gateway.
func (m *Machine) hasAwaitedGateway() bool {
	for g := range m.state.Gateways() {
		if !g.IsLate {
			return true
		}
	}
	return false
}

// holdKill postpones the kill of an instance until the gateways have applied the last instance_stopping_event.
func (m *Machine) holdKill(i *core.Instance) {
	m.killQueueOf(i).delayed[i.ID] = true
	m.timers.cancel(timerKillDelay, string(i.ID))
	m.gateways.drainUntil[i.ID] = m.now.Add(requestDrainTimeout)
	m.gateways.held = append(m.gateways.held, heldKill{instance: i.ID, task: i.Tasks[0].ID, position: m.gateways.lastStop})
}

// settleHeldKills releases the kills that all gateways have seen, and those that have waited for core.GatewayTimeout.
func (m *Machine) settleHeldKills() {
	g := &m.gateways
	if len(g.held) == 0 {
		return
	}

	m.startHoldTimeouts()
	slowest, isAwaited := m.slowestGateway()
	for len(g.held) > 0 {
		next := g.held[0]
		if isAwaited && slowest.IsBefore(next.position) {
			if next.deadline == 0 || m.now < next.deadline {
				break
			}
			m.markLateGateways(next.position)
			slowest, isAwaited = m.slowestGateway()
		}
		g.held = g.held[1:]
		m.releaseKill(next)
	}

	if len(g.held) == 0 {
		g.held = nil
		m.timers.cancel(timerHeldKills, "")
	}
}

// scheduleHeldKills wakes the loop when the next timeout of a held kill must start or expires.
func (m *Machine) scheduleHeldKills() {
	held := m.gateways.held
	if len(held) == 0 {
		return
	}

	if newest := held[len(held)-1]; newest.deadline == 0 {
		m.timers.setIfEarlier(timerHeldKills, "", m.now+holdStartMs)
		return
	}
	m.timers.set(timerHeldKills, "", held[0].deadline)
}

// startHoldTimeouts starts the timeouts of the kills that earlier batches have announced. The timeout does not start
// with the announcement itself, because the gateways cannot see an event while its batch waits for a slow etcd.
func (m *Machine) startHoldTimeouts() {
	for n := len(m.gateways.held) - 1; n >= 0 && m.gateways.held[n].deadline == 0; n-- {
		kill := &m.gateways.held[n]
		if kill.position.Batch < m.batch.Seq {
			kill.deadline = m.now.Add(core.GatewayTimeout)
		}
	}
}

// markLateGateways stops waiting for the gateways that have not reached a position. A dead gateway therefore delays
// only one kill, and not every step of every deployment.
func (m *Machine) markLateGateways(position core.EventPosition) {
	for _, g := range slices.Collect(m.state.Gateways()) {
		if g.IsLate || !m.gateways.applied[g.ID].IsBefore(position) {
			continue
		}

		late := *g
		late.IsLate = true
		m.state.PutGateway(&late)
		m.log(true, "", "gateway %s has not caught up within %s; killing tasks without waiting for it", g.ID, core.GatewayTimeout)
	}
}

// releaseKill starts the kill delay of a held kill, so that the requests that were routed last can finish.
func (m *Machine) releaseKill(kill heldKill) {
	i, exists := m.state.Instance(kill.instance)
	if !exists || !isCurrentTask(i, kill.task) {
		return
	}

	delay := m.killDelayOf(i)
	if delay == 0 {
		m.onKillDelayTimer(i.ID)
		return
	}
	m.timers.set(timerKillDelay, string(i.ID), m.now.Add(delay))
}

// isAwaitingRequests reports whether the kill of an instance must wait, because a gateway has requests in flight to it.
func (m *Machine) isAwaitingRequests(id core.InstanceID) bool {
	if m.now >= m.gateways.drainUntil[id] {
		return false
	}

	for g := range m.state.Gateways() {
		_, isDraining := slices.BinarySearch(m.gateways.draining[g.ID], id)
		if isDraining && !g.IsLate {
			return true
		}
	}
	return false
}
