package kubernetes

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"k8s.io/client-go/transport"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/core/redact"
	"stadion/offers"
	"stadion/offers/fence"
	"stadion/offers/inspect"
	"stadion/offers/kubernetes/translate"
	"stadion/offers/remoteclock"
)

const (
	exitSchedulerError = 106 // Marathon's exit code for a scheduler error
	tickInterval       = time.Second
	// maxInputs is the number of cluster changes that can be queued for the driver. When the queue is full, the
	// informers block.
	maxInputs = 1000
)

// Driver runs a framework on a Kubernetes cluster. Create one for each term of leadership, because Start and Stop work
// only once.
type Driver struct {
	cfg    Config
	sink   func(offers.Event)
	api    *clientset
	server string // URL of the API server
	ctx    context.Context
	cancel context.CancelFunc
	done   chan struct{} // closed when all goroutines have exited

	lease      *leaseKeeper
	rejections rejectionLog

	inputs     chan func() // cluster changes and API responses, executed by run
	preflights preflightQueue

	online atomic.Bool // the driver is registered and the API server responds

	knownServices atomic.Pointer[map[core.PathID]inspect.Service] // nil until the Services have been listed

	mu      sync.Mutex
	started bool
	calls   []offers.Call // calls that the run goroutine has not handled yet
	wake    chan struct{} // signals that the calls field is not empty

	// Only the run goroutine uses these fields.
	writer       *writer
	objects      *appObjects
	relisters    []*relister
	lastResponse time.Time // time of the API server's last response
	synced       bool      // the initial lists are complete
	fatalErr     error     // fatal error that stops the framework
	cluster
}

// New returns a driver that delivers events to sink. The sink may block, which applies backpressure to the informers.
func New(cfg Config, sink func(offers.Event)) *Driver {
	d := &Driver{
		cfg:        cfg,
		sink:       sink,
		done:       make(chan struct{}),
		inputs:     make(chan func(), maxInputs),
		preflights: newPreflightQueue(),
		wake:       make(chan struct{}, 1),
	}
	d.lease = &leaseKeeper{d: d, lost: make(chan struct{})}
	d.ctx, d.cancel = context.WithCancel(cfg.WithLogger(context.Background()))
	return d
}

// Start connects in the background with the stored framework ID. If frameworkID is empty, it generates a new ID. The
// driver runs until Stop or Close is called, or until it emits offers.FatalError.
func (d *Driver) Start(frameworkID string, roles, suppressed []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.started || d.ctx.Err() != nil {
		return
	}

	d.started = true
	d.cluster = newCluster(&d.cfg, d.emit, frameworkID, roles, suppressed)

	go func() {
		defer close(d.done)
		var wg sync.WaitGroup
		if err := d.run(&wg); err != nil && d.ctx.Err() == nil {
			d.cfg.Log.Error("Kubernetes driver stopped after a fatal error", zap.Error(err))
			fatal := offers.FatalError{Message: err.Error(), ExitCode: exitSchedulerError}
			if fence.IsFinal(err) {
				fatal.ExitCode = offers.ExitOccupied
			}
			d.emit(fatal)
		}

		d.cancel()
		wg.Wait()
	}()
}

