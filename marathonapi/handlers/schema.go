package handlers

import (
	"net/http"

	"stadion/core"
	"stadion/marathonapi/checks/schema"
)

// getSchema handles GET /v2/schemas/{kind}, which is an extension.
func (s *Server) getSchema(r *request) error {
	text, err := schema.JSONSchema(schema.Kind(r.vars["kind"]))
	if err != nil {
		return core.Errorf(core.NotFound, "%v", err)
	}
	return r.Blob(http.StatusOK, typeJSON, text)
}
