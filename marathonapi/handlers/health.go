package handlers

import (
	"net/http"

	"stadion/marathonapi/status/overview"
	"stadion/marathonapi/types"
)

// getHealth handles GET /v2/health. It responds with 503 while storage problems prevent the leader from accepting
// changes.
func (s *Server) getHealth(r *request) error {
	h := types.Health{Storage: s.overviewService().StorageStatus(r.snap)}
	h.Problems = overview.StorageProblems(h.Storage)
	h.Healthy = len(h.Problems) == 0
	if !h.Healthy {
		return r.respond(http.StatusServiceUnavailable, h)
	}
	return r.respond(http.StatusOK, h)
}

// getInstallation reports the servers and the etcd members. A standby serves the request itself.
func (s *Server) getInstallation(r *request) error {
	if s.installation == nil {
		return r.respond(http.StatusOK, types.Installation{})
	}
	return r.respond(http.StatusOK, s.installation(r.Request().Context()))
}

// setStorageGauges registers the gauge metrics for the usage of the state budget and of etcd.
func (s *Server) setStorageGauges() {
	for name, value := range map[string]func(types.Storage) int{
		"stadion.state.size.gauge.bytes":   func(s types.Storage) int { return s.StateBytes },
		"stadion.state.budget.gauge.bytes": func(s types.Storage) int { return s.BudgetBytes },
		"stadion.store.used.gauge.bytes":   func(s types.Storage) int { return s.Etcd.UsedBytes },
		"stadion.store.file.gauge.bytes":   func(s types.Storage) int { return s.Etcd.FileBytes },
		"stadion.store.quota.gauge.bytes":  func(s types.Storage) int { return s.Etcd.QuotaBytes },
		"stadion.store.full.gauge": func(s types.Storage) int {
			if s.Etcd.Full {
				return 1
			}
			return 0
		},
	} {
		s.stats.registry.SetGauge(name, func() float64 { return float64(value(s.overviewService().StorageStatus(s.loop.Snapshot()))) })
	}
}
