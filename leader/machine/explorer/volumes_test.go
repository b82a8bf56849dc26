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

// recordServingVolumes records the volumes that hold the current data of /db, whenever it runs exactly its definition. A suspension
// does not change them.
func (r *run) recordServingVolumes() {
	if !r.isResident || r.db.count == 0 || !r.runsDefinition(r.db) {
		return
	}

	r.servingVolumes = nil
	for _, t := range r.tasks {
		if t.app == dbID && !t.isStopping {
			r.servingVolumes = append(r.servingVolumes, t.volumeID)
		}
	}
}

// checkVolume checks that a new task gets a volume with the current data. Only scaling up may use a volume that an earlier
// scale-down has left behind.
func (r *run) checkVolume(t *task) {
	hasGrown := r.db.count > len(r.servingVolumes)
	if t.app != dbID || hasGrown || slices.Contains(r.servingVolumes, t.volumeID) {
		return
	}
	r.fail("outdated-volume", "%q was launched on the volume %s, want one of %q", t.version, t.volumeID, r.servingVolumes)
}
