package explain

import (
	"cmp"
	"fmt"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

const (
	waitsEveryMs   = 300000 // the operator is told of a waiting spec this often (D-53)
	detailsEveryMs = 60000  // and this often who wants details, unless it waits for something else meanwhile
	SpecsPerLook   = 20     // specs that one look explains; the next look goes on with the others
	OffersPerLook  = 50     // unused offers that one look tells of
)

// Watch makes the lines of the log that tell what waits and why, from what readers see, so that the writer need not.
// They say what Explain says.
type Watch struct {
	cfg   offers.Config
	last  core.PathID // that was explained
	known map[core.PathID]*waitingSpec
}

// waitingSpec is what was told of a spec.
type waitingSpec struct {
	told   core.Timestamp // when, or when it began to wait
	detail core.Timestamp // when a detail was told
	of     WaitingFor     // and which
	seen   core.Timestamp // the newest offer of which was told that it does not fit
}

// WaitLine tells of one spec. Detail marks what only those want who look for the cause of something (level debug).
type WaitLine struct {
	Spec   core.PathID
	Text   string
	Detail bool
}

// NewWatch makes a watch that has told nothing yet; cfg are the matcher's settings.
func NewWatch(cfg offers.Config) *Watch {
	return &Watch{cfg: cfg, known: make(map[core.PathID]*waitingSpec)}
}

// Look returns what is to be told now. With details it also tells when something begins to wait for something else, and
// which offers were not used.
func (w *Watch) Look(v *state.View, now core.Timestamp, details bool) (lines []WaitLine) {
	var line []core.RunSpec
	known, doubted := make(map[core.PathID]*waitingSpec), make(map[core.PathID]bool)
	for t := range v.DoubtedTasks() {
		if name, err := core.ParseTaskID(t); err == nil {
			doubted[name.Spec] = true
		}
	}
	for spec := range v.SpecsBelow(core.Root) {
		if !mayWait(v, spec) && !doubted[spec.SpecID()] {
			continue
		}
		k := w.known[spec.SpecID()]
		if k == nil {
			k = &waitingSpec{told: now}
		}
		known[spec.SpecID()] = k
		if details || now >= k.told+waitsEveryMs {
			line = append(line, spec)
		}
	}
	w.known = known
	first, _ := slices.BinarySearchFunc(line, w.last+"\x00", func(s core.RunSpec, id core.PathID) int {
		return cmp.Compare(s.SpecID(), id)
	})
	room := OffersPerLook
	for n := range min(len(line), SpecsPerLook) {
		spec := line[(first+n)%len(line)]
		w.last = spec.SpecID()
		if details {
			lines = known[w.last].unused(lines, v, w.last, &room)
		}
		if l, ok := known[w.last].tell(w.explain(v, spec, now), now); ok {
			lines = append(lines, l)
		}
	}
	return lines
}

// explain contains a panic, as matching does (D-16): a definition that it stumbles over is stored, and would end every
// leader.
func (w *Watch) explain(v *state.View, spec core.RunSpec, now core.Timestamp) (e *Explanation) {
	defer func() {
		if p := recover(); p != nil {
			e = &Explanation{Spec: spec.SpecID(), WaitingFor: "definition",
				Text: fmt.Sprintf("panic while explaining, please report it: %v", p)}
		}
	}()
	return Explain(v, w.cfg, spec, now, nil)
}

// tell is the line for a spec, if it is time for one.
func (k *waitingSpec) tell(e *Explanation, now core.Timestamp) (WaitLine, bool) {
	due := now >= k.told+waitsEveryMs
	if due {
		k.told = now
	}
	if e.WaitingFor == "" || !due && e.WaitingFor == k.of && now < k.detail+detailsEveryMs {
		return WaitLine{}, false
	}
	k.of, k.detail = e.WaitingFor, now
	return WaitLine{e.Spec, fmt.Sprintf("%s waits for %s: %s", e.Spec, e.WaitingFor, e.Text), !due}, true
}

// mayWait tells cheaply whether a spec may wait for something.
func mayWait(v *state.View, spec core.RunSpec) bool {
	id, n := spec.SpecID(), spec.InstanceCount()
	c := v.Counts(id)
	if c.Waiting > 0 || c.Unhealthy > 0 || c.Ending > 0 || c.Instances != n || c.Running != n || v.Outdated(id) > 0 {
		return true
	}
	_, deployed := v.DeploymentOf(id)
	return deployed
}

// unused tells of the offers that were rejected for a spec and that were not told of, as long as there is room for
// them.
func (k *waitingSpec) unused(lines []WaitLine, v *state.View, id core.PathID, room *int) []WaitLine {
	stats := v.Stats(id)
	if stats == nil {
		return lines
	}
	newest := k.seen
	for _, last := range stats.Last() {
		o, ok := last.Offer.(*offers.Offer)
		newest = max(newest, last.At)
		if !ok || last.At <= k.seen || *room == 0 {
			continue
		}
		*room--
		why := make([]offers.Reason, 0, len(last.Reasons))
		for _, r := range last.Reasons {
			why = append(why, offers.Reason(r))
		}
		lines = append(lines, WaitLine{id, fmt.Sprintf("an offer of %s does not fit %s: %v", o.Agent.Host, id, why),
			true})
	}
	k.seen = newest
	return lines
}
