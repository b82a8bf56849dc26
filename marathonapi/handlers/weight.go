package handlers

import (
	"encoding/json"

	"stadion/core"
	"stadion/leader/machine"
)

// setCanaryWeight handles POST /v2/deployments/{id}/weight. It responds with the deployment and its weights.
func (s *Server) setCanaryWeight(r *request) error {
	id := r.vars["id"]
	if err := r.caller().AuthorizeDeployment(id, false); err != nil {
		return err
	}

	data, err := r.readBody()
	if err != nil {
		return err
	}
	var body struct{ Percent json.RawMessage }
	err = json.Unmarshal(data, &body)
	percent, ok := core.ParsePercent(string(body.Percent))
	if err != nil || !ok {
		return core.NewValidationError("/percent", `must be an integer between 0 and 100, as in {"percent": 5}`)
	}
	app, err := r.namedApp()
	if err != nil {
		return err
	}

	if _, err := submit[any](s, r, machine.SetCanaryWeight{ID: id, App: app, Percent: percent, By: r.author()}); err != nil {
		return err
	}
	return s.respondWithDeployment(r, id, true)
}
