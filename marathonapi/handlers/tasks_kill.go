package handlers

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/leader/observed"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/render"
)

// killMode returns the scale and wipe parameters, or an error if both are set.
func (r *request) killMode() (scale, wipe bool, err error) {
	scale, wipe = r.boolParam("scale"), r.boolParam("wipe")
	if scale && wipe {
		err = badRequest("You cannot use scale and wipe at the same time.")
	}
	return scale, wipe, err
}

// killAppTasks handles DELETE /v2/apps/{id}/tasks.
func (s *Server) killAppTasks(r *request) error {
	scale, wipe, err := r.killMode()
	if err != nil {
		return err
	}

	id, _ := r.id()
	instances := r.selectKillTargets(id, scale, wipe)

	if scale {
		if _, err := findApp(r.snap, id); err != nil || !hasInstances(r.snap, id) {
			return notFound("Path '" + string(id) + "' does not exist")
		}
		return s.killAndScale(r, instances, isActive)
	}
	if _, err := r.lookupApp(); err != nil {
		return err
	}
	return s.killAndList(r, instances, wipe)
}

// selectKillTargets returns the instances of an app that DELETE /v2/apps/{id}/tasks kills.
func (r *request) selectKillTargets(id core.PathID, scale, wipe bool) (instances []*core.Instance) {
	host := r.QueryParam("host")
	filtersByHost := r.QueryParams().Has("host") && host != "*"

	for i := range r.snap.InstancesOf(id) {
		if filtersByHost && !isOnHost(i, host) {
			continue
		}

		var isTarget bool
		switch {
		case wipe:
			// An orphan may hold the app's only data, so a wipe must name it.
			isTarget = !i.IsOrphaned()
		case scale:
			isTarget = len(i.Tasks) > 0 && i.IsLaunched()
		default:
			isTarget = len(i.Tasks) > 0
		}
		if isTarget {
			instances = append(instances, i)
		}
	}
	return instances
}

// isOnHost reports whether an instance is placed on an agent and has the given host name or address.
func isOnHost(i *core.Instance, host string) bool {
	return i.Agent != nil && (i.Agent.Host == host || i.Address() == host)
}

// killOneTask handles DELETE /v2/apps/{id}/tasks/{task}.
func (s *Server) killOneTask(r *request) error {
	scale, wipe, err := r.killMode()
	if err != nil {
		return err
	}
	a, err := r.lookupApp()
	if err != nil {
		return err
	}

	id := core.TaskID(r.vars["task"])
	// An instance that has volumes but has never been launched has no task ID, so a wipe can name the instance.
	named, isInstance := r.snap.Instance(core.InstanceID(id))
	isInstanceWithoutTasks := isInstance && named.Spec == a.ID && len(named.Tasks) == 0
	if wipe && isInstanceWithoutTasks {
		return s.killAndList(r, []*core.Instance{named}, wipe)
	}

	i := render.InstanceOfTask(r.snap, id)
	if i != nil && i.Spec != a.ID {
		i = nil
	}
	switch {
	case scale && i != nil:
		return s.killAndScale(r, []*core.Instance{i}, isActive)
	case scale && hasInstances(r.snap, a.ID):
		return s.killAndScale(r, nil, isActive) // an unknown task results in an empty deployment
	case scale:
		return notFound("Path '" + string(a.ID) + "' does not exist")
	case i == nil:
		return doesNotExist("Task", id)
	}

	if err := s.kill(r, []*core.Instance{i}, wipe); err != nil {
		return err
	}
	return r.stream(func(e *render.Encoder) {
		e.Raw(`{"task":`)
		for n := range i.Tasks {
			if i.Tasks[n].ID == id {
				e.Task(r.snap, i, &i.Tasks[n], render.TaskOptions{Spec: a, AllChecks: true})
				break
			}
		}
		e.Raw("}")
	})
}

func hasInstances(snap *state.Snapshot, id core.PathID) bool {
	for range snap.InstancesOf(id) {
		return true
	}
	return false
}

