package takeover

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/leader/observed"
	"stadion/marathonapi/status/explain"
	"stadion/offers"
)

// baseline describes Marathon's stored state at the time of the takeover. After a revert, Marathon resumes from exactly
// this state.
type baseline struct {
	Groups      map[core.PathID]core.Group `json:"groups"`
	Apps        []*core.App                `json:"apps"`
	Pods        []*core.Pod                `json:"pods"`
	Deployments map[string]bool            `json:"deployments"`
	Tasks       map[core.TaskID]bool       `json:"tasks"`
	Volumes     map[string]core.PathID     `json:"volumes"` // maps each persistence ID to its app or pod
	// Unsettled holds the apps and pods with a deployment, a missing instance or an instance in an old configuration.
	Unsettled map[core.PathID]bool     `json:"unsettled"`
	Replacing map[core.InstanceID]bool `json:"replacing"` // true for the old instances of running deployments
}

func (b *baseline) specs() map[item]core.RunSpec {
	specs := map[item]core.RunSpec{}
	for _, app := range b.Apps {
		specs[itemOf(app)] = app
	}
	for _, pod := range b.Pods {
		specs[itemOf(pod)] = pod
	}
	return specs
}

// volumesByOwner returns the sorted persistence IDs of each app and pod.
func (b *baseline) volumesByOwner() map[core.PathID][]string {
	volumes := map[core.PathID][]string{}
	for _, id := range slices.Sorted(maps.Keys(b.Volumes)) {
		owner := b.Volumes[id]
		volumes[owner] = append(volumes[owner], id)
	}
	return volumes
}

func baselineOf(v *state.View) baseline {
	b := baseline{
		Groups:      map[core.PathID]core.Group{},
		Deployments: map[string]bool{},
		Tasks:       map[core.TaskID]bool{},
		Volumes:     map[string]core.PathID{},
		Unsettled:   map[core.PathID]bool{},
		Replacing:   map[core.InstanceID]bool{},
	}

	for g := range v.GroupsBelow(core.Root) {
		b.Groups[g.ID] = g
	}

	for spec := range v.SpecsBelow(core.Root) {
		b.addPendingWork(v, spec)
		switch s := spec.(type) {
		case *core.App:
			b.Apps = append(b.Apps, s)
		case *core.Pod:
			b.Pods = append(b.Pods, s)
		}
	}

	for d := range v.Deployments() {
		b.Deployments[d.ID] = true
	}

	for i := range v.Instances() {
		for _, task := range i.Tasks {
			if !task.Condition.IsTerminal() {
				b.Tasks[task.ID] = true
			}
		}
		if i.Reservation != nil && !i.IsOrphaned() {
			for _, volume := range i.Reservation.Volumes {
				b.Volumes[volume.ID] = i.Spec
			}
		}
	}
	return b
}

