package agentfeed

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/coder/websocket"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/core/state"
	"stadion/leader/machine"
)

const (
	// writeTimeout limits how long an agent that does not read keeps messages in memory.
	writeTimeout = 30 * time.Second
	// The pauses after a report limit the work that one agent can cause. A change of its names is written to etcd.
	pausePerReport     = 10 * time.Millisecond
	pausePerReportByte = 4 * time.Microsecond
	pausePerChange     = 200 * time.Millisecond
)

var (
	emptyMessage   = Update{}.encode(nil)
	awaitedMessage = Update{IsAwaited: true}.encode(nil)

	errBehind = errors.New("the agent has fallen behind the backlog")
)

// Loop is the part of the scheduler loop that a Hub uses.
type Loop interface {
	Submit(ctx context.Context, cmd machine.Command) (any, error)
	// Snapshot may keep returning the final state of a term that has ended. If it returns nil, the feed closes.
	Snapshot() *state.Snapshot
	// AwaitChange waits until the current term has a snapshot other than seen. It returns false if ctx is done first.
	AwaitChange(ctx context.Context, seen *state.Snapshot) bool
}

// Config holds the dependencies of a Hub. All are required.
type Config struct {
	Loop    Loop
	Cluster func(*state.Snapshot) Cluster
	// Releasing returns a new list of the apps whose responses the scheduler needs.
	Releasing func(*state.Snapshot) []core.PathID
	// CheckLeadership returns an error if another server may have become the leader.
	CheckLeadership func() error
}

// Hub is the leader's end of the feed. While no agent is connected, it has no goroutine and no copy of the apps. It is safe
// for concurrent use.
type Hub struct {
	config    Config
	maxAgents int
	reports   reportQueue

	mu        sync.Mutex
	sessions  map[string]*session // by ID
	broadcast *broadcast          // nil without sessions
}

// session is the connection of one agent.
type session struct {
	Subscription
	isUser    bool
	broadcast *broadcast
	socket    *websocket.Conn
	close     context.CancelFunc
}

// NewHub returns a Hub without agents.
func NewHub(config Config) *Hub {
	return &Hub{
		config:    config,
		maxAgents: state.MaxAgentGateways,
		reports:   reportQueue{loop: config.Loop},
		sessions:  map[string]*session{},
	}
}

// Serve serves an authorized WebSocket request until the connection ends. The caller must cancel the request at the end of the term.
// The connection replaces an earlier one with the same ID. isUser is set unless the credentials are those of an agent.
// Serve returns an error only if it has not responded.
func (h *Hub) Serve(w http.ResponseWriter, r *http.Request, subscription Subscription, isUser bool) error {
	if err := h.config.CheckLeadership(); err != nil {
		return err
	}

	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	s := &session{Subscription: subscription, isUser: isUser, close: cancel}
	s.Known = new(parseDigests(r.Header))
	if err := h.add(s); err != nil {
		return err
	}
	defer h.remove(s)
	defer context.AfterFunc(s.broadcast.ctx, cancel)()

	// auth.Guard has checked the origin.
	socket, err := websocket.Accept(w, r, &websocket.AcceptOptions{InsecureSkipVerify: true})
	if err != nil {
		return nil // Accept has responded.
	}
	defer socket.CloseNow()
	socket.SetReadLimit(maxReportBytes)
	s.socket = socket

	go func() {
		defer cancel()
		_ = s.sendUpdates(ctx) // The agent logs the loss of its connection.
	}()
	s.receiveReports(ctx, &h.reports)
	return nil
}

// DisconnectUsers closes the connections that depend on the permissions of a user.
func (h *Hub) DisconnectUsers() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range h.sessions {
		if s.isUser {
			s.close()
		}
	}
}

