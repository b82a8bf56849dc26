package handlers

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/marathonapi/types"
)

// The values of types.RestoreChange.Action.
const (
	actionCreate = "create"
	actionUpdate = "update"
	actionRemove = "remove"
)

const maxSpecsInWarning = 5 // number of apps and pods that a warning names

// PlanRestore describes the effects of replacing the current state with a backup, whose Restore function it does not call. It
// is the preview of every command that restores or recovers a cluster.
func PlanRestore(current *state.View, backup *VerifiedBackup, withTokens bool, now core.Timestamp) (types.RestoreResult, error) {
	changes, err := compareDefinitions(definitionsIn(current), definitionsIn(backup.State))
	running, restored := launchedTasks(current), launchedTasks(backup.State)
	result := types.RestoreResult{Created: backup.Created, Changes: changes, Warnings: append([]string{}, backup.Warnings...),
		KilledTasks: countMissing(running, restored), MissingTasks: countMissing(restored, running)}
	if current.TreeVersion() > backup.State.TreeVersion() {
		result.LastChange = current.TreeVersion()
	}
	restoredVolumes := volumeOwners(backup.State)
	for id := range volumeOwners(current) {
		if restoredVolumes[id] == nil {
			result.OrphanedVolumes++
		}
	}
	if n := backup.UnreadableRows; n > 0 {
		result.Warnings = append(result.Warnings, fmt.Sprintf(
			"The backup contains %s, which the server skips and lists in its log.", format.Count(n, "unreadable row")))
	}
	if n := backup.State.DeploymentCount(); n > 0 {
		result.Warnings = append(result.Warnings, fmt.Sprintf(
			"The backup contains %s, which will continue. Deadlines start again from the beginning.",
			format.Count(n, "unfinished deployment")))
	}
	if from, to := current.CompatVersion(), backup.State.CompatVersion(); from != to {
		result.Warnings = append(result.Warnings,
			fmt.Sprintf("The compatibility version changes from %s to %s.", from, to))
	}
	result.Warnings = append(result.Warnings, tokenWarnings(current, backup.State, withTokens, now)...)
	result.Warnings = append(result.Warnings, volumeWarnings(current, backup.State)...)
	result.Warnings = append(result.Warnings, singletonWarnings(current, backup.State)...)
	return result, err
}

// singletonWarnings names the apps and pods that must not run twice, but whose running task a restore would not adopt.
func singletonWarnings(current, backup *state.View) []string {
	var ids []string
	for restored := range backup.SpecsBelow(core.Root) {
		id := restored.SpecID()
		spec, exists := current.Spec(id)
		isSingleton := core.StopsBeforeMoving(restored) && !restored.IsResident()
		if isSingleton && exists && current.Counts(id).Running > 0 && !spec.SameConfig(restored) {
			ids = append(ids, string(id))
		}
	}
	if len(ids) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s would run twice, because the restored version starts beside the running task. "+
		"Scale to 0 before the restore.", format.List(ids, maxSpecsInWarning))}
}

// volumeOwners returns the instance of each volume that holds data and is not being destroyed, by persistence ID.
func volumeOwners(v *state.View) map[string]*core.Instance {
	owners := map[string]*core.Instance{}
	for i := range v.Instances() {
		if i.HoldsData() && i.Goal != core.GoalDecommissioned {
			for _, volume := range i.Reservation.Volumes {
				owners[volume.ID] = i
			}
		}
	}
	return owners
}

// volumeWarnings describes the risks of a restore for persistent volumes.
func volumeWarnings(current, backup *state.View) (warnings []string) {
	isInUse := func(v *state.View, i *core.Instance) bool {
		if i == nil || i.IsOrphaned() {
			return false
		}
		_, isDefined := v.Spec(i.Spec)
		return isDefined
	}
	before := volumeOwners(current)
	after := volumeOwners(backup)
	var orphaned, missing []string
	for id, i := range before {
		if isInUse(current, i) && !isInUse(backup, after[id]) {
			orphaned = append(orphaned, string(i.Spec))
		}
	}
	for id, i := range after {
		if before[id] == nil {
			missing = append(missing, string(i.Spec))
		}
	}
	listSpecs := func(ids []string) string {
		return format.List(slices.Compact(slices.Sorted(slices.Values(ids))), maxSpecsInWarning)
	}
	if len(orphaned) > 0 {
		warnings = append(warnings, fmt.Sprintf("The restore orphans %s that %s in use by %s. The data is kept until "+
			"a user destroys it.",
			format.Count(len(orphaned), "persistent volume"), format.IsAre(len(orphaned)), listSpecs(orphaned)))
	}
	if len(missing) > 0 {
		warnings = append(warnings, fmt.Sprintf("The backup lists %s of %s that may have been destroyed since. An instance "+
			"whose volume is gone waits until it is wiped.", format.Count(len(missing), "persistent volume"), listSpecs(missing)))
	}
	return warnings
}

