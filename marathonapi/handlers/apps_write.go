package handlers

import (
	"net/http"

	"stadion/core"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/types"
)

func (s *Server) createApp(r *request) error {
	body, err := r.readBody()
	if err != nil {
		return err
	}
	app, res, err := putSpec(s, r, apiPostEvent, func(tree core.Tree) (*core.App, error) {
		return r.definitions.CreateApp(body, tree)
	})
	if err != nil {
		if app == nil {
			s.reportFailedChange(r, bodyGroupID(core.Root, body).Parent(), err)
		}
		return err
	}
	response := *app
	response.Version = res.Version
	s.setLocation(r, string(app.ID))
	r.Response().Header().Set(deploymentHeader, res.Deployment)
	return r.respond(http.StatusCreated, createdApp{App: &response,
		Deployments: []types.DeploymentRef{{ID: res.Deployment}}})
}

func (s *Server) putApp(r *request) error {
	id, body, err := r.idAndBody(invalidSpecID)
	if err != nil {
		return err
	}
	partial := r.boolParamOr("partialUpdate", true)
	r.isScaling, r.hasCounts = definitions.HasOnlyInstances(body), definitions.HasInstances(body)
	_, res, err := putSpec(s, r, apiPostEvent, func(tree core.Tree) (*core.App, error) {
		return r.definitions.PutApp(id, body, partial, tree)
	})
	if err != nil {
		return err
	}
	if !res.Created {
		return r.respondDeployment(http.StatusOK, res)
	}
	s.setLocation(r, string(id))
	return r.respondDeployment(http.StatusCreated, res)
}

func (s *Server) patchApp(r *request) error {
	id, body, err := r.idAndBody(invalidSpecID)
	if err != nil {
		return err
	}
	r.isScaling, r.hasCounts = definitions.HasOnlyInstances(body), definitions.HasInstances(body)
	res, err := s.update(r, r.boolParam("force"), r.origin(apiPostEvent, id), func(tree core.Tree) (core.Change, error) {
		a, err := r.definitions.PatchApp(id, body, tree)
		if err != nil {
			return core.Change{}, err
		}
		return r.definitions.SpecChange(tree, a), nil
	})
	if err != nil {
		return err
	}
	return r.respondDeployment(http.StatusOK, res)
}

func (s *Server) putApps(r *request) error {
	return s.updateApps(r, r.boolParamOr("partialUpdate", true), true)
}

func (s *Server) patchApps(r *request) error { return s.updateApps(r, true, false) }

func (s *Server) updateApps(r *request, partial, mayCreate bool) error {
	body, err := r.readBody()
	if err != nil {
		return err
	}
	r.isScaling, r.hasCounts = definitions.HasOnlyInstances(body), definitions.HasInstances(body)
	res, err := s.update(r, r.boolParam("force"), nil, func(tree core.Tree) (core.Change, error) {
		list, err := r.definitions.PutApps(body, partial, mayCreate, tree)
		if err != nil {
			return core.Change{}, err
		}
		specs := make([]core.RunSpec, len(list))
		for i, a := range list {
			specs[i] = a
		}
		ch := r.definitions.SpecChange(tree, specs...)
		ch.GroupID = core.Root
		return ch, nil
	})
	if err != nil {
		return err
	}
	return r.respondDeployment(http.StatusOK, res)
}

// findApp returns an app from the tree, or a 404 error without a details field.
func findApp(tree core.Tree, id core.PathID) (*core.App, error) {
	if a, ok := core.Lookup[*core.App](tree, id); ok {
		return a, nil
	}
	return nil, notFound("App '" + string(id) + "' does not exist")
}

func (s *Server) deleteApp(r *request) error {
	id, _ := r.id()
	res, err := s.update(r, r.forceOr(true, id), nil, func(tree core.Tree) (core.Change, error) {
		_, err := findApp(tree, id)
		return core.Change{Remove: []core.PathID{id}, GroupID: id.Parent(), DestroyRequest: core.SpecDeleted}, err
	})
	if err != nil {
		return err
	}
	return r.respondDeployment(http.StatusOK, res)
}

// deleteAppNamedRestart deletes an app whose ID ends with /restart. Old versions of Marathon allowed such IDs.
func (s *Server) deleteAppNamedRestart(r *request) error {
	r.vars["id"] += "/restart"
	return s.deleteApp(r)
}

func (s *Server) restartApp(r *request) error {
	id, _ := r.id()
	res, err := s.update(r, r.boolParam("force"), nil, func(tree core.Tree) (core.Change, error) {
		_, err := findApp(tree, id)
		return core.Change{Restart: []core.PathID{id}, GroupID: id.Parent()}, err
	})
	if err != nil {
		return err
	}
	return r.respondDeployment(http.StatusOK, res)
}