func (h *Hub) add(s *session) error {
	h.mu.Lock()
	defer h.mu.Unlock()

	snap := h.config.Loop.Snapshot()
	previous := h.sessions[s.ID]
	switch {
	case snap == nil:
		return core.Errorf(core.Unavailable, "The leader has changed.")
	case previous != nil && s.isUser && !previous.isUser:
		return core.Errorf(core.Conflict, "The agent %s is already connected. Choose another --hostname.", s.ID)
	case previous != nil:
		previous.close()
	case len(h.sessions) >= h.maxAgents:
		return core.Errorf(core.Unavailable, "The limit of %d connected agents has been reached.", h.maxAgents)
	}

	// A broadcast sleeps until its next heartbeat, so it may not have noticed that its term has ended.
	if h.broadcast != nil && h.broadcast.term != snap.Term {
		h.broadcast.stop()
	}
	if h.broadcast == nil || h.broadcast.ctx.Err() != nil {
		h.broadcast = startBroadcast(h, snap.Term)
	}
	s.broadcast = h.broadcast
	h.sessions[s.ID] = s
	return nil
}

func (h *Hub) remove(s *session) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.sessions[s.ID] != s {
		return
	}

	delete(h.sessions, s.ID)
	if len(h.sessions) == 0 {
		h.broadcast.stop()
		h.broadcast = nil
	}
}

func (h *Hub) count() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.sessions)
}

// sendUpdates sends a full update and then all later ones, until the connection fails.
func (s *session) sendUpdates(ctx context.Context) error {
	var sent int
	var requested core.EventPosition
	for {
		e := s.broadcast.await(ctx, sent)
		if e == nil {
			return ctx.Err()
		}
		awaited := e.awaited[s.ID]

		messages, number, err := s.messagesAfter(sent, e)
		if err != nil {
			return err
		}
		if err := s.write(ctx, messages...); err != nil {
			return err
		}
		sent = number

		if requested.IsBefore(awaited) {
			requested = awaited
			if err := s.write(ctx, awaitedMessage); err != nil {
				return err
			}
		}
	}
}

// messagesAfter returns the messages that take the agent from the edition with the number sent at least to e, and the number
// of the edition that they reach.
func (s *session) messagesAfter(sent int, e *edition) (messages [][]byte, number int, _ error) {
	if s.OnlyReports {
		return [][]byte{emptyMessage}, e.number, nil
	}
	if sent == 0 {
		full, number := s.broadcast.fullUpdate(e, *s.Known)
		return [][]byte{full}, number, nil
	}

	messages, isComplete := e.since(sent)
	if !isComplete {
		return nil, 0, errBehind
	}
	return messages, e.number, nil
}

func (s *session) write(ctx context.Context, messages ...[]byte) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()

	for _, message := range messages {
		if err := s.socket.Write(ctx, websocket.MessageBinary, message); err != nil {
			return err
		}
	}
	return nil
}

// receiveReports queues the agent's reports until the connection fails, falls silent or delivers an invalid report.
func (s *session) receiveReports(ctx context.Context, queue *reportQueue) {
	silence := time.AfterFunc(core.GatewayTimeout, s.close)
	defer silence.Stop()

	var last machine.AgentReport
	for {
		_, message, err := s.socket.Read(ctx)
		if err != nil {
			return
		}
		silence.Reset(core.GatewayTimeout)

		report, err := parseReport(message, s.Subscription, s.broadcast.term)
		if err != nil {
			_ = s.socket.Close(websocket.StatusPolicyViolation, err.Error())
			return
		}

		hasNewNames := !report.Names.Equal(last.Names)
		hasCaughtUp := last.Applied == nil && report.Applied != nil
		_, isAwaited := s.broadcast.latest.Load().awaited[s.ID]
		queue.add(s.broadcast.term, report, len(message), hasNewNames || hasCaughtUp || isAwaited)
		last = machine.AgentReport{Names: report.Names, Applied: report.Applied}

		pause := pausePerReport + time.Duration(len(message))*pausePerReportByte
		if hasNewNames {
			pause += pausePerChange
		}
		ctxtime.Sleep(ctx, pause)
	}
}
