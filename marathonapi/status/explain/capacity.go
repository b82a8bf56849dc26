package explain

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
)

// AgentsNeeded returns the number of new agents that the waiting instances of an app, pod or run need. The result is
// keyed by agent attribute, in the form NAME:VALUE. It is empty if no agents are needed or if the number is unknown.
// The caller must not modify the map.
type AgentsNeeded func(core.PathID) map[string]int

// AddAgentsNeeded adds the capacity controller's estimate to the explanation of a spec that waits for capacity. The
// argument may be nil.
func (e *Explanation) AddAgentsNeeded(estimate AgentsNeeded) {
	if estimate == nil || !e.IsWaitingForCapacity() {
		return
	}

	e.AgentsNeeded = estimate(e.Spec)
	var phrases []string
	for _, attribute := range slices.Sorted(maps.Keys(e.AgentsNeeded)) {
		phrases = append(phrases, fmt.Sprintf("%s with %s", format.Count(e.AgentsNeeded[attribute], "more agent"), attribute))
	}
	if len(phrases) == 0 {
		return
	}

	clause := "it needs " + strings.Join(phrases, " and ")
	e.Text += "; " + clause
	if e.Diagnosis != nil {
		e.Diagnosis.Sentence += " " + format.Sentence(clause)
	}
}

// IsWaitingForCapacity reports whether the first waiting instance needs only a suitable offer in order to launch.
func (e *Explanation) IsWaitingForCapacity() bool {
	return e.WaitingFor == "offers" || e.WaitingFor == "resources"
}
