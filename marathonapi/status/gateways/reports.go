package gateways

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/marathonapi/types"
)

const (
	// gatewaySilence is the time without a report after which a gateway no longer counts as current. It allows for one
	// lost report.
	gatewaySilence = 7 * time.Second
	// maxGatewayURLBytes limits the memory for the URLs of all gateways. Further URLs are dropped.
	maxGatewayURLBytes = 64 << 20
	maxURLsPerApp      = 20
)

// Reports holds the last report of each registered gateway in the current term. Reports are kept out of the
// scheduler's state, because they arrive every few seconds and most of them change nothing. The zero value is ready to use.
type Reports struct {
	mu       sync.Mutex
	term     int64
	byID     map[string]*gatewayReport
	urlBytes int // in all reports
}

type gatewayReport struct {
	receivedAt core.Timestamp
	currentAt  core.Timestamp // when the gateway's routes were last known to be current; 0 if not in this term
	isCurrent  bool
	problem    string
	submitted  core.EventPosition // the progress that the scheduler knows
	draining   []core.InstanceID  // the draining instances that the scheduler knows
	startedAt  core.Timestamp     // the start of the process that sent the last report
	sharedAt   core.Timestamp     // when an older process last reported after a newer one; 0 if never
	gapEndedAt core.Timestamp     // the end of the latest time about which the gateway's reports say nothing; 0 if there is none

	reached      string         // see types.GatewayReach
	failingSince core.Timestamp // since when the gateway has reached no task; 0 if it reaches one or has none
	isCutOff     bool

	services *types.GatewayServices    // nil if they are unknown
	expiring *types.GatewayCertificate // nil if no certificate expires soon
	problems []types.GatewayProblem

	certificates []types.GatewayCertificate // nil if they are unknown

	urls     map[core.PathID][]string
	hasURLs  bool // the gateway has sent its URLs, even if they were dropped
	urlBytes int
}

// lock locks the reports, and discards them if they belong to another term than snap. The caller must unlock g.mu.
func (g *Reports) lock(snap *state.Snapshot) {
	g.mu.Lock()
	if g.byID == nil || g.term != snap.Term {
		g.term = snap.Term
		g.byID = map[string]*gatewayReport{}
		g.urlBytes = 0
	}
}

// entry returns the report of a gateway, and creates it if necessary. The caller must hold g.mu.
func (g *Reports) entry(snap *state.Snapshot, id string) *gatewayReport {
	if g.byID[id] != nil {
		return g.byID[id]
	}

	if len(g.byID) >= snap.GatewayCount() {
		for other := range g.byID {
			_, isRegistered := snap.Gateway(other)
			if !isRegistered {
				g.remove(other)
			}
		}
	}

	g.byID[id] = &gatewayReport{}
	return g.byID[id]
}

// remove deletes the report of a gateway. The caller must hold g.mu.
func (g *Reports) remove(id string) {
	report := g.byID[id]
	if report != nil {
		g.urlBytes -= report.urlBytes
		delete(g.byID, id)
	}
}

// Forget deletes the report of a gateway that has been removed.
func (g *Reports) Forget(id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.remove(id)
}

// HasNewProgress reports whether a gateway has made progress that a held kill may be waiting for.
func (g *Reports) HasNewProgress(snap *state.Snapshot, report machine.ReportGateway) bool {
	g.lock(snap)
	defer g.mu.Unlock()

	entry := g.entry(snap, report.ID)
	if !slices.Equal(entry.draining, report.Draining) {
		return true
	}

	submitted := entry.submitted
	return report.Applied != nil && submitted.IsBefore(*report.Applied) && submitted.IsBefore(snap.Gauges().LastStop)
}

// RecordSubmitted records that the scheduler has received a report.
func (g *Reports) RecordSubmitted(snap *state.Snapshot, report machine.ReportGateway) {
	g.lock(snap)
	defer g.mu.Unlock()

	g.entry(snap, report.ID).draining = report.Draining
	if report.Applied != nil {
		g.entry(snap, report.ID).submitted = *report.Applied
	}
}

