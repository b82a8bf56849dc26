package explain

import (
	"fmt"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/offers"
)

// relaxTaints matches the spec again as if it tolerated the agent's taints.
func relaxTaints(m *NearMiss, cfg *offers.Config, spec core.RunSpec, taints []offers.Taint, fits tryChangeFunc) bool {
	names := make([]string, len(taints))
	for n, t := range taints {
		names[n] = t.String()
	}
	phrase := "the taint " + names[0]
	if len(names) > 1 {
		phrase = format.Truncate("the taints "+strings.Join(names, ", "), maxMessageLength)
	}

	tolerant := *cfg
	tolerant.IgnoreTaints = true
	if !fits(&tolerant, spec, proposal{"tolerate or remove " + phrase, "has " + phrase}, weightMaintenance) {
		return false
	}
	m.taints = phrase
	return true
}

// describeTaintedAgents names the agents on which the waiting instance would fit if it tolerated their taints. It
// returns "" if there are no such agents.
func (e *Explanation) describeTaintedAgents() string {
	if len(e.tainted) == 0 {
		return ""
	}
	first := e.tainted[0]
	if len(e.tainted) == 1 {
		return fmt.Sprintf("it would fit on %s but for %s", first.Host, first.taints)
	}
	return fmt.Sprintf("it would fit on %d agents but for their taints, such as %s on %s", len(e.tainted), first.taints,
		first.Host)
}
