package explorer

import (
	"slices"

	"stadion/core"
)

// hasGivenUp reports whether the unreachableStrategy of the scenario allows the replacement of the tasks of a lost agent by now.
func (r *run) hasGivenUp(l loss) bool {
	return r.inactiveAfterSeconds > 0 && r.now >= l.since+core.Timestamp(1000*r.inactiveAfterSeconds)
}

// checkSingleWriter checks that a new task is the only one with the external volume. A task writes until it has terminated, even on
// a lost agent. Only an unreachableStrategy that the user has set can give such a task up.
func (r *run) checkSingleWriter(launched *task) {
	writers := r.tasks
	if !r.hasGivenUp(r.loss) {
		writers = slices.Concat(writers, r.loss.tasks)
	}

	for _, t := range writers {
		if t != launched && !t.isAbandoned {
			r.fail("two-writers", "%q was launched while %q of %s had the external volume", launched.version, t.version, t.app)
		}
	}
}

// handOverVolume deletes the app, and creates another one with the same external volume before the first has stopped.
func (r *run) handOverVolume() bool {
	if r.db.id != dbID {
		return false
	}

	r.submit(core.Change{Remove: []core.PathID{dbID}, DestroyRequest: core.SpecDeleted})
	r.orderKills(r.db)

	v := r.nextVersion("good")
	*r.db = *newApp("/successor")
	r.startRelease(core.Change{Put: []core.RunSpec{r.definition(r.db.id, v, 1)}}, &release{version: v})
	return true
}
