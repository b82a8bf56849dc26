package cli

import (
	"maps"
	"slices"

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
func describeReservations(hasUnserved, hasUnconfirmedStops bool) string {
	switch {
	case hasUnserved && hasUnconfirmedStops:
		return ", but not everything is served, and not every stop is confirmed"
	case hasUnserved:
		return ", but not everything is served"
	case hasUnconfirmedStops:
		return ", but not every stop is confirmed"
	}
	return ""
}
