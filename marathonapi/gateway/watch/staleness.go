package watch

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"stadion/core"
)

var (
	errNotListed      = errors.New("the gateway has not read the list of apps yet")
	errTargetsOmitted = errors.New("the API omitted most targets; check the gateway's permissions and --marathon")
)

// checkpoint is a point in the event stream.
type checkpoint struct {
	eventID string
	stops   uint64 // increases with each instance_stopping_event, list that replaces events, and request for a report
}

// isListDue reports whether the next read must be a full listing.
func (r *readState) isListDue(now time.Time) bool { return !r.listAt.IsZero() && !now.Before(r.listAt) }

// acknowledge advances Status.Applied to the last event that the published table reflects. The leader kills tasks on
// the strength of this position, so an event counts only after the reads and host lookups that it required.
func (w *Watcher) acknowledge(now time.Time) {
	r := &w.reads

	// Most events need no read, so no finishRead would cover them. They count as soon as nothing is left to read.
	hasPendingRead := len(r.pending.apps) > 0 || r.isListDue(now) || r.scaledApp != ""
	isRead := !r.isRunning && !r.hasGap && !hasPendingRead
	isFromFeed := w.config.usesFeed() && w.apiCtx == nil
	if isRead || isFromFeed {
		r.covered = w.stream.received
	}

	if r.covered == w.applied {
		return
	}

	// Until the table is published, the proxy still sends requests to the stopping task. Until a new host is resolved, the
	// replacement of that task may receive none.
	isTableBehind := w.isChanged || len(w.postponed.stops) > 0
	if !w.hasPublished || isTableBehind || w.isResolvingNewHost() {
		return
	}

	// A kill may be waiting for this position, so it must not wait for the next periodic report. A new leader has not received
	// any position of its own term yet.
	w.hasNewStops = w.hasNewStops || r.covered.stops != w.applied.stops ||
		parsePosition(r.covered.eventID).term != parsePosition(w.applied.eventID).term
	w.applied = r.covered
}

// isResolvingNewHost reports whether a host has not been looked up yet, so that its tasks receive no traffic.
func (w *Watcher) isResolvingNewHost() bool {
	if w.lookups == 0 {
		return false
	}
	for _, host := range w.hosts {
		// A failed lookup sets lookupAt too, so a name that never resolves cannot hold up the kills. A host from the saved state
		// serves with its old addresses.
		if host.lookupAt.IsZero() && len(host.addrs) == 0 {
			return true
		}
	}
	return false
}

// outdatedReason returns the reason why the table may be out of date, or nil. Rejected credentials take precedence,
// because they need an operator.
func (w *Watcher) outdatedReason() (isRejected bool, err error) {
	for _, cause := range []error{w.readError, w.streamErr, w.reports.err} {
		if hasKind(cause, core.Unauthorized) || hasKind(cause, core.Forbidden) {
			return true, fmt.Errorf("the server rejects the gateway's credentials; replace the token or password, or restore its "+
				"permissions: %w", cause)
		}
	}

	if err := cmp.Or(w.readError, w.streamErr, w.reports.err); err != nil {
		return false, err
	}

	switch {
	case w.reports.isLate:
		return false, errLate
	case w.status.RetainedTargets > 0:
		return false, errTargetsOmitted
	case w.status.ListedAt.IsZero():
		return false, errNotListed
	}
	return false, nil
}

// publishStatus publishes how current the table is, and logs when it becomes stale or recovers.
func (w *Watcher) publishStatus(now time.Time) {
	w.acknowledge(now)

	previous := w.Status()
	status := w.status
	status.Applied = w.applied.eventID
	isRejected, err := w.outdatedReason()
	if err != nil {
		status.Error = err.Error()
		status.ErrorSince = cmp.Or(previous.ErrorSince, now)
		status.IsRejected = isRejected
		// A failover causes errors that pass by themselves, so an error gets time to clear. Rejected credentials do not clear,
		// and a late gateway may already route to killed tasks.
		status.IsStale = isRejected || w.reports.isLate || now.Sub(status.ErrorSince) >= w.intervals.stale
	}
	w.published.Store(&status)

	// This function runs after every batch of events, so only transitions are logged.
	switch {
	case status.IsRejected && !previous.IsRejected:
		w.config.Log.Error("the server rejects the gateway's credentials, so the routes are stale", zap.Error(err))
	case status.IsStale && !previous.IsStale:
		w.config.Log.Error("the routes are stale", zap.Time("since", status.ErrorSince), zap.Error(err))
	case err == nil && w.wasStale:
		w.config.Log.Info("the routes are current again")
	}

	// IsStale can clear while an error remains, but the recovery is logged only when the last error is gone.
	w.wasStale = err != nil && (w.wasStale || status.IsStale)

	// The leader shows the gateway's last reported error until the next report.
	hasRecovered := err == nil && previous.Error != ""
	if w.hasNewStops || hasRecovered {
		w.hasNewStops = false
		w.RequestReport()
	}
}
