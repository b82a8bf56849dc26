package server

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"go.uber.org/zap"

	"stadion/core/periodic"
	"stadion/leader/machine"
	"stadion/leader/store"
	"stadion/marathonapi/types"
)

const (
	diskUsageInterval = time.Second // interval and timeout of the requests for etcd's disk usage
	// The default state budget is the smaller of two values: the memory limit divided by stateMemoryDivisor, and etcd's
	// quota divided by stateQuotaDivisor. The rest of the quota is needed for old revisions that have not been
	// compacted yet.
	stateMemoryDivisor = 8
	stateQuotaDivisor  = 3
	usageReportSteps   = 256 // usage is rounded down to a multiple of the quota divided by this number
)

// Budget holds the limits of the stored state. Sizes are bytes, and 0 selects the default.
type Budget struct {
	State       int // default: derived from the server's memory limit and EtcdQuota
	UserPercent int // percentage of State available to a user who can change only some groups
	EtcdQuota   int // default: as reported by etcd
}

// capacity returns the limits for the scheduler, given the memory limit and etcd's disk usage.
func (b Budget) capacity(memory int, space store.Space) machine.CapacityReport {
	budget := memory / stateMemoryDivisor
	if space.Quota > 0 {
		budget = min(budget, space.Quota/stateQuotaDivisor)
	}
	budget = cmp.Or(b.State, budget)

	c := machine.CapacityReport{Budget: budget, UserBudget: budget * b.UserPercent / 100, StoreQuota: space.Quota}
	// Round the usage so that small changes are not reported. Each report makes the scheduler start a batch, and each
	// batch changes the ETag of all list responses in the API.
	c.StoreUsed = space.Used - space.Used%max(space.Quota/usageReportSteps, 1)
	if space.Full {
		c.StoreUsed = max(space.Used, space.Quota)
	}
	return c
}

// watchEtcdSpace periodically reports etcd's disk usage and the resulting limits to the scheduler, until ctx is
// canceled.
func (t *term) watchEtcdSpace(ctx context.Context) {
	var reported machine.CapacityReport
	// Unless it is configured, the quota stays 0 (unknown) until etcd responds. Assuming the default quota could
	// underestimate it, and the scheduler would then delete history unnecessarily.
	space := store.Space{Quota: t.opts.Budget.EtcdQuota}
	failing := false

	for {
		next := periodic.After(diskUsageInterval)
		readCtx, cancel := context.WithTimeout(ctx, diskUsageInterval)
		current, err := store.ReadSpace(readCtx, t.client)
		cancel()
		if err == nil {
			space = current
			space.Quota = cmp.Or(t.opts.Budget.EtcdQuota, current.Quota, store.DefaultQuota)
		} else if !failing && ctx.Err() == nil {
			t.log.Warn("cannot read etcd's disk usage; using the last known values", zap.Error(err))
		}
		failing = err != nil

		t.space.Store(new(space))
		if c := t.opts.Budget.capacity(t.front.memoryLimit(), space); c != reported && t.loop.Post(c) {
			reported = c
		}

		select {
		case <-next:
		case <-ctx.Done():
			return
		}
	}
}

// etcdStatus returns the usage and the write status of etcd. The result is zero on a standby.
func (c *currentTerm) etcdStatus() (e types.Etcd) {
	t := c.term.Load()
	if t == nil {
		return e
	}

	if s := t.space.Load(); s != nil {
		e = types.Etcd{UsedBytes: s.Used, FileBytes: s.File, QuotaBytes: s.Quota, Full: s.Full}
	}
	if err := t.compactionError.Load(); err != nil {
		e.CompactionError, e.IsCompactionFailing = err.Error(), err.isUrgent
	}
	if err := t.loop.StoreError(); err != nil {
		e.WriteError = err.Error()
		e.Full = e.Full || errors.Is(err, store.ErrNoSpace)
	}
	e.UnresponsiveSeconds = int(math.Ceil(t.fresh.age().Seconds()))
	return e
}
