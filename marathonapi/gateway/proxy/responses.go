package proxy

// This file counts requests by what their clients received. The leader judges releases by these counts.

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"stadion/core"
	"stadion/marathonapi/routing"
)

const (
	// warmUpTime is the time after a target has come up during which its responses count as cold. It is as long as possible, given
	// that a version that fails every request must lose its traffic within 5 seconds.
	warmUpTime = 2500 * time.Millisecond
	// quickRequestTime is a time for which any client can be expected to wait.
	quickRequestTime = 500 * time.Millisecond
	// longRequestTime is the duration beyond which a release does not wait for a request to succeed. It is half of the time that
	// the leader gives a new version to complete its first request.
	longRequestTime = 30 * time.Second
	// minMaintenanceTime distinguishes a maintenance page from an overloaded app, which asks its clients to retry within seconds.
	minMaintenanceTime = time.Minute
)

// outcome is what a finished request says about the app.
type outcome uint8

const (
	// outcomeUnknown means that the request says nothing about the app, as when the proxy redirects it or a client leaves a stream.
	outcomeUnknown outcome = iota
	// outcomeUnanswered means that the proxy has sent an error of its own, which does not count where versions are compared.
	outcomeUnanswered
	outcomeSucceeded
	// outcomeRejected is a success with a status from 400 to 499, or a redirect to the same URL. Either the client or the app
	// may be at fault.
	outcomeRejected
	outcomeFailed
	// outcomeAbandoned means that the client tired of waiting for the response. It counts as failed where versions are compared.
	// It is not an error in the statistics, because clients abandon long polls routinely.
	outcomeAbandoned
)

func (o outcome) isSuccess() bool { return o == outcomeSucceeded || o == outcomeRejected }

// failedIf returns the outcome of a TCP connection or UDP session.
func failedIf(hasFailed bool) outcome {
	if hasFailed {
		return outcomeFailed
	}
	return outcomeSucceeded
}

// assignment says how the target of a request was chosen.
type assignment uint8

const (
	assignedFreely   assignment = iota // nothing in the request influenced the version
	assignedByHash                     // equal requests always get the same target
	assignedByClient                   // a sticky cookie or a private connection named the target
)

// requestCounters counts the requests of a target since the last call of TakeResponses. See core.InstanceResponses.
type requestCounters struct {
	sent, rejected                       atomic.Uint64
	waiting                              waitingRequests // never reset
	cold, warm, uncompared, slow, pinned responseCounters
}

// responseCounters is the concurrently updated form of core.Responses.
type responseCounters struct{ succeeded, failed atomic.Uint64 }

func (c *responseCounters) take() core.Responses {
	return core.Responses{Succeeded: c.succeeded.Swap(0), Failed: c.failed.Swap(0)}
}

// inheritWarmUp continues the warm-up of the member that m replaces, or starts it if the instance has just come up. The previous
// member may be nil, or may belong to another instance that had the same address.
func (m *member) inheritWarmUp(previous *member) {
	if previous != nil && previous.spec.Instance == m.spec.Instance {
		m.warmAt = previous.warmAt
	}
	if m.warmAt.IsZero() && m.spec.State == routing.Up {
		m.warmAt = time.Now().Add(warmUpTime)
	}
}

// countAttempt records that the request is being sent to m.
func (x *exchange) countAttempt(m *member) {
	if x.selection.assignment == assignedByClient || x.departure.isAbandoned {
		return
	}

	// A target that is tried again has not received more requests.
	if x.lastTried == nil || x.lastTried.target != m.target {
		m.usage().requests.sent.Add(1)
	}
	x.lastTried = m
	x.waitingFor = m

	// Watching takes a lock, so it is limited to releases.
	x.isWatched = x.backend.isReleasing.Load()
	if x.isWatched {
		m.usage().requests.waiting.add(x, time.Now())
	}
}

// stopWaiting records that the request no longer waits for its target, and whether it has received a successful response.
func (x *exchange) stopWaiting(hasResponse bool) {
	if x.waitingFor == nil {
		return
	}

	if x.isWatched {
		// A target whose pages all hang may still reject the requests of a scanner.
		x.waitingFor.usage().requests.waiting.remove(x, hasResponse && x.outcome != outcomeRejected)
	}
	if hasResponse {
		now := time.Now()
		x.backend.responseTimes.add(now, now.Sub(x.start))
	}
	x.waitingFor = nil
}

