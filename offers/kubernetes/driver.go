package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"stadion/offers"
	"stadion/offers/remoteclock"
)

const (
	exitSchedulerError = 106 // behaviour.md 9.4
	tickInterval       = time.Second
	// maxInputs is how many changes of the cluster wait for the driver; behind them the watches wait.
	maxInputs = 1000
)

// Driver keeps a framework in a cluster. Make one for each term of leadership: Start and Stop work once.
type Driver struct {
	cfg    Config
	sink   func(offers.Event)
	api    kubernetes.Interface
	rest   *rest.Config
	ctx    context.Context
	cancel context.CancelFunc
	done   chan struct{} // closed when everything has ended

	inputs chan func() // changes of the cluster, answers of the API server: steps of run

	online atomic.Bool // registered, and the API server answers

	mu      sync.Mutex
	started bool
	calls   []offers.Call // not taken yet
	wake    chan struct{} // there is something in calls

	// of run alone
	writer  *writer
	objects *objects
	lists   []*relister
	heard   time.Time // when it last answered
	known   bool      // all that there was at the start
	failed  error     // why the framework cannot go on
	cluster
}

// New makes a driver that gives events to sink. sink may block: the watches are then read more slowly.
func New(cfg Config, sink func(offers.Event)) *Driver {
	d := &Driver{cfg: cfg, sink: sink, done: make(chan struct{}), inputs: make(chan func(), maxInputs),
		wake: make(chan struct{}, 1)}
	d.ctx, d.cancel = context.WithCancel(cfg.logged(context.Background()))
	return d
}

// Start connects in the background, with the stored framework id (empty: there is a new one), and goes on until Stop or
// Close, or until the framework cannot go on (offers.FatalError).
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
		var running sync.WaitGroup
		if err := d.run(&running); err != nil && d.ctx.Err() == nil {
			d.cfg.Log.Error("the framework cannot go on", zap.Error(err))
			d.emit(offers.FatalError{Message: err.Error(), ExitCode: exitSchedulerError})
		}
		d.cancel()
		running.Wait()
	}()
}

// Send queues calls in their order and never blocks.
func (d *Driver) Send(calls []offers.Call) {
	d.mu.Lock()
	d.calls = append(d.calls, calls...)
	d.mu.Unlock()
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// takeAll does what was sent.
func (d *Driver) takeAll() {
	d.mu.Lock()
	calls := d.calls
	d.calls = nil
	d.mu.Unlock()
	for _, c := range calls {
		d.call(c)
	}
}

// emit gives one event to the sink, unless the driver was closed.
func (d *Driver) emit(e offers.Event) {
	if d.ctx.Err() == nil {
		d.sink(e)
	}
}

// Stop ends the driver after writing what waits, for at most Config.StopTimeout. Without failover everything that the
// framework made goes, too.
func (d *Driver) Stop(failover bool) {
	ctx, cancel := context.WithTimeout(d.ctx, d.cfg.StopTimeout)
	defer cancel()
	if err := d.flush(ctx, !failover); err != nil {
		d.cfg.Log.Warn("not everything could be told to Kubernetes before stopping", zap.Error(err))
	}
	d.Close()
}

func (d *Driver) flush(ctx context.Context, teardown bool) error {
	taken := make(chan error, 1)
	select {
	case d.inputs <- func() {
		if !d.connected {
			taken <- nil
			return
		}
		d.takeAll()
		if teardown {
			for _, p := range d.pods {
				d.end(p, nil)
			}
		}
		taken <- nil
	}:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case <-taken:
		return d.writer.flush(ctx)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close ends the driver at once; pods run on. It waits for the end of all goroutines.
func (d *Driver) Close() {
	d.cancel()
	d.mu.Lock()
	started := d.started
	d.mu.Unlock()
	if started {
		<-d.done
	}
}

// StopReconnecting reports whether the cluster would tell that another server has taken over the framework: it does by
// the Lease, which is taken once for each driver.
func (d *Driver) StopReconnecting() bool { return d.online.Load() }

// do hands a step to run.
func (d *Driver) do(step func()) {
	select {
	case d.inputs <- step:
	case <-d.ctx.Done():
	}
}

// run registers the framework and follows the cluster until the driver ends. What runs beside it ends with d.ctx.
func (d *Driver) run(running *sync.WaitGroup) error {
	rest, err := d.cfg.connection()
	if err != nil {
		return err
	}
	rest.Wrap(func(next http.RoundTripper) http.RoundTripper { return clockTransport{next, d.clock} })
	if d.api, err = kubernetes.NewForConfig(rest); err != nil {
		return fmt.Errorf("client of Kubernetes: %w", err)
	}
	d.rest = rest
	lease := &registration{d: d}
	if err := d.register(lease); err != nil {
		return err
	}
	d.writer, d.objects = newWriter(d), newObjects(d)
	d.cluster.writer = d.writer
	running.Go(d.writer.run)
	running.Go(func() { lease.keep(d.ctx) })
	running.Go(func() { d.watch(running) })
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	for d.failed == nil {
		select {
		case step := <-d.inputs:
			step()
			d.drain()
		case <-d.wake:
			d.takeAll()
		case <-tick.C:
			d.tick(time.Now())
		case <-d.ctx.Done():
			return d.ctx.Err()
		}
		d.offer(time.Now())
	}
	return d.failed
}

// clockTransport reads the API server's clock from every response.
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

// register finds the cluster and takes the framework, as often as it takes until the API server answers.
func (d *Driver) register(lease *registration) error {
	for {
		err := d.identify(d.ctx)
		if err == nil {
			err = lease.take(d.ctx)
		}
		if err == nil || !passing(err) || d.ctx.Err() != nil {
			return err
		}
		d.cfg.Log.Warn("no connection to Kubernetes, trying again", zap.Error(err))
		select {
		case <-time.After(tickInterval):
		case <-d.ctx.Done():
		}
	}
}

// drain takes what waits, so that one offer tells of many changes.
func (d *Driver) drain() {
	for range maxInputs {
		select {
		case step := <-d.inputs:
			step()
		default:
			return
		}
	}
}

// call does what the machine asks for.
func (d *Driver) call(c offers.Call) {
	now := time.Now()
	switch c := c.(type) {
	case offers.Accept:
		d.accept(now, c)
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
	case offers.Acknowledge:
		d.writer.release(podName(c.TaskID))
	case offers.AcceptInverse, offers.DeclineInverse:
		// A drain asks nobody.
	}
}

// begin begins a connection.
func (d *Driver) begin() {
	d.heard, d.known = time.Now(), true
	d.online.Store(true)
	d.cfg.Log.Info("connected to Kubernetes", zap.String("server", d.rest.Host), zap.String("framework", d.framework))
	d.subscribed(d.rest.Host)
}

// renewed takes the outcome of a heartbeat: an API server that is silent for long ends the connection, its next answer
// begins another one (K-06).
func (d *Driver) renewed(err error) {
	var replaced *replacedError
	switch {
	case errors.As(err, &replaced):
		d.failed = err
	case err == nil:
		d.heard = time.Now()
		if d.known && !d.connected {
			d.begin()
		}
	case d.connected && time.Since(d.heard) >= silence:
		d.online.Store(false)
		d.disconnected(err.Error())
	default:
		d.cfg.Log.Warn("Kubernetes does not answer", zap.Error(err))
	}
}
