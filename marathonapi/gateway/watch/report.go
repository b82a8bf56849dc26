package watch

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/marathonapi/types"
)

// leaveTimeout limits how long an exiting gateway tries to deregister.
const leaveTimeout = 2 * time.Second

// drainReportInterval is the time between reports while a kill may be waiting for running requests.
const drainReportInterval = 250 * time.Millisecond

// releaseReportInterval is the time between reports while the leader judges a release by its responses.
const releaseReportInterval = 500 * time.Millisecond

// maxBriefProblems limits the problems in a report that omits its details.
const maxBriefProblems = 3

var (
	errStreamBehind = errors.New("the event stream does not deliver the leader's events")
	errLate         = errors.New("this gateway has missed the time limit for a kill, and has not caught up yet")
)

// Member describes a gateway to the leader.
type Member struct {
	ID, Version string
	ServesAll   bool // see types.GatewayReport
	IsPod       bool // see types.GatewayReport
	// Services returns the routes and names that the gateway provides, or nil if they are not known yet.
	Services func() *types.GatewayServices
	// ExpiringCertificate and Certificates return the fields of those names in types.GatewayReport.
	ExpiringCertificate func() *types.GatewayCertificate
	Certificates        func() []types.GatewayCertificate
	// Describe returns the URLs and the recent traffic of the apps. The URLs may be nil if they have not changed since the
	// last call, unless needsURLs is set. Describe is never called concurrently.
	Describe func(needsURLs bool) (map[core.PathID][]string, map[core.PathID][]types.VersionTraffic)
	// Draining returns the sorted instances that have left the published routes and are still serving requests.
	Draining func() []core.InstanceID
	// TakeResponses returns the responses that the instances of some apps have sent since the last call.
	TakeResponses func(apps map[core.PathID]bool) map[core.PathID][]core.InstanceResponses
	// Problems returns the field of that name in types.GatewayReport.
	Problems func() []types.GatewayProblem
	// Reach returns whether the gateway reaches its tasks.
	Reach func() types.GatewayReach
	// OnReachedElsewhere is called for each receipt in which IsReachedElsewhere is set.
	OnReachedElsewhere func(context.Context)
}

// reportState holds the conclusions that the Run goroutine has drawn from the leader's receipts.
type reportState struct {
	err        error  // the error of the last report
	gateways   int    // number of registered gateways; 0 if this gateway is not one of them
	term       uint64 // the leader's term in the last receipt; 0 if there has been none
	isLate     bool   // see types.GatewayReceipt.IsLate
	areAllLate bool   // see types.GatewayReceipt.AreAllLate
	// behindAt is the ID of the last event when a receipt showed that the stream lacks later events. Otherwise, it is empty.
	behindAt string
}

// isAwaited reports whether kills wait for this gateway, according to the last receipt.
func (w *Watcher) isAwaited() bool {
	return w.reports.gateways > 0 && (!w.reports.isLate || w.reports.areAllLate)
}

// reporter sends reports. Only the goroutine of sendReports uses it.
type reporter struct {
	watcher    *Watcher
	startedAt  time.Time
	describeAt time.Time
	needsURLs  bool
	omitUntil  time.Time // before this time, the reports include no URLs, rates and responses
	rejection  string    // the reason why the last report did not register the gateway

	releasing        map[core.PathID]bool // the apps whose responses the leader has requested
	hasLostResponses bool                 // see types.GatewayReport
}

// sendReports reports to the leader periodically, and whenever a stopping instance has been removed from the routes. When
// ctx is canceled, it deregisters the gateway.
//
// The reports are also how the gateway notices a frozen or isolated leader. Such a leader keeps its connections open,
// and its event stream is indistinguishable from the stream of an idle cluster.
func (w *Watcher) sendReports(ctx context.Context) {
	r := &reporter{watcher: w, startedAt: time.Now()}
	for ctx.Err() == nil {
		select {
		case <-time.After(r.send(ctx)):
		case <-w.reportNow:
		case <-ctx.Done():
		}
	}

	// The leader has not registered this gateway, so no kill would wait for it.
	if r.rejection != "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
	defer cancel()

	// The successor of a pod has another ID and no saved routes.
	mayServeSavedRoutes := w.config.StateDir != "" && !w.config.Member.IsPod
	keepLast := mayServeSavedRoutes && !w.isLeaving.Load()
	if err := w.config.Client.RemoveGateway(ctx, w.config.Member.ID, keepLast); err != nil {
		w.config.Log.Debug("cannot deregister from the leader", zap.Error(err))
	}
}

