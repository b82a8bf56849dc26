package handlers

import (
	"net/http"

	"stadion/core"
	"stadion/marathonapi/checks/schema"
)

// requestSchemas maps each kind of definition to the name of its schema in the OpenAPI document.
var requestSchemas = map[schema.Kind]string{
	schema.App:        "AppRequest",
	schema.Pod:        "PodRequest",
	schema.Group:      "GroupRequest",
	schema.Job:        "Job",
	schema.Workflow:   "Workflow",
	schema.ChronosJob: "ChronosJob",
}

// addRequestSchemas adds the schemas of definitions to the components of the OpenAPI document.
func addRequestSchemas(components object) {
	refs := map[schema.Kind]string{}
	for kind, name := range requestSchemas {
		refs[kind] = "#/components/schemas/" + name
	}
	for kind, name := range requestSchemas {
		components[name] = schema.RequestSchema(kind, refs)
	}

	components["Schedule"] = components["Job"].(object)["properties"].(object)["schedules"].(object)["items"]
	components["Run"] = runSchema
	components["Object"] = object{"type": "object"}
}

// getSchema handles GET /v2/schemas/{kind}, which is an extension.
func (s *Server) getSchema(r *request) error {
	text, err := schema.JSONSchema(schema.Kind(r.vars["kind"]))
	if err != nil {
		return core.Errorf(core.NotFound, "%v", err)
	}
	return r.Blob(http.StatusOK, typeJSON, text)
}
