package handlers

import (
	"net/http"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/marathonapi/render"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/types"
)

// listDeployments handles GET /v2/deployments.
func (s *Server) listDeployments(r *request) error {
	if r.respondIfNotModified() {
		return nil
	}

	var explainStall render.StallExplainer
	if r.hasEmbed("stall") {
		explainStall = s.newStallExplainer(r)
	}
	withWeights := r.hasEmbed("weight")

	return r.stream(func(e *render.Encoder) {
		e.Raw("[")
		first := true
		for _, d := range r.snap.ListedDeployments() {
			if !r.caller().MayViewDeployment(d) {
				continue
			}
			e.Comma(&first)
			e.Deployment(r.snap, d, explainStall, withWeights)
			e.FlushIfFull()
		}
		e.Raw("]")
	})
}

// maxFullExplanations is the maximum number of stalled deployments that get a full explanation in one response. The
// number is limited because each full explanation takes 25 ms in a cluster with 1,000 agents.
const maxFullExplanations = 20

// newStallExplainer returns a function that explains stalled deployments, using only information that the client may
// view.
func (s *Server) newStallExplainer(r *request) render.StallExplainer {
	now := core.NewTimestamp(s.now())
	explained := 0
	return func(stall state.Stall) render.StallCause {
		explained++
		x := explain.Stall(&r.snap.View, s.cfg.Offers, stall, now, r.caller().MayView, explained > maxFullExplanations)
		return render.StallCause{WaitingFor: string(x.WaitingFor), Text: x.Text, Diagnosis: x.Diagnosis}
	}
}

// cancelDeployment handles DELETE /v2/deployments/{id}.
func (s *Server) cancelDeployment(r *request) error {
	force := r.boolParam("force")
	if err := r.caller().AuthorizeDeployment(r.vars["id"], force); err != nil {
		return err
	}
	if !force { // A forced cancellation does not roll back any definitions.
		if err := s.admissionService().AdmitRollback(r.caller(), r.vars["id"]); err != nil {
			return err
		}
	}

	if r.dryRun {
		return s.dryRunCancel(r, force)
	}

	r.auditRevert(force)
	res, err := submit[machine.UpdateResult](s, r, r.cancellation(force))
	if err != nil {
		return err
	}

	if force {
		return r.NoContent(http.StatusAccepted)
	}
	return r.respondDeployment(http.StatusOK, res)
}

// promote handles POST /v2/deployments/{id}/promote. It responds with the deployment.
func (s *Server) promote(r *request) error {
	id := r.vars["id"]
	if err := r.caller().AuthorizeDeployment(id, false); err != nil {
		return err
	}
	app, err := r.namedApp()
	if err != nil {
		return err
	}

	if _, err := submit[any](s, r, machine.Promote{ID: id, App: app, By: r.author(), Force: r.boolParam("force")}); err != nil {
		return err
	}
	return s.respondWithDeployment(r, id, false)
}

// respondWithDeployment responds with a running deployment, or with only its ID if it has finished.
func (s *Server) respondWithDeployment(r *request, id string, withWeights bool) error {
	d, running := r.snap.Deployment(id)
	if !running {
		return r.respond(http.StatusOK, types.DeploymentRef{ID: id})
	}
	return r.stream(func(e *render.Encoder) { e.Deployment(r.snap, d, s.newStallExplainer(r), withWeights) })
}

// cancellation returns the command that cancels the deployment of a request. The web UI stops a deployment through Marathon's route,
// but unlike a Marathon client it has shown a preview. It is the only browser that selects a compatibility version.
func (r *request) cancellation(force bool) machine.CancelDeployment {
	author := r.author()
	isWebUI := author.Client == core.ClientBrowser && r.Request().Header.Get(types.CompatVersionHeader) != ""
	return machine.CancelDeployment{ID: r.vars["id"], Force: force, By: author, IsNative: r.isNative(author) || (force && isWebUI)}
}
