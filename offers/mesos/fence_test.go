package mesos

import (
	"context"
	"net/http"
	"testing"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	operator "github.com/mesos/mesos-go/api/v1/lib/master"
	scheduler "github.com/mesos/mesos-go/api/v1/lib/scheduler"

	"stadion/offers"
	"stadion/offers/fence"
)

func TestCountHeartbeats(t *testing.T) {
	metrics := []mesos.Metric{
		{Name: "master/frameworks/marathon/other-fw/calls/request", Value: new(5.0)},
		{Name: "master/messages_resource_request", Value: new(7.0)},
		{Name: "master/frameworks/marathon/fw/calls/request", Value: new(2.0)},
	}
	for n, want := range []uint64{0, 0, 7, 2} {
		got, err := countHeartbeats(t.Context(), func(context.Context, []byte) (*masterResponse, error) {
			body, err := (&operator.Response{GetMetrics: &operator.Response_GetMetrics{Metrics: metrics[:n]}}).Marshal()
			return &masterResponse{status: http.StatusOK, body: body}, err
		}, "fw")
		if got != want || (err != nil) != (want == 0) {
			t.Errorf("with %d metrics: count = %d, %v; want %d, and an error instead of 0", n, got, err, want)
		}
	}
}

// A real agent stores each change of the FrameworkInfo, and aborts if its disk is full.
func TestFenceDoesNotChangeTheFrameworkInfo(t *testing.T) {
	for _, hasQuorum := range []bool{true, false} {
		f, err := fence.Begin(t.Context(), fence.Config{HasQuorum: func() bool { return hasQuorum }}, fence.Record{Generation: 1})
		if err != nil {
			t.Fatal(err)
		}
		m := newFakeMaster(t)
		cfg := testConfig(m.URL)
		cfg.Gate = f.NewGate("mesos")
		h := start(t, cfg, "")
		s := m.nextStream()
		s.send(subscribedEvent(t, "f1", 15))
		want[offers.Subscribed](h)
		h.Send([]offers.Call{heartbeat{}, offers.UpdateFramework{Roles: []string{"*", "dev"}}})
		if hasQuorum {
			m.nextCall(scheduler.Call_REQUEST)
		}
		labels := m.nextCall(scheduler.Call_UPDATE_FRAMEWORK).call.UpdateFramework.FrameworkInfo.Labels
		if !labels.Equal(s.call.Subscribe.FrameworkInfo.Labels) {
			t.Errorf("the labels have changed from %v to %v", s.call.Subscribe.FrameworkInfo.Labels, labels)
		}
	}
}
