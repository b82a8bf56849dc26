package secrets

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"stadion/core/discovery"
	"stadion/leader/machine"
	"stadion/offers"
)

const (
	maxCacheBytes    = 64 << 20 // total size of the cached values
	readsPerProvider = 8        // concurrent reads
	readTimeout      = 10 * time.Second
	rereadTimeout    = 2 * time.Second // how long launches wait for a requested read before they use the cached value
	tickInterval     = time.Second
	maxRetryDelay    = 30 * time.Second // the delay after a failed read doubles from tickInterval up to this value
	scanInterval     = 30 * time.Second // interval between calls of Config.InUse
	unusedRetention  = 10 * time.Minute // how long a secret stays in the cache after its last use
	maxUnused        = 10_000           // maximum number of cached secrets that no stored definition uses
)

// Config configures a Cache. All fields are required.
type Config struct {
	Providers map[string]Provider // by name
	Refresh   time.Duration       // time from a successful read of a secret to its next read
	Stale     time.Duration       // how long a cached value may be used while its provider is unavailable
	// InUse yields the secret sources of all stored definitions. The cache reads these secrets before any launch
	// requests them, so that a failed task can be replaced even if the provider is unavailable by then.
	InUse     func() iter.Seq[offers.SecretSource]
	Report    func(machine.SecretReport) // receives each change, in order; may block
	CountRead func(hasFailed bool)
	Log       *zap.Logger
}

// Cache holds the values of the secrets in use during one term of leadership.
type Cache struct {
	cfg        Config
	wake       chan struct{} // signals that the requested field is not empty
	results    chan readResult
	staleCount atomic.Int64

	mu        sync.Mutex
	requested []offers.SecretSource
	values    map[offers.SecretSource][]byte // only Run writes this map

	// Only the Run goroutine uses these fields.
	entries    map[offers.SecretSource]*entry
	queues     map[string]*readQueue // by provider, so that an outage of one provider does not delay the others
	size       int                   // total size of the values, in bytes
	inUseCount int                   // number of secrets in the stored definitions at the last scan

	needed   map[offers.SecretSource]bool // see isNeeded
	neededAt time.Time
}

// entry holds everything about a secret except its value.
type entry struct {
	source    offers.SecretSource
	version   int64
	usedAt    time.Time // when the secret was last requested or found in a definition
	readAt    time.Time // when the last read succeeded
	dueAt     time.Time // when the next read is due
	reportBy  time.Time // deadline of the report for a requested read of a cached value, or zero
	isPending bool      // a read is queued or in progress
	failures  int       // consecutive failed reads
	lastError string    // the error that was last reported; empty while the cache holds a value

	// isReadOutdated is set if the secret was requested during a read, whose result may predate the change that caused the request.
	isReadOutdated bool
}

// readQueue holds the pending reads of one provider.
type readQueue struct {
	urgent     []*entry // secrets for which an instance is waiting
	background []*entry
	active     int
}

type readResult struct {
	entry *entry
	value Value
	err   error
}

// NewCache returns an empty cache. It reads nothing until Run is called.
func NewCache(cfg Config) *Cache {
	c := &Cache{
		cfg:     cfg,
		wake:    make(chan struct{}, 1),
		results: make(chan readResult),
		values:  make(map[offers.SecretSource][]byte),
		entries: make(map[offers.SecretSource]*entry),
		queues:  make(map[string]*readQueue),
	}
	for name := range cfg.Providers {
		c.queues[name] = &readQueue{}
	}
	return c
}

