package cli

import (
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

// handleIncomplete returns the error for a watched deployment that did not complete. If the command is going to wait for a
// rollback, which can take minutes, the cause is printed at once instead of being a part of the error.
func (w *changeWatcher) handleIncomplete(d *types.DeploymentStatus) error {
	hasRollback := d.Status == core.Status(core.ResultRolledBack) && d.Successor != ""
	if !hasRollback || w.isObserver || w.isRollback {
		return w.explainIncomplete(d)
	}

	w.rollbackID = d.Successor
	if f := d.Failure; f != nil {
		w.log.printLine("The release of %s %s.", d.Title, strings.TrimSuffix("failed: "+f.Cause, ": "))
		for _, line := range w.logExcerpt(f.Task) {
			w.log.printLine("%s", line)
		}
	} else {
		w.log.printLine("%s: %s.", d.Title, describeEnd(d))
	}
	return exitErrorf(exitFailed, "Deployment %s of %s did not complete.", shortID(d.ID), d.Title).about(d.Title)
}

// awaitRollback waits for the rollback of a failed change, if there is one. It returns cause with the outcome as its hint, so the
// command fails in any case.
func (w *changeWatcher) awaitRollback(cause *Error) error {
	if w.rollbackID == "" {
		return cause
	}

	rollback := w.newWatcher(&changeOptions{})
	rollback.deployment = w.rollbackID
	rollback.stopsAtCanaries = true
	rollback.isRollback = true
	if err := w.poll(0, rollback.resumeCommand(), rollback.checkProgress); err != nil {
		return cause.withHint("The rollback has not finished: %v\nCheck the deployments: %s", toError(err).Err,
			w.commandf("deployment list"))
	}

	states, err := w.backend.getBriefStates(w.deletes)
	restored := slices.DeleteFunc(slices.Clone(w.deletes), func(id core.PathID) bool {
		return err != nil || states[id].Detail.Kind == types.KindNone
	})
	if len(restored) > 0 {
		return cause.withHint("The change was rolled back, including the deletion of %s. Details: %s",
			format.List(toStrings(restored), maxNamedChanges), w.commandf("deployment show %s", shortID(w.deployment)))
	}

	if len(w.specs) > 1 {
		return cause.withHint("The change was rolled back for the failed app and the apps that waited for it or share its image. "+
			"Details: %s", w.commandf("deployment show %s", shortID(w.deployment)))
	}
	return cause.withHint("The change was rolled back. Details: %s", w.commandf("history %s", w.ids()[0]))
}
