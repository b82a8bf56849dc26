package kubernetes

import (
	"context"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"stadion/core"
	"stadion/offers"
)

// maxQueuedPreflights is the number of dry runs that can wait for a worker. Further requests are dropped, and the scheduler
// repeats them later.
const maxQueuedPreflights = 20000

// preflightQueue holds the definitions of the offers.Preflight calls that wait for a worker.
type preflightQueue chan core.RunSpec

func newPreflightQueue() preflightQueue { return make(preflightQueue, maxQueuedPreflights) }

// add queues a dry run, unless the queue is full. It never blocks.
func (q preflightQueue) add(spec core.RunSpec) {
	select {
	case q <- spec:
	default:
	}
}

// work performs the queued dry runs one at a time and reports each result, until ctx is done.
func (q preflightQueue) work(ctx context.Context, dryRun func(core.RunSpec) error, report func(offers.PreflightResult)) {
	for {
		select {
		case spec := <-q:
			report(offers.PreflightResult{Config: core.ConfigRefOf(spec), Rejection: lastingRejection(dryRun(spec))})
		case <-ctx.Done():
			return
		}
	}
}

// runPreflights is one worker of the driver's preflightQueue.
func (d *Driver) runPreflights() {
	dryRun := func(spec core.RunSpec) error {
		ctx, cancel := context.WithTimeout(d.ctx, writeTimeout)
		defer cancel()

		_, err := d.cfg.dryRunPod(ctx, d.api, spec)
		return err
	}
	report := func(result offers.PreflightResult) {
		d.enqueue(func() { d.emit(result) })
	}

	d.preflights.work(d.ctx, dryRun, report)
}

// lastingRejection returns the reason why admission control has rejected a dry run, or "". A full quota does not count, because
// stopping the old instances makes room. Failures to reach the API server are left to the driver's connection.
func lastingRejection(err error) string {
	if !isRejection(err) || exceedsQuota(err) || apierrors.IsUnauthorized(err) {
		return ""
	}
	return quoteError(err)
}

func exceedsQuota(err error) bool { return strings.Contains(err.Error(), "exceeded quota") }