// Request schedules a read of the given secrets. A cached value is reported again, even if it is unchanged or the provider is
// unavailable. The provider of each source must be configured. Request never waits for a provider.
func (c *Cache) Request(sources []offers.SecretSource) {
	c.mu.Lock()
	c.requested = append(c.requested, sources...)
	c.mu.Unlock()

	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// Value returns the cached value of a secret, which the caller must not modify. It never waits for a provider.
func (c *Cache) Value(source offers.SecretSource) (data []byte, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	data, ok = c.values[source]
	return data, ok
}

// StaleCount returns the number of cached values whose last read failed.
func (c *Cache) StaleCount() int { return int(c.staleCount.Load()) }

// Run reads and refreshes secrets until ctx is canceled.
func (c *Cache) Run(ctx context.Context) {
	defer c.staleCount.Store(0)

	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	scan := time.NewTicker(scanInterval)
	defer scan.Stop()

	c.addSourcesInUse()
	for {
		c.startReads(ctx)
		select {
		case <-c.wake:
			c.addRequested()
			if c.hasTooManyUnused() {
				c.addSourcesInUse()
			}
		case r := <-c.results:
			c.finishRead(r)
		case <-tick.C:
			c.checkEntries(time.Now())
		case <-scan.C:
			c.addSourcesInUse()
		case <-ctx.Done():
			return
		}
	}
}

// markUsed records the use of a secret. If the secret has no entry yet, markUsed creates and returns one. Otherwise, it
// returns nil.
func (c *Cache) markUsed(source offers.SecretSource) *entry {
	if e := c.entries[source]; e != nil {
		e.usedAt = time.Now()
		return nil
	}

	e := &entry{source: source, usedAt: time.Now(), isPending: true}
	c.entries[source] = e
	return e
}

func (c *Cache) addRequested() {
	c.mu.Lock()
	requested := c.requested
	c.requested = nil
	c.mu.Unlock()

	for _, source := range requested {
		q := c.queues[source.Provider]
		if e := c.markUsed(source); e != nil {
			q.urgent = append(q.urgent, e)
		} else {
			c.reread(c.entries[source], q)
		}
	}
}

// reread queues an urgent read of a known secret. If its value is cached, reread also sets the deadline for the report.
func (c *Cache) reread(e *entry, q *readQueue) {
	if c.values[e.source] != nil {
		e.reportBy = time.Now().Add(rereadTimeout)
	}

	e.isReadOutdated = e.isPending
	if !e.isPending {
		e.isPending = true
		q.urgent = append(q.urgent, e)
	}
}

// addSourcesInUse adds the secrets of the stored definitions to the cache. If the cache holds more than maxUnused other
// secrets, it evicts the least recently used of those.
func (c *Cache) addSourcesInUse() {
	c.addRequested() // Add requested secrets first, so that they go into the urgent queue.

	inUse := make(map[offers.SecretSource]bool, c.inUseCount)
	for source := range c.cfg.InUse() {
		inUse[source] = true
		if e := c.markUsed(source); e != nil {
			q := c.queues[source.Provider]
			q.background = append(q.background, e)
		}
	}
	c.inUseCount = len(inUse)

	if c.hasTooManyUnused() {
		c.evictOldest(inUse)
	}
}

// hasTooManyUnused reports whether the cache holds more than maxUnused secrets beyond those in use at the last scan.
func (c *Cache) hasTooManyUnused() bool { return len(c.entries) > c.inUseCount+maxUnused }

// evictOldest evicts the least recently used secrets that are not in keep, until only maxUnused/2 such secrets remain.
func (c *Cache) evictOldest(keep map[offers.SecretSource]bool) {
	unused := slices.DeleteFunc(slices.Collect(maps.Values(c.entries)), func(e *entry) bool { return keep[e.source] })
	slices.SortFunc(unused, func(a, b *entry) int { return b.usedAt.Compare(a.usedAt) })
	for _, e := range unused[maxUnused/2:] {
		c.evict(e.source)
	}

	for _, q := range c.queues {
		q.urgent = slices.DeleteFunc(q.urgent, c.isEvicted)
		q.background = slices.DeleteFunc(q.background, c.isEvicted)
	}
}

func (c *Cache) evict(source offers.SecretSource) {
	c.setValue(source, nil)
	delete(c.entries, source)
	c.cfg.Report(machine.SecretReport{Source: source, IsEvicted: true})
}

func (c *Cache) isEvicted(e *entry) bool { return c.entries[e.source] != e }

// checkEntries evicts unused secrets, drops the values that are too old, and queues the reads that are due.
func (c *Cache) checkEntries(now time.Time) {
	stale := int64(0)
	for source, e := range c.entries {
		if !e.isPending && now.Sub(e.usedAt) >= unusedRetention {
			c.evict(source)
			continue
		}

		if _, hasValue := c.values[source]; hasValue && e.failures > 0 {
			if now.Sub(e.readAt) < c.cfg.Stale {
				stale++
			} else {
				c.withdraw(e, errors.New("the provider has been unavailable for too long to use the cached value"))
			}
		}

		isReportOverdue := !e.reportBy.IsZero() && !now.Before(e.reportBy)
		if isReportOverdue {
			e.reportBy = time.Time{}
			hosts := discovery.JoinHosts(string(c.values[source]))
			c.cfg.Report(machine.SecretReport{Source: source, Version: e.version, Change: machine.SecretUnchanged, Hosts: hosts})
		}

		if !e.isPending && !now.Before(e.dueAt) {
			e.isPending = true
			q := c.queues[source.Provider]
			q.background = append(q.background, e)
		}
	}
	c.staleCount.Store(stale)
}

// startReads starts as many queued reads as the limit for each provider allows.
func (c *Cache) startReads(ctx context.Context) {
	for name, q := range c.queues {
		for ; q.active < readsPerProvider && len(q.urgent)+len(q.background) > 0; q.active++ {
			list := &q.urgent
			if len(q.urgent) == 0 {
				list = &q.background
			}
			(*list)[0].isReadOutdated = false
			go c.read(ctx, c.cfg.Providers[name], (*list)[0])
			*list = (*list)[1:]
		}
	}
}

func (c *Cache) read(ctx context.Context, provider Provider, e *entry) {
	readCtx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	value, err := provider.Read(readCtx, e.source.Path, e.source.Key)
	if ctx.Err() != nil {
		return
	}

	select {
	case c.results <- readResult{e, value, err}:
	case <-ctx.Done():
	}
}

// finishRead applies the result of a read and schedules the next read of the secret.
func (c *Cache) finishRead(r readResult) {
	e, err := r.entry, r.err
	e.isPending = false
	c.queues[e.source.Provider].active--
	if c.isEvicted(e) {
		return
	}
	if e.isReadOutdated {
		q := c.queues[e.source.Provider]
		e.isPending = true
		q.urgent = append(q.urgent, e)
	}

	old, hasValue := c.values[e.source]
	switch size := len(r.value.Data); {
	case size > offers.MaxSecretBytes:
		err = withdrawnf("the value is larger than %d KiB", offers.MaxSecretBytes>>10)
	case c.size-len(old)+size > maxCacheBytes:
		err = fmt.Errorf("the secrets in use exceed the server's limit of %d MiB", maxCacheBytes>>20)
	}

	c.cfg.CountRead(err != nil)
	if err == nil {
		c.store(e, r.value)
		return
	}

	// Only the first failure of a series is logged, and the failure that costs the cached value.
	losesValue := hasValue && isWithdrawn(err)
	usesCachedValue := hasValue && !isWithdrawn(err)
	isCleanup := losesValue && !c.isNeeded(e.source) // A secret stays cached for a while after its last use.
	if (e.failures == 0 || losesValue) && !isCleanup {
		c.cfg.Log.Warn("cannot read a secret", zap.Stringer("source", e.source),
			zap.Bool("usingCachedValue", usesCachedValue), zap.Error(err))
	}

	backoff := min(tickInterval<<min(e.failures, 10), maxRetryDelay, c.cfg.Refresh)
	e.dueAt = time.Now().Add(backoff)
	e.failures++
	if !usesCachedValue {
		c.withdraw(e, err)
	}
}

// isNeeded reports whether a stored definition uses a secret. It lists them once per tick at most, because a provider may
// withdraw all secrets at once.
func (c *Cache) isNeeded(source offers.SecretSource) bool {
	if time.Since(c.neededAt) >= tickInterval {
		c.needed = make(map[offers.SecretSource]bool, c.inUseCount)
		for used := range c.cfg.InUse() {
			c.needed[used] = true
		}
		c.neededAt = time.Now()
	}
	return c.needed[source]
}

// store caches a value. It calls Config.Report if the value or its version is new, or if the read was requested.
func (c *Cache) store(e *entry, value Value) {
	report := machine.SecretReport{Source: e.source, Version: value.Version, Hosts: discovery.JoinHosts(string(value.Data))}
	if old, hadValue := c.values[e.source]; hadValue && bytes.Equal(old, value.Data) {
		report.Change = machine.SecretUnchanged
	} else if hadValue {
		report.Change = machine.SecretChanged
	}

	if e.failures > 0 {
		c.cfg.Log.Info("a secret is readable again", zap.Stringer("source", e.source))
	}
	c.setValue(e.source, append([]byte{}, value.Data...))

	isNew := report.Change != machine.SecretUnchanged || e.version != value.Version
	wasRequested := !e.reportBy.IsZero()
	if isNew || wasRequested {
		e.reportBy = time.Time{}
		c.cfg.Report(report)
	}

	e.version = value.Version
	e.failures = 0
	e.lastError = ""
	e.readAt = time.Now()
	e.dueAt = e.readAt.Add(c.cfg.Refresh)
}

// withdraw drops the value of a secret. It passes the error to Config.Report, unless the same error was reported last
// time.
func (c *Cache) withdraw(e *entry, err error) {
	c.setValue(e.source, nil)
	e.reportBy = time.Time{}
	if e.lastError != err.Error() {
		e.lastError = err.Error()
		c.cfg.Report(machine.SecretReport{Source: e.source, Error: e.lastError, IsMissing: isMissing(err)})
	}
}

// setValue replaces the value of a secret. If data is nil, it deletes the value.
func (c *Cache) setValue(source offers.SecretSource, data []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.size += len(data) - len(c.values[source])
	if data == nil {
		delete(c.values, source)
	} else {
		c.values[source] = data
	}
}
