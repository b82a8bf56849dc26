package machine

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/ordered"
	"stadion/core/state"
	"stadion/leader/observed"
	"stadion/offers"
)

// A bound app depends on another app, its target (see core.LabelBoundTo). The instances that are bound to a task of the
// target are called that task's followers. Only Instance.BoundTo is stored. The index in this file is derived from the
// instances, so a new leader reaches the same decisions as the previous leader.
//
// Launches and kills use different conditions. A bound instance is launched only when a target task is available, and
// availability depends on health results. A bound instance is killed only when its target task is lost, and this
// depends only on the target's stored row. Missing or failed health results therefore never stop a bound instance.

// machineForBindings lists the methods of Machine that the bindingTracker uses.
type machineForBindings interface {
	// specFor returns the definition that an instance runs or will run.
	specFor(i *core.Instance) (core.RunSpec, bool)
	// putInstance stores an instance and passes the change to bindingTracker.indexInstance.
	putInstance(i *core.Instance)
	// killQueueOf returns the queue from which the kill of an instance is sent.
	killQueueOf(i *core.Instance) *killQueue
	// markDirty queues a spec for reconciliation, which calls bindingTracker.settle.
	markDirty(spec core.PathID)
	// resetBackoff clears the launch delay of a spec.
	resetBackoff(spec core.PathID)
	// rebuildNeeds makes the launch queue check again whether the waiting instances of a spec can be launched.
	rebuildNeeds(spec core.PathID)
}

// bindingTracker chooses the target tasks of bound instances, and kills the instances whose target task is lost. Its
// index is empty unless an app is bound.
type bindingTracker struct {
	*shared
	machine machineForBindings

	targets   map[core.PathID]*targetApp
	followers map[core.TaskID]*ordered.Set[core.InstanceID] // instances with an active binding, by target task
	toKill    map[core.PathID]*ordered.Set[core.InstanceID] // instances whose target task is lost, by bound app
}

func newBindingTracker(s *shared, machine machineForBindings) *bindingTracker {
	return &bindingTracker{
		shared:    s,
		machine:   machine,
		targets:   make(map[core.PathID]*targetApp),
		followers: make(map[core.TaskID]*ordered.Set[core.InstanceID]),
		toKill:    make(map[core.PathID]*ordered.Set[core.InstanceID]),
	}
}

// targetApp holds the available tasks of a target and the apps that are bound to it. The target app need not exist.
type targetApp struct {
	boundApps ordered.Set[core.PathID]
	available map[core.TaskID]targetChoice
	ranking   ordered.Tree[targetChoice] // the tasks of available, ordered by isBetterChoice
}

// targetChoice is an available task together with the values that determine its rank.
type targetChoice struct {
	task       *offers.TargetTask
	isOutdated bool // the task does not run the current configuration of its app
	followers  int  // the number of instances that are bound to the task
}

// isBetterChoice reports whether a ranks before b. Up-to-date tasks come first, and among them those with the fewest followers.
func isBetterChoice(a, b targetChoice) bool {
	// An upgrade of the target will replace an outdated task, and its followers would be killed with it.
	if a.isOutdated != b.isOutdated {
		return b.isOutdated
	}
	return cmp.Or(cmp.Compare(a.followers, b.followers), cmp.Compare(a.task.ID, b.task.ID)) < 0
}

// addChoice makes a task available. The task must not be in the ranking yet.
func (t *targetApp) addChoice(c targetChoice) {
	t.available[c.task.ID] = c
	t.ranking.Set(c)
}

// removeChoice removes a task from the available tasks, and returns its former entry.
func (t *targetApp) removeChoice(id core.TaskID) (c targetChoice, wasAvailable bool) {
	c, wasAvailable = t.available[id]
	if wasAvailable {
		delete(t.available, id)
		t.ranking.Delete(c)
	}
	return c, wasAvailable
}

// chooseTargetTask returns the best available task of a target, or nil if there is none.
func (b *bindingTracker) chooseTargetTask(app, target core.PathID) *offers.TargetTask {
	best, _ := b.trackTarget(app, target).ranking.Min()
	return best.task
}

// trackTarget records that an app is bound to a target, and returns the target's entry. For a new entry, it also ranks the
// target's available tasks.
func (b *bindingTracker) trackTarget(app, target core.PathID) *targetApp {
	t := b.targets[target]
	if t == nil {
		t = &targetApp{}
		b.targets[target] = t
		b.rankTargetTasks(target, t)
	}

	t.boundApps.Insert(app)
	return t
}