// revertPlan lists the consequences of handing the cluster back to Marathon. Its strings are printed for the operator.
type revertPlan struct {
	unmanagedTasks   []string // running tasks that Marathon can neither see nor kill
	destroyedVolumes []string // volumes that are unknown to Marathon
	outdatedVolumes  []string // volumes in the baseline that were retained when their app moved to Kubernetes
	missingVolumes   []string // volumes in the baseline that no longer exist
	spareVolumes     []string // apps and pods, each with the unused volumes that Marathon may choose
	resumed          []string // apps and pods that Marathon's pending work endangers, each with the remedy
	upgraded         []string // apps and pods whose volumes may hold the data of a newer version
	superseded       []string // other apps and pods whose pending work is outdated
	stoppedJobs      []string
	droppedFields    []string // fields of changed definitions that this Marathon version does not support
	interrupted      []string // apps and pods that cannot run twice and will be restarted
	atRisk           []string // apps and pods that are interrupted if Marathon reconciles before safeDelay has passed
	fixedPorts       []string // those in atRisk that have fixed host ports
	relaunched       []string // stateless apps and pods with instances from Marathon that Stadion has relaunched
	relapsing        []string // apps and pods whose version from the takeover should no longer run
	killedRuns       []string // tasks of job runs
	droppedCanaries  []string
	droppedHalts     []string // stateless apps and pods whose release is halted
	unfinished       []string // apps and pods with a running deployment, or with a halted release on volumes
	rejected         []string // changed definitions that Marathon would reject, each with the reason
	downgraded       []string // the apps and pods in rejected, each with the version that will run instead
	withheld         []string // their definitions in Stadion, as JSON
	resized          []string // apps and pods that return to their size from the takeover
	callers          []string // apps that get the name server as a Docker parameter
	shrunk           []string // reservations that are too small for Marathon's definition
	missingSecrets   []string // apps and pods, each with a source that only Stadion is known to provide
	doubtfulSecrets  []string // apps and pods, each with another source whose value may be missing or outdated in Marathon
	degraded         []string // apps and pods that lack available instances under Stadion
	unknownTasks     []string // tasks that Stadion keeps running without an instance
	gateways         []string

	stadionTasks    map[core.TaskID]bool // the running tasks that Marathon does not know and will kill
	stoppedFirst    []core.TaskID        // tasks that are stopped before Marathon becomes the leader
	terminatedTasks map[core.TaskID]bool // tasks in the baseline that no longer run when Marathon becomes the leader
	safeDelay       time.Duration        // the recommended --reconciliation_initial_delay; 0 if atRisk is empty
	usedVolumes     map[item][]string    // the volumes in the baseline that are in use under Stadion
	hasUnreachable  bool                 // a task in the baseline is unreachable

	known          baseline
	before, wanted map[item]core.RunSpec // the definitions at the takeover and in Stadion
	wantedGroups   map[core.PathID]core.Group
	specs          []item        // the keys of before and wanted, sorted
	changes        []item        // the items that differ from the baseline
	batches        [][]item      // the changes that may share a request
	isInTheWay     map[item]bool // the deleted items whose ID or service port another app needs
	isChanged      map[item]bool // the elements of changes
	shrunkCounts   map[item]int  // the number of lines in shrunk for each app or pod

	health map[item]healthCounts // has only the apps and pods in degraded and unfinished
}

// healthCounts counts the instances of an app or pod that were running under Stadion and were not in a crash loop.
type healthCounts struct {
	available int // instances that passed their checks
	lapsed    int // instances that had been available, but had begun to fail Stadion's checks
}

// item identifies an app, a pod or a group.
type item struct {
	kind string
	id   core.PathID
}

const (
	kindApp   = "app"
	kindPod   = "pod"
	kindGroup = "group"
)

func itemOf(spec core.RunSpec) item {
	if spec.IsPod() {
		return item{kindPod, spec.SpecID()}
	}
	return item{kindApp, spec.SpecID()}
}

func (it item) String() string { return it.kind + " " + string(it.id) }

// path returns the item's path in Marathon's API.
func (it item) path() string { return "/v2/" + it.kind + "s" + string(it.id) }

func newRevertPlan(known baseline, before, wanted map[item]core.RunSpec) *revertPlan {
	return &revertPlan{
		known:        known,
		before:       before,
		wanted:       wanted,
		stadionTasks: map[core.TaskID]bool{},
		isInTheWay:   map[item]bool{},
		isChanged:    map[item]bool{},
		shrunkCounts: map[item]int{},
		health:       map[item]healthCounts{},
		usedVolumes:  map[item][]string{},
	}
}