// Record stores a report. The applied argument is nil if the gateway's routes are from an earlier term. The result is
// true if the gateway has not sent its URLs in this term.
func (g *Reports) Record(snap *state.Snapshot, report *types.GatewayReport, applied *core.EventPosition,
	now core.Timestamp) (needsURLs bool) {
	urlBytes := core.Footprint(report.URLs)

	g.lock(snap)
	defer g.mu.Unlock()
	entry := g.entry(snap, report.ID)

	// A gateway that has crashed has lost the responses since its last report.
	hasRestarted := entry.startedAt != 0 && report.StartedAt > entry.startedAt
	if hasRestarted || entry.isOverdue(snap, report.ID, now) || isIncompleteReport(report) {
		entry.gapEndedAt = now
	}

	entry.receivedAt = now
	entry.problem = report.Error
	entry.services = report.Services
	entry.expiring = report.ExpiringCertificate
	entry.certificates = report.Certificates
	entry.problems = report.Problems
	if report.StartedAt < entry.startedAt {
		entry.sharedAt = now
	}
	entry.startedAt = report.StartedAt

	entry.reached = report.Reach.Reached
	entry.isCutOff = report.Reach.IsCutOff
	if len(report.Reach.Failed) == 0 {
		entry.failingSince = 0
	} else if entry.failingSince == 0 {
		entry.failingSince = now
	}

	entry.isCurrent = report.Error == "" && applied != nil && !applied.IsBefore(snap.Gauges().LastStop)
	if entry.isCurrent {
		entry.currentAt = now
	} else if report.Error != "" {
		entry.currentAt = now.Add(-time.Duration(max(report.ErrorSeconds, 0)) * time.Second)
	}

	if report.URLs != nil {
		entry.hasURLs = true
		entry.urls = nil
		if g.reserve(&entry.urlBytes, urlBytes) {
			entry.urls = report.URLs
		}
	}

	return !entry.hasURLs
}

// reserve releases the bytes in *held, and reserves new ones unless that would exceed the limit. The caller must hold g.mu.
func (g *Reports) reserve(held *int, bytes int) bool {
	g.urlBytes -= *held
	*held = 0
	if g.urlBytes+bytes > maxGatewayURLBytes {
		return false
	}

	g.urlBytes += bytes
	*held = bytes
	return true
}

// Describe returns the registered gateways with their states, sorted by ID.
func (g *Reports) Describe(snap *state.Snapshot, now core.Timestamp) []types.Gateway {
	g.lock(snap)
	defer g.mu.Unlock()

	gateways := []types.Gateway{}
	for stored := range snap.Gateways() {
		report := cmp.Or(g.byID[stored.ID], &gatewayReport{})
		gateways = append(gateways, describeGateway(stored, report, snap.Gauges().TermStartedAt, now))
	}
	return gateways
}

func describeGateway(stored *core.Gateway, report *gatewayReport, termStartedAt, now core.Timestamp) types.Gateway {
	// A new leader does not know when the gateway last reported to its predecessor.
	knownSince := max(termStartedAt, stored.SeenAt)
	silence := now.Sub(cmp.Or(report.receivedAt, knownSince))
	lag := max(now.Sub(cmp.Or(report.currentAt, knownSince)), 0)

	g := types.Gateway{ID: stored.ID, Version: stored.Version, User: stored.User, ServesAll: stored.ServesAll,
		LagSeconds: int(lag.Seconds())}
	isSilent := silence >= core.GatewayTimeout
	isLateWithoutReport := stored.IsLate && report.receivedAt == 0
	hasLastingProblem := report.problem != "" && lag >= core.GatewayTimeout
	switch {
	case isSilent || isLateWithoutReport:
		g.State = types.GatewayUnreachable
		g.Problem = fmt.Sprintf("The gateway %s has not reported for at least %s. Check its log, its credentials and its "+
			"network. If it no longer exists, remove it with DELETE /v2/gateways/%[1]s.", g.ID, format.Duration(silence))
		if stored.IsPod {
			g.Problem += " A lost pod is forgotten within three minutes if another gateway pod is running."
		}
	case stored.IsLate || hasLastingProblem:
		g.State = types.GatewayStale
		g.Problem = fmt.Sprintf("The routes of the gateway %s have been outdated for %s. Check its log.", g.ID, format.Duration(lag))
		if report.problem != "" {
			g.Problem += " " + format.Sentence(report.problem)
		}
	case report.isCutOff:
		g.State = types.GatewayCutOff
		g.LagSeconds = 0
		g.Problem = fmt.Sprintf("The gateway %s reaches no task, although other machines do, so it fails its health check. "+
			"Check the network and the firewalls between the gateway and the agents.", g.ID)
	case !report.isCurrent || silence >= gatewaySilence:
		g.State = types.GatewayCatchingUp
	default:
		g.State = types.GatewayCurrent
		g.LagSeconds = 0
	}

	isIDShared := report.sharedAt != 0 && now.Sub(report.sharedAt) < gatewaySilence
	if g.Problem == "" && isIDShared {
		g.Problem = fmt.Sprintf("Several gateways use the ID %s, so deployments wait for only one of them. Give each gateway "+
			"its own --hostname.", g.ID)
	}
	return g
}

// urlsOf returns the sorted URLs at which the gateways that are reporting serve an app or pod.
func (g *Reports) urlsOf(snap *state.Snapshot, id core.PathID, now core.Timestamp) []string {
	g.lock(snap)
	defer g.mu.Unlock()

	var urls []string
	for _, report := range g.byID {
		if now.Sub(report.receivedAt) < core.GatewayTimeout {
			urls = append(urls, report.urls[id]...)
		}
	}

	slices.Sort(urls)
	urls = slices.Compact(urls)
	return urls[:min(len(urls), maxURLsPerApp)]
}