// rankTargetTasks rebuilds the set of available tasks of a target. It reports whether any task has become available.
func (b *bindingTracker) rankTargetTasks(id core.PathID, t *targetApp) (hasNewTask bool) {
	b.batchLimit.Spend(b.state.Counts(id).Instances)

	before := t.available
	t.available = make(map[core.TaskID]targetChoice, len(before))
	t.ranking = ordered.NewTree(isBetterChoice)

	spec, isDefined := b.state.Spec(id)
	for i, task := range observed.AvailableTargets(&b.state.View, id) {
		isOutdated := !isDefined || !spec.SpecVersionInfo().IsUpToDate(i.Version)
		t.addChoice(targetChoice{task: task, isOutdated: isOutdated, followers: b.countFollowers(task.ID)})

		if _, wasAvailable := before[task.ID]; !wasAvailable {
			hasNewTask = true
		}
	}
	return hasNewTask
}

// countFollowers returns the number of instances that are bound to a task.
func (b *bindingTracker) countFollowers(task core.TaskID) int {
	if followers := b.followers[task]; followers != nil {
		return followers.Len()
	}
	return 0
}

// indexInstance updates the index after an instance has changed. The instance may be a bound instance, a target, or
// both. The argument old is nil for a new or loaded instance, and i is nil for an expunged instance.
func (b *bindingTracker) indexInstance(old, i *core.Instance) {
	if old != nil && observed.HasActiveBinding(old) {
		removeFromSet(b.followers, old.BoundTo, old.ID)
		removeFromSet(b.toKill, old.Spec, old.ID)
		b.updateTargetRank(old)
	}

	if i != nil && observed.HasActiveBinding(i) {
		addToSet(b.followers, i.BoundTo, i.ID)
		b.updateTargetRank(i)
		if b.hasLostTarget(i) {
			b.requestBoundKill(i.ID)
		}
	}

	if old != nil && len(b.targets) > 0 && len(old.Tasks) > 0 {
		b.indexTargetChange(old, i)
	}
}

// updateTargetRank updates the rank of the task to which an instance is bound. It is called when the number of that
// task's followers has changed.
func (b *bindingTracker) updateTargetRank(bound *core.Instance) {
	name, err := core.ParseTaskID(bound.BoundTo)
	if err != nil {
		return
	}

	t := b.trackTarget(bound.Spec, name.Spec)
	if c, isAvailable := t.removeChoice(bound.BoundTo); isAvailable {
		c.followers = b.countFollowers(bound.BoundTo)
		t.addChoice(c)
	}
}

// hasLostTarget reports whether the task to which an instance is bound is lost.
func (b *bindingTracker) hasLostTarget(bound *core.Instance) bool {
	name, _ := core.ParseTaskID(bound.BoundTo)
	target, _ := b.state.Instance(name.Instance)
	return isTaskLost(target, bound.BoundTo)
}

// isTaskLost reports whether a task has terminated, is being killed, or has been replaced as unreachable. The argument i
// is the current row of the task's instance, or nil if there is none.
func isTaskLost(i *core.Instance, task core.TaskID) bool {
	if !isCurrentTask(i, task) {
		return true
	}

	isBeingKilled := i.Goal != core.GoalRunning || i.KillReason != "" || i.Condition == core.Killing
	return isBeingKilled || !i.Condition.IsActive()
}

// isCurrentTask reports whether a task is the first task of an instance's latest launch. The instance may be nil.
func isCurrentTask(i *core.Instance, task core.TaskID) bool {
	return i != nil && len(i.Tasks) > 0 && i.Tasks[0].ID == task
}

// indexTargetChange updates the index after a change of an instance that may belong to a target. A task that has
// stopped running is removed from the available tasks immediately. This cannot be left to the reconciliation of the
// target app, which may be postponed until after the next launch of a bound instance.
func (b *bindingTracker) indexTargetChange(old, i *core.Instance) {
	t := b.targets[old.Spec]
	if t == nil {
		return
	}

	task := old.Tasks[0].ID
	isLost := isTaskLost(i, task)
	if followers := b.followers[task]; isLost && followers != nil {
		for _, id := range followers.Keys() {
			b.requestBoundKill(id)
		}
	}

	// The task may have become available. Machine.putInstance does not mark the spec as dirty for every start of a task.
	if !isLost && i.Condition == core.Running {
		b.machine.markDirty(i.Spec)
		return
	}
	if _, wasAvailable := t.removeChoice(task); wasAvailable && len(t.available) == 0 {
		b.holdBoundApps(t)
	}
}

// holdBoundApps is called when a target has no available task. It makes the launch queue reevaluate the bound apps, so
// that the queue stops requesting offers for them.
func (b *bindingTracker) holdBoundApps(t *targetApp) {
	for _, app := range t.boundApps.Keys() {
		b.machine.rebuildNeeds(app)
	}
}

