package mesos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/offers"
	"stadion/offers/remoteclock"
)

// Driver keeps a framework subscribed to the master. A stopped Driver cannot be started again, so create a new one each
// time the server becomes the leader.
type Driver struct {
	cfg    Config
	sink   func(offers.Event)
	client *client
	clock  *remoteclock.Clock // the master's clock; only used to warn about skew
	ctx    context.Context
	cancel context.CancelCauseFunc
	done   chan struct{} // closed when all goroutines have exited

	sinkMu sync.Mutex // serializes the calls of sink

	monitors map[string]*agentMonitor // keyed by agent ID; used only by Usage
	surveyor surveyor                 // used only by Survey
	// protectedAgents holds the time at which each agent last required credentials, by ID. Only CheckAccess uses it.
	protectedAgents map[string]time.Time

	mu           sync.Mutex
	subscription subscription // the framework ID and the roles that the scheduler wants
	roles        roleNegotiation
	session      *session // nil while not subscribed
	started      bool
	noReconnect  bool           // do not subscribe again after the current stream
	queuedEvents []offers.Event // statuses of dropped or rejected launches, and rejections of roles
	wake         chan struct{}  // signals that queuedEvents is not empty

	subscribesToChangeRoles bool // the last stream was ended because the master does not accept UPDATE_FRAMEWORK
}

// New returns a driver that delivers events to sink. The sink may block, which applies backpressure to the event
// stream.
func New(cfg Config, sink func(offers.Event)) *Driver {
	cfg.setDefaults()
	d := &Driver{
		cfg:    cfg,
		sink:   sink,
		client: newClient(&cfg),
		clock:  remoteclock.New(cfg.Log),
		done:   make(chan struct{}),
		wake:   make(chan struct{}, 1),
	}
	d.ctx, d.cancel = context.WithCancelCause(context.Background())
	return d
}

// Start subscribes in the background with the stored framework ID. If the ID is empty, the master assigns one. The
// roles must be the server's own, because the driver cannot subscribe unless the master permits them. Other roles are
// added with offers.UpdateFramework. The driver runs until Stop or Close is called, or until it emits offers.FatalError.
func (d *Driver) Start(frameworkID string, roles, suppressed []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.started || d.ctx.Err() != nil {
		return
	}

	d.started = true
	d.subscription = subscription{id: frameworkID, roles: slices.Clone(roles), suppressed: slices.Clone(suppressed)}
	d.roles = roleNegotiation{own: d.subscription.roles, accepted: d.subscription.roles}

	var running sync.WaitGroup
	running.Go(d.run)
	running.Go(d.deliverQueuedEvents)
	go func() {
		running.Wait()
		d.client.close()
		close(d.done)
	}()
}

// StopReconnecting prevents the driver from subscribing again after the current stream ends. The sink receives a
// FatalError instead. A server calls this method when it may have lost its leadership, because subscribing again would
// take the framework away from the new leader. If there is no current stream, the call has no effect and returns false.
func (d *Driver) StopReconnecting() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.noReconnect = d.noReconnect || d.session != nil
	return d.noReconnect
}

// forgetFrameworkID clears the framework ID, so that the master assigns a new ID on the next SUBSCRIBE.
func (d *Driver) forgetFrameworkID() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.subscription.id = ""
}

// isReconnectDisabled reports whether StopReconnecting has taken effect.
func (d *Driver) isReconnectDisabled() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.noReconnect
}

// Send queues calls in order and never blocks. Calls that cannot be sent on the current stream are dropped, and the
// sink receives TASK_DROPPED for the tasks of a dropped launch.
func (d *Driver) Send(calls []offers.Call) {
	d.mu.Lock()
	for _, c := range calls {
		d.rememberRoles(c)
	}
	s := d.session
	d.mu.Unlock()

	if s == nil {
		d.dropCalls(calls, "the framework is not subscribed")
		return
	}
	if unsent := s.enqueue(calls); len(unsent) > 0 {
		d.dropCalls(unsent, "the connection to the master was lost")
	}
}