// killAndList kills instances and responds with their tasks as they were before the kill.
func (s *Server) killAndList(r *request, instances []*core.Instance, wipe bool) error {
	before := r.snap
	if err := s.kill(r, instances, wipe); err != nil {
		return err
	}

	return r.stream(func(e *render.Encoder) {
		e.Raw(`{"tasks":[`)
		first := true
		for _, i := range instances {
			spec, _ := before.Spec(i.Spec)
			e.InstanceTasks(before, i, &first, render.TaskOptions{Spec: spec})
		}
		e.Raw("]}")
	})
}

// kill kills instances without changing the instance count, so the scheduler replaces them. In a dry run, it sends the
// preview and returns errResponseSent. Wiping an orphan requires the same permission as deleting its volumes.
func (s *Server) kill(r *request, instances []*core.Instance, wipe bool) error {
	cmd := machine.KillInstances{IDs: instanceIDs(instances), Wipe: wipe}
	for _, i := range instances {
		if wipe && i.IsOrphaned() {
			if err := access.CheckPermission(r.actor, auth.Delete, i.Spec); err != nil {
				return err
			}
			cmd.Orphans = append(cmd.Orphans, i.ID)
		}

		// A wipe names the data, so it needs no force.
		if claim, isAtRisk := observed.ClaimAtRisk(&r.snap.View, i); isAtRisk && !wipe && !r.boolParam("force") {
			return observed.RiskError(i.Spec, claim)
		}
	}

	if err := cmd.Check(&r.snap.View); err != nil {
		return err
	}

	if r.dryRun {
		return r.respondDryRun(s.dryRunService(r).Kill(r.caller(), cmd))
	}

	r.caller().AuditKill(instances)
	if len(instances) == 0 {
		return nil
	}
	_, err := submit[machine.KillResult](s, r, cmd)
	return err
}

func instanceIDs(list []*core.Instance) []core.InstanceID {
	out := make([]core.InstanceID, len(list))
	for n, i := range list {
		out[n] = i.ID
	}
	return out
}

// killAndScale kills instances without replacing them. It reduces the instance count of each spec by the number of
// given instances that belong to the spec and for which counts is true. The resulting deployment kills the given instances first.
func (s *Server) killAndScale(r *request, instances []*core.Instance, counts func(*core.Instance) bool) error {
	var specIDs []core.PathID
	for _, i := range instances {
		specIDs = append(specIDs, i.Spec)
	}
	slices.Sort(specIDs)
	specIDs = slices.Compact(specIDs)

	toKill := instanceIDs(instances)
	base := &r.snap.View
	r.isScaling = true
	res, err := s.update(r, r.boolParam("force"), nil, func(tree core.Tree) (core.Change, error) {
		// Count the instances in the newest state, because a concurrent change may already be killing some of them.
		// Counting those again would reduce the instance count twice.
		view, rebased := tree.(*state.View)
		if !rebased {
			view = base
		}
		reductions := countKillTargets(view, toKill, counts)

		ch := core.Change{KillRequested: toKill, GroupID: core.Root}
		for _, id := range specIDs {
			spec, ok := tree.Spec(id)
			if !ok {
				return ch, notFound("App '" + string(id) + "' does not exist")
			}
			ch.Put = append(ch.Put, spec.WithInstances(max(0, spec.InstanceCount()-reductions[id])))
		}
		return ch, nil
	})
	if err != nil {
		return err
	}

	return r.respondDeployment(http.StatusOK, res)
}

// isActive reports whether killing an instance lowers the count on Marathon's routes, which name tasks.
func isActive(i *core.Instance) bool { return i.Condition.IsActive() && i.Condition != core.Killing }

// isCounted reports whether an instance takes a place in the count of its spec, even if it is between two launches.
func isCounted(i *core.Instance) bool {
	return i.Goal == core.GoalRunning && i.Condition != core.UnreachableInactive
}

