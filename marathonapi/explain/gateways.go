package explain

import (
	"fmt"

	"stadion/core/format"
	"stadion/leader/observed"
)

const maxListedGateways = 5

// keptForGateways describes the old instances that keep running because no gateway follows the leader.
func (s *situation) keptForGateways() string {
	kept := len(observed.KeptForGateways(s.view, s.Spec))
	if kept == 0 {
		return ""
	}

	var ids []string
	for g := range s.view.Gateways() {
		if g.IsLate {
			ids = append(ids, g.ID)
		}
	}
	return fmt.Sprintf("%s %s kept running because every gateway has outdated routes: %s. Repair the gateways, whose problems "+
		`"stadion cluster" shows, or remove those that no longer exist, as in DELETE /v2/gateways/%s`,
		format.Count(kept, "old instance"), format.IsAre(kept), format.List(ids, maxListedGateways), ids[0])
}
