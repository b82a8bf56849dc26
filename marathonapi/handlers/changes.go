package handlers

import (
	"net/http"
	"slices"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/changes"
	"stadion/marathonapi/types"
)

// applyChange handles POST /v2/changes, an extension that the web UI and the command line use. It applies one action to
// any number of apps, pods and groups in a single deployment. The extension exists because a request to Marathon's
// routes can change either several apps or a single pod, but not both. Those routes also cannot restart a pod or a
// group.
func (s *Server) applyChange(r *request) error {
	body, err := r.readBody()
	if err != nil {
		return err
	}
	return s.retryIfOutdated(r, func() error { return s.applyVerb(r, body) })
}

func (s *Server) applyVerb(r *request, body []byte) (err error) {
	c := s.changeBuilder(r)
	if err := decodeBody(body, &c.Change); err != nil {
		return err
	}
	if c.Precondition, err = types.ReadPrecondition(r.Request().Header); err != nil {
		return err
	}
	if c.IfVersion != 0 {
		c.Precondition = types.IfVersion(c.IfVersion)
	}
	if err := c.Validate(); err != nil {
		return err
	}

	// A script that failed to read the version must not lose its precondition.
	if gjson.GetBytes(body, "ifVersion").Raw == "null" {
		return core.NewValidationError("/ifVersion", "must be a timestamp; omit the field to change any version")
	}

	switch c.Verb {
	case "kill", "kill-scale", "wipe":
		return s.killSelected(r, c)
	case "move":
		return s.moveSelected(r, c)
	}

	action, err := c.Plan()
	if err != nil {
		return err
	}
	release, err := c.PlanJobs()
	if err != nil {
		return err
	}

	r.otherEffects, r.describedJobs = c.OtherEffects(), c.DescribedJobs()
	r.isScaling = c.Verb == "scale"
	r.hasCounts = c.Verb == "deploy" && !slices.ContainsFunc(c.Definitions, changes.OmitsCount)
	r.isProtected = c.Verb == "deploy" || c.Verb == "set" || c.Verb == "restart"
	cmd, err := s.prepareUpdate(r, r.boolParam("force"), originOfChange(r, c), action)
	if err != nil {
		return err
	}
	if r.dryRun {
		return s.dryRun(r, cmd.Change)
	}

	res, err := s.submitRelease(r, c, cmd, release)
	if err != nil {
		return err
	}
	if !c.Separately {
		return r.respondDeployment(http.StatusOK, res)
	}
	r.Response().Header().Set(deploymentHeader, res.Deployment)
	return r.respond(http.StatusOK, describeParts(res))
}

func describeParts(res machine.UpdateResult) types.SeparateDeployments {
	out := types.SeparateDeployments{Version: res.Version, DeploymentID: res.Deployment, Deployments: []types.SeparateDeployment{}}
	for _, d := range res.Parts {
		part := types.SeparateDeployment{ID: d.ID, Specs: []core.PathID{}}
		for _, c := range d.Specs {
			part.Specs = append(part.Specs, c.ID)
		}
		out.Deployments = append(out.Deployments, part)
	}
	return out
}

// originOfChange returns the data for an api_post_event if the request changes exactly one app, for a pod's event if it deploys exactly one
// pod, and nil otherwise. Load balancers rely on those events, so /v2/changes publishes them just as a PUT does.
func originOfChange(r *request, c *changes.Builder) *machine.RequestOrigin {
	if len(c.IDs)+len(c.Definitions) != 1 || c.Verb == "delete" || c.Verb == "restart" {
		return nil
	}

	if c.Verb == "deploy" && len(c.Definitions) == 1 {
		id, _ := core.ParsePath(gjson.GetBytes(c.Definitions[0], "id").Str, core.Root)
		if changes.IsPod(c.Definitions[0]) {
			return r.origin("pod_updated_event", id)
		}
		return r.origin(apiPostEvent, id)
	}

	ids, err := c.ParseIDs(auth.Update)
	if err != nil || len(ids) != 1 {
		return nil
	}
	if _, err := findApp(r.snap, ids[0]); err != nil {
		return nil
	}
	return r.origin(apiPostEvent, ids[0])
}

// moveSelected moves the selected apps, pods and groups to the engine in the request, as PUT /v2/engines/{id} does.
func (s *Server) moveSelected(r *request, c *changes.Builder) error {
	ids, err := c.ParseIDs(auth.Update)
	if err != nil {
		return err
	}
	if err := s.admissionService().CheckEngineName("/value", c.Value); err != nil {
		return err
	}

	res, err := s.move(r, ids, types.EngineRequest{Engine: c.Value})
	if err != nil {
		return err
	}
	return r.respondDeployment(http.StatusOK, res)
}

func (s *Server) killSelected(r *request, c *changes.Builder) error {
	reader := s.statusReader(r)
	var instances []*core.Instance
	for _, id := range c.IDs {
		i, ok := reader.FindInstance(id)
		if !ok {
			return notFound("Instance " + id + " does not exist, or the ID is ambiguous.")
		}
		if !slices.Contains(instances, i) {
			instances = append(instances, i)
		}
	}

	if err := r.caller().AuthorizeKill(instances); err != nil {
		return err
	}
	if err := checkKillHasEffect(c.Verb, instances); err != nil {
		return err
	}

	if c.Verb == "kill-scale" {
		return s.killAndScale(r, instances, isCounted)
	}

	// The command line expands an app to all of its instances, so the user may not have named an orphan.
	owned := slices.DeleteFunc(slices.Clone(instances), (*core.Instance).IsOrphaned)
	if len(owned) == 0 {
		cmd := machine.KillInstances{IDs: instanceIDs(instances), Wipe: c.Verb == "wipe"}
		if err := cmd.Check(&r.snap.View); err != nil {
			return err
		}
	}
	return s.killAndList(r, owned, c.Verb == "wipe")
}
