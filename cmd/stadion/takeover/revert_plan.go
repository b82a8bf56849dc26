package takeover

import (
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"stadion/core"
	"stadion/core/observed"
	"stadion/core/state"
	"stadion/marathonapi/compat"
)

// baseline describes Marathon's stored state at the time of the takeover. After a revert, Marathon resumes from exactly
// this state.
type baseline struct {
	Groups  map[core.PathID]core.Group   `json:"groups"`
	Specs   map[core.PathID]baselineSpec `json:"specs"`
	Tasks   map[core.TaskID]bool         `json:"tasks"`
	Volumes map[string]core.PathID       `json:"volumes"` // maps each persistence ID to its app or pod
}

type baselineSpec struct {
	Version core.Timestamp `json:"version"`
	IsPod   bool           `json:"pod,omitempty"`
}

func baselineOf(v *state.View) baseline {
	b := baseline{Groups: map[core.PathID]core.Group{}, Specs: map[core.PathID]baselineSpec{},
		Tasks: map[core.TaskID]bool{}, Volumes: map[string]core.PathID{}}
	for g := range v.GroupsBelow(core.Root) {
		b.Groups[g.ID] = g
	}
	for spec := range v.SpecsBelow(core.Root) {
		b.Specs[spec.SpecID()] = baselineSpec{spec.SpecVersion(), spec.IsPod()}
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
	killedTasks      []string // running tasks that are unknown to Marathon
	unmanagedTasks   []string // running tasks that Marathon can neither see nor kill
	destroyedVolumes []string // volumes that are unknown to Marathon
	outdatedVolumes  []string // volumes in the baseline that were retained when their app moved to Kubernetes
	missingVolumes   []string // volumes in the baseline that no longer exist
	stoppedJobs      []string
	droppedFields    []string // fields of changed definitions that this Marathon version does not support
	interrupted      []string // apps and pods whose tasks are in stoppedFirst
	atRisk           []string // apps and pods that are interrupted if Marathon reconciles before safeDelay has passed
	killedRuns       []string // tasks of job runs
	droppedCanaries  []string
	unfinished       []string // apps and pods with a running deployment
	formerDaemons    []string

	stadionTasks    map[core.TaskID]bool // the IDs of killedTasks
	stoppedFirst    []core.TaskID        // tasks that are stopped before Marathon becomes the leader
	terminatedTasks map[core.TaskID]bool // tasks in the baseline that no longer run when Marathon becomes the leader
	safeDelay       time.Duration        // the recommended --reconciliation_initial_delay; 0 if atRisk is empty

	deleted       []deletion // apps and pods first, then groups
	createdGroups []core.Group
	changedGroups []core.Group
	changedSpecs  []core.RunSpec // changed and newly created apps and pods
}

// deletion is an app, pod or group that has been deleted since the takeover.
type deletion struct {
	kind string // app, pod or group
	id   core.PathID
}

// planRevert compares the current state with the baseline. The version and role arguments are Marathon's version and
// its --mesos_role.
func planRevert(known baseline, v *state.View, version core.CompatVersion, role string) *revertPlan {
	p := &revertPlan{}
	current := baselineOf(v)
	for i := range v.Instances() {
		p.addInstance(known, i, version)
		if !i.IsRetained() {
			continue
		}
		for _, volume := range i.Reservation.Volumes {
			if _, isKnown := known.Volumes[volume.ID]; isKnown {
				current.Volumes[volume.ID] = i.Spec
				p.outdatedVolumes = append(p.outdatedVolumes, fmt.Sprintf("%s on %s", volume.ID, i.Agent.Host))
			}
		}
	}
	p.addInterruptions(v)
	p.terminatedTasks = findTerminatedTasks(known, v)
	for _, id := range slices.Sorted(maps.Keys(known.Volumes)) {
		if _, exists := current.Volumes[id]; !exists && current.Specs[known.Volumes[id]].Version != 0 {
			p.missingVolumes = append(p.missingVolumes, id)
		}
	}
	for job := range v.Jobs("") {
		p.stoppedJobs = append(p.stoppedJobs, string(job.Key))
	}
	for _, id := range slices.Sorted(maps.Keys(known.Specs)) {
		if spec, exists := current.Specs[id]; !exists || spec.IsPod != known.Specs[id].IsPod {
			p.deleted = append(p.deleted, deletion{kindOf(known.Specs[id].IsPod), id})
		}
	}
	for _, id := range slices.Sorted(maps.Keys(known.Groups)) {
		_, exists := current.Groups[id]
		if _, parentExists := v.Group(id.Parent()); !exists && parentExists {
			p.deleted = append(p.deleted, deletion{"group", id})
		}
	}
	for g := range v.GroupsBelow(core.Root) {
		if old, exists := known.Groups[g.ID]; !exists {
			p.createdGroups = append(p.createdGroups, g)
		} else if !slices.Equal(old.Dependencies, g.Dependencies) || enforcesRole(old) != enforcesRole(g) {
			p.changedGroups = append(p.changedGroups, g)
		}
	}
	for spec := range v.SpecsBelow(core.Root) {
		isChanged := known.Specs[spec.SpecID()] != current.Specs[spec.SpecID()]
		if core.UnpromotedCanary(spec) != nil {
			p.droppedCanaries = append(p.droppedCanaries, kindOf(spec.IsPod())+" "+string(spec.SpecID()))
		} else if _, isDeploying := v.HolderOf(spec.SpecID()); isDeploying {
			p.unfinished = append(p.unfinished, kindOf(spec.IsPod())+" "+string(spec.SpecID()))
		}
		// Marathon has no canaries, so it would put an unpromoted version on every instance.
		if stable, ok := observed.StableVersion(v, spec); ok {
			spec = stable.WithInstances(spec.InstanceCount())
		}
		if core.IsEnabledDaemon(spec) {
			spec = daemonAsApp(v, spec.(*core.App))
			isChanged = true
			p.formerDaemons = append(p.formerDaemons, fmt.Sprintf("app %s: instances %d", spec.SpecID(), spec.InstanceCount()))
		}
		if isChanged {
			p.changedSpecs = append(p.changedSpecs, spec)
			for _, field := range compat.Unsupported(spec, version, role) {
				p.droppedFields = append(p.droppedFields, fmt.Sprintf("%s: %s", spec.SpecID(), field))
			}
		}
	}
	return p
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

func kindOf(isPod bool) string {
	if isPod {
		return "pod"
	}
	return "app"
}

// addInstance adds an instance's tasks and volumes to the plan if they are not in the baseline.
func (p *revertPlan) addInstance(known baseline, i *core.Instance, version core.CompatVersion) {
	if i.Agent == nil {
		return
	}
	isOnMesos := i.Agent.Engine == core.Mesos
	for _, task := range i.Tasks {
		line := fmt.Sprintf("%s on %s", task.ID, i.Agent.Host)
		switch {
		case task.Condition.IsTerminal() || known.Tasks[task.ID]:
		case !isOnMesos:
			p.unmanagedTasks = append(p.unmanagedTasks, fmt.Sprintf("%s (runs on %s)", line, i.Agent.Engine))
		case ignoresTask(version, task.ID):
			p.unmanagedTasks = append(p.unmanagedTasks,
				fmt.Sprintf("%s (Marathon %s cannot parse this ID)", line, version))
		default:
			p.killedTasks = append(p.killedTasks, line)
			if p.stadionTasks == nil {
				p.stadionTasks = map[core.TaskID]bool{}
			}
			p.stadionTasks[task.ID] = true
		}
	}
	if !isOnMesos || i.Reservation == nil || i.Goal == core.GoalDecommissioned {
		return
	}
	for _, volume := range i.Reservation.Volumes {
		if _, isKnown := known.Volumes[volume.ID]; !isKnown && !volume.DeleteRequested {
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
		losses = append(losses, fmt.Sprintf("destroy %d persistent volumes (copy their data first)", n))
	}
	if n := len(p.outdatedVolumes); n > 0 {
		losses = append(losses, fmt.Sprintf("use the outdated data of %d volumes (copy the current data from Kubernetes first)", n))
	}
	if n := len(p.unmanagedTasks); n > 0 {
		losses = append(losses, fmt.Sprintf("start duplicates of %d tasks (scale their apps to 0 first)", n))
	}
	if len(losses) == 0 {
		return nil
	}
	return rejectf("the cluster has not been handed back, because Marathon would %s. To continue anyway, add --force",
		strings.Join(losses, " and "))
}

func (p *revertPlan) print(out io.Writer) {
	var deleted, changed []string
	for _, d := range p.deleted {
		deleted = append(deleted, d.kind+" "+string(d.id))
	}
	for _, g := range slices.Concat(p.createdGroups, p.changedGroups) {
		changed = append(changed, "group "+string(g.ID))
	}
	for _, spec := range p.changedSpecs {
		changed = append(changed, kindOf(spec.IsPod())+" "+string(spec.SpecID()))
	}
	printList(out, "Volumes that Marathon will destroy", p.destroyedVolumes)
	printList(out, "Volumes with outdated data that Marathon will use again", p.outdatedVolumes)
	printList(out, "Tasks that Marathon will kill", p.killedTasks)
	printList(out, "Tasks that will keep running without a scheduler", p.unmanagedTasks)
	printList(out, "Deleted volumes that Marathon will wait for until their instances are wiped", p.missingVolumes)
	printList(out, "Scheduled jobs that will no longer run", p.stoppedJobs)
	printList(out, "Definitions that will be reapplied", changed)
	printList(out, "Fields that this version of Marathon does not support", p.droppedFields)
	printList(out, "Definitions that will be deleted again", deleted)
	printList(out, "Canaries that will be replaced by the stable version (promote them first to keep them)", p.droppedCanaries)
	printList(out, "Unfinished deployments that can cause an outage (let them finish or roll them back first)", p.unfinished)
	printList(out, "Daemons that will become ordinary apps with one instance per current agent", p.formerDaemons)
	printList(out, "Job runs that will be killed (suspend their jobs and let the runs finish to avoid this)", p.killedRuns)
	printList(out, "Apps and pods that will be interrupted, because their instances cannot run twice", p.interrupted)
	if len(p.interrupted) > 0 {
		fmt.Fprint(out, "These instances stop before Marathon becomes the leader, and Marathon then starts them again.\n"+
			"This cannot be avoided, so choose a time at which they may be down.\n\n")
	}
	printList(out, "Apps and pods that will be interrupted unless Marathon delays its first reconciliation", p.atRisk)
	if len(p.atRisk) > 0 {
		fmt.Fprintf(out, "Marathon kills these instances at its first reconciliation, by default 15 seconds after it\n"+
			"becomes the leader, even if their replacements are not ready. To avoid an outage, restart every\n"+
			"Marathon standby with --reconciliation_initial_delay %d before the revert, or with a\n"+
			"higher value if these apps need longer to start. The agents need room for both sets of instances.\n"+
			"A load balancer that reads Marathon's API routes only to the replacements.\n\n",
			p.safeDelay.Milliseconds())
	}
	if reflect.ValueOf(*p).IsZero() {
		fmt.Fprint(out, "Nothing has changed since the takeover, so no task will restart.\n\n")
	}
}

// printList prints a heading and one indented line per item. It prints nothing for an empty list.
func printList(out io.Writer, heading string, items []string) {
	if len(items) > 0 {
		fmt.Fprintf(out, "%s (%d):\n  %s\n\n", heading, len(items), strings.Join(items, "\n  "))
	}
}
