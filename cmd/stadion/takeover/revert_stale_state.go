package takeover

import (
	"fmt"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
)

// addPendingWork records the work that Marathon has left for an app or pod. Marathon resumes that work as soon as it is
// elected, before the revert can send a request.
func (b *baseline) addPendingWork(v *state.View, spec core.RunSpec) {
	id := spec.SpecID()
	_, isDeploying := v.DeploymentOf(id)
	if isDeploying || countLaunched(v, id) < spec.InstanceCount() {
		b.Unsettled[id] = true
	}

	for i := range v.InstancesOf(id) {
		if i.IsLaunched() && i.Version < spec.SpecVersionInfo().LastConfigChangeAt {
			b.Unsettled[id] = true
			b.Replacing[i.ID] = isDeploying
		}
	}
}

// listRevertWarnings describes the parts of Marathon's state that can make a later revert unsafe.
func listRevertWarnings(v *state.View) (warnings []string) {
	b := baselineOf(v)
	var unsettled, withSpares []string
	for spec := range v.SpecsBelow(core.Root) {
		if b.Unsettled[spec.SpecID()] {
			unsettled = append(unsettled, string(spec.SpecID()))
		}

		reserved := 0
		for i := range v.InstancesOf(spec.SpecID()) {
			if i.Reservation != nil && !i.IsOrphaned() {
				reserved++
			}
		}
		if reserved > max(1, spec.InstanceCount()) {
			withSpares = append(withSpares, string(spec.SpecID()))
		}
	}

	if len(unsettled) > 0 {
		warnings = append(warnings, "a revert would resume the unfinished deployments and launches of "+
			format.List(unsettled, maxListedItems)+", even after a rollback in Stadion; finish them or roll them back before the takeover")
	}
	if len(withSpares) > 0 {
		warnings = append(warnings, "a revert may start "+format.List(withSpares, maxListedItems)+
			" on the wrong volumes; wipe the stopped instances whose data you do not need before the takeover")
	}
	return warnings
}

// isInherited reports whether an instance still runs a task that Marathon has launched.
func (p *revertPlan) isInherited(i *core.Instance) bool {
	return slices.ContainsFunc(i.Tasks, func(t core.Task) bool { return p.known.Tasks[t.ID] && !t.Condition.IsTerminal() })
}

// isReplacedByMarathon reports whether a resumed deployment or a reapplied definition will replace an inherited instance.
func (p *revertPlan) isReplacedByMarathon(i *core.Instance) bool {
	it := item{kindApp, i.Spec}
	if i.Pod {
		it.kind = kindPod
	}

	isServing := p.isInherited(i) && i.Goal == core.GoalRunning
	return isServing && (p.known.Replacing[i.ID] || p.isReconfigured(it))
}

func (p *revertPlan) isReconfigured(it item) bool {
	return p.before[it] != nil && p.wanted[it] != nil && !p.wanted[it].SameConfig(p.before[it])
}

// isUpgradedOnVolumes reports whether Marathon could start its version of an app or pod on data that another version has written.
// The before argument is nil for a new app or pod.
//
// Marathon's reconciliation delay plays no part. A standby does not report it, and Marathon's own health checks do not wait for it.
func isUpgradedOnVolumes(before, spec core.RunSpec) bool {
	if before == nil || before.InstanceCount() == 0 {
		return false
	}

	// Neither the size nor the labels change the program that writes the data.
	switch s := withSizeOf(before, spec).(type) {
	case *core.App:
		app := *s
		app.Labels = before.SpecLabels()
		return (app.IsResident() || len(app.ExternalVolumes()) > 0) && !app.SameConfig(before)
	case *core.Pod:
		pod := *s
		pod.Labels = before.SpecLabels()
		return pod.IsResident() && !pod.SameConfig(before)
	}
	return false
}

// addStaleState lists the effects of Marathon's outdated state on an app or pod that the revert cannot prevent. The volumes are those
// that it had at the takeover.
func (p *revertPlan) addStaleState(v *state.View, it item, volumes []string) {
	before := p.before[it]
	if before == nil {
		return
	}

	isStopped := p.wanted[it] == nil || p.wanted[it].InstanceCount() == 0
	isSuperseded := before.InstanceCount() > 0 && (isStopped || p.isReconfigured(it))
	if isSuperseded {
		p.relapsing = append(p.relapsing, it.String())
	}
	if p.wanted[it] == nil {
		return
	}

	instances := slices.Collect(v.InstancesOf(it.id))
	p.addVolumeChoice(it, instances, volumes)
	p.hasUnreachable = p.hasUnreachable ||
		slices.ContainsFunc(instances, func(i *core.Instance) bool { return p.isInherited(i) && i.Condition.IsUnreachable() })
	if !p.known.Unsettled[it.id] {
		return
	}

	switch {
	case mustRunOnce(before) && isSuperseded:
		p.resumed = append(p.resumed, fmt.Sprintf("%s: Marathon may run version %s or an earlier one on the current data; "+
			"this cannot be prevented, so back up the data, resolve the other items, and add --force", it, before.SpecVersion()))
	case !mustRunOnce(before) && slices.ContainsFunc(instances, p.isReplacedByMarathon):
		p.resumed = append(p.resumed, fmt.Sprintf("%s: Marathon may kill the serving instances at once; "+
			`finish or roll back any deployment, and then run "stadion restart %s"`, it, it.id))
	case isSuperseded:
		p.superseded = append(p.superseded, it.String())
	}
}

// addVolumeChoice records which of the known volumes of an app or pod are in use, and lists the others if Marathon may choose
// them. Marathon picks any stopped instance when it scales up or deploys, and before 1.8 also when it relaunches a task.
func (p *revertPlan) addVolumeChoice(it item, instances []*core.Instance, known []string) {
	// The revert scales an app down by naming its instances, which is not possible for a pod.
	isCertain := it.kind == kindApp || p.wanted[it].InstanceCount() == p.before[it].InstanceCount()
	for _, i := range instances {
		if i.Goal != core.GoalRunning || i.Reservation == nil {
			continue
		}
		isCertain = isCertain && p.isInherited(i) && !p.isReplacedByMarathon(i)
		for _, volume := range i.Reservation.Volumes {
			if slices.Contains(known, volume.ID) {
				p.usedVolumes[it] = append(p.usedVolumes[it], volume.ID)
			}
		}
	}

	spare := subtract(known, p.usedVolumes[it])
	if !isCertain && len(spare) > 0 && len(p.usedVolumes[it]) > 0 {
		p.spareVolumes = append(p.spareVolumes, it.String()+": "+strings.Join(spare, ", "))
	}
}

// checkVolumes describes the problem if Marathon runs an app or pod on another volume instead of one that was in use under
// Stadion. Otherwise it returns "".
func (p *revertPlan) checkVolumes(it item, spec *marathonSpec) string {
	var actual []string
	for _, i := range spec.instances {
		for _, volume := range i.volumes {
			actual = append(actual, volume.PersistenceID)
		}
	}

	missing := subtract(p.usedVolumes[it], actual)
	wrong := subtract(actual, p.usedVolumes[it])
	if len(missing) == 0 || len(wrong) == 0 {
		return ""
	}
	return fmt.Sprintf("it runs on the volume %s instead of %s; scale it to 0, back up and wipe the wrong instance, and scale it up",
		strings.Join(wrong, ", "), strings.Join(missing, ", "))
}

// subtract returns the elements of a that are not in b.
func subtract(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(s string) bool { return slices.Contains(b, s) })
}
