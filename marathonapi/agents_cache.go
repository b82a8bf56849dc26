package marathonapi

import (
	"context"
	"errors"
	"sync"
	"time"

	"stadion/offers/inspect"
)

const (
	// A master does nothing else while it lists its agents. However many people look, it is asked once in agentsFresh,
	// and rests agentsRest times as long as its answer took.
	agentsFresh   = time.Second
	agentsRest    = 20
	agentsTimeout = 30 * time.Second
	// A request waits agentsShortWait for a newer list, and agentsLongWait if the last is older than agentsOld.
	agentsShortWait = 100 * time.Millisecond
	agentsLongWait  = 5 * time.Second
	agentsOld       = time.Minute
)

// agentCache keeps the last list of an engine's agents.
type agentCache struct {
	mu      sync.Mutex
	list    []inspect.Agent
	err     error // of the last try
	at, due time.Time
	asking  chan struct{} // closed with the answer; nil: no question is under way
}

// get is the last list that the engine gave, which is shared, and why it gives no newer one.
func (c *agentCache) get(e inspect.Engine, now func() time.Time) ([]inspect.Agent, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now().Before(c.due) {
		return c.list, nil
	}
	wait := agentsShortWait
	if now().Sub(c.at) > agentsOld {
		wait, c.err = agentsLongWait, errors.New("no answer yet")
	}
	if c.asking == nil {
		c.asking = make(chan struct{})
		go c.ask(e, now)
	}
	answered := c.asking
	c.mu.Unlock()
	select {
	case <-answered:
	case <-time.After(wait):
	}
	c.mu.Lock()
	return c.list, c.err
}

func (c *agentCache) ask(e inspect.Engine, now func() time.Time) {
	ctx, cancel := context.WithTimeout(context.Background(), agentsTimeout)
	defer cancel()
	began := now()
	list, err := e.Agents(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.at, c.err = now(), err; err == nil {
		c.list, c.due = list, c.at.Add(min(agentsOld, max(agentsFresh, agentsRest*c.at.Sub(began))))
	}
	close(c.asking)
	c.asking = nil
}
