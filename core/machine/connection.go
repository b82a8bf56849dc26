package machine

import (
	"cmp"
	"slices"

	"stadion/core"
	"stadion/offers"
)

// connection is the machine's side of one engine. What it holds is of that engine alone, so that losing one touches
// neither offers nor kills nor tasks of the others.
type connection struct {
	engine    core.Engine
	connected bool
	since     core.Timestamp // of the last registration
	match     offers.Config  // with the framework id and the home region that the engine told
	subscription
	reconciling reconciliation
	kills       killQueue
	doubt       masterDoubt
	losses      lossTracker
	checks      checkTracker
}

// connection is that to an engine. Without one, as when the state names an engine that the server was not given, it is
// made and stays lost.
func (m *Machine) connection(e core.Engine) *connection {
	for _, c := range m.connections {
		if c.engine == e {
			return c
		}
	}
	c := &connection{engine: e, match: m.cfg.Offers}
	c.kills.init()
	c.doubt.init()
	c.losses.lost, c.checks.failingSince = make(map[core.TaskID]loss), make(map[probeKey]core.Timestamp)
	m.connections = append(m.connections, c)
	return c
}

// connectionOf is the connection through which an instance runs; one that was never placed belongs to the first.
func (m *Machine) connectionOf(i *core.Instance) *connection {
	if i.Agent == nil {
		return m.connections[0]
	}
	return m.connection(i.Agent.Engine)
}

// call adds something to tell the engine.
func (m *Machine) call(c *connection, call offers.Call) { m.b.Call(c.engine, call) }

// fromEngine dispatches what an engine told us.
func (m *Machine) fromEngine(ev EngineEvent) {
	c := m.connection(ev.Engine)
	switch e := ev.Event.(type) {
	case offers.Subscribed:
		m.subscribed(c, e)
	case offers.Disconnected:
		m.disconnected(c, e)
	case offers.Received:
		m.receive(c, e.Offers)
	case offers.Rescinded:
		m.queue.Rescind(c.engine, e.OfferID)
	case offers.StatusUpdate:
		m.statusUpdate(c, e)
		m.resolveLoss(c, e)
	case offers.InverseOffers:
		m.call(c, offers.DeclineInverse(e))
	case offers.Message:
		m.publish("framework_message_event", "",
			core.FrameworkMessage{ExecutorID: e.ExecutorID, SlaveID: e.AgentID, Message: signed(e.Data)})
	case offers.RoleRefused:
		m.refuseRoles(c, e.Roles, e.Message)
		m.log(true, "", "the master refuses roles %v: %s", e.Roles, e.Message)
	case offers.Failure, offers.FatalError:
		// Task updates tell what an ended agent or executor means; a fatal error ends the process at the edge.
	}
}

// subscribed begins a connection: what the engine knows of us is told anew, and every task is asked for.
func (m *Machine) subscribed(c *connection, e offers.Subscribed) {
	c.connected, c.announced, c.since = true, false, m.now
	m.queue.RescindAll(c.engine)
	known := m.st.Connection(c.engine).FrameworkID
	m.st.SetConnection(c.engine, true, e.MasterURL, e.HomeRegion)
	c.match.HomeRegion, c.match.FrameworkID = e.HomeRegion, e.FrameworkID
	c.match.Principal = cmp.Or(e.Principal, m.cfg.Offers.Principal)
	m.distrust(c, known != "" && known != e.FrameworkID)
	if known != e.FrameworkID {
		m.st.SetFrameworkID(c.engine, e.FrameworkID)
		m.publish("scheduler_registered_event", "",
			core.SchedulerRegistered{FrameworkID: e.FrameworkID, Master: e.MasterURL})
	} else {
		m.publish("scheduler_reregistered_event", "", core.SchedulerRegistered{Master: e.MasterURL})
	}
	c.registered()
	m.beginAdoption(c, e.Running)
	m.reconcileAll(c)
	m.resendKills(c)
}

// disconnected ends a connection: its offers are void, nothing is accepted or killed there until the next one (D-25).
func (m *Machine) disconnected(c *connection, e offers.Disconnected) {
	if c.connected {
		m.publish("scheduler_disconnected_event", "", nil)
	}
	c.connected = false
	m.queue.RescindAll(c.engine)
	last := m.st.Connection(c.engine)
	m.st.SetConnection(c.engine, false, last.MasterURL, last.HomeRegion)
	m.log(true, "", "the connection to %s is lost: %s", c.engine, e.Reason)
}

// isOwnReservation: reservations of the framework that we were before the engine removed it are still ours, as far as
// we know their instances (F22).
func (m *Machine) isOwnReservation(framework, reservation string) bool {
	if slices.ContainsFunc(m.connections, func(c *connection) bool { return c.match.FrameworkID == framework }) {
		return true
	}
	id, _ := core.InstanceOfReservation(reservation)
	i, ok := m.st.Instance(id)
	return ok && i.Reservation != nil && i.Reservation.Framework == framework
}
