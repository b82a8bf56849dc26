package cli

import (
	"maps"
	"slices"
	"strings"

	"stadion/core"
)

// unconfirmedStops returns the server's sentences about the instances that may still run although the change is complete.
func (w *changeWatcher) unconfirmedStops() (sentences []string) {
	// "deployment wait" watches only some apps of a large deployment, and a kill has no deployment, so both sources are needed.
	byID := map[core.PathID]string{}
	maps.Copy(byID, w.deploymentStops)
	for id, s := range w.specs {
		if s.StatusDetail != nil && s.UnconfirmedStops != "" {
			byID[id] = s.UnconfirmedStops
		}
	}

	for _, id := range slices.Sorted(maps.Keys(byID)) {
		sentences = append(sentences, byID[id])
	}
	return sentences
}

// printWarnings prints the sentences that qualify a success. They come last, because many users read only the last line.
func (w *changeWatcher) printWarnings(sentences []string) {
	for _, sentence := range sentences {
		w.log.PrintLine("%s", sentence)
	}
}

// describeReservations returns the clause that qualifies "Done", or "" if the success is complete.
func describeReservations(hasUnserved, hasUnconfirmedRecovery, hasUnconfirmedStops bool) string {
	var clauses []string
	if hasUnserved {
		clauses = append(clauses, "not everything is served")
	} else if hasUnconfirmedRecovery {
		clauses = append(clauses, "the recovery is not confirmed yet")
	}
	if hasUnconfirmedStops {
		clauses = append(clauses, "not every stop is confirmed")
	}

	if len(clauses) == 0 {
		return ""
	}
	return ", but " + strings.Join(clauses, ", and ")
}
