package handlers

import (
	"cmp"
	"fmt"
	"iter"
	"net/http"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/checks/assess"
	"stadion/marathonapi/types"
)

// maxMovedJobs is the limit per request, because the keys of the jobs are stored in the deployment.
const maxMovedJobs = 1000

var engineRoutes = slices.Concat(engineRoutesAt("/v2/engines", "all apps, pods and jobs"),
	engineRoutesAt("/v2/engines/{id+}", "an app, pod, group or job"))

func engineRoutesAt(pattern, subject string) []Route {
	result := anyOf(schemaOf[types.EngineResult](), dryRunSchema)
	query := []string{"force", paramDryRun, paramRollback, paramAnyway}
	return []Route{
		{
			Method: "GET", Pattern: pattern, Produces: jsonOnly, IsExtension: true,
			Summary:  "get the engine of " + subject + " (extension)",
			Response: schemaOf[types.EngineStatus](), Needs: needViewEngine, handle: (*Server).getEngine,
		},
		{
			Method: "PUT", Pattern: pattern, Query: query, Consumes: typeJSON, Produces: jsonOnly, IsExtension: true,
			Summary: "move " + subject + " to an engine and store the choice (extension)",
			Body:    schemaOf[types.EngineRequest](), Response: result, Needs: needUpdateEngine,
			handle: (*Server).putEngine,
		},
		{
			Method: "DELETE", Pattern: pattern, Query: query, Produces: jsonOnly, IsExtension: true,
			Summary: "remove the stored engine of " + subject + " (extension)", Response: result, Needs: needUpdateEngine,
			handle: (*Server).deleteEngine,
		},
	}
}

// selectSpecs returns the app or pod with an ID, or all apps and pods in the group with that ID.
func selectSpecs(tree core.Tree, id core.PathID) []core.RunSpec {
	if spec, ok := tree.Spec(id); ok {
		return []core.RunSpec{spec}
	}
	return slices.Collect(tree.SpecsBelow(id))
}

// selectJobs returns the jobs that an ID selects and that the client may view. An ID selects every job whose path is
// equal to the ID or below it. The ID of a group also selects the jobs in the group.
func (r *request) selectJobs(id core.PathID) (jobs []*state.JobEntry) {
	if _, isSpec := r.snap.Spec(id); isSpec {
		return nil
	}

	for e := range r.snap.Jobs("") {
		path := e.Key.Path()
		if (path.IsWithin(id) || e.Key.ID().IsBelow(id)) && r.mayView(path) {
			jobs = append(jobs, e)
		}
	}
	return jobs
}

// isInTree reports whether the tree has an app, pod or group with the given ID.
func isInTree(tree core.Tree, id core.PathID) bool {
	_, isSpec := tree.Spec(id)
	_, isGroup := tree.Group(id)
	return isSpec || isGroup
}

func errNoEngineTarget(id core.PathID) error {
	return notFound("There is no app, pod, group or job " + string(id) + ". The ID of the job a.b is /jobs/a/b.")
}

// getEngine serves GET /v2/engines/{id}.
func (s *Server) getEngine(r *request) error {
	id, _ := r.id()
	jobs := r.selectJobs(id)
	if !isInTree(r.snap, id) && len(jobs) == 0 {
		return errNoEngineTarget(id)
	}

	out := types.EngineStatus{ID: id, Stored: storedEngine(r.snap, id), Members: s.engineMembers(r, id, jobs)}
	for _, e := range jobs {
		if e.Key.Path() == id {
			out.Stored = e.State.Engine
		}
	}
	return r.respond(http.StatusOK, out)
}

// engineMembers describes the engine and the instances of each app and pod that an ID selects, followed by those of
// each given job. It omits apps and pods that the client may not view.
func (s *Server) engineMembers(r *request, id core.PathID, jobs []*state.JobEntry) []types.EngineMember {
	members := []types.EngineMember{}
	for _, spec := range selectSpecs(r.snap, id) {
		if r.mayView(spec.SpecID()) {
			members = append(members, s.specMember(&r.snap.View, spec))
		}
	}

	for _, e := range jobs {
		members = append(members, s.jobMember(&r.snap.View, e))
	}
	return members
}