// planRevert compares the current state with the baseline.
func planRevert(known baseline, v *state.View, r *record) *revertPlan {
	current := baselineOf(v)
	p := newRevertPlan(known, known.specs(), current.specs())
	p.wantedGroups = current.Groups

	for i := range v.Instances() {
		p.addTasks(i, r.Version)
		p.addDestroyedVolumes(i)
		for _, id := range p.addOutdatedVolumes(i) {
			current.Volumes[id] = i.Spec
		}
	}

	p.terminatedTasks = findTerminatedTasks(known, v)
	for _, id := range slices.Sorted(maps.Keys(known.Volumes)) {
		_, isDefined := v.Spec(known.Volumes[id])
		if _, exists := current.Volumes[id]; !exists && isDefined {
			p.missingVolumes = append(p.missingVolumes, id)
		}
	}

	for job := range v.Jobs("") {
		p.stoppedJobs = append(p.stoppedJobs, string(job.Key))
	}
	p.addUnknownTasks(v, r.Version)
	for g := range v.Gateways() {
		p.gateways = append(p.gateways, g.ID)
	}

	p.addChanges(v, r)
	p.addDeletionsInTheWay()
	p.addBatches(v)
	p.addInterruptions(v)
	p.addSecrets(v)

	volumes := known.volumesByOwner()
	for _, it := range p.specs {
		p.addStaleState(v, it, volumes[it.id])
	}

	if p.safeDelay > 0 {
		p.safeDelay += p.estimateWork()
	}
	return p
}

// addOutdatedVolumes adds the retained volumes of an instance that Marathon would use again, and returns their IDs.
func (p *revertPlan) addOutdatedVolumes(i *core.Instance) (ids []string) {
	if !i.IsRetained() {
		return nil
	}

	for _, volume := range i.Reservation.Volumes {
		if _, isKnown := p.known.Volumes[volume.ID]; isKnown {
			ids = append(ids, volume.ID)
			p.outdatedVolumes = append(p.outdatedVolumes, fmt.Sprintf("%s on %s", volume.ID, i.Agent.Host))
		}
	}
	return ids
}

// addUnknownTasks adds the tasks that Stadion keeps running without an instance.
func (p *revertPlan) addUnknownTasks(v *state.View, version core.CompatVersion) {
	for t := range v.UnknownTasks() {
		line := fmt.Sprintf("%s on %s", t.ID, cmp.Or(t.Host, t.AgentID, "an unknown agent"))
		if t.Spec != "" { // A lost agent leaves dozens of these tasks, whose full IDs would fill the screen.
			line = fmt.Sprintf("%s of %s", format.ShortID(t.ID), t.Spec)
		}

		switch {
		case p.known.Tasks[t.ID]:
			delete(p.terminatedTasks, t.ID)
		case t.Engine != core.Mesos || ignoresTask(version, t.ID):
			p.unmanagedTasks = append(p.unmanagedTasks, line)
		default:
			p.unknownTasks = append(p.unknownTasks, line)
			p.stadionTasks[t.ID] = true
			if spec, exists := v.Spec(t.Spec); exists && mustRunOnce(spec) {
				p.stoppedFirst = append(p.stoppedFirst, t.ID)
			}
		}
	}
}

func (p *revertPlan) addChange(it item) {
	p.changes = append(p.changes, it)
	p.isChanged[it] = true
}

