package cli

import (
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

// awaitRollback waits for the rollback of a failed change, if there is one. It returns cause with the outcome as its hint, so the
// command fails in any case.
func (w *changeWatcher) awaitRollback(cause *Error) error {
	if w.isObserver || w.rollbackID == "" {
		return cause
	}

	rollback := w.newWatcher(&changeOptions{}, change{}, &preview{})
	rollback.deployment = w.rollbackID
	rollback.stopsAtCanaries = true
	rollback.isRollback = true
	w.log.printLine("Rolling back the release of %s. %s", w.title, rollback.deploymentLabel())
	if err := w.poll(0, rollback.resumeCommand(), rollback.checkProgress); err != nil {
		return cause.withHint("The rollback has not finished: %v\nCheck the deployments: stadion deployment list", toError(err).Err)
	}

	restored := slices.DeleteFunc(slices.Clone(w.deletes), func(id string) bool {
		d, err := w.backend.getDetail(core.PathID(id), "")
		return err != nil || d.Kind == types.KindNone
	})
	if len(restored) > 0 {
		return cause.withHint("The change was rolled back, including the deletion of %s. Details: stadion deployment show %s",
			format.List(restored, maxNamedChanges), shortID(w.deployment))
	}

	if len(w.specs) > 1 {
		return cause.withHint("The change was rolled back for the failed app and the apps that waited for it or share its image. "+
			"Details: stadion deployment show %s", shortID(w.deployment))
	}
	return cause.withHint("The change was rolled back. Details: stadion history %s", w.ids()[0])
}