// Leave declares that the coming exit is not part of a restart, so that no release waits for this gateway afterwards. It is safe for
// concurrent use.
func (w *Watcher) Leave() { w.isLeaving.Store(true) }

// RequestReport makes the gateway report without waiting for the next interval. It is safe for concurrent use.
func (w *Watcher) RequestReport() {
	for _, requests := range []chan struct{}{w.reportNow, w.reportAsAgentNow} {
		select {
		case requests <- struct{}{}:
		default:
		}
	}
}

// reportNewDeployments requests a report if a deployment has started since the last call.
func (w *Watcher) reportNewDeployments() {
	if w.hasNewDeployment && w.reports.gateways > 0 {
		w.RequestReport()
	}
	w.hasNewDeployment = false
}

// send sends one report and returns the time until the next one.
func (r *reporter) send(ctx context.Context) time.Duration {
	w := r.watcher
	report := r.build()

	sentAt := time.Now()
	reportCtx, cancel := context.WithTimeout(ctx, w.intervals.reportTimeout)
	defer cancel()
	receipt, err := w.config.Client.ReportGateway(reportCtx, report)
	r.hasLostResponses = err != nil && (report.HasLostResponses || len(report.Responses) > 0)

	switch {
	case ctx.Err() != nil:
		return 0
	case err == nil:
		r.needsURLs = receipt.NeedsURLs
		r.setRejection(receipt.Rejection)
		r.releasing = setOf(receipt.Releasing)
		w.post(ctx, func() { w.onReceipt(receipt, sentAt) })
		if receipt.IsReachedElsewhere {
			w.config.Member.OnReachedElsewhere(ctx)
		}
		return r.intervalAfter(report)
	case hasKind(err, core.TooLarge) && hasDetails(report):
		// Kills wait for the reports, so the details must not keep them from arriving.
		w.config.Log.Warn("the URLs and rates of the apps exceed the server's request size limit; reporting without them")
		r.omitUntil = time.Now().Add(w.intervals.stadion)
		return 0
	case isRejection(err):
		// Marathon has no such route, and a proxy may allow only reads.
		r.setRejection(err.Error())
		w.post(ctx, func() { w.onReceipt(types.GatewayReceipt{}, sentAt) })
		return w.intervals.marathon
	}

	// Describe returns changed URLs only once, and this report may not have arrived.
	r.needsURLs = r.needsURLs || report.URLs != nil
	w.config.Client.SwitchServer()
	w.post(ctx, func() { w.reports.err = fmt.Errorf("report to the leader: %w", err) })
	// All servers share the credentials, so an early retry on the next server would not help.
	if hasKind(err, core.Unauthorized) {
		return w.intervals.report
	}
	return jitter(w.intervals.report / 2)
}

// hasDetails reports whether a report has parts whose size grows with the number of apps.
func hasDetails(report types.GatewayReport) bool {
	return report.URLs != nil || report.Traffic != nil || len(report.Responses) > 0 || len(report.Problems) > maxBriefProblems
}

// intervalAfter returns the time from a report that has succeeded to the next one.
func (r *reporter) intervalAfter(report types.GatewayReport) time.Duration {
	interval := r.watcher.intervals.report
	if len(r.releasing) > 0 {
		interval = min(interval, releaseReportInterval)
	}
	if len(report.Draining) > 0 {
		interval = min(interval, drainReportInterval)
	}
	return interval
}

func setOf(apps []core.PathID) map[core.PathID]bool {
	set := make(map[core.PathID]bool, len(apps))
	for _, id := range apps {
		set[id] = true
	}
	return set
}