// addChanges lists the differences from the baseline. Deletions come first, because they release IDs and service ports.
func (p *revertPlan) addChanges(v *state.View, r *record) {
	all := maps.Clone(p.before)
	maps.Copy(all, p.wanted)
	p.specs = slices.SortedFunc(maps.Keys(all), func(a, b item) int { return strings.Compare(a.String(), b.String()) })

	for _, it := range p.specs {
		if p.wanted[it] == nil {
			p.addChange(it)
		}
	}

	for _, id := range slices.Sorted(maps.Keys(p.known.Groups)) {
		_, exists := p.wantedGroups[id]
		if _, parentExists := v.Group(id.Parent()); !exists && parentExists {
			p.addChange(item{kindGroup, id})
		}
	}
	for g := range v.GroupsBelow(core.Root) {
		old, exists := p.known.Groups[g.ID]
		if !exists || !slices.Equal(old.Dependencies, g.Dependencies) || enforcesRole(old) != enforcesRole(g) {
			p.addChange(item{kindGroup, g.ID})
		}
	}

	for spec := range v.SpecsBelow(core.Root) {
		it := itemOf(spec)
		isChanged := p.before[it] == nil || p.before[it].SpecVersion() != spec.SpecVersion()
		_, isDeploying := v.HolderOf(it.id)
		isHalted := v.HaltOf(it.id) != nil
		stable, hasStable := v.StableSpec(it.id)
		switch {
		case v.Release(it.id).NeedsPromotion():
			p.droppedCanaries = append(p.droppedCanaries, it.String())
		case isHalted && hasStable && !spec.IsResident(): // The stable version may not be able to read a volume's data.
			p.droppedHalts = append(p.droppedHalts, it.String())
			spec = stable.WithInstances(spec.InstanceCount())
		case isDeploying, isHalted:
			p.unfinished = append(p.unfinished, it.String())
			p.health[it] = healthCounts{available: spec.InstanceCount()}
		}

		// Marathon has no canaries, so it would put an unpromoted version on every instance.
		spec = core.PromotedVersion(v, spec).WithInstances(spec.InstanceCount())

		p.wanted[it] = spec
		if isUpgradedOnVolumes(p.before[it], spec) {
			p.upgraded = append(p.upgraded, it.String())
		}
		if isChanged {
			p.addNameServer(v, it, r)
			p.addChangedSpec(it, r)
			p.addShrunkReservations(v, it)
		}

		if counts := countByHealth(v, it.id, r.PlannedAt); counts.available < spec.InstanceCount() {
			p.addDegraded(it, counts, spec.InstanceCount())
		}
	}
}

// addDegraded adds an app or pod that lacks available instances under Stadion.
func (p *revertPlan) addDegraded(it item, counts healthCounts, desired int) {
	line := fmt.Sprintf("%s: %d of %d instances", it, counts.available, desired)
	if counts.lapsed > 0 {
		line += fmt.Sprintf(", and %d with failing checks", counts.lapsed)
	}

	p.health[it] = counts
	p.degraded = append(p.degraded, line)
}

// isDeleted reports whether Stadion no longer has an app, pod or group.
func (p *revertPlan) isDeleted(it item) bool {
	if it.kind == kindGroup {
		_, exists := p.wantedGroups[it.id]
		return !exists
	}
	return p.wanted[it] == nil
}

// isDegraded reports whether an app or pod lacked healthy instances or had an unfinished deployment under Stadion.
func (p *revertPlan) isDegraded(it item) bool {
	_, isDegraded := p.health[it]
	return isDegraded
}

// hasLapsedInstances reports whether an instance of a degraded app or pod is running, but has begun to fail Stadion's checks.
func (p *revertPlan) hasLapsedInstances() bool {
	for _, counts := range p.health {
		if counts.lapsed > 0 {
			return true
		}
	}
	return false
}

// countByHealth counts the running instances of an app or pod that are not in a crash loop.
func countByHealth(v *state.View, id core.PathID, now core.Timestamp) (counts healthCounts) {
	// The servers may have stopped a moment ago, so the absence of a recent crash does not show that a loop has ended.
	const unobservedMs = 60_000
	classifier := explain.NewClassifier(v, &offers.Config{}, id, now-unobservedMs)

	for i := range v.InstancesOf(id) {
		if i.Condition != core.Running || classifier.Failure(i) != nil {
			continue
		}

		switch observed.AvailabilityOf(v, i) {
		case core.Available:
			counts.available++
		case core.Lapsed:
			counts.lapsed++
		}
	}
	return counts
}

// findTerminatedTasks returns the tasks that were in the baseline and have terminated since, or nil if there are none.
func findTerminatedTasks(known baseline, v *state.View) map[core.TaskID]bool {
	terminated := maps.Clone(known.Tasks)
	for i := range v.Instances() {
		for _, task := range i.Tasks {
			if !task.Condition.IsTerminal() {
				delete(terminated, task.ID)
			}
		}
	}

	if len(terminated) == 0 {
		return nil
	}
	return terminated
}

func enforcesRole(g core.Group) bool { return g.EnforceRole != nil && *g.EnforceRole }

