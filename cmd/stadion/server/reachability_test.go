package server

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"pgregory.net/rapid"
)

func TestLeaderMakesWayOnlyForABetterServer(t *testing.T) {
	type results = map[string]bool
	up := results{"mesos": true}
	down := results{"mesos": false}
	for name, c := range map[string]struct {
		a, b, c     reachability
		wantResigns bool
	}{
		"only the leader lacks Mesos": {a: reachability{Engines: down}, b: reachability{Engines: up}, wantResigns: true},
		"all lack Mesos":              {a: reachability{Engines: down}, b: reachability{Engines: down}},
		"the standbys have no result": {a: reachability{Engines: down}},
		"each lacks another engine": {a: reachability{Engines: results{"mesos": false, "kubernetes": true}},
			b: reachability{Engines: results{"mesos": true, "kubernetes": false}}},
		"the leader is unreachable": {a: reachability{Engines: up, Servers: results{"b": true}},
			b:           reachability{Engines: up, Servers: results{"a": false}},
			wantResigns: true},
		"one standby reaches the leader": {a: reachability{Engines: up, Servers: results{"b": true}},
			b: reachability{Engines: up, Servers: results{"a": false}},
			c: reachability{Engines: up, Servers: results{"a": true}}},
		"all are unreachable": {a: reachability{Engines: up, Servers: results{"b": false}},
			b: reachability{Engines: up, Servers: results{"a": false}}},
		"the standby with Mesos is unreachable": {a: reachability{Engines: down, Servers: results{"b": false}},
			b: reachability{Engines: up, Servers: results{"a": true}}},
		"only the leader lacks an agent": {a: reachability{Agents: results{"1": false, "2": true}},
			b: reachability{Agents: results{"1": true, "2": true}}, wantResigns: true},
		"only the leader lacks a key": {a: reachability{Keys: results{"k": false}},
			b: reachability{Keys: results{"k": true}}, wantResigns: true},
		"the standby with Mesos lacks a key": {a: reachability{Engines: down, Keys: results{"k": true}},
			b: reachability{Engines: up, Keys: results{"k": false}}, wantResigns: true},
		"each lacks another agent": {a: reachability{Agents: results{"1": false, "2": true}},
			b: reachability{Agents: results{"1": true, "2": false}}},
		"the standby with the agent lacks Mesos": {a: reachability{Engines: up, Agents: results{"1": false}},
			b: reachability{Engines: down, Agents: results{"1": true}}},
		"the standby with Mesos lacks an agent": {a: reachability{Engines: down, Agents: results{"1": true}},
			b: reachability{Engines: up, Agents: results{"1": false}}, wantResigns: true},
	} {
		got := findHandicap(map[string]reachability{"a": c.a, "b": c.b, "c": c.c}, "a")
		if (got != "") != c.wantResigns {
			t.Errorf("%s: findHandicap() = %q, want a reason: %t", name, got, c.wantResigns)
		}
	}
}

// Leadership passes through the candidates in turn, so it stops moving if any candidate would keep it.
func TestLeadershipCannotCircle(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		addresses := []string{"a", "b", "c"}
		all := map[string]reachability{}
		for _, address := range addresses {
			all[address] = reachability{
				Engines: rapid.MapOf(rapid.SampledFrom([]string{"mesos", "kubernetes"}), rapid.Bool()).Draw(t, "engines"),
				Keys:    rapid.MapOf(rapid.SampledFrom([]string{"old", "new"}), rapid.Bool()).Draw(t, "keys"),
				Agents:  rapid.MapOf(rapid.SampledFrom([]string{"1", "2"}), rapid.Bool()).Draw(t, "agents"),
				Servers: rapid.MapOf(rapid.SampledFrom(addresses), rapid.Bool()).Draw(t, "servers")}
		}
		if !slices.ContainsFunc(addresses, func(address string) bool { return findHandicap(all, address) == "" }) {
			t.Fatal("every server would resign")
		}
	})
}

func TestProbeOfAnOverloadedLeaderIsInconclusive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, receivesUpdates := range []bool{true, false} {
			h := &healthCheck{}
			h.opts.Engines = []Engine{{Probe: func(ctx context.Context) error {
				h.hasMesosUpdate.Store(receivesUpdates)
				<-ctx.Done()
				return ctx.Err()
			}}}
			_, isKnown := h.measureReachability(t.Context(), nil).Engines["mesos"]
			if isKnown == receivesUpdates {
				t.Errorf("with updates: %t, the result is known: %t", receivesUpdates, isKnown)
			}
		}
	})
}