// rememberRoles records how a call changes the subscribed and suppressed roles, so that the next SUBSCRIBE uses the
// current roles. The caller must hold d.mu.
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

// dropCalls reports TASK_DROPPED for the tasks in calls that will not be sent.
func (d *Driver) dropCalls(calls []offers.Call, reason string) {
	for _, c := range calls {
		if a, ok := c.(offers.Accept); ok {
			d.queueEvents(failedLaunchStatuses(&a, core.TaskDropped, "MASTER_DISCONNECTED", "Launch was not sent: "+reason,
				d.now()))
		}
	}
}

// queueEvents queues events for the deliverQueuedEvents goroutine, which delivers them to the sink. Calling the sink directly
// could deadlock, because the sink may be waiting for the caller's goroutine.
func (d *Driver) queueEvents(events []offers.Event) {
	if len(events) == 0 {
		return
	}
	if d.ctx.Err() != nil {
		return // the driver is closed
	}

	d.mu.Lock()
	d.queuedEvents = append(d.queuedEvents, events...)
	d.mu.Unlock()

	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// deliverQueuedEvents delivers the queued events to the sink until the driver stops.
func (d *Driver) deliverQueuedEvents() {
	for {
		select {
		case <-d.ctx.Done():
			return
		case <-d.wake:
		}

		d.mu.Lock()
		events := d.queuedEvents
		d.queuedEvents = nil
		d.mu.Unlock()

		for _, e := range events {
			d.emit(e)
		}
	}
}

// emit delivers an event to the sink, unless the driver has been closed.
func (d *Driver) emit(e offers.Event) {
	d.sinkMu.Lock()
	defer d.sinkMu.Unlock()
	if d.ctx.Err() == nil {
		d.sink(e)
	}
}

func (d *Driver) now() core.Timestamp { return core.NewTimestamp(time.Now()) }

// Stop waits up to Config.StopTimeout for the queued calls to be sent, and then closes the driver. If failover is true,
// the framework stays registered until its failover timeout expires. Otherwise, Stop sends TEARDOWN, which removes the
// framework and kills all its tasks.
func (d *Driver) Stop(failover bool) {
	d.mu.Lock()
	s := d.session
	d.mu.Unlock()

	if s == nil && !failover {
		d.cfg.Log.Warn("cannot send TEARDOWN while disconnected from Mesos; the framework stays registered")
	}
	if s != nil {
		ctx, cancel := context.WithTimeout(d.ctx, d.cfg.StopTimeout)
		if err := s.flush(ctx, !failover); err != nil {
			d.cfg.Log.Warn("failed to send all queued calls to Mesos before stopping", zap.Error(err))
		}
		cancel()
	}

	d.Close()
}

// Close stops the driver immediately and leaves the framework registered. It waits for the driver's goroutines to exit.
// The wait is limited to Config.StopTimeout, because a goroutine may be blocked in the sink.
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
		d.cfg.Log.Warn("timed out waiting for the Mesos driver to stop")
	}
}

// fatalError is an error that stops the driver.
type fatalError struct{ event offers.FatalError }

func (e *fatalError) Error() string { return e.event.Message }

// schedulerError returns a fatalError with Marathon's exit code for errors of the scheduler.
func schedulerError(message string) *fatalError {
	return &fatalError{offers.FatalError{Message: message, ExitCode: exitSchedulerError}}
}

