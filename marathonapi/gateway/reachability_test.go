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

type targetList []types.GatewayTarget

func (l targetList) list() []types.GatewayTarget { return l }

func (l targetList) contains(address string) bool {
	return slices.ContainsFunc(l, func(t types.GatewayTarget) bool { return t.Address == address })
}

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
	probe := func(targets ...types.GatewayTarget) { r.probe(t.Context(), targetList(targets)) }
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

// T-76: The target that responded last counts only while it receives traffic.
func TestServedTargetsFollowTheTable(t *testing.T) {
	const address = "10.0.0.1:31000"
	task := routing.TaskState{ID: "1", InstanceID: "i1", Host: "10.0.0.1", HostPorts: []int{31000}, State: core.TaskRunning, IsReady: true}
	builder := routing.NewBuilder(routing.Options{Groups: []string{"external"}})
	builder.SetApp(&routing.AppState{
		ID: "/web", Instances: 1, Labels: map[string]string{routing.LabelGroup: "external", "HAPROXY_0_VHOST": "web"},
		Definition: &routing.Definition{Ports: []routing.PortDefinition{{TCP: true, ServicePort: 1, HasHostPort: true}}},
	})

	served := &servedTargets{config: &Config{Proxy: proxy.Config{HTTP: ":80"}}}
	check := func(when string, want bool) {
		t.Helper()
		served.setTable(builder.Build())
		if got, listed := served.contains(address), served.list(); got != want || (len(listed) > 0) != want {
			t.Errorf("%s: contains() = %v and list() = %v, want the target: %v", when, got, listed, want)
		}
	}

	for _, isStopping := range []bool{false, true, false} {
		task.IsStopping = isStopping
		builder.EditTasks("/web").Put(task)
		check("after a change of the task", !isStopping)
		check("without a change", !isStopping)
	}

	builder.RemoveApp("/web")
	check("after the removal of the app", false)
}
