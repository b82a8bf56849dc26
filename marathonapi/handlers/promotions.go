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
	selections, err := r.readPromotions()
	if err != nil {
		return err
	}

	r.auditPromotions(selections) // The record of a denied request needs its targets too.

	isAuthorized := map[string]bool{}
	for _, selection := range selections {
		if isAuthorized[selection.Deployment] {
			continue
		}

		if err := r.caller().AuthorizeDeployment(selection.Deployment, false); err != nil {
			return err
		}
		isAuthorized[selection.Deployment] = true
	}

	command := machine.PromoteAll{Selections: selections, By: r.author(), Force: r.boolParam("force")}
	if _, err := submit[any](s, r, command); err != nil {
		return err
	}
	return r.NoContent(http.StatusNoContent)
}

// auditPromotions adds the candidates to the audit record, because the path of the request names no deployment.
func (r *request) auditPromotions(selections []machine.CanarySelection) {
	record := auth.AuditRecordFrom(r.Request().Context())
	isScanned := map[[2]string]bool{}
	isRecorded := map[core.PathID]bool{}
	for _, selection := range selections {
		// The caller is not authorized yet, so repetitions must not multiply the work for a large deployment.
		key := [2]string{selection.Deployment, string(selection.App)}
		d, isListed := r.snap.ListedDeployment(selection.Deployment)
		if !isListed || isScanned[key] {
			continue
		}
		isScanned[key] = true

		// Different selections can overlap, such as a deployment and one of its apps.
		for _, spec := range observed.Candidates(&r.snap.View, d, selection.App) {
			if id := spec.SpecID(); !isRecorded[id] {
				isRecorded[id] = true
				record.Add(auth.Entry{ID: id, Change: "promote"})
			}
		}
	}
}

// readPromotions returns the promotions in the body of a request.
func (r *request) readPromotions() ([]machine.CanarySelection, error) {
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

	selections := make([]machine.CanarySelection, len(in.Promotions))
	for n, p := range in.Promotions {
		for k, id := range p.Candidates {
			if p.Candidates[k], err = core.ParsePath(string(id), core.Root); err != nil {
				return nil, core.NewValidationError(fmt.Sprintf("/promotions(%d)/candidates(%d)", n, k), "must be the ID of one app or pod")
			}
		}

		selections[n] = machine.CanarySelection{Deployment: p.Deployment, Allowed: p.Candidates}
		if p.App == nil {
			continue
		}

		// An empty ID, as from a script's unset variable, becomes the root group, which has no canaries.
		if selections[n].App, err = core.ParsePath(string(*p.App), core.Root); err != nil {
			return nil, core.NewValidationError(fmt.Sprintf("/promotions(%d)/app", n), "must be the ID of one app or pod")
		}
	}
	return selections, nil
}
