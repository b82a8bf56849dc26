package handlers

import (
	"net/http"

	"stadion/core"
	"stadion/marathonapi/openapi"
	"stadion/marathonapi/status"
	"stadion/marathonapi/types"
)

// UsageSource provides the measured resource usage of instances.
type UsageSource = status.UsageSource

var usageRoutes = []Route{
	{
		Method: "GET", Pattern: "/v2/usage/{id+}", Query: []string{"instance", "offset", "limit"},
		Produces: jsonOnly, IsExtension: true, Summary: "get the measured CPU and memory usage of an app or pod (extension)",
		Response: openapi.SchemaOf[types.SpecUsage](), Needs: needView, handle: (*Server).getUsage,
	},
}

// getUsage handles GET /v2/usage/{id}. If no measurements are available, the request still succeeds, and the response
// explains why they are missing.
func (s *Server) getUsage(r *request) (err error) {
	reader := s.statusReader(r)
	reader.Offset, reader.Limit, err = r.pageParams()
	if err != nil {
		return err
	}

	id, _ := r.id()
	usage, err := reader.SpecUsage(id, core.InstanceID(r.QueryParam("instance")))
	if err != nil {
		return err
	}
	return r.respond(http.StatusOK, usage)
}
