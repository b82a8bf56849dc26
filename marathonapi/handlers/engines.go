package handlers

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/changes"
	"stadion/marathonapi/openapi"
	"stadion/marathonapi/status/engines"
	"stadion/marathonapi/types"
)

var engineRoutes = slices.Concat(engineRoutesAt("/v2/engines", "all apps, pods and jobs"),
	engineRoutesAt("/v2/engines/{id+}", "an app, pod, group or job"))

func engineRoutesAt(pattern, subject string) []Route {
	result := openapi.AnyOf(openapi.SchemaOf[types.EngineResult](), dryRunSchema)
	query := []string{"force", paramDryRun, paramRollback, paramAnyway}
	return []Route{
		{
			Method: "GET", Pattern: pattern, Produces: jsonOnly, IsExtension: true,
			Summary:  "get the engine of " + subject + " (extension)",
			Response: openapi.SchemaOf[types.EngineStatus](), Needs: needViewEngine, handle: (*Server).getEngine,
		},
		{
			Method: "PUT", Pattern: pattern, Query: query, Consumes: typeJSON, Produces: jsonOnly, IsExtension: true,
			Summary: "move " + subject + " to an engine and store the choice (extension)",
			Body:    openapi.SchemaOf[types.EngineRequest](), Response: result, Needs: needUpdateEngine,
			handle: (*Server).putEngine,
		},
		{
			Method: "DELETE", Pattern: pattern, Query: query, Produces: jsonOnly, IsExtension: true,
			Summary: "remove the stored engine of " + subject + " (extension)", Response: result, Needs: needUpdateEngine,
			handle: (*Server).deleteEngine,
		},
	}
}

func errNoEngineTarget(id core.PathID) error {
	return notFound("There is no app, pod, group or job " + string(id) + ". The ID of the job a.b is /jobs/a/b.")
}

// getEngine serves GET /v2/engines/{id}.
func (s *Server) getEngine(r *request) error {
	id, _ := r.id()
	jobs := engines.SelectJobs(r.caller(), id)
	if !access.IsInTree(r.snap, id) && len(jobs) == 0 {
		return errNoEngineTarget(id)
	}

	out := types.EngineStatus{ID: id, Stored: access.StoredEngine(r.snap, id), Members: s.engineService().Members(r.caller(), id, jobs)}
	for _, e := range jobs {
		if e.Key.Path() == id {
			out.Stored = e.State.Engine
		}
	}
	return r.respond(http.StatusOK, out)
}

// putEngine serves PUT /v2/engines/{id}.
func (s *Server) putEngine(r *request) error {
	body, err := r.readBody()
	if err != nil {
		return err
	}
	var req types.EngineRequest
	if err := decodeBody(body, &req); err != nil {
		return err
	}
	if err := s.admissionService().CheckEngineName("/engine", req.Engine); err != nil {
		return err
	}

	return s.setEngine(r, req)
}

// deleteEngine serves DELETE /v2/engines/{id}.
func (s *Server) deleteEngine(r *request) error { return s.setEngine(r, types.EngineRequest{}) }

func (s *Server) setEngine(r *request, req types.EngineRequest) error {
	id, _ := r.id()
	deployment, err := s.move(r, []core.PathID{id}, req)
	if err != nil {
		return err
	}

	if deployment.Deployment != "" {
		r.Response().Header().Set(deploymentHeader, deployment.Deployment)
	}
	return r.respond(http.StatusOK, types.EngineResult{Deployment: deployment.Deployment})
}

// move sets the stored engine of all apps, pods, groups and jobs that the IDs select. If the request names no engine,
// move removes their stored engine. Apps and pods move in one deployment, and the jobs move when that deployment
// succeeds. If the IDs select only jobs, there is no deployment and the result is the zero value.
func (s *Server) move(r *request, ids []core.PathID, req types.EngineRequest) (res machine.UpdateResult, err error) {
	r.isProtected = true
	move := &core.Move{JobEngine: req.Engine}

	// The jobs are audited last, because s.update replaces the earlier entries. As for apps, a rejected change is recorded too.
	defer r.caller().AuditMovedJobs(r.snap, move)

	for _, id := range ids {
		jobs := engines.SelectJobs(r.caller(), id)
		if !access.IsInTree(r.snap, id) && len(jobs) == 0 {
			return res, errNoEngineTarget(id)
		}
		// Both calls run before either error is returned, so the audit record lists the jobs of a rejected move too.
		specsErr := s.admissionService().CheckSpecsMovable(r.caller(), id, req.Engine)
		jobsErr := s.admissionService().AddMovedJobs(r.caller(), jobs, move)
		if err := cmp.Or(specsErr, jobsErr); err != nil {
			return res, err
		}
	}

	if !r.boolParam(paramAnyway) {
		if err := s.admissionService().CheckNoDataErased(r.caller(), ids, req.Engine); err != nil {
			return res, err
		}
	}

	r.otherEffects = describeMovedJobs(&r.snap.View, move)
	if slices.ContainsFunc(ids, func(id core.PathID) bool { return access.IsInTree(r.snap, id) }) {
		return s.update(r, r.boolParam("force"), nil, func(tree core.Tree) (core.Change, error) {
			return core.Change{
				GroupID:  core.Root,
				Engines:  engines.ToStore(tree, ids, req.Engine),
				Move:     move,
				EngineOf: s.cfg.Offers.EngineOf,
			}, nil
		})
	}

	if r.dryRun {
		return res, r.respondDryRun(s.dryRunService(r).Kill(r.caller(), machine.KillInstances{}))
	}
	_, err = submit[any](s, r, machine.SetJobEngines{Jobs: move.Jobs, Engine: req.Engine})
	return res, err
}

// describeMovedJobs returns a sentence that names the jobs of a move, or nil if it has none.
func describeMovedJobs(v *state.View, move *core.Move) []string {
	if len(move.Jobs) == 0 {
		return nil
	}

	engine := cmp.Or(move.JobEngine, "the default engine")
	return []string{fmt.Sprintf("Moves the future runs of %s to %s.", changes.ListJobNames(v, move.Jobs), engine)}
}
