package explorer

import (
	"slices"
	"strings"
	"testing"

	"stadion/core"
)

// A release that waits for its dependency returns to the count from before the release that it has superseded. A restart during that
// wait must use the volume with the data. The search cannot reach this state, because its waits are too coarse.
func TestWaitingReleaseKeepsData(t *testing.T) {
	r := newRun(&scenarios[slices.IndexFunc(scenarios, func(s scenario) bool { return s.name == "waiting-resident" })])
	r.play([]string{"both-grow"})
	for n := 0; !r.runsDefinition(r.web) && n < maxSettleTicks; n++ {
		r.runTicks(1)
	}

	r.play([]string{"both-good", "web-restart"})
	r.runTicks(waitTicks)
	if !r.view().Release(webID).Is(core.ReleaseWaiting) {
		t.Fatalf("got %s, want a waiting release of /web", r.describe())
	}
	if volumes := r.volumesInUse(r.web); !slices.Equal(volumes, r.web.servingVolumes) {
		t.Errorf("got the volumes %q, want %q", volumes, r.web.servingVolumes)
	}

	r.checkOutcome()
	if r.violation != nil {
		t.Errorf("%s: %s", r.violation.kind, r.violation.detail)
	}
}

// Scripts replace a member of a database cluster by scaling up, and then killing the member with scaling.
func TestKillWithScalingChoosesTheVolume(t *testing.T) {
	r := newRun(&scenarios[slices.IndexFunc(scenarios, func(s scenario) bool { return s.name == "undone-resident" })])
	original := r.db.servingVolumes[0]

	r.play([]string{"grow-good", "kill-scale"})
	r.settle()
	if volumes := r.volumesInUse(r.db); len(volumes) != 1 || volumes[0] == original {
		t.Errorf("got the volumes %q, want only the added one", volumes)
	}

	r.play([]string{"grow-good"})
	r.settle()
	if volumes := r.volumesInUse(r.db); !slices.Contains(volumes, original) || r.violation != nil {
		t.Errorf("got the volumes %q and the violation %v, want %s to return", volumes, r.violation, original)
	}
}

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

// volumesInUse returns the volumes of an app's tasks that are not being killed.
func (r *run) volumesInUse(a *app) (volumes []string) {
	for _, t := range r.tasks {
		if t.app == a.id && !t.isStopping {
			volumes = append(volumes, t.volumeID)
		}
	}
	return volumes
}

// recordServingVolumes records the volumes that hold the current data of an app, whenever it runs exactly its definition. A
// suspension does not change them, and an added volume joins them only when no deployment is left.
func (r *run) recordServingVolumes(a *app) {
	if !r.isResident || a.count == 0 || !r.runsDefinition(a) {
		return
	}

	volumes := r.volumesInUse(a)
	hasAdded := slices.ContainsFunc(volumes, func(id string) bool { return !slices.Contains(a.servingVolumes, id) })
	if _, isDeploying := r.view().DeploymentOf(a.id); isDeploying && hasAdded {
		return
	}

	r.checkAddedVolumes(a)
	a.servingVolumes = volumes
	clear(a.addedVolumes)
}

// recordPickyTasks records which picky tasks count as working. A picky version is a bad one for as long as it fails on any current data.
func (r *run) recordPickyTasks(a *app) {
	for _, t := range r.tasks {
		if t.app == a.id && t.version.isPicky() {
			t.fitsAllData = !slices.ContainsFunc(a.servingVolumes, func(id string) bool { return r.failsOnVolume(t.version, id) })
		}
	}
}

// checkVolume checks that a new task gets a volume with the current data, unless the count leaves room for another volume.
func (r *run) checkVolume(a *app, t *task) {
	if slices.Contains(a.servingVolumes, t.volumeID) {
		return
	}

	if _, isKnown := a.addedVolumes[t.volumeID]; !isKnown {
		a.addedVolumes[t.volumeID] = r.now
	}
	r.checkAddedVolumes(a)

	if t.isOnEmptyVolume {
		r.checkEmptyVolume(a)
	}
}

// checkEmptyVolume checks that an app has started on an empty volume only because its other volumes, including the spares, are too few.
func (r *run) checkEmptyVolume(a *app) {
	used := r.countUsedVolumes(a)
	switch {
	case used <= a.count:
	case a.chosenAdditions > 0:
		a.chosenAdditions--
	default:
		r.fail("empty-volume", "%s has started on an empty volume, although it has %d with data", a.id, used-1)
	}
}

func (r *run) countUsedVolumes(a *app) (n int) {
	for id := range r.usedVolumes {
		if strings.HasPrefix(id, a.id.SafePath()+"#") {
			n++
		}
	}
	return n
}

// checkAddedVolumes checks that no empty or outdated volume has taken the place of one that the app has used before.
func (r *run) checkAddedVolumes(a *app) {
	volumes := r.volumesInUse(a)
	if slices.ContainsFunc(volumes, func(id string) bool { return r.isInPlaceOfData(a, id) }) {
		r.fail("outdated-volume", "the tasks of %s use the volumes %q, but the data is on %q", a.id, volumes, a.servingVolumes)
	}
}

// isInPlaceOfData reports whether a volume was added, and the serving volumes and those that were added before it fill the count.
func (r *run) isInPlaceOfData(a *app, volumeID string) bool {
	addedAt, isAdded := a.addedVolumes[volumeID]
	if !isAdded {
		return false
	}

	inUse := r.volumesInUse(a)
	preferred := len(a.servingVolumes)
	for other, at := range a.addedVolumes {
		// Volumes that were added together have no order, so those that are in use keep their places.
		isPeer := at == addedAt && other != volumeID && slices.Contains(inUse, other)
		if at < addedAt || isPeer {
			preferred++
		}
	}
	return preferred >= r.countInForce(a)
}

// dismissVolume records that the user has removed a task of /db with a kill-and-scale request, and therefore prefers the other instances.
// They include an instance that has not been launched yet.
func (r *run) dismissVolume(t *task) {
	if r.db.count == 1 {
		return // The request suspends the app.
	}

	r.db.servingVolumes = slices.DeleteFunc(r.db.servingVolumes, func(id string) bool { return id == t.volumeID })
	delete(r.db.addedVolumes, t.volumeID)

	if r.countUsedVolumes(r.db) < r.db.count {
		r.db.chosenAdditions++
	}
}