// Send queues calls in order. It never blocks.
func (d *Driver) Send(calls []offers.Call) {
	d.mu.Lock()
	d.calls = append(d.calls, calls...)
	d.mu.Unlock()

	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// runQueuedCalls executes all queued calls.
func (d *Driver) runQueuedCalls() {
	d.mu.Lock()
	calls := d.calls
	d.calls = nil
	d.mu.Unlock()

	for _, c := range calls {
		d.handleCall(c)
	}
}

// emit delivers an event to the sink, unless the driver has been closed.
func (d *Driver) emit(e offers.Event) {
	if d.ctx.Err() == nil {
		d.sink(e)
	}
}

// Stop waits up to Config.StopTimeout for pending writes to finish, and then closes the driver. If failover is false
// and the driver is connected, it also deletes the framework's pods.
func (d *Driver) Stop(failover bool) {
	ctx, cancel := context.WithTimeout(d.ctx, d.cfg.StopTimeout)
	defer cancel()
	if err := d.flush(ctx, !failover); err != nil {
		d.cfg.Log.Warn("failed to finish pending Kubernetes writes before stopping", zap.Error(err))
	}
	d.Close()
}

func (d *Driver) flush(ctx context.Context, teardown bool) error {
	enqueued := make(chan error, 1)
	enqueueWrites := func() {
		if d.connected {
			d.runQueuedCalls()
			if teardown {
				for _, p := range d.pods {
					d.deletePod(p, nil)
				}
			}
		}
		enqueued <- nil
	}

	select {
	case d.inputs <- enqueueWrites:
	case <-ctx.Done():
		return ctx.Err()
	}

	select {
	case <-enqueued:
		return d.writer.flush(ctx)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close stops the driver immediately and waits for its goroutines to exit. Pods keep running.
func (d *Driver) Close() {
	d.cancel()

	d.mu.Lock()
	started := d.started
	d.mu.Unlock()
	if started {
		<-d.done
	}
}

// StopReconnecting is part of the server's Driver interface. Only a confirmed leader takes the Lease back, so there is no
// reconnection to stop, and the method only reports whether the driver is connected. If another server takes over, the
// driver notices when it next renews the Lease.
func (d *Driver) StopReconnecting() bool { return d.online.Load() }

// enqueue queues a function for execution by the run goroutine.
func (d *Driver) enqueue(step func()) {
	select {
	case d.inputs <- step:
	case <-d.ctx.Done():
	}
}

// run registers the framework and processes cluster changes until the driver stops. The goroutines that it starts exit
// when d.ctx is done.
func (d *Driver) run(wg *sync.WaitGroup) error {
	rest, err := d.cfg.restConfig()
	if err != nil {
		return err
	}
	d.server = redact.String(rest.Host) // The URL appears in events and in the log.

	timed := d.cfg
	timed.wrapTransport = transport.Wrappers(d.cfg.wrapTransport,
		func(next http.RoundTripper) http.RoundTripper { return clockTransport{next, d.clock} })
	d.api, err = timed.newClient(0)
	if err != nil {
		return err
	}

	if err := d.register(); err != nil {
		return err
	}

	d.writer = newWriter(d)
	d.objects = newAppObjects(d)
	d.cluster.writer = d.writer
	d.cluster.writeEvent = d.reportProblem

	wg.Go(d.writer.run)
	wg.Go(func() { d.lease.renewLoop(d.ctx) })
	wg.Go(func() { d.startInformers(wg) })
	for range createWorkers {
		wg.Go(d.runPreflights)
	}

	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	for d.fatalErr == nil {
		select {
		case step := <-d.inputs:
			step()
			d.drainInputs()
		case <-d.wake:
			d.runQueuedCalls()
		case <-tick.C:
			d.tick(time.Now())
			d.publishRejections(time.Now())
		case <-d.ctx.Done():
			return d.ctx.Err()
		}
		d.sendOffers(time.Now())
	}
	return d.fatalErr
}

// clockTransport records the API server's time from the Date header of every response.
type clockTransport struct {
	next  http.RoundTripper
	clock *remoteclock.Clock
}

// RoundTrip implements http.RoundTripper.
func (t clockTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(r)
	if err == nil {
		t.clock.ObserveResponse(response)
	}
	return response, err
}

// WrappedRoundTripper lets client-go reach the underlying transport.
func (t clockTransport) WrappedRoundTripper() http.RoundTripper { return t.next }

// register identifies the cluster and acquires the Lease. It retries while the errors are transient.
func (d *Driver) register() error {
	for {
		err := d.registerOnce()
		if err == nil || !isTransient(err) || d.ctx.Err() != nil {
			return err
		}

		d.cfg.Log.Warn("failed to connect to Kubernetes; retrying", zap.Error(err))
		ctxtime.Sleep(d.ctx, tickInterval)
	}
}

// registerOnce makes one attempt to identify the cluster and acquire the Lease.
func (d *Driver) registerOnce() error {
	if err := d.identifyCluster(d.ctx); err != nil {
		return err
	}
	return d.lease.acquire(d.ctx)
}

// drainInputs executes the queued inputs, so that one round of offers covers many changes.
func (d *Driver) drainInputs() {
	for range maxInputs {
		select {
		case step := <-d.inputs:
			step()
		default:
			return
		}
	}
}

// handleCall executes one call from the state machine.
func (d *Driver) handleCall(c offers.Call) {
	now := time.Now()

	switch c := c.(type) {
	case offers.Accept:
		d.objects.secrets.add(d.cfg.Secrets, c, now)
		d.accept(now, c)
		d.objects.notifyLaunch()
	case offers.Decline:
		seconds := 5.0
		if c.RefuseSeconds != nil {
			seconds = *c.RefuseSeconds
		}
		d.decline(now, c.OfferIDs, seconds)
	case offers.Kill:
		d.kill(c)
	case offers.Reconcile:
		d.reconcile(c.Tasks)
	case offers.Revive:
		d.revive(c.Roles)
	case offers.Suppress:
		d.suppress(c.Roles)
	case offers.UpdateFramework:
		d.setRoles(c.Roles, c.Suppressed)
	case offers.Preflight:
		d.preflights.add(c.Spec)
	case offers.Acknowledge:
		d.writer.removeFinalizer(translate.PodName(c.TaskID))
	case offers.AcceptInverse, offers.DeclineInverse:
		// Kubernetes drains nodes without inverse offers.
	}
}

// onConnected marks the driver as connected and emits Subscribed.
func (d *Driver) onConnected() {
	d.lastResponse = time.Now()
	d.synced = true
	d.online.Store(true)
	d.cfg.Log.Info("connected to Kubernetes", zap.String("server", d.server), zap.String("framework", d.framework))
	d.markConnected(d.server)
}

// onLeaseRenewal handles the result of a Lease renewal, which serves as the heartbeat. The driver counts as
// disconnected once the API server has not responded for connectionTimeout. The next successful renewal reconnects it.
func (d *Driver) onLeaseRenewal(err error) {
	var replaced *replacedError
	switch {
	case errors.As(err, &replaced), fence.IsFinal(err):
		d.fatalErr = err
	case err == nil:
		d.lastResponse = time.Now()
		if d.synced && !d.connected {
			d.onConnected()
		}
	case d.connected && time.Since(d.lastResponse) >= connectionTimeout:
		d.online.Store(false)
		d.markDisconnected(err.Error())
	default:
		d.cfg.Log.Warn("failed to renew the Kubernetes Lease", zap.Error(err))
	}
}
