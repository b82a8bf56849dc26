package takeover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/core/state"
	"stadion/leader/store"
)

// ClientCheck sends a request and opens the event stream through each Marathon of a finished takeover, as a client would.
type ClientCheck struct {
	Source Source // holds the credentials and the CAs; its URL may be empty
	// OnWait is called once for each Marathon that is not running yet.
	OnWait func(address string)

	settleTimeout, restartTimeout, attemptTimeout time.Duration // zero selects the defaults
}

const (
	// defaultSettleTimeout is the time in which a running Marathon must have noticed the fence.
	defaultSettleTimeout = 10 * time.Second
	// defaultRestartTimeout covers the minute after which the unit of Marathon's package restarts the former leader.
	defaultRestartTimeout = 2 * time.Minute
	defaultAttemptTimeout = 20 * time.Second // longer than the timeouts of Marathon's proxy
	clientRetryInterval   = 500 * time.Millisecond
)

// ClientResult is the result of the check for one Marathon.
type ClientResult struct {
	Address string
	Err     error // nil if clients are served
	// IsCutOff is true if Err proves that clients fail. Otherwise, Err only says why the Marathon could not be checked.
	IsCutOff bool
}

// Run returns one result for each Marathon. It stops waiting for the others as soon as one cuts its clients off.
func (c ClientCheck) Run(ctx context.Context, s *store.Store) ([]ClientResult, error) {
	r, err := readRecord(ctx, s)
	if err != nil || r == nil || r.Fence == nil {
		return nil, err
	}
	return c.checkAll(ctx, r.Fence.members()), nil
}

func (c ClientCheck) checkAll(ctx context.Context, members Members) []ClientResult {
	waiting, stopWaiting := context.WithCancel(ctx)
	defer stopWaiting()

	results := make([]ClientResult, len(members.Addresses))
	var checks sync.WaitGroup
	for n, address := range members.Addresses {
		checks.Go(func() {
			results[n] = c.await(ctx, waiting, members.Scheme, address)
			if results[n].IsCutOff {
				stopWaiting()
			}
		})
	}
	checks.Wait()
	return results
}

// await repeats the check of one Marathon until it passes, its time is over, or waiting is canceled.
func (c ClientCheck) await(ctx, waiting context.Context, scheme, address string) ClientResult {
	start, lastDown := time.Now(), time.Now()
	announce := sync.OnceFunc(func() { c.OnWait(address) })
	for {
		result := c.check(ctx, scheme, address)
		if errors.Is(result.Err, errNotRunning) {
			announce()
			lastDown = time.Now()
		}

		isOver := time.Since(lastDown) > cmp.Or(c.settleTimeout, defaultSettleTimeout) ||
			errors.Is(result.Err, errNotRunning) && time.Since(start) > cmp.Or(c.restartTimeout, defaultRestartTimeout)
		if result.Err == nil || isOver || !ctxtime.Sleep(waiting, clientRetryInterval) {
			return result
		}
	}
}

var errNotRunning = errors.New("the Marathon there is not running")

// check makes one attempt.
func (c ClientCheck) check(ctx context.Context, scheme, address string) ClientResult {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.attemptTimeout, defaultAttemptTimeout))
	defer cancel()

	unchecked := func(err error) ClientResult { return ClientResult{Address: address, Err: err} }
	cutOff := func(err error) ClientResult { return ClientResult{Address: address, Err: err, IsCutOff: true} }

	marathon, err := c.Source.newClient(scheme + "://" + address)
	if err != nil {
		return unchecked(err)
	}

	response, err := marathon.Send(ctx, http.MethodGet, "/v2/leader", nil)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, syscall.ECONNRESET):
		return unchecked(errNotRunning)
	case err != nil: // Clients on other machines may still reach this Marathon.
		return unchecked(err)
	case response.Status == http.StatusServiceUnavailable: // A standby that cannot reach the leader responds with 500 or 502.
		return unchecked(errors.New("it responds with status 503, so it is starting or overloaded"))
	case isDenied(response.Err()) && !c.Source.hasPassword():
		return unchecked(errors.New("it requires a password, and this command has none"))
	case response.Status != http.StatusOK:
		return cutOff(fmt.Errorf("GET /v2/leader fails with status %d", response.Status))
	}

	var hasResponded atomic.Bool
	trace := &httptrace.ClientTrace{GotFirstResponseByte: func() { hasResponded.Store(true) }}

	// A Marathon that proxies the stream sends the headers only with the first event. Each stream receives its own attachment at once.
	stream, err := marathon.OpenStream(httptrace.WithClientTrace(ctx, trace), url.Values{"event_type": {"event_stream_attached"}}, nil)
	if err == nil {
		stream.Close()
		return ClientResult{Address: address}
	}

	// An interruption proves nothing. Neither does a proxy that buffers the events, or a server that rejects the form of the request.
	mayBeBuffered := ctx.Err() != nil && !hasResponded.Load()
	if errors.Is(ctx.Err(), context.Canceled) || mayBeBuffered || hasKind(err, core.BadRequest) || hasKind(err, core.NotFound) {
		return unchecked(fmt.Errorf("it forwards requests, but the event stream was not opened: %w", err))
	}
	return cutOff(fmt.Errorf("the event stream cannot be opened: %w", err))
}

// hasPassword reports whether the source has a password. The servers do not accept a DC/OS token in its place.
func (s Source) hasPassword() bool {
	u, err := url.Parse(s.URL)
	return err == nil && u.User != nil
}

// consulLabel is the label with which marathon-consul selects apps.
const consulLabel = "consul"

// listClientNotes returns the value of Rehearsal.ClientNotes. Marathon does not list its clients, so only labels reveal them.
func listClientNotes(view *state.View) []string {
	notes := []string{`Whether Marathon's machines can reach the servers is unknown until they run. "stadion takeover start" checks that.`}
	for spec := range view.SpecsBelow(core.Root) {
		if _, isSelected := spec.SpecLabels()[consulLabel]; isSelected {
			return append(notes, "Apps have the label of marathon-consul, which works only on the leader's machine. Put the servers on "+
				`the machines that run it, and read "Clients of Marathon's address" in the manual.`)
		}
	}
	return notes
}
