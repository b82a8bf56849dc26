package handlers

import "sync"

// subscriberCount counts the event streams that request one event type. The zero value is ready to use.
type subscriberCount struct {
	mu      sync.Mutex
	count   int
	changed chan struct{} // closed when count changes; nil while no caller waits for a change
}

func (c *subscriberCount) add(delta int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.count += delta
	if c.changed != nil {
		close(c.changed)
		c.changed = nil
	}
}

// StoppingSubscribers reports whether any event stream requests instance_stopping_event. The channel is closed when
// such a stream opens or closes.
func (s *Server) StoppingSubscribers() (arePresent bool, changed <-chan struct{}) {
	c := &s.stoppingStreams
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.changed == nil {
		c.changed = make(chan struct{})
	}
	return c.count > 0, c.changed
}