// conclude counts the outcome of the request. Only the first outcome counts.
func (x *exchange) conclude(o outcome) {
	if x.outcome != outcomeUnknown || o == outcomeUnknown || x.member == nil || x.departure.isAbandoned {
		return
	}
	x.outcome = o
	x.stopWaiting(o.isSuccess())

	counters := x.chooseCounters(time.Since(x.start))
	if !o.isSuccess() {
		counters.failed.Add(1)
		return
	}

	counters.succeeded.Add(1)
	if o == outcomeRejected && x.selection.assignment == assignedFreely {
		x.member.usage().requests.rejected.Add(1)
	}
}

// chooseCounters returns the counters for a request that has concluded after the given time.
func (x *exchange) chooseCounters(duration time.Duration) *responseCounters {
	c := &x.member.usage().requests
	switch {
	case x.selection.assignment == assignedByClient:
		// A visitor could aim failing requests at either version.
		return &c.pinned
	case duration > longRequestTime && x.outcome.isSuccess():
		return &c.slow
	case x.selection.assignment == assignedByHash:
		// One broken URL or one noisy client would always hit the same version.
		return &c.uncompared
	case duration > quickRequestTime && x.pool.split != x.backend.pool.Load().split:
		// Old instances are still finishing slow requests while new instances have had time only for quick ones.
		return &c.uncompared
	case x.start.Before(x.member.warmAt):
		return &c.cold
	}
	return &c.warm
}

// outcomeOfError returns the outcome of a request whose connection to the app has failed or timed out.
func outcomeOfError(err error) outcome {
	if isDialError(err) || isHostDown(err) {
		return outcomeUnknown
	}
	return outcomeFailed
}

// outcomeOfDeparture returns the outcome of a request whose client has left before the response began.
func (x *exchange) outcomeOfDeparture() outcome {
	if x.hasUnreadBody() || time.Since(x.start) < quickRequestTime {
		return outcomeUnknown
	}
	return outcomeAbandoned
}

// outcomeOfCompleteResponse returns the outcome of a response with a status below 500 whose body and trailers have arrived.
func (x *exchange) outcomeOfCompleteResponse(response *http.Response) outcome {
	if response.StatusCode >= http.StatusBadRequest || x.isRedirectLoop(response) {
		return outcomeRejected
	}

	variant, isGRPC := strings.CutPrefix(response.Header.Get("Content-Type"), "application/grpc")
	if !isGRPC || response.StatusCode != http.StatusOK {
		return outcomeSucceeded
	}

	// A call that fails before its first message has its status in the headers.
	status := response.Trailer.Get("Grpc-Status")
	if status == "" {
		status = response.Header.Get("Grpc-Status")
	}

	// gRPC-Web puts the trailers into the body, which the proxy does not parse.
	isIncomplete := status == "" && !strings.HasPrefix(variant, "-web")
	if isIncomplete || grpcServerErrors[status] {
		return outcomeFailed
	}
	return outcomeSucceeded
}

// isMaintenancePage reports whether a response announces planned downtime, with the status 503 and the header Retry-After (RFC 9110).
func isMaintenancePage(response *http.Response) bool {
	if response.StatusCode != http.StatusServiceUnavailable {
		return false
	}

	retryAfter := response.Header.Get("Retry-After")
	if seconds, err := strconv.Atoi(retryAfter); err == nil {
		return float64(seconds) >= minMaintenanceTime.Seconds()
	}
	endsAt, err := http.ParseTime(retryAfter)
	return err == nil && time.Until(endsAt) >= minMaintenanceTime
}

// isRedirectLoop reports whether a response makes the client repeat its request. An app does that if it insists on HTTPS, but does
// not recognize HTTPS behind a proxy.
func (x *exchange) isRedirectLoop(response *http.Response) bool {
	if !isRedirectWithSameMethod(response.StatusCode, x.request.Method) {
		return false
	}

	// A load balancer that is not trusted is a common cause of the loop, so its header counts here. That grants no access.
	own := *x.request.URL
	own.Scheme, own.Host = "http", x.request.Host
	if x.request.TLS != nil || x.claimsHTTPS() {
		own.Scheme = "https"
	}

	location := response.Header.Get("Location")
	target, err := own.Parse(location)
	if location == "" || err != nil {
		return false
	}
	return originOf(target) == originOf(&own) && target.RequestURI() == own.RequestURI()
}