// requestBoundKill queues a bound instance whose target task is lost. The next reconciliation of its app kills it.
func (b *bindingTracker) requestBoundKill(id core.InstanceID) {
	addToSet(b.toKill, id.Spec(), id)
	b.machine.markDirty(id.Spec())
}

// settle kills the instances of a spec that have lost their target task. If the spec is itself a target,
// settle also updates its available tasks. When a task becomes available, the launch delay of the bound apps is
// reset, because their instances may have crashed only because the target was missing.
func (b *bindingTracker) settle(id core.PathID) {
	b.killBoundInstances(id)

	t := b.targets[id]
	if t == nil {
		return
	}

	hadTask := len(t.available) > 0
	if b.rankTargetTasks(id, t) {
		for _, app := range t.boundApps.Keys() {
			b.machine.resetBackoff(app)
			b.machine.markDirty(app) // An upgrade of the bound app may have been waiting for an available target task.
		}
	} else if hadTask && len(t.available) == 0 {
		b.holdBoundApps(t)
	}
}

// killBoundInstances kills up to maxStopsPerBatch instances of an app that have lost their target task. For an
// unreachable instance, it only sets the kill reason, and the instance is killed if it becomes reachable again. The
// unreachable strategy and safe mode decide when such an instance is replaced.
func (b *bindingTracker) killBoundInstances(app core.PathID) {
	toKill := b.toKill[app]
	if toKill == nil {
		return
	}

	for n := 0; toKill.Len() > 0; n++ {
		if n == maxStopsPerBatch {
			b.machine.markDirty(app)
			b.batchLimit.Spend(state.MaxEffort)
			return
		}

		id, _ := toKill.Min()
		i, _ := b.state.Instance(id)
		if !b.hasLostTarget(i) {
			// The target task has become reachable again, or safe mode has restored it.
			removeFromSet(b.toKill, app, id)
			continue
		}

		killed := i.Clone()
		killed.KillReason = core.KilledWithTarget

		// Storing the instance removes it from toKill, so the loop advances.
		b.machine.putInstance(killed)
		b.machine.killQueueOf(killed).add(killed)
	}
}

// sweepTargets removes from each target the apps that are no longer bound to it. It then deletes the targets that have
// no bound apps.
func (b *bindingTracker) sweepTargets() {
	maps.DeleteFunc(b.targets, func(target core.PathID, t *targetApp) bool {
		for _, app := range t.boundApps.Keys() {
			if !b.isBoundTo(app, target) {
				t.boundApps.Delete(app)
			}
		}
		return t.boundApps.Len() == 0
	})
}

// appsBoundTo returns the apps that are bound to one of the targets. The result can include an app that is no longer bound,
// because only sweepTargets removes such apps from the index.
func (b *bindingTracker) appsBoundTo(targets []core.PathID) iter.Seq[core.RunSpec] {
	var apps []core.RunSpec
	for _, target := range targets {
		t := b.targets[target]
		if t == nil {
			continue
		}
		for _, id := range t.boundApps.Keys() {
			if app, exists := b.state.Spec(id); exists {
				apps = append(apps, app)
			}
		}
	}
	return slices.Values(apps)
}

// isBoundTo reports whether an app is bound to the given target. It checks the app's current definition, and the
// definition and target task of each of its instances.
func (b *bindingTracker) isBoundTo(app, target core.PathID) bool {
	namesTarget := func(spec core.RunSpec, ok bool) bool {
		return ok && spec.SpecLabels()[core.LabelBoundTo] == string(target)
	}
	if namesTarget(b.state.Spec(app)) {
		return true
	}

	for i := range b.state.InstancesOf(app) {
		if name, _ := core.ParseTaskID(i.BoundTo); name.Spec == target || namesTarget(b.machine.specFor(i)) {
			return true
		}
	}
	return false
}

// addToSet adds an ID to the set with the given key, and creates the set if necessary.
func addToSet[K comparable](sets map[K]*ordered.Set[core.InstanceID], key K, id core.InstanceID) {
	if sets[key] == nil {
		sets[key] = &ordered.Set[core.InstanceID]{}
	}
	sets[key].Insert(id)
}

// removeFromSet removes an ID from the set with the given key, and deletes the set if it becomes empty.
func removeFromSet[K comparable](sets map[K]*ordered.Set[core.InstanceID], key K, id core.InstanceID) {
	set := sets[key]
	if set == nil {
		return
	}

	set.Delete(id)
	if set.Len() == 0 {
		delete(sets, key)
	}
}