func (r *reporter) build() types.GatewayReport {
	w := r.watcher
	member := w.config.Member
	status := w.Status()
	report := types.GatewayReport{
		ID:        member.ID,
		Version:   member.Version,
		ServesAll: member.ServesAll,
		IsPod:     member.IsPod,
		Services:  member.Services(),
		StartedAt: core.NewTimestamp(r.startedAt),
		Applied:   status.Applied,
		Error:     status.Error,
		Reach:     member.Reach(),
		Problems:  member.Problems(),

		ExpiringCertificate: member.ExpiringCertificate(),
		Certificates:        member.Certificates(),
	}

	// The list is read after the status, so that it covers every instance that the report acknowledges.
	draining := member.Draining()
	report.Draining = draining[:min(len(draining), types.MaxDrainingInstances)]
	if status.Error != "" {
		report.ErrorSeconds = int(time.Since(status.ErrorSince).Seconds())
	}

	// Responses are taken even if they are not sent, because a comparison needs counts that cover a short time.
	responses := member.TakeResponses(r.releasing)
	now := time.Now()
	omitsDetails := r.rejection != "" || now.Before(r.omitUntil)
	report.HasLostResponses = r.hasLostResponses || (omitsDetails && len(responses) > 0)
	if omitsDetails {
		report.Problems = types.LimitGatewayProblems(report.Problems, maxBriefProblems)
		return report
	}

	report.Responses = responses
	report.SampledAt = report.StartedAt.Add(now.Sub(r.startedAt)) // Unlike the wall clock, this time never goes back.

	if isDue(&r.describeAt, now, w.intervals.describe) || r.needsURLs {
		report.URLs, report.Traffic = member.Describe(r.needsURLs)
	}
	return report
}

func (r *reporter) setRejection(reason string) {
	if reason != "" && reason != r.rejection {
		r.watcher.config.Log.Warn("the leader has not registered this gateway, so deployments do not wait for it",
			zap.String("reason", reason))
	}
	r.rejection = reason
}

// isRejection reports whether a server has declined a report for a reason that says nothing about the server's health or
// the validity of the credentials.
func isRejection(err error) bool {
	isUnacceptable := hasKind(err, core.BadRequest) || hasKind(err, core.Invalid) || hasKind(err, core.TooLarge)
	return isUnacceptable || isAbsent(err)
}

// onReceipt handles the response of a working server to a report that was sent at sentAt. It abandons the requests that
// are waiting for another server.
func (w *Watcher) onReceipt(receipt types.GatewayReceipt, sentAt time.Time) {
	previous := w.reports
	expected := parsePosition(receipt.Expected)
	w.reports = reportState{gateways: receipt.Gateways, term: expected.term, isLate: receipt.IsLate, areAllLate: receipt.AreAllLate}

	// The postponed stops were safe only while their kills waited.
	if len(w.postponed.stops) > 0 && !w.holdsScaleDowns() {
		w.isChanged = true
	}

	// A read that started before this report may hang on the server that has failed, and would block all other reads until its
	// timeout.
	hasNewLeader := previous.term != 0 && previous.term != expected.term
	if previous.err != nil || hasNewLeader {
		w.reads.retryAt = time.Time{}
		if w.reads.startedAt.Before(sentAt) {
			w.abandonRead()
		}
	}
	if hasNewLeader && expected.term == 0 { // Marathon may have replaced Stadion.
		w.scheduleList(0)
	}

	stream := &w.stream
	if receipt.Expected == "" || stream.cancel == nil {
		return
	}

	reached := parsePosition(stream.received.eventID)
	isSameTerm := reached.term == expected.term
	// Any other term counts, even a higher one, because only the server that sent the receipt is known to lead.
	isBehind := !isSameTerm || reached.isBefore(expected)
	if w.status.IsConnected && !isBehind {
		return
	}

	// A standby forwards reports and reads, but redirects the stream. If the gateway can reach only a standby, it therefore
	// learns of kills by listing the apps.
	isListing := w.reads.listAt.IsZero()
	if !w.status.IsConnected && isBehind && !isListing {
		w.scheduleList(0)
	}

	// An event of the same term may be on its way, so the stream has until the next receipt to deliver it.
	w.reports.behindAt = stream.received.eventID
	isStuck := !isSameTerm || !w.status.IsConnected || previous.behindAt == stream.received.eventID
	if isStuck && sentAt.Sub(stream.activeAt) > w.intervals.report {
		stream.cancel(errStreamBehind)
	}
}
