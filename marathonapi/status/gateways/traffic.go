package gateways

import (
	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

// ReleasingSpecs returns the apps and pods whose responses the gateways should report. It includes the releases that have yet to
// begin, so that a gateway already reports frequently when the first instance of a candidate responds.
func ReleasingSpecs(snap *state.Snapshot) (ids []core.PathID) {
	for id, r := range snap.Releases() {
		if len(ids) >= types.MaxReportedInstances {
			break
		}

		ids = append(ids, id)
		if r.Predecessor != "" {
			ids = append(ids, r.Predecessor)
		}
	}
	return ids
}
