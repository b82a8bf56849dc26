package handlers

import (
	"cmp"
	"fmt"
	"net/http"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/leader/observed"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/status"
	"stadion/marathonapi/types"
)

// getCanaries handles GET /v2/status/canaries.
func getCanaries(_ *Server, r *request, in *status.Reader) (*types.GroupCanaries, error) {
	group, err := r.idParam("group")
	if err != nil {
		return nil, err
	}
	return in.Canaries(cmp.Or(group, core.Root)), nil
}

// promoteAll handles POST /v2/releases/promote.
func (s *Server) promoteAll(r *request) error {
	promotions, err := r.readPromotions()
	if err != nil {
		return err
	}

	command := machine.PromoteAll{By: r.author(), Force: r.boolParam("force")}
	isAuthorized := map[string]bool{}
	for _, p := range promotions {
		command.Selections = append(command.Selections, machine.CanarySelection(p))
		if isAuthorized[p.Deployment] {
			continue
		}

		if err := r.caller().AuthorizeDeployment(p.Deployment, false); err != nil {
			return err
		}
		isAuthorized[p.Deployment] = true
	}

	r.auditPromotions(promotions)
	if _, err := submit[any](s, r, command); err != nil {
		return err
	}
	return r.NoContent(http.StatusNoContent)
}

// auditPromotions adds the candidates to the audit record, because the path of the request names no deployment.
func (r *request) auditPromotions(promotions []types.Promotion) {
	record := auth.AuditRecordFrom(r.Request().Context())
	for _, p := range promotions {
		d, isListed := r.snap.ListedDeployment(p.Deployment)
		if !isListed {
			continue
		}

		for _, spec := range observed.Candidates(&r.snap.View, d, p.App) {
			record.Add(auth.Entry{ID: spec.SpecID(), Change: "promote"})
		}
	}
}

// readPromotions returns the promotions in the body of a request.
func (r *request) readPromotions() ([]types.Promotion, error) {
	body, err := r.readBody()
	if err != nil {
		return nil, err
	}
	var in types.PromotionRequest
	if err := decodeBody(body, &in); err != nil {
		return nil, err
	}

	// Ignoring a misspelled "app" would promote the whole deployment.
	if err := rejectUnknownFields(body, &types.PromotionRequest{}); err != nil {
		return nil, err
	}

	if len(in.Promotions) == 0 || len(in.Promotions) > types.MaxPromotions {
		return nil, core.NewValidationError("/promotions", fmt.Sprintf("must contain between 1 and %d promotions", types.MaxPromotions))
	}
	return in.Promotions, nil
}