// addTasks adds an instance's tasks to the plan if they are not in the baseline.
func (p *revertPlan) addTasks(i *core.Instance, version core.CompatVersion) {
	if i.Agent == nil {
		return
	}

	isOnMesos := i.Agent.Engine == core.Mesos
	for _, task := range i.Tasks {
		if task.Condition.IsTerminal() || p.known.Tasks[task.ID] {
			continue
		}

		line := fmt.Sprintf("%s on %s", task.ID, i.Agent.Host)
		switch {
		case !isOnMesos:
			p.unmanagedTasks = append(p.unmanagedTasks, fmt.Sprintf("%s (runs on %s)", line, i.Agent.Engine))
		case ignoresTask(version, task.ID):
			p.unmanagedTasks = append(p.unmanagedTasks,
				fmt.Sprintf("%s (Marathon %s cannot parse this ID)", line, version))
		default:
			p.stadionTasks[task.ID] = true
		}
	}
}

// addDestroyedVolumes adds the volumes of an instance that Marathon would destroy.
func (p *revertPlan) addDestroyedVolumes(i *core.Instance) {
	isOnMesos := i.Agent != nil && i.Agent.Engine == core.Mesos
	if !isOnMesos || i.Reservation == nil || i.Goal == core.GoalDecommissioned {
		return
	}

	// Deleting an app in Marathon also destroys the volumes that Stadion has kept as orphans.
	isDeleted := i.IsOrphaned() && p.wanted[item{kindApp, i.Spec}] == nil && p.wanted[item{kindPod, i.Spec}] == nil
	for _, volume := range i.Reservation.Volumes {
		if _, isKnown := p.known.Volumes[volume.ID]; (!isKnown || isDeleted) && !volume.DeleteRequested {
			p.destroyedVolumes = append(p.destroyedVolumes, fmt.Sprintf("%s on %s", volume.ID, i.Agent.Host))
		}
	}
}

// ignoresTask reports whether this Marathon version cannot parse a task's ID. Marathon neither lists nor kills such a
// task.
func ignoresTask(version core.CompatVersion, id core.TaskID) bool {
	return version.AtLeast(core.Compat1_6) && version.Before(core.Compat1_8) &&
		strings.Contains(string(id), "."+core.AppContainer+".")
}

// check returns an error if the revert would lose data or duplicate tasks. The operator must then confirm the
// revert with --force.
func (p *revertPlan) check() error {
	var losses []string
	if n := len(p.destroyedVolumes); n > 0 {
		losses = append(losses, "destroy "+format.Count(n, "persistent volume")+` (copy the data first, or discard it with `+
			`"stadion task kill TASK --wipe")`)
	}
	if n := len(p.outdatedVolumes); n > 0 {
		losses = append(losses, "use the outdated data of "+format.Count(n, "volume")+" (copy the current data from Kubernetes first)")
	}
	if len(p.spareVolumes) > 0 {
		losses = append(losses, "choose between current and outdated volumes (see above)")
	}
	if len(p.resumed) > 0 {
		losses = append(losses, "resume work that was unfinished at the takeover (see above)")
	}
	if len(p.upgraded) > 0 {
		losses = append(losses, "be able to start an old version on newer data (back up that data first; see above)")
	}
	if n := len(p.unmanagedTasks); n > 0 {
		losses = append(losses, "start duplicates of "+format.Count(n, "task")+" (scale the apps to 0 first)")
	}
	if len(p.rejected) > 0 {
		losses = append(losses, "reject the definitions that are listed above (change them first, if a server is running)")
	}
	if len(p.shrunk) > 0 {
		losses = append(losses, "never launch tasks on the reservations that have shrunk (see above)")
	}
	if len(p.missingSecrets) > 0 {
		losses = append(losses, "start tasks without their secrets (see above)")
	}

	if len(losses) == 0 {
		return nil
	}
	return rejectf("the cluster has not been handed back, because Marathon would %s. To continue anyway, add --force",
		strings.Join(losses, " and "))
}
