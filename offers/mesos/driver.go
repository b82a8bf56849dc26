package mesos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/remoteclock"
)

// Driver keeps a framework subscribed. Make one for each term of leadership: Start and Stop work once.
type Driver struct {
	cfg    Config
	sink   func(offers.Event)
	client *client
	clock  *remoteclock.Clock // of the master; only used to warn about skew
	ctx    context.Context
	cancel context.CancelCauseFunc
	done   chan struct{} // closed when everything has ended

	sinkMu sync.Mutex // one event at a time

	mu              sync.Mutex
	subscription    subscription
	accepted        []string // roles that the master took last
	session         *session // nil while not subscribed
	started         bool
	lastStream      bool           // the present stream is the last one
	droppedLaunches []offers.Event // statuses of tasks whose launch was dropped or refused
	wake            chan struct{}  // there is something in droppedLaunches
}

// New makes a driver that gives events to sink. sink may block: the stream is then read more slowly.
func New(cfg Config, sink func(offers.Event)) *Driver {
	cfg.setDefaults()
	d := &Driver{cfg: cfg, sink: sink, client: newClient(&cfg), done: make(chan struct{}), wake: make(chan struct{}, 1)}
	d.clock = remoteclock.New(cfg.Log)
	d.ctx, d.cancel = context.WithCancelCause(context.Background())
	return d
}

// Start subscribes in the background, with the stored framework id (empty: the master gives one), and goes on until
// Stop or Close, or until the framework cannot go on (offers.FatalError).
func (d *Driver) Start(frameworkID string, roles, suppressed []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.started || d.ctx.Err() != nil {
		return
	}
	d.started = true
	d.subscription = subscription{id: frameworkID, roles: slices.Clone(roles), suppressed: slices.Clone(suppressed)}
	var running sync.WaitGroup
	running.Go(d.run)
	running.Go(d.reportDropped)
	go func() {
		running.Wait()
		d.client.close()
		close(d.done)
	}()
}

// StopReconnecting makes the present stream the last one, for a server that may no longer lead: it must not take the
// framework back from its successor. When the stream ends the sink gets a FatalError. It returns false if there is no
// stream now.
func (d *Driver) StopReconnecting() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lastStream = d.lastStream || d.session != nil
	return d.lastStream
}

// forgetFrameworkID drops the id of the framework: the next SUBSCRIBE asks for a new one.
func (d *Driver) forgetFrameworkID() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.subscription.id = ""
}

// reconnectingStopped reports whether no other stream may follow.
func (d *Driver) reconnectingStopped() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.lastStream
}

// Send queues calls in their order and never blocks. Calls that cannot go out on the current stream are dropped;
// for the tasks of a dropped launch the sink gets TASK_DROPPED.
func (d *Driver) Send(calls []offers.Call) {
	d.mu.Lock()
	for _, c := range calls {
		d.rememberRoles(c)
	}
	s := d.session
	d.mu.Unlock()
	if s == nil {
		d.drop(calls, "the framework is not subscribed")
		return
	}
	if left := s.enqueue(calls); len(left) > 0 {
		d.drop(left, "the stream to the master has ended")
	}
}

// rememberRoles keeps the roles that a call sets for the next SUBSCRIBE. d.mu is held.
func (d *Driver) rememberRoles(c offers.Call) {
	switch c := c.(type) {
	case offers.UpdateFramework:
		d.subscription.roles = slices.Clone(c.Roles)
		d.subscription.suppressed = slices.Clone(c.Suppressed)
	case offers.Suppress:
		roles := c.Roles
		if len(roles) == 0 {
			roles = d.subscription.roles
		}
		d.subscription.suppressed = append(without(d.subscription.suppressed, roles), roles...)
	case offers.Revive:
		roles := c.Roles
		if len(roles) == 0 {
			roles = d.subscription.suppressed
		}
		d.subscription.suppressed = without(d.subscription.suppressed, roles)
	}
}

// drop reports the tasks that will not start because their calls are not sent.
func (d *Driver) drop(calls []offers.Call, why string) {
	for _, c := range calls {
		if a, ok := c.(offers.Accept); ok {
			d.queueReport(launchStatuses(&a, "TASK_DROPPED", "MASTER_DISCONNECTED", "Launch was not sent: "+why,
				d.now()))
		}
	}
}

