package agents

import (
	"context"
	"errors"
	"sync"
	"time"

	"stadion/core"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/limits"
	"stadion/offers/inspect"
)

const (
	// A Mesos master does no other work while it lists its agents. The server therefore requests the list at most once
	// per agentsMinRefresh, regardless of the number of clients. After a slow response, the refresh interval grows to
	// agentsBackoffFactor times the response time, but never beyond agentsMaxAge.
	agentsMinRefresh    = time.Second
	agentsBackoffFactor = 20
	agentsTimeout       = 30 * time.Second
	// A request waits up to agentsShortWait for a refreshed list. If the cached list is older than agentsMaxAge, the
	// request waits up to agentsLongWait instead.
	agentsShortWait = 100 * time.Millisecond
	agentsLongWait  = 5 * time.Second
	agentsMaxAge    = time.Minute
)

// agentCache caches the most recent list of an engine's agents.
type agentCache struct {
	mu                       sync.Mutex
	list                     []inspect.Agent
	err                      error // result of the last refresh
	refreshedAt, nextRefresh time.Time
	refreshing               chan struct{} // closed when the running refresh finishes; nil if none is running
}

// Cached returns the agents of an engine from that engine's agentCache.
func (s *Service) Cached(ctx context.Context, name core.Engine, engine inspect.Engine) ([]inspect.Agent, error) {
	cache, _ := s.Caches.LoadOrStore(name, &agentCache{})
	return cache.(*agentCache).get(ctx, engine, s.Now)
}

// get returns the engine's most recent agent list, and starts a refresh if the refresh interval has passed. The list is
// shared and must not be modified. A non-nil error explains why the returned list is stale.
func (c *agentCache) get(ctx context.Context, engine inspect.Engine, now func() time.Time) ([]inspect.Agent, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if now().Before(c.nextRefresh) {
		return c.list, nil
	}

	wait := agentsShortWait
	if now().Sub(c.refreshedAt) > agentsMaxAge {
		wait = agentsLongWait
		c.err = errors.New("no response yet")
	}

	if c.refreshing == nil {
		c.refreshing = make(chan struct{})
		go c.refreshList(engine, now)
	}

	done := c.refreshing
	c.mu.Unlock()
	resume := limits.Pause(ctx)
	select {
	case <-done:
	case <-time.After(wait):
	}
	resume()
	c.mu.Lock()
	return c.list, c.err
}

func (c *agentCache) refreshList(engine inspect.Engine, now func() time.Time) {
	ctx, cancel := context.WithTimeout(context.Background(), agentsTimeout)
	defer cancel()

	start := now()
	list, err := engine.Agents(ctx)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.refreshedAt = now()
	c.err = err
	if err == nil {
		interval := min(agentsMaxAge, max(agentsMinRefresh, agentsBackoffFactor*c.refreshedAt.Sub(start)))
		c.list = list
		c.nextRefresh = c.refreshedAt.Add(interval)
	}

	close(c.refreshing)
	c.refreshing = nil
}

// Current returns the agents of all engines. It returns nil if the list would be incomplete.
func (s *Service) Current(r access.Request) (all []inspect.Agent) {
	for name, engine := range s.Inspectors() {
		if !r.Snap.Connection(name).Connected {
			return nil
		}
		agents, err := s.Cached(r.Ctx, name, engine)
		if err != nil {
			return nil
		}
		all = append(all, agents...)
	}
	return all
}
