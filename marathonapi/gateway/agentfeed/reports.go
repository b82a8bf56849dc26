package agentfeed

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"stadion/core/format"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/marathonapi/events"
)

const (
	// The times for which a report waits for others, so that the scheduler handles them in one batch.
	urgentDelay  = 20 * time.Millisecond
	routineDelay = 500 * time.Millisecond

	// maxReportGap is the time after which the report of an agent is overdue.
	maxReportGap = ReportInterval + 2*time.Second

	submitTimeout = 5 * time.Second
	// maxQueuedBytes limits the reports that wait for the scheduler. Further ones are dropped, and their agents report again.
	maxQueuedBytes = 16 << 20
	// entryBytes is the memory of a decoded report or an entry of its responses, without the strings.
	entryBytes = 256

	maxHosts        = 32
	maxNameBytes    = 253
	maxProblemRunes = 300
	maxBackendRunes = 300
)

// parseReport decodes and validates the report of an agent. Its errors are short enough to close a WebSocket with.
func parseReport(message []byte, sender Subscription, term int64) (machine.AgentReport, error) {
	var r Report
	if json.Unmarshal(message, &r) != nil {
		return machine.AgentReport{}, errors.New("the report is malformed")
	}

	names := r.Names
	fields := append([]string{names.Version, names.Domain, names.VIPNetwork}, names.Hosts...)
	if len(names.Hosts) > maxHosts || slices.ContainsFunc(fields, isInvalidName) {
		return machine.AgentReport{}, errors.New("the report has too many hosts, or an invalid host, version, domain or network")
	}
	if resolver, _ := netip.ParseAddr(names.Resolver); !resolver.Is4() {
		return machine.AgentReport{}, errors.New("the resolver in the report is not an IPv4 address")
	}
	names.Problem = format.Truncate(strings.Join(strings.FieldsFunc(names.Problem, isUnprintable), " "), maxProblemRunes)

	report := machine.AgentReport{ID: sender.ID, Names: names, Addresses: names.Hosts, SampledAt: r.SampledAt}
	if sender.Addresses != nil {
		// An agent must not choose for which machine it speaks.
		report.Names.Hosts = []string{sender.ID}
		report.Addresses = sender.Addresses()
	}

	if appliedTerm, position, isValid := events.ParsePosition(r.Applied); isValid && appliedTerm == term {
		report.Applied = &position
	}

	count := 0
	for _, spec := range slices.Sorted(maps.Keys(r.Responses)) {
		instances := r.Responses[spec]
		count += max(len(instances), 1)
		if count > MaxReportedInstances {
			return machine.AgentReport{}, errors.New("the report has too many responses")
		}

		for n := range instances {
			instances[n].Backend = format.Truncate(instances[n].Backend, maxBackendRunes)
		}
		report.Responses = append(report.Responses, machine.SpecResponses{ID: spec, Instances: instances})
	}
	return report, nil
}

func isInvalidName(name string) bool {
	return len(name) > maxNameBytes || strings.ContainsFunc(name, isUnprintable)
}

func isUnprintable(r rune) bool { return !unicode.IsPrint(r) }

// reportQueue passes reports to the scheduler in batches and in order. It is safe for concurrent use.
type reportQueue struct {
	loop       Loop
	submitting sync.Mutex

	mu      sync.Mutex
	term    int64
	reports []machine.AgentReport
	bytes   int
	dueAt   time.Time // zero if no flush is scheduled

	followedAt map[string]time.Time // by gateway ID; see Hub.IsFollowing
}

// add queues a report whose message had the given size in bytes.
func (q *reportQueue) add(term int64, report machine.AgentReport, size int, isUrgent bool) {
	size += entryBytes
	for _, spec := range report.Responses {
		size += entryBytes * max(len(spec.Instances), 1)
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	if term != q.term {
		q.term, q.reports, q.bytes = term, nil, 0
	}
	if q.bytes+size > maxQueuedBytes {
		return
	}
	q.reports = append(q.reports, report)
	q.bytes += size
	if report.Applied != nil {
		q.recordFollower(report.ID)
	}

	delay := routineDelay
	if isUrgent {
		delay = urgentDelay
	}
	if dueAt := time.Now().Add(delay); q.dueAt.IsZero() || dueAt.Before(q.dueAt) {
		q.dueAt = dueAt
		time.AfterFunc(delay, q.flush)
	}
}

// recordFollower records that a gateway has reported routes of this term. The caller must hold q.mu.
func (q *reportQueue) recordFollower(id string) {
	// The map also has the gateways that are gone. Those that still exist return with their next reports.
	if q.followedAt == nil || len(q.followedAt) >= 2*state.MaxAgentGateways {
		q.followedAt = map[string]time.Time{}
	}
	q.followedAt[id] = time.Now()
}

// IsFollowing reports whether the gateway of an agent has reported routes from this leader on schedule. It notices a silent gateway
// long before the scheduler marks that gateway as outdated.
func (h *Hub) IsFollowing(id string) bool {
	h.reports.mu.Lock()
	defer h.reports.mu.Unlock()
	return time.Since(h.reports.followedAt[id]) < maxReportGap
}

func (q *reportQueue) flush() {
	q.submitting.Lock()
	defer q.submitting.Unlock()

	// Positions are meaningless in another term.
	term, reports := q.takeDue()
	if snap := q.loop.Snapshot(); len(reports) == 0 || snap == nil || snap.Term != term {
		return
	}

	ctx, cancel := context.WithTimeout(context.Background(), submitTimeout)
	defer cancel()
	_, _ = q.loop.Submit(ctx, machine.ReportAgents{Reports: reports}) // The next reports replace lost ones.
}

// takeDue empties the queue if it is due. It is not due for a timer whose reports have left with an urgent one.
func (q *reportQueue) takeDue() (term int64, reports []machine.AgentReport) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if time.Now().Before(q.dueAt) {
		return 0, nil
	}

	reports = q.reports
	q.reports, q.bytes, q.dueAt = nil, 0, time.Time{}
	return q.term, reports
}
