package server

import (
	"context"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"stadion/core/periodic"
	"stadion/leader/election"
)

// freshness tracks when etcd last confirmed that this server is the leader. The state is known to have been current at
// that time, because no other server could have changed it.
type freshness struct {
	confirmedAt atomic.Pointer[time.Time]
	expired     atomic.Bool // the lease has expired, and the leader is unknown
}

const (
	confirmInterval = time.Second
	staleAfter      = maxOutageSeconds * confirmInterval // reads are marked as stale after this long without a confirmation
)

// confirmPeriodically checks with etcd at every confirmInterval that this server is still the leader, until ctx is
// canceled.
func (f *freshness) confirmPeriodically(ctx context.Context, term *election.Term) {
	start := time.Now()
	f.confirmedAt.Store(&start)

	for {
		next := periodic.After(confirmInterval)
		requestedAt := time.Now()
		if term.Confirm(ctx) == nil {
			f.confirmedAt.Store(&requestedAt)
		}
		select {
		case <-next:
		case <-ctx.Done():
			return
		}
	}
}

// age returns the time since the last confirmation, or 0 while the state is considered fresh.
func (f *freshness) age() time.Duration {
	at := f.confirmedAt.Load()
	if at == nil {
		return 0 // the term has just begun
	}
	if age := time.Since(*at); age > staleAfter || f.expired.Load() {
		return age
	}
	return 0
}

// setStaleHeaders sets the Age and Warning headers if the state is stale (RFC 9111 section 5.1, RFC 7234 section 5.5.1).
func (f *freshness) setStaleHeaders(h http.Header) {
	if age := f.age(); age > 0 {
		h.Set("Age", strconv.Itoa(int(age.Seconds())))
		h.Set("Warning", `110 - "Response is Stale"`)
	}
}
