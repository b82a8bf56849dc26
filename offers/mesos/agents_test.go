package mesos_test

import (
	"slices"
	"testing"

	"stadion/offers"
)

// The list of agents includes their ports, and keeps an agent that has not registered with a new master yet.
func TestAgentsAcrossMasterFailover(t *testing.T) {
	c := cluster(t, nil)
	l := newTestFramework(t, c.Addr(), "", nil)
	l.offer()
	hasPorts := func(r offers.Resource) bool {
		return slices.Equal(r.Ranges, []offers.Range{{Begin: 31000, End: 31499}})
	}
	check := func(isUnreachable bool) {
		t.Helper()
		agents, err := l.Agents(t.Context())
		if err != nil || len(agents) != 1 || agents[0].Unreachable != isUnreachable || agents[0].Total.CPUs != 4 ||
			len(agents[0].Attributes) != 2 || !slices.ContainsFunc(agents[0].Resources, hasPorts) {
			t.Fatalf("Agents() = %+v, %v, want one agent with its resources and Unreachable = %v", agents, err, isUnreachable)
		}
	}
	check(false)
	c.DisconnectAgent("agent1")
	if err := c.RestartMaster(0); err != nil {
		t.Fatal(err)
	}
	seek(l, func(offers.Subscribed) bool { return true })
	check(true)
}