// isRedirectWithSameMethod reports whether a client follows a response with the method of its request. After posting a form, a
// browser is often redirected to the same URL, which it then reads with GET.
func isRedirectWithSameMethod(status int, method string) bool {
	switch status {
	case http.StatusMovedPermanently, http.StatusFound, http.StatusSeeOther:
		return method == http.MethodGet || method == http.MethodHead
	case http.StatusTemporaryRedirect, http.StatusPermanentRedirect:
		return true
	}
	return false
}

// originOf returns the scheme and the host of a URL in lowercase, without a default port.
func originOf(u *url.URL) string {
	defaultPort := ":80"
	if u.Scheme == "https" {
		defaultPort = ":443"
	}
	return u.Scheme + "://" + strings.TrimSuffix(strings.ToLower(u.Host), defaultPort)
}

// grpcServerErrors holds the gRPC status codes that google.rpc.Code maps to an HTTP status of 500 or higher.
var grpcServerErrors = map[string]bool{
	"2":  true, // UNKNOWN
	"4":  true, // DEADLINE_EXCEEDED
	"12": true, // UNIMPLEMENTED
	"13": true, // INTERNAL
	"14": true, // UNAVAILABLE
	"15": true, // DATA_LOSS
}

// TakeResponses returns the requests that the instances of the releasing apps have had since the last call, in at most limit
// entries. Until the next call, the proxy assigns the requests of those apps at random. The requests of the other apps become
// the baseline for their next release. TakeResponses must not be called concurrently.
func (p *Proxy) TakeResponses(releasing map[core.PathID]bool, limit int) map[core.PathID][]core.InstanceResponses {
	s := p.snapshot.Load()
	if s == nil {
		return nil
	}

	// The first request of a release must already be assigned at random, so even the idle backends of these apps are visited.
	for app := range releasing {
		for _, b := range s.byApp()[app] {
			b.markUnread(responseReader)
		}
	}

	now := time.Now()
	taken := map[core.PathID][]core.InstanceResponses{}
	for _, b := range p.activity.take(responseReader) {
		isReleasing := false
		pool := b.pool.Load()
		if pool.IsOfMember {
			continue
		}

		members := pool.members
		for n, r := range takeResponsesOf(members, now, b.responseTimes.limit(now)) {
			m := members[n]
			if !releasing[m.spec.App] {
				b.beforeRelease.Add(r.Judged(), core.BaselineRequests)
				continue
			}
			isReleasing = true

			isIdle := r.All().Count()+r.Overdue+r.Unconnected == 0
			if isIdle || r.Instance == "" || limit == 0 {
				continue
			}

			r.Version, _ = core.ParseTimestamp(m.spec.Version) // The routing table has formatted it.
			r.Backend = pool.Name
			r.BeforeRelease = b.beforeRelease.Sum()
			taken[m.spec.App] = append(taken[m.spec.App], r)
			limit--
		}
		b.isReleasing.Store(isReleasing)

		// A later visit must end the release. The release of a guest does not lead to this backend through byApp.
		if isReleasing || pool.hasGuests {
			b.markUnread(responseReader)
		}
	}
	return taken
}

// takeResponsesOf returns the counters of each member of a backend and resets them.
func takeResponsesOf(members []*member, now time.Time, overdueAfter time.Duration) []core.InstanceResponses {
	taken := make([]core.InstanceResponses, len(members))
	var sent uint64
	for n, m := range members {
		usage := m.used.Load()
		if usage == nil {
			taken[n].Instance = m.spec.Instance
			continue
		}

		c := &usage.requests
		taken[n] = core.InstanceResponses{
			Instance:   m.spec.Instance,
			Sent:       c.sent.Swap(0),
			Overdue:    c.waiting.countOverdue(now, overdueAfter),
			Rejected:   c.rejected.Swap(0),
			Cold:       c.cold.take(),
			Warm:       c.warm.take(),
			Uncompared: c.uncompared.take(),
			Slow:       c.slow.take(),
			Pinned:     c.pinned.take(),
		}
		sent += taken[n].Sent
	}

	// A target in backoff gets no requests. It must not look idle, because only the other targets hide its fault from clients.
	for n, m := range members {
		if m.failed.Load() && m.spec.State == routing.Up && !m.spec.Unreachable {
			taken[n].Unconnected = max(sent/uint64(len(members)), 1)
		}
	}
	return taken
}