// specMember describes the engine and the instances of an app or pod.
func (s *Server) specMember(v *state.View, spec core.RunSpec) types.EngineMember {
	selected, source := s.cfg.Offers.SelectEngine(spec)
	m := types.EngineMember{
		ID:         spec.SpecID(),
		Engine:     selected.String(),
		Source:     string(source),
		Kind:       types.MemberApp,
		Instances:  map[string]int{},
		StopsFirst: core.StopsBeforeMoving(spec),
	}
	if spec.IsPod() {
		m.Kind = types.MemberPod
	}
	if d, ok := v.DeploymentOf(m.ID); ok && d.IsMove() {
		m.Move = d.ID
	}

	for engine := range enginesInUse(v, m.ID, selected) {
		m.Instances[engine.String()]++
	}
	return m
}

// jobMember describes the engine and the running tasks of a job.
func (s *Server) jobMember(v *state.View, e *state.JobEntry) types.EngineMember {
	selected, source := s.cfg.Offers.SelectEngine(core.WithEngine(e.Apps()[0], e.State.Engine))
	m := types.EngineMember{
		ID:        e.Key.Path(),
		Engine:    selected.String(),
		Source:    string(source),
		Kind:      types.MemberJob,
		Instances: map[string]int{},
	}

	for _, run := range e.Live {
		countLaunched(v, run.Path(), m.Instances)
		for element := range v.LiveRunsBelow(run.Path()) {
			countLaunched(v, element.Path(), m.Instances)
		}
	}
	return m
}

// countLaunched adds the launched instances of a run to counts, which is keyed by engine name. It omits
// instances that are being stopped, because a deployment can finish before all of them have terminated.
func countLaunched(v *state.View, id core.PathID, counts map[string]int) {
	for i := range v.InstancesOf(id) {
		if isLaunchedToStay(i) {
			counts[i.Agent.Engine.String()]++
		}
	}
}

// isLaunchedToStay reports whether an instance is launched on an agent, and is not being stopped.
func isLaunchedToStay(i *core.Instance) bool {
	return i.Goal == core.GoalRunning && i.IsLaunched() && i.Agent != nil
}

// enginesInUse yields the engine of each launched instance of a spec, and of each other instance whose persistent volumes are not
// on the selected engine. Such an instance will start on the engine that has its volumes, so the spec has not moved completely.
func enginesInUse(v *state.View, id core.PathID, selected core.Engine) iter.Seq[core.Engine] {
	return func(yield func(core.Engine) bool) {
		for i := range v.InstancesOf(id) {
			isCounted := isLaunchedToStay(i) || hasDataElsewhere(i, selected)
			if isCounted && !yield(i.Agent.Engine) {
				return
			}
		}
	}
}

// hasDataElsewhere reports whether an instance has persistent volumes on an engine other than the given one. Volumes
// that the instance's spec no longer uses are ignored.
func hasDataElsewhere(i *core.Instance, engine core.Engine) bool {
	return holdsDataInUse(i) && i.Agent != nil && i.Agent.Engine != engine
}

