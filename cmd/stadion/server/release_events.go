package server

import (
	"context"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/periodic"
	"stadion/core/state"
)

const (
	releaseReportInterval = 2 * time.Second
	// maxReleaseReports limits the reports per interval, so that a release of a large group does not delay an engine's other writes.
	maxReleaseReports = 50
)

// releaseReporter is a Driver whose engine can show its own users the results of releases and rollbacks.
type releaseReporter interface {
	ReportRelease(app core.PathID, ended *core.EndedDeployment)
}

// reportReleases passes the deployments that finish in this term to the engines, until ctx is canceled.
func (t *term) reportReleases(ctx context.Context) {
	lastNumber := -1
	for ended := range t.loop.Snapshot().EndedDeployments() {
		lastNumber = max(lastNumber, ended.Number)
	}

	for periodic.Sleep(ctx, releaseReportInterval) {
		view := &t.loop.Snapshot().View
		remaining := maxReleaseReports
		for _, ended := range deploymentsAfter(view, lastNumber) {
			lastNumber = ended.Number
			remaining -= t.reportRelease(view, ended, remaining)
		}
	}
}

// deploymentsAfter returns the finished deployments with a higher sequence number, oldest first.
func deploymentsAfter(view *state.View, number int) (list []*core.EndedDeployment) {
	for ended := range view.EndedDeployments() {
		if ended.Number <= number {
			break
		}
		list = append(list, ended)
	}
	slices.Reverse(list)
	return list
}

// reportRelease reports a deployment for at most limit of its specs, and returns their number.
func (t *term) reportRelease(view *state.View, ended *core.EndedDeployment, limit int) (count int) {
	for _, change := range ended.Specs {
		if count == limit {
			break
		}
		spec, exists := view.Spec(change.ID)
		if !exists {
			continue
		}
		if reporter, ok := t.drivers[t.opts.Machine.Offers.EngineOf(spec)].(releaseReporter); ok {
			reporter.ReportRelease(change.ID, ended)
			count++
		}
	}
	return count
}
