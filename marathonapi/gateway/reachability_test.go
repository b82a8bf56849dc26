package gateway

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/marathonapi/gateway/proxy"
	"stadion/marathonapi/gateway/watch"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/types"
)

// T-76.
func TestHealthDependsOnWhoElseReachesTasks(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	open := types.GatewayTarget{Address: listener.Addr().String()}
	closed := types.GatewayTarget{Address: "127.0.0.1:1"}

	r := &reachability{log: zap.NewNop()}
	probe := func(targets ...types.GatewayTarget) { r.probe(t.Context(), targets) }
	check := func(when string, wantWithLeader, wantWithout error) {
		t.Helper()
		with, without := r.err(watch.Status{ListedAt: time.Now()}), r.err(watch.Status{ListedAt: time.Now(), Error: "no leader"})
		if !errors.Is(with, wantWithLeader) || !errors.Is(without, wantWithout) {
			t.Errorf("%s: err() = %v with a leader and %v without, want %v and %v", when, with, without, wantWithLeader, wantWithout)
		}
	}

	check("at the start", errNotProbed, errNotProbed)
	probe()
	check("without targets", nil, nil)
	probe(closed)
	check("during an outage of all apps", nil, errRoutesDead)
	r.onReachedElsewhere(t.Context())
	probe(closed)
	check("after the leader's confirmation", errCutOff, errCutOff)
	probe(closed, open)
	check("while one task responds", nil, nil)

	probe(closed)
	many := append(slices.Repeat([]types.GatewayTarget{closed}, types.MaxReportedTargets+sweepSize), open)
	probe(many...)
	probe(many...)
	check("while only a task outside the sample responds", nil, nil)

	r.last = types.GatewayReach{Failed: []types.GatewayTarget{open}}
	r.onReachedElsewhere(t.Context())
	check("after a task has opened its port", nil, errRoutesDead)
}

func backendWithTasks(name string, count int) *routing.Backend {
	backend := &routing.Backend{Name: name}
	for n := range count {
		backend.Targets = append(backend.Targets, routing.Target{Instance: core.InstanceID(fmt.Sprint(name, n)), State: routing.Up})
	}
	return backend
}

func TestLargeAppDoesNotFillSample(t *testing.T) {
	sample := listTargets([]*routing.Backend{backendWithTasks("large", 1000), backendWithTasks("small", 1)})[:types.MaxReportedTargets]
	isSmall := func(target types.GatewayTarget) bool { return target.Instance == "small0" }
	if !slices.ContainsFunc(sample, isSmall) {
		t.Errorf("listTargets() begins with %v, want small0 among them", sample)
	}
}

func TestOnlyServedBackendsAreProbed(t *testing.T) {
	web, db, syslog := backendWithTasks("web", 1), backendWithTasks("db", 1), backendWithTasks("syslog", 1)
	table := &routing.Table{
		Routes:       []*routing.Route{{Backend: web}},
		ServicePorts: []routing.ServicePort{{Protocol: routing.TCP, Backend: db}, {Protocol: routing.UDP, Backend: syslog}},
	}

	for name, c := range map[string]struct {
		config Config
		want   []*routing.Backend
	}{
		"DNS":     {Config{}, nil},
		"HTTP":    {Config{Proxy: proxy.Config{HTTP: ":80"}}, []*routing.Backend{web}},
		"Traefik": {Config{TraefikAddr: ":9092"}, []*routing.Backend{web}},
		"TCP":     {Config{Proxy: proxy.Config{ServesPort: func(routing.ServicePort) bool { return true }}}, []*routing.Backend{db}},
	} {
		if got := c.config.servedBackends(table); !slices.Equal(got, c.want) {
			t.Errorf("servedBackends() of a gateway for %s = %v, want %v", name, got, c.want)
		}
	}
}
