package proxy

import (
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	"stadion/core"
	"stadion/marathonapi/routing"
)

// warmUpTime is the time after a target has come up during which its responses count as cold. It is as long as possible, given
// that a version that fails every request must lose its traffic within 5 seconds.
const warmUpTime = 2500 * time.Millisecond

// responseCounters is the concurrently updated form of core.Responses.
type responseCounters struct{ succeeded, failed atomic.Uint64 }

func (c *responseCounters) take() core.Responses {
	return core.Responses{Succeeded: c.succeeded.Swap(0), Failed: c.failed.Swap(0)}
}

// inheritWarmUp continues the warm-up of the member that m replaces, or starts it if the instance has just come up. The previous
// member may be nil, or may belong to another instance that had the same address.
func (m *member) inheritWarmUp(previous *member) {
	if previous != nil && previous.spec.Instance == m.spec.Instance {
		m.warmAt = previous.warmAt
	}
	if m.warmAt.IsZero() && m.spec.State == routing.Up {
		m.warmAt = time.Now().Add(warmUpTime)
	}
}

// countResponse counts the response to a request that arrived at the given time.
func (m *member) countResponse(arrivedAt time.Time, status int) {
	counters := &m.warm
	if arrivedAt.Before(m.warmAt) {
		counters = &m.cold
	}

	if status >= http.StatusInternalServerError {
		counters.failed.Add(1)
	} else {
		counters.succeeded.Add(1)
	}
}

// countMissingResponse counts a request as failed if the app has accepted the connection, and has then closed it or stayed silent.
// An error that shows that the instance was not reached says nothing about its version.
func (x *exchange) countMissingResponse(err error) {
	_, isUnsent := errors.AsType[*dialError](err)
	if x.member == nil || isUnsent || isHostDown(err) {
		return
	}
	x.member.countResponse(x.start, http.StatusBadGateway)
}

// TakeResponses returns the responses that the instances of the given apps have sent since the last call, in at most limit
// entries. It discards all other responses, so that a later call does not mistake them for recent ones.
func (p *Proxy) TakeResponses(apps map[core.PathID]bool, limit int) map[core.PathID][]core.InstanceResponses {
	s := p.snapshot.Load()
	if s == nil {
		return nil
	}

	taken := map[core.PathID][]core.InstanceResponses{}
	for _, b := range s.backends {
		for _, m := range b.pool.Load().members {
			r := core.InstanceResponses{Instance: m.spec.Instance, Cold: m.cold.take(), Warm: m.warm.take()}
			isWanted := r.Cold.Total()+r.Warm.Total() > 0 && r.Instance != "" && apps[m.spec.App]
			if !isWanted || limit == 0 {
				continue
			}

			r.Version, _ = core.ParseTimestamp(m.spec.Version) // The routing table has formatted it.
			taken[m.spec.App] = append(taken[m.spec.App], r)
			limit--
		}
	}
	return taken
}
