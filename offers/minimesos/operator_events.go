package minimesos

import (
	"net/http"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	operator "github.com/mesos/mesos-go/api/v1/lib/master"
)

// subscriber is a client of the operator event stream.
type subscriber struct{ stream *stream }

// serveSubscriber handles the operator API's SUBSCRIBE call, following Mesos (recording 34).
func (c *Cluster) serveSubscriber(w http.ResponseWriter, r *http.Request, asJSON bool) {
	c.mu.Lock()
	m := c.master
	if m == nil {
		c.mu.Unlock()
		panic(http.ErrAbortHandler)
	}

	sub := &subscriber{stream: newStream("", asJSON)}
	m.subscribers[sub] = true
	interval := c.cfg.HeartbeatInterval.Seconds()
	sub.stream.push(&operator.Event{Type: operator.Event_SUBSCRIBED, Subscribed: &operator.Event_Subscribed{
		GetState: m.viewState(), HeartbeatIntervalSeconds: &interval}})
	heartbeat := &operator.Event{Type: operator.Event_HEARTBEAT}
	sub.stream.push(heartbeat)
	c.mu.Unlock()

	if asJSON {
		w.Header().Set("Content-Type", typeJSON)
	} else {
		w.Header().Set("Content-Type", typeProtobuf)
	}
	w.WriteHeader(http.StatusOK)
	clean := sub.stream.run(w, r.Context().Done(), c.cfg.HeartbeatInterval, heartbeat)

	c.mu.Lock()
	delete(m.subscribers, sub)
	c.mu.Unlock()
	if !clean {
		panic(http.ErrAbortHandler)
	}
}

// notify sends an event to all subscribers. The event is built only if there are subscribers.
func (m *master) notify(build func() *operator.Event) {
	if len(m.subscribers) == 0 {
		return
	}
	ev := build()
	for x := range m.subscribers {
		x.stream.push(ev)
	}
}

// notifyTaskAdded sends TASK_ADDED to the subscribers for a task that is being launched.
func (m *master) notifyTaskAdded(t *task) {
	m.notify(func() *operator.Event {
		return &operator.Event{Type: operator.Event_TASK_ADDED, TaskAdded: &operator.Event_TaskAdded{Task: t.message()}}
	})
}

// notifyTaskUpdated sends TASK_UPDATED with the task's latest status to the subscribers.
func (m *master) notifyTaskUpdated(t *task) {
	m.notify(func() *operator.Event {
		return &operator.Event{Type: operator.Event_TASK_UPDATED, TaskUpdated: &operator.Event_TaskUpdated{
			FrameworkID: mesos.FrameworkID{Value: t.fw.id},
			Status:      *t.lastStatus,
			State:       t.state.Enum(),
		}}
	})
}

func (m *master) notifyFramework(fw *framework, kind operator.Event_Type) {
	m.notify(func() *operator.Event {
		ev := &operator.Event{Type: kind}
		switch kind {
		case operator.Event_FRAMEWORK_ADDED:
			ev.FrameworkAdded = &operator.Event_FrameworkAdded{Framework: m.frameworkMessage(fw)}
		case operator.Event_FRAMEWORK_UPDATED:
			ev.FrameworkUpdated = &operator.Event_FrameworkUpdated{Framework: m.frameworkMessage(fw)}
		default:
			ev.FrameworkRemoved = &operator.Event_FrameworkRemoved{FrameworkInfo: *fw.info}
		}
		return ev
	})
}

func (m *master) notifyAgentAdded(a *agent) {
	m.notify(func() *operator.Event {
		return &operator.Event{Type: operator.Event_AGENT_ADDED,
			AgentAdded: &operator.Event_AgentAdded{Agent: m.agentMessage(a)}}
	})
}

func (m *master) notifyAgentRemoved(a *agent) {
	m.notify(func() *operator.Event {
		return &operator.Event{Type: operator.Event_AGENT_REMOVED,
			AgentRemoved: &operator.Event_AgentRemoved{AgentID: mesos.AgentID{Value: a.id}}}
	})
}
