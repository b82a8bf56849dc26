package kubernetes

import (
	"context"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/cache"

	"stadion/core"
)

const (
	preflightInterval = 10 * time.Second // age at which a result is refreshed when it is used
	preflightLifetime = time.Minute      // age at which a result is discarded
	maxPreflights     = 20000            // number of cached results
)

// preflights caches the results of dry runs, so that the scheduler can use them without waiting for the API server.
type preflights struct {
	dryRun  func(core.RunSpec) error
	results *cache.LRUExpireCache // preflightResult by core.ConfigRef

	mu      sync.Mutex
	running map[core.ConfigRef]bool // at most createWorkers
}

type preflightResult struct {
	rejection string
	at        time.Time
}

// Preflight returns the function for offers.Engine.Preflight. It submits a definition's pod as a dry run.
func (c Config) Preflight() func(core.RunSpec) (rejection string, isKnown bool) {
	connect := sync.OnceValues(func() (*clientset, error) { return c.newClient(writeTimeout) })
	dryRun := func(spec core.RunSpec) error {
		api, err := connect()
		if err != nil {
			return err
		}
		_, err = c.dryRunPod(c.WithLogger(context.Background()), api, spec)
		return err
	}
	return newPreflights(dryRun).lookUp
}

func newPreflights(dryRun func(core.RunSpec) error) *preflights {
	return &preflights{dryRun: dryRun, results: cache.NewLRUExpireCache(maxPreflights), running: make(map[core.ConfigRef]bool)}
}

// lookUp returns the latest result for a configuration, and starts a dry run if that result is old or missing.
func (p *preflights) lookUp(spec core.RunSpec) (rejection string, isKnown bool) {
	key := core.ConfigRefOf(spec)
	p.mu.Lock()
	defer p.mu.Unlock()
	cached, _ := p.results.Get(key)
	result, isKnown := cached.(preflightResult)
	if time.Since(result.at) >= preflightInterval && !p.running[key] && len(p.running) < createWorkers {
		p.running[key] = true
		go p.refresh(key, spec)
	}
	return result.rejection, isKnown
}

// refresh performs a dry run and caches its result. A full quota is not a rejection, because stopping the old instances
// makes room. Failures to reach the API server are left to the driver's connection.
func (p *preflights) refresh(key core.ConfigRef, spec core.RunSpec) {
	err := p.dryRun(spec)
	result := preflightResult{at: time.Now()}
	if isRejection(err) && !exceedsQuota(err) && !apierrors.IsUnauthorized(err) {
		result.rejection = quoteError(err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.results.Add(key, result, preflightLifetime)
	delete(p.running, key)
}

func exceedsQuota(err error) bool { return strings.Contains(err.Error(), "exceeded quota") }
