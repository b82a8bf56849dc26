package takeover

import (
	"strings"

	"stadion/core/state"
	"stadion/marathonapi/status/traffic/marathonlb"
)

// suggestMarathonLB returns the value of Rehearsal.MarathonLBNote.
func suggestMarathonLB(view *state.View) string {
	const purpose = "To see the requests and errors of apps and get alerts about them, add --marathon_lb "

	// Marathon does not list its clients, so only the labels reveal a marathon-lb that runs outside the cluster.
	switch ids, hasLabels := marathonlb.Find(view); {
	case len(ids) > 0:
		return "Marathon runs marathon-lb. " + purpose + strings.Join(ids, ",") + "."
	case hasLabels:
		return "Apps have labels for marathon-lb. " + purpose + "with its hosts."
	}
	return ""
}
