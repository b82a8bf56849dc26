package handlers

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/definitions/specdiff"
	"stadion/marathonapi/jobs/dialect"
	"stadion/marathonapi/status"
	"stadion/marathonapi/status/explain"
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
	c := &changeBuilder{s: s, r: r}
	if err := decodeBody(body, &c.Change); err != nil {
		return err
	}
	if c.precondition, err = types.ReadPrecondition(r.Request().Header); err != nil {
		return err
	}
	if c.IfVersion != 0 {
		c.precondition = types.IfVersion(c.IfVersion)
	}
	if err := c.validate(); err != nil {
		return err
	}

	// A script that failed to read the version must not lose its precondition.
	if gjson.GetBytes(body, "ifVersion").Raw == "null" {
		return core.NewValidationError("/ifVersion", "must be a timestamp; omit the field to change any version")
	}

	var action changeFunc
	switch c.Verb {
	case "kill", "kill-scale", "wipe":
		return c.kill()
	case "move":
		return c.move()
	case "deploy":
		action = c.deploy
	case "restart":
		action = c.restart
	case "delete":
		action = c.remove
		err = c.planJobDeletion()
	case "rollback":
		action = c.rollback
		err = c.planGroupRollbacks()
	case "scale":
		action = c.editEach(c.scale)
		if c.Value == types.PreviousCount {
			action = c.resume
		}
	case "set":
		action = c.editEach(c.setResource)
	default:
		return core.NewValidationError("/verb",
			"must be deploy, scale, restart, delete, rollback, move, set, kill, kill-scale or wipe")
	}
	if err != nil {
		return err
	}

	r.otherEffects = c.members.describe(&r.snap.View)
	r.isScaling = c.Verb == "scale"
	r.hasCounts = c.Verb == "deploy" && !slices.ContainsFunc(c.Definitions, omitsCount)
	r.isProtected = c.Verb == "deploy" || c.Verb == "set" || c.Verb == "restart"
	res, err := s.update(r, r.boolParam("force"), c.origin(), action)
	if err != nil {
		return err
	}
	changeJobs := func(call *dialect.Call) error { return c.changeJobs(call, res.Version) }
	if err := dialectHandler(changeJobs)(s, r); err != nil {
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

// changeBuilder builds the core.Change for one request to /v2/changes. Its methods take the tree as an argument, so
// that they can be called again if the tree has changed in the meantime.
type changeBuilder struct {
	types.Change
	s *Server
	r *request

	members      memberChanges      // set for the verbs delete and rollback
	precondition types.Precondition // applies to each app and pod of the verbs deploy and scale
}

// validate checks that the fields of the request suit its verb.
func (c *changeBuilder) validate() error {
	if c.Verb != "deploy" && (len(c.IDs) == 0 || len(c.IDs) > types.MaxLimit) {
		return core.NewValidationError("/ids", fmt.Sprintf("must contain between 1 and %d IDs", types.MaxLimit))
	}
	if c.precondition != "" && c.Verb != "scale" && c.Verb != "deploy" {
		return core.NewValidationError("/ifVersion", "is supported only for the verbs deploy and scale")
	}
	if c.Separately && c.Verb != "deploy" {
		return core.NewValidationError("/separately", "is supported only for the verb deploy")
	}
	if len(c.Delete) > 0 && c.Verb != "deploy" {
		return core.NewValidationError("/delete", "is supported only for the verb deploy")
	}
	return nil
}

// origin returns the data for an api_post_event if the request changes exactly one app, for a pod's event if it deploys exactly one
// pod, and nil otherwise. Load balancers rely on those events, so /v2/changes publishes them just as a PUT does.
func (c *changeBuilder) origin() *machine.RequestOrigin {
	if len(c.IDs)+len(c.Definitions) != 1 || c.Verb == "delete" || c.Verb == "restart" {
		return nil
	}

	if c.Verb == "deploy" && len(c.Definitions) == 1 {
		id, _ := core.ParsePath(gjson.GetBytes(c.Definitions[0], "id").Str, core.Root)
		if isPod(c.Definitions[0]) {
			return c.r.origin("pod_updated_event", id)
		}
		return c.r.origin(apiPostEvent, id)
	}

	ids, err := c.parseIDs(auth.Update)
	if err != nil || len(ids) != 1 {
		return nil
	}
	if _, err := findApp(c.r.snap, ids[0]); err != nil {
		return nil
	}
	return c.r.origin(apiPostEvent, ids[0])
}

// parseIDs parses the IDs in the request. It drops an ID if the request also lists a group that contains the ID.
// Permissions are checked before any ID is looked up, so that an error does not reveal which IDs exist.
func (c *changeBuilder) parseIDs(perm auth.Permission) (ids []core.PathID, err error) {
	for n, rawID := range c.IDs {
		id, err := core.ParsePath(rawID, core.Root)
		// Reject an empty ID, which would select the root group. An empty ID usually comes from an unset variable in a
		// script.
		isAccidentalRoot := id == core.Root && rawID != "/"
		if err != nil || isAccidentalRoot {
			return nil, core.NewValidationError(fmt.Sprintf("/ids(%d)", n), "is not a valid app, pod or group ID")
		}
		// The rollback of a group covers the members that the client may change.
		isPartlyAllowed := c.Verb == "rollback" && c.r.actor.AllowedBelow(perm, id) && c.isGroupOrJob(id)
		if !c.r.actor.Allowed(perm, id) && !isPartlyAllowed {
			return nil, auth.Denied(perm, string(id))
		}

		if !slices.ContainsFunc(ids, id.IsWithin) {
			ids = slices.DeleteFunc(ids, func(inner core.PathID) bool { return inner.IsBelow(id) })
			ids = append(ids, id)
		}
	}
	return ids, nil
}

// specs returns the apps and pods that the request names, either directly or through their groups.
func (c *changeBuilder) specs(tree core.Tree) (all []core.RunSpec, err error) {
	ids, err := c.parseIDs(auth.Update)
	if err != nil {
		return nil, err
	}

	for _, id := range ids {
		if spec, ok := tree.Spec(id); ok {
			all = append(all, spec)
		} else if _, ok := tree.Group(id); ok {
			all = slices.AppendSeq(all, tree.SpecsBelow(id))
		} else {
			return nil, notFound("There is no app, pod or group " + string(id) + ".")
		}
	}
	return all, nil
}

// editEach returns a changeFunc that replaces every selected spec with the result of edit.
func (c *changeBuilder) editEach(edit func(core.Tree, core.RunSpec) (core.RunSpec, error)) changeFunc {
	return func(tree core.Tree) (core.Change, error) {
		specs, err := c.specs(tree)
		if err != nil {
			return core.Change{}, err
		}

		for n := range specs {
			specs[n], err = edit(tree, specs[n])
			if err != nil {
				return core.Change{}, err
			}
		}
		return c.r.definitions.SpecChange(tree, specs...), nil
	}
}

// withField returns a copy of spec with one field replaced. The result is validated like any other definition.
func (c *changeBuilder) withField(tree core.Tree, spec core.RunSpec, field string, value any) (core.RunSpec, error) {
	fields := map[string]json.RawMessage{}
	if spec.IsPod() { // pods do not support partial updates
		if err := json.Unmarshal(specdiff.Definition(spec), &fields); err != nil {
			return nil, err
		}
	}
	fields[field] = jsonOrNil(value)

	if spec.IsPod() {
		return c.r.definitions.PutPod(spec.SpecID(), jsonOrNil(fields), tree)
	}
	return c.r.definitions.PatchApp(spec.SpecID(), jsonOrNil(fields), tree)
}

func (c *changeBuilder) withInstances(tree core.Tree, spec core.RunSpec, n int) (core.RunSpec, error) {
	if n == spec.InstanceCount() {
		return spec, nil
	}

	// Validate the new count, because some definitions allow only one instance. The copy that validation returns is
	// discarded, because validation may have filled in defaults that differ from the stored definition.
	field, value := "instances", any(n)
	if pod, ok := spec.WithInstances(n).(*core.Pod); ok {
		field, value = "scaling", pod.Scaling
	}
	_, err := c.withField(tree, spec, field, value)
	return spec.WithInstances(n), err
}

// checkPrecondition returns an error unless a spec has the version that the request expects. The scheduler builds the change again
// if the spec has changed since the snapshot was taken, so the precondition also holds when the change is applied.
func (c *changeBuilder) checkPrecondition(tree core.Tree, id core.PathID) error {
	current := types.IfAbsent
	if spec, exists := tree.Spec(id); exists {
		current = types.IfVersion(spec.SpecVersion())
	}
	return c.precondition.Check(string(id), current)
}

func (c *changeBuilder) scale(tree core.Tree, spec core.RunSpec) (core.RunSpec, error) {
	if err := c.checkPrecondition(tree, spec.SpecID()); err != nil {
		return nil, err
	}

	n, err := definitions.ScaledCount(spec.InstanceCount(), c.Value)
	if err != nil {
		return nil, core.NewValidationError("/value", err.Error())
	}

	return c.withInstances(tree, spec, n)
}

// move moves the selected apps, pods and groups to the engine in the request, as PUT /v2/engines/{id} does.
func (c *changeBuilder) move() error {
	ids, err := c.parseIDs(auth.Update)
	if err != nil {
		return err
	}
	if err := c.s.checkEngineName("/value", c.Value); err != nil {
		return err
	}

	res, err := c.s.move(c.r, ids, types.EngineRequest{Engine: c.Value})
	if err != nil {
		return err
	}
	return c.r.respondDeployment(http.StatusOK, res)
}

func (c *changeBuilder) setResource(tree core.Tree, spec core.RunSpec) (core.RunSpec, error) {
	field, value, _ := strings.Cut(c.Value, "=")
	isResource := slices.Contains([]string{"cpus", "mem", "disk", "gpus"}, field)
	if !isResource || !gjson.Valid(value) || spec.IsPod() {
		return nil, core.NewValidationError("/value", "must set cpus, mem, disk or gpus of an app, as in mem=1024")
	}
	return c.withField(tree, spec, field, json.RawMessage(value))
}

func (c *changeBuilder) restart(tree core.Tree) (core.Change, error) {
	ch := core.Change{GroupID: core.Root}
	specs, err := c.specs(tree)
	if err != nil {
		return ch, err
	}

	for _, spec := range specs {
		ch.Restart = append(ch.Restart, spec.SpecID())
	}
	return ch, nil
}

func (c *changeBuilder) remove(tree core.Tree) (core.Change, error) {
	ch := core.Change{GroupID: core.Root, DestroyRequest: core.SpecDeleted}
	ids, err := c.parseIDs(auth.Delete)
	if err != nil {
		return ch, err
	}

	for _, id := range ids {
		if id == core.Root {
			return c.r.definitions.RemoveGroup(id, tree)
		}
		if _, isSpec := tree.Spec(id); isSpec {
			ch.Remove = append(ch.Remove, id)
			continue
		}

		part, err := c.r.definitions.RemoveGroup(id, tree)
		if err != nil && !c.members.deletesJobsBelow(id) {
			return ch, notFound("There is no app, pod or group " + string(id) + ".")
		}
		ch.Remove = append(ch.Remove, part.Remove...)
		ch.RemoveGroups = append(ch.RemoveGroups, part.RemoveGroups...)
	}
	return ch, nil
}

// rollback builds a change that restores earlier versions of specs, including deleted specs. The change replaces the
// running deployments whose work it undoes. If a spec still exists, withCountAfterRollback determines its instance count.
// A release is withdrawn first, together with its change of the count.
func (c *changeBuilder) rollback(tree core.Tree) (core.Change, error) {
	ids, err := c.parseIDs(auth.Update | auth.Create)
	if err != nil {
		return core.Change{}, err
	}

	specs := slices.Clone(c.members.restoredSpecs)
	for _, id := range slices.DeleteFunc(ids, c.isGroupOrJob) {
		current, exists := tree.Spec(id)
		old, err := c.rollbackTarget(id, current)
		if err != nil {
			return core.Change{}, err
		}
		if exists {
			old = c.withCountAfterRollback(current, old)
		}
		specs = append(specs, old)
	}

	ch := c.r.definitions.SpecChange(tree, specs...)
	ch.Kind = core.ChangeRollback
	ch.Remove = c.members.removedSpecs
	c.restoreGroups(tree, &ch)

	changed := slices.Clone(ch.Remove)
	for _, spec := range specs {
		id := spec.SpecID()
		if current, exists := tree.Spec(id); !exists || !current.SameDefinition(spec) || c.r.snap.Release(id) != nil {
			changed = append(changed, id)
		}
	}

	for _, id := range changed {
		d, isLocked := c.r.snap.DeploymentOf(id)
		if !isLocked || slices.Contains(ch.Replaces, d.ID) {
			continue
		}
		if c.r.authorizeDeployment(d.ID, false) == nil {
			ch.Replaces = append(ch.Replaces, d.ID)
		}
	}
	return ch, nil
}

// withCountAfterRollback returns an old version of a spec with the instance count that it gets when it replaces current.
func (c *changeBuilder) withCountAfterRollback(current, old core.RunSpec) core.RunSpec {
	if release := c.r.snap.Release(current.SpecID()); release != nil && release.Fallback != 0 {
		return old.WithInstances(release.Count)
	}
	return old.WithInstances(current.InstanceCount())
}

func (c *changeBuilder) rollbackTarget(id core.PathID, current core.RunSpec) (core.RunSpec, error) {
	view := &c.r.snap.View
	versions := view.SpecVersions(id)
	switch {
	case len(versions) == 0:
		return nil, notFound("There is no app, pod, group or job " + string(id) + ".")
	case c.Value != "":
		return status.FindVersion(view, id, c.Value)
	case current == nil:
		last := versions[len(versions)-1]
		abandoned := view.AbandonedCanary(last)
		if abandoned == nil {
			return last, nil
		}
		if stable, isStored := view.SpecAt(id, abandoned.Fallback); isStored {
			return stable, nil
		}
		return nil, notFound(string(id) + " was deleted before its last version was promoted. Specify a version from its history.")
	}

	if healthy, ok := explain.LastGoodVersion(view, current); ok {
		return healthy, nil
	}

	// A rollback never returns to a version that an earlier rollback has left, even if that version was healthy.
	if current.SpecVersionInfo().RestoredFrom != 0 {
		return nil, notFound(string(id) + " was already rolled back, and has no earlier healthy version. " +
			"To return to a later one, specify a version from its history.")
	}
	return nil, notFound(string(id) + " has no earlier healthy version. Specify a version from its history.")
}

func (c *changeBuilder) deploy(tree core.Tree) (core.Change, error) {
	if len(c.Definitions) == 0 {
		return core.Change{}, core.NewValidationError("/definitions", "must contain at least one app or pod")
	}

	specs := make([]core.RunSpec, len(c.Definitions))
	seen := map[core.PathID]bool{}
	for n, definition := range c.Definitions {
		spec, err := c.parseDefinition(tree, definition)
		if err != nil {
			return core.Change{}, c.annotateDefinitionError(n, err)
		}
		if seen[spec.SpecID()] {
			err := core.NewValidationError("/id", "appears in more than one definition")
			return core.Change{}, c.annotateDefinitionError(n, err)
		}
		specs[n] = spec
		seen[spec.SpecID()] = true
	}

	ch := c.r.definitions.SpecChange(tree, specs...)
	ch.Separately = c.Separately
	err := c.addDeletions(tree, &ch, seen)
	return ch, err
}

func (c *changeBuilder) kill() error {
	reader := c.s.statusReader(c.r)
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

	if err := c.r.authorizeKill(instances); err != nil {
		return err
	}
	if err := checkKillHasEffect(c.Verb, instances); err != nil {
		return err
	}

	if c.Verb == "kill-scale" {
		return c.s.killAndScale(c.r, instances, isCounted)
	}

	// The command line expands an app to all of its instances, so the user may not have named an orphan.
	owned := slices.DeleteFunc(slices.Clone(instances), (*core.Instance).IsOrphaned)
	if len(owned) == 0 {
		cmd := machine.KillInstances{IDs: instanceIDs(instances), Wipe: c.Verb == "wipe"}
		if err := cmd.Check(&c.r.snap.View); err != nil {
			return err
		}
	}
	return c.s.killAndList(c.r, owned, c.Verb == "wipe")
}
