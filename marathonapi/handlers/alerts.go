package handlers

import (
	"cmp"
	"net/http"

	"stadion/core"
	"stadion/marathonapi/jobs"
	"stadion/marathonapi/openapi"
	"stadion/marathonapi/types"
)

var alertRoutes = []Route{
	{
		Method: "GET", Pattern: "/v2/alerts", Query: []string{"id", "offset", "limit"}, Produces: jsonOnly, IsExtension: true,
		Summary: "list the firing alerts (extension)", Response: openapi.SchemaOf[types.AlertList](),
		Needs: needFilter, handle: (*Server).listAlerts,
	},
	{
		Method: "GET", Pattern: "/v2/alerts/conditions", Produces: jsonOnly, IsExtension: true,
		Summary:  "list the current problems from which alerts are derived (extension)",
		Response: openapi.SchemaOf[types.AlertConditions](), Needs: needFilter,
		handle: (*Server).listAlertConditions,
	},
}

// listAlerts handles GET /v2/alerts.
func (s *Server) listAlerts(r *request) error {
	id, err := r.idParam("id")
	if err != nil {
		return err
	}

	reader := s.statusReader(r)
	reader.Offset, reader.Limit, err = r.pageParams()
	if err != nil {
		return err
	}

	list := reader.Alerts(cmp.Or(id, core.Root))
	list.Enabled = s.cfg.AlertReceivers != nil
	return r.respond(http.StatusOK, list)
}

// listAlertConditions handles GET /v2/alerts/conditions.
func (s *Server) listAlertConditions(r *request) error {
	apps := s.statusReader(r)
	runs := jobs.Reader{View: apps.View, Now: apps.Now, CanView: apps.CanView}
	conditions := append(apps.AlertConditions(), runs.AlertConditions()...)
	conditions = s.overviewService().AppendProblemConditions(r.caller(), conditions)
	return r.respond(http.StatusOK, types.AlertConditions{
		Stale: apps.IsStoreUnavailable, Conditions: conditions, Resolutions: apps.AlertResolutions(),
	})
}
