package explain

import (
	"cmp"
	"fmt"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/observed"
	"stadion/offers"
)

const (
	waitLogIntervalMs  = 300000 // interval between log lines about a waiting spec
	debugLogIntervalMs = 60000  // interval between debug lines with an unchanged reason
)

// Limits on the work of one poll of a Watch.
const (
	SpecsPerPoll  = 20 // specs explained per Poll; the next call continues with the remaining specs
	OffersPerPoll = 50 // rejected offers reported per Poll
)

// Watch produces the log lines that report which specs are waiting and why, using the text from Explain. It works on
// read-only views, which keeps this work off the scheduler loop.
type Watch struct {
	cfg      offers.Config
	lastSpec core.PathID // the spec that was explained last
	waiting  map[core.PathID]*waitingSpec
}

// waitingSpec records what has been logged about a waiting spec.
type waitingSpec struct {
	lastLogged      core.Timestamp // time of the last line above debug level, or the start of the wait
	lastDebugLogged core.Timestamp // time of the last line of any level
	reason          WaitingFor     // reason given in that line
	lastOfferAt     core.Timestamp // time of the newest rejected offer that was reported
}

// WaitLine is a log line about one spec. If Detail is set, the line should be logged at debug level.
type WaitLine struct {
	Spec   core.PathID
	Text   string
	Detail bool
}

// NewWatch returns a Watch that has not reported anything yet. The cfg argument holds the matcher's settings.
func NewWatch(cfg offers.Config) *Watch {
	return &Watch{cfg: cfg, waiting: make(map[core.PathID]*waitingSpec)}
}

// Poll returns the lines that are due to be logged. If details is set, it also returns debug lines about rejected
// offers and about changes of a spec's wait reason.
func (w *Watch) Poll(v *state.View, now core.Timestamp, details bool) (lines []WaitLine) {
	unconfirmed := make(map[core.PathID]bool)
	for t := range v.UnconfirmedTasks() {
		if name, err := core.ParseTaskID(t); err == nil {
			unconfirmed[name.Spec] = true
		}
	}

	var dueSpecs []core.RunSpec
	waiting := make(map[core.PathID]*waitingSpec)
	for spec, counts := range v.SpecCounts() {
		_, hasClaimAtRisk := observed.FirstClaimAtRisk(v, spec)
		if !mightBeWaiting(v, spec, counts) && !unconfirmed[spec.SpecID()] && !hasClaimAtRisk {
			continue
		}
		entry := w.waiting[spec.SpecID()]
		if entry == nil {
			entry = &waitingSpec{lastLogged: now}
		}
		waiting[spec.SpecID()] = entry
		if details || now >= entry.lastLogged+waitLogIntervalMs {
			dueSpecs = append(dueSpecs, spec)
		}
	}
	w.waiting = waiting

	start, _ := slices.BinarySearchFunc(dueSpecs, w.lastSpec+"\x00", func(s core.RunSpec, id core.PathID) int {
		return cmp.Compare(s.SpecID(), id)
	})
	offerBudget := OffersPerPoll
	for n := range min(len(dueSpecs), SpecsPerPoll) {
		spec := dueSpecs[(start+n)%len(dueSpecs)]
		w.lastSpec = spec.SpecID()
		if details {
			lines = waiting[w.lastSpec].appendRejectedOffers(lines, v, w.lastSpec, &offerBudget)
		}
		if l, ok := waiting[w.lastSpec].logLine(w.explainSafely(v, spec, now), now); ok {
			lines = append(lines, l)
		}
	}
	return lines
}

// explainSafely calls Explain and recovers from any panic. A definition that causes a panic stays in the store, so
// without the recovery it would crash every new leader.
func (w *Watch) explainSafely(v *state.View, spec core.RunSpec, now core.Timestamp) (e *Explanation) {
	defer func() {
		if p := recover(); p != nil {
			e = &Explanation{
				Spec:       spec.SpecID(),
				WaitingFor: "definition",
				Text:       fmt.Sprintf("internal error during diagnosis (please report this bug): %v", p),
			}
		}
	}()
	return Explain(v, w.cfg, spec, now, nil)
}

// logLine returns the log line for a spec, and reports whether that line is due.
func (w *waitingSpec) logLine(e *Explanation, now core.Timestamp) (WaitLine, bool) {
	due := now >= w.lastLogged+waitLogIntervalMs
	if due {
		w.lastLogged = now
	}

	isRepetition := e.WaitingFor == w.reason && now < w.lastDebugLogged+debugLogIntervalMs
	isSuppressed := isRepetition && !due
	if e.WaitingFor == "" || isSuppressed {
		return WaitLine{}, false
	}

	w.reason = e.WaitingFor
	w.lastDebugLogged = now
	return WaitLine{e.Spec, fmt.Sprintf("%s is waiting for %s: %s", e.Spec, e.WaitingFor, e.Text), !due}, true
}

// mightBeWaiting reports whether a spec might be waiting for something. It is a cheap check that does not iterate over
// instances.
func mightBeWaiting(v *state.View, spec core.RunSpec, counts state.Counts) bool {
	id, desired := spec.SpecID(), spec.InstanceCount()

	hasPendingInstances := counts.Waiting > 0 || counts.Terminating > 0
	hasFailingChecks := counts.Unhealthy > 0 || counts.NotReady > 0
	hasWrongCount := counts.Instances != desired || counts.Running != desired
	if hasPendingInstances || hasFailingChecks || hasWrongCount {
		return true
	}
	if v.OutdatedCount(id) > 0 {
		return true
	}

	_, deploying := v.HolderOf(id)
	return deploying
}

// appendRejectedOffers appends a line for each newly rejected offer of a spec. It decrements budget for each line and
// adds no more lines once budget is zero.
func (w *waitingSpec) appendRejectedOffers(lines []WaitLine, v *state.View, id core.PathID, budget *int) []WaitLine {
	stats := v.Stats(id)
	if stats == nil {
		return lines
	}

	newest := w.lastOfferAt
	for _, last := range stats.LastRejected() {
		o, ok := last.Offer.(*offers.Offer)
		newest = max(newest, last.At)
		if !ok || last.At <= w.lastOfferAt || *budget == 0 {
			continue
		}

		*budget--
		reasons := make([]offers.Reason, 0, len(last.Reasons))
		for _, r := range last.Reasons {
			reasons = append(reasons, offers.Reason(r))
		}
		lines = append(lines, WaitLine{id, fmt.Sprintf("offer from %s does not match %s: %v", o.Agent.Host, id, reasons),
			true})
	}
	w.lastOfferAt = newest
	return lines
}
