package takeover

import (
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"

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
			b.Tasks[task.ID] = true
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
		// Marathon has no canaries, so it would put an unpromoted version on every instance.
		if stable, ok := observed.StableVersion(v, spec); ok {
			spec = stable.WithInstances(spec.InstanceCount())
		}
		if known.Specs[spec.SpecID()] != current.Specs[spec.SpecID()] {
			p.changedSpecs = append(p.changedSpecs, spec)
			for _, field := range compat.Unsupported(spec, version, role) {
				p.droppedFields = append(p.droppedFields, fmt.Sprintf("%s: %s", spec.SpecID(), field))
			}
		}
	}
	return p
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
