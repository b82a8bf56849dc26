package server

import (
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/controllers/usage"
	"stadion/marathonapi/handlers"
)

// newUsageCollector returns the usage collector of a term, or nil if collection is disabled.
func (t *term) newUsageCollector() *usage.Collector {
	if t.opts.UsageInterval == 0 {
		return nil
	}

	engines := make(map[core.Engine]usage.Engine)
	for name, driver := range t.drivers {
		engines[name] = driver
	}

	return usage.New(usage.Config{
		Interval:  t.opts.UsageInterval,
		Engines:   engines,
		Figures:   t.front.api.Figures(),
		Log:       t.log,
		View:      func() *state.View { return &t.loop.Snapshot().View },
		Now:       func() core.Timestamp { return core.NewTimestamp(time.Now()) },
		OnFailure: func() { t.front.metrics.Count("stadion.usage.failures.counter", 1) },
	})
}

// usageSource returns the usage collector of the most recent term, or nil if collection is disabled.
func (c *currentTerm) usageSource() handlers.UsageSource {
	if t := c.latest.Load(); t != nil && t.usage != nil {
		return t.usage
	}
	return nil
}