// queueReport lets reportDropped give events to the sink: the caller may be the goroutine that the sink waits for.
func (d *Driver) queueReport(events []offers.Event) {
	if len(events) == 0 {
		return
	}
	if d.ctx.Err() != nil {
		return // nobody listens any more
	}
	d.mu.Lock()
	d.droppedLaunches = append(d.droppedLaunches, events...)
	d.mu.Unlock()
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// reportDropped gives the sink the statuses of launches that were dropped or refused, until the driver ends.
func (d *Driver) reportDropped() {
	for {
		select {
		case <-d.ctx.Done():
			return
		case <-d.wake:
		}
		d.mu.Lock()
		events := d.droppedLaunches
		d.droppedLaunches = nil
		d.mu.Unlock()
		for _, e := range events {
			d.emit(e)
		}
	}
}

// emit gives one event to the sink, unless the driver was closed.
func (d *Driver) emit(e offers.Event) {
	d.sinkMu.Lock()
	defer d.sinkMu.Unlock()
	if d.ctx.Err() == nil {
		d.sink(e)
	}
}

func (d *Driver) now() core.Timestamp { return core.At(time.Now()) }

// Stop ends the driver after sending what waits, for at most Config.StopTimeout. With failover the framework stays
// registered at the master, for its failover timeout; without, TEARDOWN ends it and all its tasks.
func (d *Driver) Stop(failover bool) {
	d.mu.Lock()
	s := d.session
	d.mu.Unlock()
	if s == nil && !failover {
		d.cfg.Log.Warn("the framework stays registered at Mesos: TEARDOWN needs a stream")
	}
	if s != nil {
		ctx, cancel := context.WithTimeout(d.ctx, d.cfg.StopTimeout)
		if err := s.flush(ctx, !failover); err != nil {
			d.cfg.Log.Warn("not all calls to Mesos could be sent before stopping", zap.Error(err))
		}
		cancel()
	}
	d.Close()
}

// Close ends the driver at once; the framework stays registered. It waits for the end of all goroutines, but no longer
// than Config.StopTimeout in case the sink does not return.
func (d *Driver) Close() {
	d.cancel(errClosed)
	d.mu.Lock()
	started := d.started
	d.mu.Unlock()
	if !started {
		return
	}
	select {
	case <-d.done:
	case <-time.After(d.cfg.StopTimeout):
		d.cfg.Log.Warn("the Mesos driver did not end in time")
	}
}

// fatalError ends the driver.
type fatalError struct{ event offers.FatalError }

func (e *fatalError) Error() string { return e.event.Message }

// run subscribes again and again.
func (d *Driver) run() {
	if err := d.cfg.Validate(); err != nil {
		d.emit(offers.FatalError{Message: err.Error(), ExitCode: exitSchedulerError})
		return
	}
	var finder detector
	defer func() {
		if finder != nil {
			finder.close()
		}
	}()
	wait := d.cfg.BackoffMin
	for d.ctx.Err() == nil {
		began := time.Now()
		err := d.connect(&finder)
		var fatal *fatalError
		if !errors.As(err, &fatal) && d.reconnectingStopped() && d.ctx.Err() == nil {
			fatal = &fatalError{offers.FatalError{Message: fmt.Sprintf("the stream from Mesos has ended: %v", err),
				ExitCode: exitSchedulerError}}
		}
		if fatal != nil {
			d.cfg.Log.Error("the framework cannot go on", zap.String("reason", fatal.event.Message))
			d.emit(fatal.event)
			return
		}
		if d.ctx.Err() != nil {
			return
		}
		if time.Since(began) >= d.cfg.BackoffMax {
			wait = d.cfg.BackoffMin // the stream was fine for long: this is a new failure
		}
		pause := jitter(wait)
		d.cfg.Log.Warn("no stream from Mesos, trying again", zap.Error(err), zap.Duration("in", pause))
		select {
		case <-d.ctx.Done():
		case <-time.After(pause):
		}
		wait = min(2*wait, d.cfg.BackoffMax)
	}
}

// jitter is between half of and the whole wait, so that frameworks do not come all at once after a master failover.
func jitter(wait time.Duration) time.Duration {
	return wait/2 + rand.N(wait/2+1)
}

// connect finds the leading master and reads one stream there to its end; of a list it tries each master once.
func (d *Driver) connect(finder *detector) error {
	if *finder == nil {
		f, err := newDetector(&d.cfg)
		if err != nil {
			return err
		}
		*finder = f
	}
	for {
		base, changed, err := (*finder).leader(d.ctx)
		if err != nil {
			return err
		}
		err = d.runStream(base, changed)
		if another := (*finder).failed(base); another && d.ctx.Err() == nil && tryNextMaster(err) {
			continue
		}
		if strings.HasPrefix(d.cfg.Master, "file://") {
			(*finder).close()
			*finder = nil // the file may say something else now
		}
		return err
	}
}

// tryNextMaster reports whether another master is worth trying at once: this one was not reached, or does not lead.
func tryNextMaster(err error) bool {
	var answer *answerError
	var network *url.Error
	if errors.As(err, &answer) {
		return errors.Is(err, ErrNoLeader) || errors.Is(err, ErrNotFound)
	}
	return errors.As(err, &network)
}

// runStream subscribes at base and reads the stream to its end. The error is never nil.
func (d *Driver) runStream(base string, changed <-chan struct{}) error {
	ctx, cancel := context.WithCancelCause(d.ctx)
	defer cancel(nil)
	d.mu.Lock()
	sub := d.subscription
	d.mu.Unlock()
	body, err := d.cfg.encodeSubscribe(sub)
	if err != nil {
		return &fatalError{offers.FatalError{Message: fmt.Sprintf("encode SUBSCRIBE: %v", err),
			ExitCode: exitSchedulerError}}
	}
	resp, to, err := d.client.subscribe(ctx, base, body)
	if err != nil {
		var answer *answerError
		if errors.As(err, &answer) && roleRefusal(answer.text) {
			d.refuseRoles(sub.roles, answer.text)
		}
		return err
	}
	defer closeBody(resp)
	d.clock.ObserveResponse(resp)
	s := newSession(d, ctx, cancel, to, resp.Header.Get(streamIDHeader), sub)
	err = s.read(resp.Body, changed)
	s.end(err)
	return err
}

// refuseRoles reports refused roles and removes them from the subscription. If no other role is left, they stay and are
// tried again (D-49).
func (d *Driver) refuseRoles(wanted []string, message string) {
	d.mu.Lock()
	refused := refusedRoles(wanted, d.accepted, message)
	if rest := without(d.subscription.roles, refused); len(rest) > 0 {
		d.subscription.roles = rest
		d.subscription.suppressed = without(d.subscription.suppressed, refused)
	}
	d.mu.Unlock()
	d.emit(offers.RoleRefused{Roles: refused, Message: message})
}
