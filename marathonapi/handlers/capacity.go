package handlers

import (
	"net/http"

	"stadion/core"
	"stadion/marathonapi/openapi"
	"stadion/marathonapi/types"
)

// CapacitySignals gives the API access to the latest results of the capacity controller.
type CapacitySignals interface {
	// CapacityReport returns the recommendations. The caller must not modify them.
	CapacityReport() types.CapacityReport
	// AgentsNeeded implements explain.AgentsNeeded.
	AgentsNeeded(core.PathID) map[string]int
}

var capacityRoutes = []Route{
	{
		Method: "GET", Pattern: "/v2/capacity", Produces: jsonOnly, IsExtension: true,
		Summary: "get the recommendations for adding and removing agents (extension)", Response: openapi.SchemaOf[types.CapacityReport](),
		Needs: needAny, handle: (*Server).getCapacity,
	},
}

// getCapacity handles GET /v2/capacity.
func (s *Server) getCapacity(r *request) error {
	if s.capacity == nil {
		return r.respond(http.StatusOK, types.CapacityReport{Signals: []types.CapacitySignal{}})
	}
	return r.respond(http.StatusOK, s.capacity.CapacityReport())
}

// agentsNeeded implements explain.AgentsNeeded.
func (s *Server) agentsNeeded(id core.PathID) map[string]int {
	if s.capacity == nil {
		return nil
	}
	return s.capacity.AgentsNeeded(id)
}
