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

// recordServingVolumes records the volumes that hold the current data of /db, if it runs exactly its definition at the end of a
// tick. A suspension does not change them.
func (r *run) recordServingVolumes() {
	r.hasGrown = r.hasGrown || r.db.count > len(r.servingVolumes)
	if !r.isResident || r.db.count == 0 || !r.runsDefinition(r.db) {
		return
	}

	r.servingVolumes, r.hasGrown = nil, false
	for _, t := range r.tasks {
		if t.app == dbID && !t.isStopping {
			r.servingVolumes = append(r.servingVolumes, t.volumeID)
		}
	}
}

// checkVolume checks that a new task gets a volume with the current data. Only scaling up may add another volume. The check
// does not judge which instance a later scale-down removes.
func (r *run) checkVolume(t *task) {
	hasGrown := r.hasGrown || r.db.count > len(r.servingVolumes)
	if t.app != dbID || hasGrown || slices.Contains(r.servingVolumes, t.volumeID) {
		return
	}
	r.fail("outdated-volume", "%q was launched on the volume %s, want one of %q", t.version, t.volumeID, r.servingVolumes)
}