// tokenWarnings describes the effects of a restore on the API tokens and sessions that exist only in the backup and
// have not expired. A restore always keeps the current tokens.
func tokenWarnings(current, backup *state.View, withTokens bool, now core.Timestamp) (warnings []string) {
	var reactivated, skipped int
	for t := range backup.Tokens() {
		_, isCurrent := current.Token(t.ID)
		switch {
		case isCurrent, t.ExpiresAt <= now:
		case withTokens:
			reactivated++
		default:
			skipped++
		}
	}
	if skipped > 0 {
		warnings = append(warnings, fmt.Sprintf("The restore keeps the current tokens and skips %s that only the backup has. "+
			"Use --with-tokens to restore those too.", format.Count(skipped, "token")))
	}
	if reactivated > 0 {
		warnings = append(warnings, fmt.Sprintf("The restore reactivates %s that may have been revoked since the backup.",
			format.Count(reactivated, "token")))
	}
	return warnings
}

type definitionKey struct{ kind, id string }

// definitionsIn returns every app, pod, group and job of a state. The values have the type core.RunSpec for apps and
// pods, core.Group for groups, and *core.Job for jobs.
func definitionsIn(v *state.View) map[definitionKey]any {
	all := map[definitionKey]any{}
	for spec := range v.SpecsBelow(core.Root) {
		kind := "app"
		if _, isPod := spec.(*core.Pod); isPod {
			kind = "pod"
		}
		all[definitionKey{kind, string(spec.SpecID())}] = spec
	}
	for group := range v.GroupsBelow(core.Root) {
		if group.ID != core.Root {
			group.Version = 0 // Groups that differ only in their version must compare as equal.
			all[definitionKey{"group", string(group.ID)}] = group
		}
	}
	for job := range v.Jobs("") {
		all[definitionKey{"job", string(job.Key)}] = job.Job
	}
	return all
}

// compareDefinitions returns the changes that turn the current definitions into the restored ones.
func compareDefinitions(current, restored map[definitionKey]any) ([]types.RestoreChange, error) {
	changes := []types.RestoreChange{}
	all := maps.Clone(current)
	maps.Copy(all, restored)
	for key := range all {
		change := types.RestoreChange{Kind: key.kind, ID: key.id, Action: actionUpdate}
		switch from, to := current[key], restored[key]; {
		case from == nil:
			change.Action = actionCreate
		case to == nil:
			change.Action = actionRemove
		default:
			isChanged, fields, err := compareDefinition(from, to)
			if err != nil {
				return nil, fmt.Errorf("compare %s %s with the backup: %w", key.kind, key.id, err)
			}
			if change.Fields = fields; !isChanged {
				continue
			}
		}
		changes = append(changes, change)
	}
	slices.SortFunc(changes, func(a, b types.RestoreChange) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.ID, b.ID))
	})
	return changes, nil
}

// compareDefinition reports whether two definitions of the same kind differ. For apps and pods, it also returns the
// names of the fields that differ.
func compareDefinition(from, to any) (isChanged bool, fields []string, err error) {
	if spec, isSpec := from.(core.RunSpec); isSpec {
		fields, err = deployments.ChangedFields(spec, to.(core.RunSpec))
		return len(fields) > 0, fields, err
	}
	return !slices.Equal(jsonOrNil(from), jsonOrNil(to)), nil, nil
}

// launchedTasks returns the IDs of the tasks that may be running according to a state.
func launchedTasks(v *state.View) map[core.TaskID]bool {
	tasks := map[core.TaskID]bool{}
	for i := range v.Instances() {
		for _, task := range i.Tasks {
			if i.IsLaunched() && !task.Condition.IsTerminal() {
				tasks[task.ID] = true
			}
		}
	}
	return tasks
}

// countMissing returns the number of IDs in the first set that are missing from the second.
func countMissing(tasks, other map[core.TaskID]bool) (n int) {
	for id := range tasks {
		if !other[id] {
			n++
		}
	}
	return n
}

// frameworkConflict explains why a backup seems to belong to another cluster. It returns "" if, for every engine, the
// backup's framework ID is empty or equals the current one.
func (s *Server) frameworkConflict(current, backup *state.View) string {
	for _, name := range s.cfg.Offers.EngineNames() {
		engine := core.ParseEngine(name)
		own, other := current.Connection(engine).FrameworkID, backup.Connection(engine).FrameworkID
		if other != "" && other != own {
			return fmt.Sprintf("The backup is from another cluster: its framework ID for %s is %q, but this cluster's "+
				"is %q. Restoring it takes over that framework and abandons the tasks that this cluster runs now.",
				engine, other, own)
		}
	}
	return ""
}
