package handlers

import (
	"context"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/status/traffic"
	"stadion/marathonapi/status/traffic/marathonlb"
)

// ReadMarathonLB adds the requests that pass through marathon-lb to the evidence until ctx is canceled. The leader calls it in each term.
func (s *Server) ReadMarathonLB(ctx context.Context) {
	if len(s.cfg.MarathonLB) == 0 {
		return
	}

	reader := marathonlb.New(marathonlb.Config{
		Targets: s.cfg.MarathonLB,
		View:    func() *state.View { return &s.loop.Snapshot().View },
		Now:     s.now,
		Add: func(view *state.View, source string, sample traffic.Sample, now core.Timestamp) {
			s.meter.Add(view, sample, now)
			s.storeDegradations(ctx, s.traffic.AddCounters(view, source, sample, now))
		},
	})
	s.marathonLB.Store(reader)
	defer s.marathonLB.CompareAndSwap(reader, nil)
	reader.Run(ctx)
}