// checkKillHasEffect returns an error that names a useful request if a verb of /v2/changes would do nothing to any of the instances.
// Marathon's routes accept such a kill.
func checkKillHasEffect(verb string, instances []*core.Instance) error {
	hasEffect := func(i *core.Instance) bool {
		hasLostVolumes := i.Reservation != nil && i.Condition.IsUnreachable()
		return verb == "wipe" || verb == "kill-scale" && isCounted(i) || i.IsLaunched() && !hasLostVolumes
	}
	if len(instances) == 0 || slices.ContainsFunc(instances, hasEffect) {
		return nil
	}

	i := instances[0]
	problem := "is stopped and only keeps its volumes. Scale up to start it, or wipe it to destroy its data"
	if i.IsLaunched() {
		problem = "is unreachable, so it cannot be killed. Wait for its agent, which holds its volumes"
	} else if i.IsScheduled() {
		problem = "is waiting for its next launch, so it has no task to kill. Restart the app to end a launch delay, " +
			"or scale down to remove the instance"
	}
	return core.Errorf(core.Conflict, "Instance %s of %s %s.", format.ShortID(i.ID), i.Spec, problem)
}

// countKillTargets counts the given instances by spec, if isWanted is true for them. It skips the instances that have already been
// selected for termination.
func countKillTargets(v *state.View, ids []core.InstanceID, isWanted func(*core.Instance) bool) map[core.PathID]int {
	counts := map[core.PathID]int{}
	selected := map[core.InstanceID]bool{}
	seen := map[string]bool{} // the deployments whose targets are in selected
	for _, id := range ids {
		i, ok := v.Instance(id)
		if !ok || i.Goal != core.GoalRunning || !isWanted(i) {
			continue
		}

		if d, locked := v.DeploymentOf(i.Spec); locked && !seen[d.ID] {
			seen[d.ID] = true
			for _, target := range d.KillRequested {
				selected[target] = true
			}
		}
		if !selected[id] {
			counts[i.Spec]++
		}
	}
	return counts
}

// killTasks handles POST /v2/tasks/delete.
func (s *Server) killTasks(r *request) error {
	scale, wipe, err := r.killMode()
	if err != nil {
		return err
	}
	body, err := r.readBody()
	if err != nil {
		return err
	}
	ids, err := parseTaskIDs(body)
	if err != nil {
		return err
	}

	var instances []*core.Instance
	seen := map[core.InstanceID]bool{}
	for _, ref := range ids {
		id := s.expandTaskID(r, ref)
		if _, err := core.ParseTaskID(core.TaskID(id)); err != nil {
			return badRequest(fmt.Sprintf(
				"Invalid task id '%s'. [taskId %s no valid identifier (of class java.lang.String)]", id, id))
		}

		i := render.InstanceOfTask(r.snap, core.TaskID(id))
		if i == nil || seen[i.ID] {
			continue
		}
		if scale || !i.Pod {
			seen[i.ID] = true
			instances = append(instances, i)
		}
	}

	if err := r.caller().AuthorizeKill(instances); err != nil {
		return err
	}
	if scale {
		return s.killAndScale(r, instances, isActive)
	}
	return s.killAndList(r, instances, wipe)
}

// parseTaskIDs parses a body of the form {"ids":[…]}. As in Marathon, the field paths in errors are relative to the ids
// list and not to the body.
func parseTaskIDs(body []byte) ([]string, error) {
	var raw map[string]json.RawMessage
	if err := decodeBody(body, &raw); err != nil {
		return nil, err
	}
	rawIDs, ok := raw["ids"]
	if !ok {
		return nil, invalidJSON("", "'ids' is undefined on object: "+string(body[:min(len(body), 200)]))
	}

	var list []json.RawMessage
	if json.Unmarshal(rawIDs, &list) != nil || list == nil {
		return nil, invalidJSON("", "error.expected.jsarray")
	}

	out := make([]string, len(list))
	for i, v := range list {
		if v[0] != '"' || json.Unmarshal(v, &out[i]) != nil {
			return nil, invalidJSON(fmt.Sprintf("(%d)", i), "error.expected.jsstring")
		}
	}
	return out, nil
}
