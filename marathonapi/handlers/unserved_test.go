package handlers

import (
	"testing"

	"stadion/core"
	"stadion/marathonapi/reach"
	"stadion/marathonapi/types"
)

func TestLostGatewayDoesNotHideUnservedRoutes(t *testing.T) {
	st := twoTeams()
	st.PutGateway(&core.Gateway{ID: "edge", SeenAt: start})
	st.PutGateway(&core.Gateway{ID: "lost", SeenAt: start})
	snap := st.Snapshot(1, 1, start)
	var reports gatewayReports
	reports.record(snap, &types.GatewayReport{ID: "edge", Services: &types.GatewayServices{}}, nil, start+1)
	clusterAt := func(now core.Timestamp) (c reach.Cluster) {
		reports.addServices(&c, snap, now)
		return c
	}

	if c := clusterAt(start + 1); !c.IsIncomplete {
		t.Errorf("facts = %+v, want them to be incomplete while a gateway may still report", c)
	}
	if c := clusterAt(start.Add(core.GatewayTimeout)); c.IsIncomplete || len(c.Gateways) != 1 {
		t.Errorf("facts = %+v, want only the gateway that reports", c)
	}
	if c := clusterAt(start.Add(2 * core.GatewayTimeout)); !c.AreAllSilent {
		t.Errorf("facts = %+v, want all gateways to be silent", c)
	}
}
