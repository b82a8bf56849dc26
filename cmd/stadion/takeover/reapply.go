package takeover

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/compat"
	"stadion/marathonapi/definitions"
)

// progress is the stored result of the revert for one app, pod or group.
type progress string

const (
	// progressSettled means that Marathon has accepted the change or has a newer one. The item is never written again.
	progressSettled progress = "settled"
	// progressReported means that the operator has been shown why Marathon lacks the change.
	progressReported progress = "reported"
)

// conflictError means that an item was changed in both schedulers, and that Marathon lacks one of the changes.
type conflictError struct{ error }

// isRefusal reports whether Marathon has rejected a change for a reason that waiting does not resolve.
func isRefusal(err error) bool {
	return isDenied(err) || isInvalid(err) || hasKind(err, core.Conflict)
}

// isInvalid reports whether Marathon has rejected the content of a request.
func isInvalid(err error) bool {
	return hasKind(err, core.Invalid) || hasKind(err, core.BadRequest) || hasKind(err, core.TooLarge)
}

// reapply makes one attempt at each change that has not been settled. It returns the changes that are worth another
// attempt, each with its obstacle. The error means that the progress cannot be stored.
func (c *converger) reapply(ctx context.Context, m *marathonState) (waiting []string, err error) {
	obstacles := map[item]error{}
	urgent := slices.DeleteFunc(slices.Clone(c.plan.changes), func(it item) bool { return !c.plan.isUrgent(it) })
	if err := c.reapplyEach(ctx, urgent, m, obstacles); err != nil {
		return nil, err
	}

	c.updateLaunching(m)
	for _, batch := range c.plan.batches {
		if err := c.reapplyBatch(ctx, batch, m, obstacles); err != nil {
			return nil, err
		}
	}

	awaitWipe := c.startWipe(ctx, m)
	err = c.reapplyEach(ctx, c.plan.changes, m, obstacles)
	wipeErr := awaitWipe()
	if err != nil {
		return nil, err
	}
	if wipeErr != nil {
		waiting = append(waiting, fmt.Sprintf("the removal of terminated instances (%v)", wipeErr))
	}

	if len(obstacles) == 0 {
		c.reapplyRejected(ctx)
	}
	c.checkBatchWrites(ctx)

	for _, it := range c.plan.changes {
		if obstacles[it] != nil {
			waiting = append(waiting, fmt.Sprintf("%s (%v)", it, obstacles[it]))
		}
	}
	return waiting, c.saveProgress(ctx)
}