// holdsDataInUse reports whether an instance has persistent volumes that are neither orphaned nor being destroyed.
func holdsDataInUse(i *core.Instance) bool {
	return i.HoldsData() && i.Goal != core.GoalDecommissioned && !i.IsOrphaned()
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
	if err := s.checkEngineName("/engine", req.Engine); err != nil {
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

// checkEngineName returns a validation error for the given field unless the name is one of the server's engines.
func (s *Server) checkEngineName(field, name string) error {
	if names := s.cfg.Offers.EngineNames(); !slices.Contains(names, name) {
		return core.NewValidationError(field, "must be one of the engines of this server: "+strings.Join(names, ", "))
	}
	return nil
}

// move sets the stored engine of all apps, pods, groups and jobs that the IDs select. If the request names no engine,
// move removes their stored engine. Apps and pods move in one deployment, and the jobs move when that deployment
// succeeds. If the IDs select only jobs, there is no deployment and the result is the zero value.
func (s *Server) move(r *request, ids []core.PathID, req types.EngineRequest) (res machine.UpdateResult, err error) {
	r.isProtected = true
	move := &core.Move{JobEngine: req.Engine}

	// The jobs are audited last, because s.update replaces the earlier entries. As for apps, a rejected change is recorded too.
	defer r.auditMovedJobs(r.snap, move)

	for _, id := range ids {
		jobs := r.selectJobs(id)
		if !isInTree(r.snap, id) && len(jobs) == 0 {
			return res, errNoEngineTarget(id)
		}
		// Both calls run before either error is returned, so the audit record lists the jobs of a rejected move too.
		specsErr := s.checkSpecsMovable(r, id, req.Engine)
		jobsErr := s.addMovedJobs(r, jobs, move)
		if err := cmp.Or(specsErr, jobsErr); err != nil {
			return res, err
		}
	}

	if !r.boolParam(paramAnyway) {
		if err := s.checkNoDataErased(r, ids, req.Engine); err != nil {
			return res, err
		}
	}

	r.otherEffects = describeMovedJobs(&r.snap.View, move)
	if slices.ContainsFunc(ids, func(id core.PathID) bool { return isInTree(r.snap, id) }) {
		return s.update(r, r.boolParam("force"), nil, func(tree core.Tree) (core.Change, error) {
			return core.Change{
				GroupID:  core.Root,
				Engines:  enginesToStore(tree, ids, req.Engine),
				Move:     move,
				EngineOf: s.cfg.Offers.EngineOf,
			}, nil
		})
	}

	if r.dryRun {
		return res, s.dryRunKill(r, machine.KillInstances{})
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
	return []string{fmt.Sprintf("Moves the future runs of %s to %s.", listJobNames(v, move.Jobs), engine)}
}

// enginesToStore returns a value for core.Change.Engines that assigns the named engine to every app, pod and group that
// the IDs select. It also clears the stored engine of each subgroup of a selected group, so that new apps in the
// subgroup inherit the engine of the selected group.
func enginesToStore(tree core.Tree, ids []core.PathID, name string) map[core.PathID]string {
	engines := make(map[core.PathID]string)
	for _, id := range ids {
		for _, spec := range selectSpecs(tree, id) {
			engines[spec.SpecID()] = name
		}

		if _, isGroup := tree.Group(id); !isGroup {
			continue
		}
		engines[id] = name
		for g := range tree.GroupsBelow(id) {
			if g.Engine != "" {
				engines[g.ID] = ""
			}
		}
	}
	return engines
}

// checkSpecsMovable checks each app and pod that an ID selects. It returns an error if the client may not move the app
// or pod, or if the app or pod cannot be moved to the named engine.
func (s *Server) checkSpecsMovable(r *request, id core.PathID, name string) error {
	for _, spec := range selectSpecs(r.snap, id) {
		if err := checkMayMove(r.actor, spec.SpecID(), spec); err != nil {
			return err
		}

		target := core.WithEngine(spec, name)
		if err := s.checkInstancesMovable(r, target); err != nil {
			return err
		}

		// A dry run skips checkSupportedOnEngine, because its preview reports why a definition is unsupported.
		member := s.specMember(&r.snap.View, spec)
		if r.dryRun || member.IsOn(s.cfg.Offers.EngineOf(target).String()) {
			continue
		}

		if err := s.checkSupportedOnEngine(r, spec.SpecID(), target); err != nil {
			return err
		}
	}
	return nil
}

// checkNoDataErased returns an error that lists the selected apps and pods which appear to keep data in an instance
// that the move would stop. Every client moves through this check, so none of them can erase data by accident.
func (s *Server) checkNoDataErased(r *request, ids []core.PathID, name string) error {
	var losses core.Violations
	for _, id := range ids {
		for _, spec := range selectSpecs(r.snap, id) {
			stopped := make(map[string]int)
			countLaunched(&r.snap.View, spec.SpecID(), stopped)
			delete(stopped, s.cfg.Offers.EngineOf(core.WithEngine(spec, name)).String())
			if len(stopped) == 0 || losses.Has(string(spec.SpecID())) {
				continue
			}

			reason := assess.DescribeErasedData(spec)
			if reason != "" {
				losses.Add(string(spec.SpecID()), reason)
			}
		}
	}
	return losses.Err(types.ErasesDataMessage)
}

// checkMayMove returns an error unless the actor may move a definition to another engine. The actor needs the update
// permission on id. If the definition uses privileged features, the actor also needs the permission for those features,
// because the move gives the definition access to other machines.
func checkMayMove(actor *auth.Actor, id core.PathID, spec core.RunSpec) error {
	if err := checkPermission(actor, auth.Update, id); err != nil {
		return err
	}
	return actor.CheckCommand(id, spec)
}

// checkInstancesMovable returns an error if a move could not replace one of the instances that are outside the engine
// of the target definition. A dry run ignores stopped instances, so that a suspended spec can be checked before its
// volumes are copied.
func (s *Server) checkInstancesMovable(r *request, target core.RunSpec) error {
	id, engine := target.SpecID(), s.cfg.Offers.EngineOf(target)
	for i := range r.snap.InstancesOf(id) {
		if i.Agent == nil || i.Agent.Engine == engine {
			continue
		}
		isStopped := i.Goal != core.GoalRunning
		if isStopped && (r.dryRun || !hasDataElsewhere(i, engine)) {
			continue
		}

		switch {
		case i.Reservation != nil:
			return core.NewValidationError("/engine", fmt.Sprintf("%s has persistent volumes on %s, and a move does not "+
				"copy their data; use stadion volume move", id, i.Agent.Engine))
		case i.IsLaunched() && !s.cfg.Offers.HasEngine(i.Agent.Engine):
			return core.NewValidationError("/engine", fmt.Sprintf("%s has instances on %s, which this server cannot stop "+
				"because that engine is not enabled; enable it again and repeat the move", id, i.Agent.Engine))
		}
	}
	return nil
}

// checkSupportedOnEngine returns an error if the target definition cannot run on its engine. The id argument identifies the
// definition in the error message.
func (s *Server) checkSupportedOnEngine(r *request, id core.PathID, target core.RunSpec) error {
	if reason := s.unsupportedReason(r.Request().Context(), target); reason != "" {
		name := id
		if isJob := id != target.SpecID(); isJob {
			name = core.PathInGroup(id)
		}
		return core.NewValidationError("/engine", fmt.Sprintf("%s cannot be moved: %s", name, reason))
	}
	return s.checkSecretsAfterMove(id, target)
}

// addMovedJobs adds each job whose stored engine would change to move.Jobs. It returns an error if the client may not
// update one of the jobs, or if the new engine cannot run one of them.
func (s *Server) addMovedJobs(r *request, jobs []*state.JobEntry, move *core.Move) error {
	for _, e := range jobs {
		for _, app := range e.Apps() {
			if err := r.actor.CheckJobCommand(auth.Update, e.Key.Path(), app); err != nil {
				return err
			}
		}

		if e.State.Engine == move.JobEngine {
			continue
		}
		if len(move.Jobs) == maxMovedJobs {
			return core.NewValidationError("/id", fmt.Sprintf("selects more than %d jobs; move them in smaller groups first",
				maxMovedJobs))
		}

		for _, app := range e.Apps() {
			app.Role = s.definitions.MesosRole
			from, to := core.WithEngine(app, e.State.Engine), core.WithEngine(app, move.JobEngine)
			if s.cfg.Offers.EngineOf(from) == s.cfg.Offers.EngineOf(to) {
				continue
			}
			if err := s.checkSupportedOnEngine(r, e.Key.Path(), to); err != nil {
				return err
			}
		}

		move.Jobs = append(move.Jobs, e.Key)
	}
	return nil
}

// auditMovedJobs adds the jobs of a move to the request's audit record. The snapshot is the one from before the move.
func (r *request) auditMovedJobs(before *state.Snapshot, move *core.Move) {
	if r.dryRun {
		return
	}

	rec := auth.AuditRecordFrom(r.Request().Context())
	rec.DeferMore(func() {
		for _, key := range move.Jobs {
			job, _ := before.Job(key)
			entry := newEngineAuditEntry(key.ID(), job.State.Engine, move.JobEngine)
			entry.Job = key
			rec.Add(entry)
		}
	})
}

func newEngineAuditEntry(id core.PathID, from, to string) auth.Entry {
	return auth.Entry{
		ID:     id,
		Change: "engine",
		Diff:   map[string]auth.FieldChange{"engine": {From: jsonOrNil(from), To: jsonOrNil(to)}},
	}
}

// storedEngine returns the stored engine of an app, pod or group, or "" if it has none.
func storedEngine(tree core.Tree, id core.PathID) string {
	if spec, ok := tree.Spec(id); ok {
		return spec.SpecVersionInfo().Engine
	}
	g, _ := tree.Group(id)
	return g.Engine
}
