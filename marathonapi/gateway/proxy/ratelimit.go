package proxy

import (
	"math"
	"net/netip"
	"sync"

	"golang.org/x/time/rate"
)

// clientsPerGeneration is the maximum size of each of a rateLimiter's two maps.
const clientsPerGeneration = 10_000

// rateLimiter keeps a token bucket for each recent client of a backend. When the current map is full, it becomes the
// previous map, and the old previous map is discarded. This evicts the clients that have not been seen recently.
type rateLimiter struct {
	mu                sync.Mutex
	perSecond         float64
	current, previous map[netip.Addr]*rate.Limiter
}

// allow reports whether client may send another request. The burst size is one second's worth of requests. If perSecond
// is zero, all requests are allowed.
func (l *rateLimiter) allow(client netip.Addr, perSecond float64) bool {
	if perSecond <= 0 {
		return true
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if perSecond != l.perSecond {
		l.perSecond = perSecond
		l.current = map[netip.Addr]*rate.Limiter{}
		l.previous = nil
	}

	bucket := l.current[client]
	if bucket == nil {
		bucket = l.previous[client]
		if bucket == nil {
			bucket = rate.NewLimiter(rate.Limit(perSecond), int(min(math.Ceil(perSecond), math.MaxInt32)))
		}
		if len(l.current) >= clientsPerGeneration {
			l.current, l.previous = map[netip.Addr]*rate.Limiter{}, l.current
		}
		l.current[client] = bucket
	}
	return bucket.Allow()
}
