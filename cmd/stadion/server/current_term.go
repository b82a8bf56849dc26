package server

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"stadion/core"
	"stadion/core/loop"
	"stadion/core/machine"
	"stadion/core/state"
	"stadion/core/store"
	"stadion/leader"
	"stadion/marathonapi/metrics"
)

const (
	abdicationTimeout = 10 * time.Second       // to leave a request in the store
	abdicationDelay   = 500 * time.Millisecond // for the answer to get out (http-api.md 10.2)
	maxOutage         = 3                      // seconds that a change waits for a store that takes no writes
)

// currentTerm is what the API talks to: it takes commands and shows the state of the present term of this server, and
// tells who leads.
type currentTerm struct {
	identity string // host:port of this server
	election *leader.Election
	metrics  *metrics.Registry
	term     atomic.Pointer[term] // nil: this server does not lead
	last     atomic.Pointer[term] // the present one or the one that has ended
	submits  atomic.Int64         // under way
	outage   atomic.Pointer[outage]
}

func newCurrentTerm(identity string, e *leader.Election, m *metrics.Registry) *currentTerm {
	c := &currentTerm{identity: identity, election: e, metrics: m}
	c.outage.Store(newOutage())
	return c
}

// begin makes t the present term.
func (c *currentTerm) begin(t *term) {
	c.last.Store(t)
	c.term.Store(t)
}

// end takes no more commands.
func (c *currentTerm) end() { c.term.Store(nil) }

// Submit hands a command to the loop of the present term and waits until its result is durable.
func (c *currentTerm) Submit(ctx context.Context, cmd machine.Command) (any, error) {
	c.submits.Add(1)
	defer c.submits.Add(-1)
	t := c.term.Load()
	if t == nil {
		return nil, &core.Error{Kind: core.Unavailable, Message: "This server does not lead."}
	}
	if t.fresh.expired.Load() {
		return nil, &core.Error{Kind: core.Unavailable,
			Message: "etcd does not answer, and nothing can be changed before it does."}
	}
	return c.submit(ctx, t.loop, cmd)
}

// submit waits for the answer, but not through a whole outage of the store (R13): the change may still happen.
func (c *currentTerm) submit(ctx context.Context, l *loop.Loop, cmd machine.Command) (any, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	outage := c.outage.Load().Context
	defer context.AfterFunc(outage, func() { cancel(context.Cause(outage)) })()
	began := time.Now()
	result, err := l.Submit(ctx, cmd)
	if err == nil {
		c.metrics.Time("stadion.launch.request-to-committed.timer.seconds", time.Since(began))
	}
	if err != nil && outage.Err() != nil && errors.Is(err, context.Canceled) {
		return nil, &core.Error{Kind: core.Unavailable, Message: context.Cause(outage).Error()}
	}
	return result, err
}

// outage is a context that ends when the store has been unavailable for too long.
type outage struct {
	context.Context
	end context.CancelCauseFunc
}

func newOutage() *outage {
	ctx, end := context.WithCancelCause(context.Background())
	return &outage{ctx, end}
}

// releaseWaiting answers the changes that wait for the store with an error.
func (c *currentTerm) releaseWaiting(why error) {
	why = fmt.Errorf("the store does not take writes at present, and the change may still happen: %w", why)
	c.outage.Swap(newOutage()).end(why)
}

// drain waits until no change is under way, at most for limit.
func (c *currentTerm) drain(limit time.Duration) {
	for end := time.Now().Add(limit); c.submits.Load() > 0 && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
}

var emptySnapshot = state.New().Snapshot(0, 0, 0)

// Snapshot is the state of the present term. A read that came while this server led, and is served when it no longer
// does, gets the state in which the term ended: what it asked for was so when it asked (R11). An empty state would take
// everything out of load balancers. Later reads are passed on to the next leader; before the first term there are only
// those of a standby's own life and metrics.
func (c *currentTerm) Snapshot() *state.Snapshot {
	if t := c.last.Load(); t != nil {
		return t.loop.Snapshot()
	}
	return emptySnapshot
}

// Leader is host:port of the leader.
func (c *currentTerm) Leader() (string, bool) {
	if c.Leading() {
		return c.identity, true
	}
	return c.election.Current()
}

// Changed is closed when another server leads, or none does.
func (c *currentTerm) Changed() <-chan struct{} { return c.election.Changed() }

// Leading reports whether this server leads and is ready.
func (c *currentTerm) Leading() bool { return c.term.Load() != nil }

// Abdicate gives the leadership up in a moment. A backup and a restore are left to the next leader (behaviour.md 1.11);
// what can be seen now to fail there is refused.
func (c *currentTerm) Abdicate(ctx context.Context, backup, restore string) error {
	t := c.term.Load()
	if t == nil {
		return &core.Error{Kind: core.NotFound, Message: "There is no leader", Direct: true}
	}
	if backup != "" || restore != "" {
		if err := checkBackupRequest(backup, restore); err != nil {
			return core.NotValid("/", err.Error())
		}
		ctx, cancel := context.WithTimeout(ctx, abdicationTimeout)
		defer cancel()
		if err := t.store.PutRuntime(ctx, store.Runtime{Backup: backup, Restore: restore}); err != nil {
			return fmt.Errorf("leave backup and restore to the next leader: %w", err)
		}
	}
	time.AfterFunc(abdicationDelay, func() {
		select {
		case t.abdicate <- struct{}{}:
		default:
		}
	})
	return nil
}