// run subscribes to the master and resubscribes with backoff until the driver stops.
func (d *Driver) run() {
	if err := d.cfg.Validate(); err != nil {
		d.emit(offers.FatalError{Message: err.Error(), ExitCode: exitSchedulerError})
		return
	}

	var det detector
	defer func() {
		if det != nil {
			det.close()
		}
	}()

	backoff := d.cfg.BackoffMin
	for d.ctx.Err() == nil {
		start := time.Now()
		err := d.connect(&det)

		fatal, isFatal := errors.AsType[*fatalError](err)
		if !isFatal && d.isReconnectDisabled() && d.ctx.Err() == nil {
			fatal = schedulerError(fmt.Sprintf("lost the connection to Mesos: %v", err))
		}
		if fatal != nil {
			d.cfg.Log.Error("Mesos driver stopped after a fatal error", zap.String("reason", fatal.event.Message))
			d.emit(fatal.event)
			return
		}
		if d.ctx.Err() != nil {
			return
		}

		// The backoff is for a master that fails in quick succession, and must not slow down the negotiation of roles.
		if time.Since(start) >= d.cfg.BackoffMax || showsAvailableMaster(err) {
			backoff = d.cfg.BackoffMin
		}

		delay := jitter(backoff)
		d.cfg.Log.Warn("not subscribed to Mesos; retrying", zap.Error(err), zap.Duration("delay", delay))
		ctxtime.Sleep(d.ctx, delay)
		backoff = min(2*backoff, d.cfg.BackoffMax)
	}
}

// showsAvailableMaster reports whether a stream has ended for a reason that only a working master can give.
func showsAvailableMaster(err error) bool {
	reasons := []error{ErrUpdateRejected, errRolesRejected, errDisplaced, ErrStaleStream}
	return slices.ContainsFunc(reasons, func(reason error) bool { return errors.Is(err, reason) })
}

// jitter returns a random duration between wait/2 and wait, so that frameworks do not all reconnect at once after a
// master failover.
func jitter(wait time.Duration) time.Duration {
	return wait/2 + rand.N(wait/2+1)
}

// connect finds the leading master and reads one stream until the stream ends. If a list of masters is configured, it
// tries each master at most once.
func (d *Driver) connect(det *detector) error {
	if *det == nil {
		f, err := newDetector(&d.cfg)
		if err != nil {
			return err
		}
		*det = f
	}

	for {
		base, changed, err := (*det).leader(d.ctx)
		if err != nil {
			return err
		}
		err = d.runFencedStream(base, changed)
		hasNext := (*det).markFailed(base)
		if hasNext && d.ctx.Err() == nil && shouldTryNextMaster(err) {
			continue
		}

		if strings.HasPrefix(d.cfg.Master, "file://") {
			(*det).close()
			*det = nil // read the file again on the next attempt
		}
		return err
	}
}

// shouldTryNextMaster reports whether to try another master immediately. That is the case if err shows that the current
// master is unreachable, is not ready or does not serve the scheduler API.
func shouldTryNextMaster(err error) bool {
	var respErr *responseError
	var urlErr *url.Error
	if errors.As(err, &respErr) {
		return errors.Is(err, ErrNoLeader) || errors.Is(err, ErrNotFound)
	}
	return errors.As(err, &urlErr)
}

// runStream subscribes at base and reads the stream until it ends. It always returns a non-nil error.
func (d *Driver) runStream(base string, changed <-chan struct{}) error {
	ctx, cancel := context.WithCancelCause(d.ctx)
	defer cancel(nil)

	sub := d.nextSubscription()
	body, err := d.cfg.encodeSubscribe(sub)
	if err != nil {
		return schedulerError(fmt.Sprintf("encode SUBSCRIBE: %v", err))
	}

	resp, target, err := d.client.subscribe(ctx, base, body)
	if err != nil {
		respErr, isResponse := errors.AsType[*responseError](err)
		mayConcernRoles := isResponse && (respErr.kind == nil || respErr.status == http.StatusForbidden)
		if mayConcernRoles {
			return cmp.Or(d.handleRejectedSubscribe(sub.roles, respErr.body), err)
		}
		return err
	}
	defer closeBody(resp)

	d.clock.ObserveResponse(resp)
	s := newSession(ctx, cancel, d, target, resp.Header.Get(streamIDHeader), sub)
	err = s.read(resp.Body, changed)
	s.end(err)
	return err
}
