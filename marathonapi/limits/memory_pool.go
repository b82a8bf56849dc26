package limits

import (
	"context"
	"sync"
	"time"

	"stadion/core"
	"stadion/marathonapi/auth"
)

// A user who is not an operator may hold at most the size of the pool divided by userLimitDivisor.
const userLimitDivisor = 2

// MemoryPool limits the total memory that requests hold, and each user's share of that total.
type MemoryPool struct {
	size func() int // returns the pool size in bytes, which may change at any time

	mu       sync.Mutex
	used     int
	byUser   map[string]int
	released chan struct{} // closed and replaced whenever memory is released
}

// NewMemoryPool returns an empty pool. The size function returns its current size in bytes.
func NewMemoryPool(size func() int) *MemoryPool {
	return &MemoryPool{size: size, byUser: map[string]int{}, released: make(chan struct{})}
}

// LimitFor returns the maximum number of bytes that all requests of a user may hold together.
func (p *MemoryPool) LimitFor(user *auth.Actor) int {
	if !user.IsOperator() {
		return p.size() / userLimitDivisor
	}
	return p.size()
}

// Acquire waits until the given number of bytes is available to the user, and then takes them from the pool. It returns
// an error if ctx is done first.
func (p *MemoryPool) Acquire(ctx context.Context, user *auth.Actor, bytes int) error {
	released, fits := p.tryAcquire(user, bytes)
	if fits {
		return nil
	}

	// The requests that hold the memory need turns to finish.
	defer Pause(ctx)()
	for !fits {
		select {
		case <-released:
		case <-ctx.Done():
			return ErrNoMemory
		}
		released, fits = p.tryAcquire(user, bytes)
	}
	return nil
}

// tryAcquire takes the bytes from the pool if they fit. It also returns a channel that is closed when memory is next released.
func (p *MemoryPool) tryAcquire(user *auth.Actor, bytes int) (released <-chan struct{}, fits bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	fits = p.used+bytes <= p.size() && p.byUser[userName(user)]+bytes <= p.LimitFor(user)
	if fits {
		p.used += bytes
		p.byUser[userName(user)] += bytes
	}
	return p.released, fits
}

// Release returns bytes that a user has acquired.
func (p *MemoryPool) Release(user *auth.Actor, bytes int) {
	if bytes == 0 {
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.used -= bytes
	p.byUser[userName(user)] -= bytes
	if p.byUser[userName(user)] == 0 {
		delete(p.byUser, userName(user))
	}

	close(p.released)
	p.released = make(chan struct{})
}

func userName(user *auth.Actor) string {
	if user == nil {
		return ""
	}
	return user.Name
}

// MemoryWaitTimeout is how long a request waits for memory before it is rejected.
const MemoryWaitTimeout = 5 * time.Second

// ErrNoMemory is the error for a request that could not get its memory in time.
var ErrNoMemory = core.Errorf(core.Unavailable,
	"Too many large requests are in progress. Retry later, or send fewer at a time.")
