package explorer

import (
	"slices"

	"stadion/core"
)

// suspendAndResume scales /db to zero, and back to its count while its tasks are still terminating.
func (r *run) suspendAndResume() bool {
	count := r.db.count
	if count == 0 || !r.scale(r.db, 0, core.Change{}) {
		return false
	}

	r.finishBatch()
	return r.scale(r.db, count, core.Change{})
}

// resendWithFewer sends the definition of a known version with one instance less, as a whole file and not as a scaling request.
func (r *run) resendWithFewer(v version) bool {
	if r.db.count < 2 {
		return false
	}

	isChange := v != r.db.version
	r.submit(core.Change{Put: []core.RunSpec{r.definition(dbID, v, r.db.count-1)}})
	if isChange {
		r.expectDelivery(v)
	} else {
		r.db.keepCount()
	}
	return true
}

// volumesInUse returns the volumes of the tasks of /db that are not being killed, and how many of them are not serving volumes.
func (r *run) volumesInUse() (volumes []string, added int) {
	for _, t := range r.tasks {
		if t.app != dbID || t.isStopping {
			continue
		}

		volumes = append(volumes, t.volumeID)
		if !slices.Contains(r.servingVolumes, t.volumeID) {
			added++
		}
	}
	return volumes, added
}

// recordServingVolumes records the volumes that hold the current data of /db, whenever it runs exactly its definition. A suspension
// does not change them, and an added volume joins them only when no deployment is left.
func (r *run) recordServingVolumes() {
	if !r.isResident || r.db.id != dbID || r.db.count == 0 || !r.runsDefinition(r.db) {
		return
	}

	volumes, added := r.volumesInUse()
	if _, isDeploying := r.view().DeploymentOf(dbID); isDeploying && added > 0 {
		return
	}

	r.checkAddedVolumes()
	r.servingVolumes, r.addedVolumes = volumes, nil
}

// checkVolume checks that a new task gets a volume with the current data, unless the count leaves room for another volume.
func (r *run) checkVolume(t *task) {
	if t.app != dbID || slices.Contains(r.servingVolumes, t.volumeID) {
		return
	}

	if !slices.Contains(r.addedVolumes, t.volumeID) {
		r.addedVolumes = append(r.addedVolumes, t.volumeID)
	}
	r.checkAddedVolumes()
}

// checkAddedVolumes checks that no empty or outdated volume has taken the place of a serving one.
func (r *run) checkAddedVolumes() {
	volumes, added := r.volumesInUse()
	if added > max(0, r.db.count-len(r.servingVolumes)) {
		r.fail("outdated-volume", "the tasks use the volumes %q, but the data is on %q", volumes, r.servingVolumes)
	}
}

// isInPlaceOfData reports whether a task runs on an added volume, although the serving volumes and those that were added before it
// fill the count.
func (r *run) isInPlaceOfData(t *task) bool {
	n := slices.Index(r.addedVolumes, t.volumeID)
	if n < 0 {
		return false
	}

	others, _ := r.volumesInUse()
	preferred := slices.Concat(r.servingVolumes, r.addedVolumes[:n], others)
	slices.Sort(preferred)
	return len(slices.Compact(preferred)) >= r.db.count
}

// dismissVolume records that the user has removed a task with a kill-and-scale request, and therefore prefers the other volumes.
func (r *run) dismissVolume(t *task) {
	if r.db.count > 1 {
		isDismissed := func(id string) bool { return id == t.volumeID }
		r.servingVolumes = slices.DeleteFunc(r.servingVolumes, isDismissed)
		r.addedVolumes = slices.DeleteFunc(r.addedVolumes, isDismissed)
	}
}