// reapplyEach sends one request for each pending change that has met no obstacle in this round, and adds the new obstacles.
func (c *converger) reapplyEach(ctx context.Context, changes []item, m *marathonState, obstacles map[item]error) (err error) {
	for _, it := range changes {
		if !c.isPending(it) || obstacles[it] != nil {
			continue
		}

		if it.kind == kindGroup {
			err = c.reapplyGroup(ctx, it)
		} else {
			err = c.reapplySpec(ctx, it, m)
		}

		_, isConflict := errors.AsType[conflictError](err)
		isRejectionAccepted := c.Force && c.record.Progress[it.String()] == progressReported
		switch {
		case err == nil:
			c.settle(it)
		case isRejectionAccepted && isInvalid(err):
			c.plan.downgraded = append(c.plan.downgraded, fmt.Sprintf("%s: %v", it, err))
			c.settle(it)
		case isConflict, isRefusal(err) && !isDeploymentLimit(err):
			c.failures[it] = err
		default:
			obstacles[it] = err
		}

		// Only the record distinguishes an item that has not been created from one that a user has deleted again.
		if err == nil && c.plan.before[it] == nil {
			if err := c.saveProgress(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

func isDeploymentLimit(err error) bool {
	return hasKind(err, core.Forbidden) && strings.Contains(err.Error(), "running deployments")
}

func (c *converger) isSettled(it item) bool { return c.record.Progress[it.String()] == progressSettled }

func (c *converger) isPending(it item) bool { return !c.isSettled(it) && c.failures[it] == nil }

// settle marks an item as finished. Rejected changes get another attempt, because the item may have been their obstacle,
// for example by holding a service port.
func (c *converger) settle(it item) {
	c.record.Progress[it.String()] = progressSettled
	delete(c.stalled, it)
	c.hasProgressed = true
	c.hasTriedTogether = false
	maps.DeleteFunc(c.failures, func(_ item, err error) bool { return isRefusal(err) })
}

func (c *converger) saveProgress(ctx context.Context) error {
	c.record.IsReapplied = !slices.ContainsFunc(c.plan.changes, func(it item) bool { return !c.isSettled(it) })
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	return c.record.saveIfChanged(ctx, c.Store)
}

// isUntouched reports whether an app or pod in Marathon is as it was at the takeover. The spec is nil if it is absent.
func (c *converger) isUntouched(it item, spec *marathonSpec) bool {
	before := c.plan.before[it]
	if before == nil || spec == nil {
		return before == nil && spec == nil
	}
	return before.SpecVersion() == spec.version
}

// reapplySpec sends Stadion's change of an app or pod, unless the item has also changed in Marathon.
//
// Marathon has no conditional writes. The item is therefore read immediately before the write, and the write is not forced,
// so that the deployment of a concurrent change makes it fail.
func (c *converger) reapplySpec(ctx context.Context, it item, m *marathonState) error {
	wanted := c.plan.wanted[it]
	versions := c.listVersions(ctx, it)
	current, err := readSpec(ctx, c.marathon, it)
	if err != nil {
		return err
	}
	if !c.isUntouched(it, current) {
		wanted, err = c.resolve(it, current)
		if wanted == nil {
			return err
		}
	}

	// Marathon resumes the deployments from before the takeover, which Stadion's change has superseded.
	d := m.deploymentOf(it.id)
	if d != nil && !c.plan.known.Deployments[d.ID] {
		return fmt.Errorf("locked by deployment %s", d.ID)
	}
	if d != nil {
		// A forced write would also cancel a user's deployment that has replaced this one in the meantime.
		err = c.marathon.Do(ctx, http.MethodDelete, "/v2/deployments/"+d.ID+"?force=true", nil, nil)
		return cmp.Or(err, fmt.Errorf("canceling the superseded deployment %s", d.ID))
	}

	isRetry := c.attempts[it] > 0
	c.attempts[it]++
	if wanted == nil {
		return c.marathon.Do(ctx, http.MethodDelete, it.path(), nil, nil)
	}

	surplus, err := c.listSurplus(it, wanted, current)
	if err != nil {
		return err
	}

	var written struct{ Version core.Timestamp }
	body := compat.Definition(wanted, c.record.Version)
	switch {
	case it.kind == kindApp && len(surplus) > 0:
		// Marathon subtracts only the instances that are still active, so the next round checks the count.
		err = c.marathon.Do(ctx, http.MethodPost, "/v2/tasks/delete?scale=true", map[string]any{"ids": surplus}, nil)
		return cmp.Or(err, errors.New("scaling down"))
	case len(surplus) > 0:
		// Marathon cannot scale a pod by naming instances. By default, it later kills the replacements, which are the youngest.
		return cmp.Or(killInstances(ctx, c.marathon, it, surplus), errors.New("replacing terminated instances"))
	case it.kind == kindPod && current == nil:
		return c.marathon.Do(ctx, http.MethodPost, "/v2/pods", body, nil)
	case it.kind == kindPod:
		return c.marathon.Do(ctx, http.MethodPut, it.path(), body, nil)
	case c.isOnlyScaled(it, wanted):
		// Marathon 1.4 restarts an app if a definition spells out a default, such as the network of a Docker container.
		err = c.marathon.Do(ctx, http.MethodPut, it.path(), map[string]int{"instances": wanted.InstanceCount()}, &written)
	default:
		err = c.marathon.Do(ctx, http.MethodPut, it.path()+"?partialUpdate=false", body, &written)
	}
	if err != nil {
		return err
	}

	// A failed attempt can leave a version behind, which would look like a user's change.
	if isRetry || versions == nil || current == nil {
		return nil
	}
	for _, version := range c.listVersions(ctx, it) {
		arrivedMeanwhile := version > current.version && version < written.Version && !slices.Contains(versions, version)
		if arrivedMeanwhile && !c.isWantedVersion(ctx, it, version, wanted) {
			return newOverwriteError(it, version)
		}
	}
	return nil
}

// isOnlyScaled reports whether the wanted definition equals that of the takeover, apart from the number of instances.
func (c *converger) isOnlyScaled(it item, wanted core.RunSpec) bool {
	before := c.plan.before[it]
	return before != nil && reflect.DeepEqual(c.fieldsOf(wanted), c.fieldsOf(before.WithInstances(wanted.InstanceCount())))
}

// isWantedVersion reports whether a stored version of an app is known to equal the wanted definition. Marathon can
// finish the write of an interrupted revert after the next run has read the app.
func (c *converger) isWantedVersion(ctx context.Context, it item, version core.Timestamp, wanted core.RunSpec) bool {
	var data json.RawMessage
	err := getWithRetries(ctx, c.marathon, it.path()+"/versions/"+version.String(), &data)
	if err != nil {
		return false
	}
	stored, err := c.record.parseDefinition(it, data)
	return err == nil && reflect.DeepEqual(c.fieldsOf(stored.Spec), c.fieldsOf(wanted))
}

// listVersions returns the stored versions of an app, or nil if they cannot be read.
func (c *converger) listVersions(ctx context.Context, it item) []core.Timestamp {
	var list struct{ Versions []core.Timestamp }
	if it.kind == kindApp {
		_ = c.marathon.Get(ctx, it.path()+"/versions", &list)
	}
	return list.Versions
}

// listSurplus returns the instances to remove if Stadion has only scaled an item down. These are the terminated instances
// that Marathon believes to be alive, or their replacements. Marathon might otherwise kill the instances that are serving.
// It does so too while a replacement is waiting for its launch, so the function then returns an error. For an app, it
// does that only for some rounds.
func (c *converger) listSurplus(it item, wanted core.RunSpec, current *marathonSpec) ([]string, error) {
	if current == nil || wanted.InstanceCount() == 0 || !wanted.SameConfig(c.plan.before[it]) {
		return nil, nil
	}

	surplus := current.desired - wanted.InstanceCount()
	if surplus <= 0 {
		return nil, nil
	}

	ids := c.listTerminated(current)
	for _, i := range current.instances {
		if it.kind == kindApp && !c.plan.known.Tasks[i.task] && !c.plan.terminatedTasks[i.task] {
			ids = append(ids, i.id)
		}
	}

	// Scaling down could kill an instance that is not in ids while a replacement is still waiting for its launch.
	endangersInstances := len(current.instances) > len(ids) && len(current.instances) < current.desired
	switch {
	case it.kind == kindPod && len(ids) > 0:
		return ids, nil
	case it.kind == kindPod && endangersInstances:
		return nil, fmt.Errorf("scaling down would kill running instances before waiting ones; "+
			"if there is no room for %d instances, scale the pod to %d in Marathon", current.desired, wanted.InstanceCount())
	case len(ids) >= surplus:
		return ids[:surplus], nil
	case it.kind == kindApp && endangersInstances && c.stalled[it] < stalledRounds:
		c.stalled[it]++
		return nil, errors.New("replacing terminated instances")
	}
	return nil, nil
}

// resolve decides about an app or pod that has changed in both schedulers. Marathon's change is the newer one and stays.
// If Marathon has only scaled the item, resolve returns Stadion's definition with Marathon's number of instances. Otherwise
// it returns nil, and a conflictError if Marathon's definition undoes a part of Stadion's change.
func (c *converger) resolve(it item, current *marathonSpec) (core.RunSpec, error) {
	before := c.plan.before[it]
	wanted := c.plan.wanted[it]
	if wanted != nil && current != nil && c.record.Progress[it.String()] != progressReported {
		imported, err := c.record.parseDefinition(it, current.definition)
		if err != nil {
			return nil, conflictError{fmt.Errorf("its newer definition in Marathon cannot be compared: %s", err.Error())}
		}

		actual := c.fieldsOf(imported.Spec)
		if reflect.DeepEqual(actual, c.fieldsOf(wanted)) {
			return nil, nil
		}

		isScaledInMarathon := before != nil && before.InstanceCount() != current.desired
		if isScaledInMarathon && !wanted.SameConfig(before) &&
			reflect.DeepEqual(actual, c.fieldsOf(before.WithInstances(current.desired))) {
			return wanted.WithInstances(current.desired), nil
		}

		lost := listLostFields(c.fieldsOf(before), c.fieldsOf(wanted), actual)
		if len(lost) > 0 {
			return nil, conflictError{fmt.Errorf("its newer definition in Marathon has been kept, but lacks Stadion's changes of %s",
				format.List(lost, maxListedItems))}
		}
	}

	if wanted != nil || current != nil {
		c.printf("Keeping the newer change of %s in Marathon.\n", it)
	}
	return nil, nil
}

// parseDefinition reads an app or pod from a response of Marathon.
func (r *record) parseDefinition(it item, data []byte) (definitions.Imported, error) {
	config := definitions.Config{MesosRole: r.role()}
	if it.kind == kindPod {
		return config.ImportPod(data)
	}
	return config.ImportApp(data)
}

// fieldsOf returns a definition as Marathon would receive it, or nil for a nil spec.
func (c *converger) fieldsOf(spec core.RunSpec) (fields map[string]any) {
	if spec != nil {
		_ = json.Unmarshal(compat.Definition(spec, c.record.Version), &fields) // A definition is a valid object.
	}
	return fields
}

// listLostFields returns the paths of the fields that differ between before and wanted, and have the old value in actual.
func listLostFields(before, wanted, actual map[string]any) (paths []string) {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(wanted))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		switch {
		case reflect.DeepEqual(before[key], wanted[key]):
			continue
		case reflect.DeepEqual(before[key], actual[key]):
			paths = append(paths, key)
		default:
			b, _ := before[key].(map[string]any)
			w, _ := wanted[key].(map[string]any)
			a, _ := actual[key].(map[string]any)
			for _, nested := range listLostFields(b, w, a) {
				paths = append(paths, key+"."+nested)
			}
		}
	}
	return paths
}

// marathonGroup is a group in Marathon's responses.
type marathonGroup struct {
	ID           core.PathID
	Dependencies []core.PathID
	EnforceRole  bool
	Version      core.Timestamp
	Apps, Pods   []struct {
		ID      core.PathID
		Version core.Timestamp
	}
	Groups []marathonGroup
}

// reapplyGroup sends Stadion's change of a group. It compares the fields, because a group's version changes with its apps.
// It sends only the fields that differ, because Marathon 1.11 rejects most PUT requests for groups.
func (c *converger) reapplyGroup(ctx context.Context, it item) error {
	before, existed := c.plan.known.Groups[it.id]
	wanted, isWanted := c.plan.wantedGroups[it.id]
	hasEnforceRole := c.record.Version.AtLeast(core.Compat1_9) && it.id.Parent() == core.Root
	body := map[string]any{"dependencies": append([]core.PathID{}, wanted.Dependencies...)}

	var current marathonGroup
	err := c.marathon.Get(ctx, it.path()+"?embed=group.groups&embed=group.apps&embed=group.pods", &current)
	switch {
	case hasKind(err, core.NotFound) && existed:
		return nil
	case hasKind(err, core.NotFound):
		body["id"] = it.id
		if hasEnforceRole {
			body["enforceRole"] = enforcesRole(wanted)
		}
		return c.marathon.Do(ctx, http.MethodPost, "/v2/groups", body, nil)
	case err != nil:
		return err
	case !isWanted:
		return c.deleteGroup(ctx, it, current)
	}

	if hasEnforceRole && current.EnforceRole == enforcesRole(before) && current.EnforceRole != enforcesRole(wanted) {
		patch := map[string]any{"enforceRole": enforcesRole(wanted)}
		if err := c.marathon.Do(ctx, http.MethodPatch, it.path(), patch, nil); err != nil {
			return err
		}
	}

	isChangedInMarathon := !haveSameElements(current.Dependencies, before.Dependencies)
	if isChangedInMarathon || haveSameElements(current.Dependencies, wanted.Dependencies) {
		return nil
	}
	return c.marathon.Do(ctx, http.MethodPut, it.path(), body, nil)
}

// deleteGroup deletes a group once its apps and pods have been deleted, unless a user has added or changed anything in it.
func (c *converger) deleteGroup(ctx context.Context, it item, current marathonGroup) error {
	for _, other := range c.plan.changes {
		if other != it && other.id.IsBelow(it.id) && c.isPending(other) {
			return fmt.Errorf("it still contains %s", other)
		}
	}

	if c.isInUse(current) {
		c.printf("Keeping %s, which is in use in Marathon.\n", it)
		return nil
	}
	return c.marathon.Do(ctx, http.MethodDelete, it.path(), nil, nil)
}

func (c *converger) isInUse(g marathonGroup) bool {
	before, existed := c.plan.known.Groups[g.ID]
	if !existed || len(g.Apps)+len(g.Pods) > 0 {
		return true
	}

	isChanged := !haveSameElements(g.Dependencies, before.Dependencies) || g.EnforceRole != enforcesRole(before)
	return isChanged || slices.ContainsFunc(g.Groups, c.isInUse)
}

func haveSameElements(a, b []core.PathID) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}
