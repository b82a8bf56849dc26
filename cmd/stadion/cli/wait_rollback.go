package cli

import (
	"net/url"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

// handleIncomplete returns the error for a watched deployment that did not complete. If the command is going to wait for a
// rollback, which can take minutes, the cause is printed at once instead of being a part of the error.
func (w *changeWatcher) handleIncomplete(d *types.DeploymentStatus) error {
	if d.Status == core.Status(core.ResultHalted) && d.Failure != nil && d.Failure.Spec != "" {
		return w.explainHalt(d)
	}

	hasRollback := d.Status == core.Status(core.ResultRolledBack) && d.Successor != ""
	if !hasRollback || w.isObserver || w.isRollback {
		return w.explainIncomplete(d)
	}

	w.rollbackID = d.Successor
	if f := d.Failure; f != nil {
		noun := "release"
		if f.IsRestart {
			noun, w.failedRestart = "restart", f.Spec
		}
		w.log.PrintLine("The %s of %s %s.", noun, d.Title, strings.TrimSuffix("failed: "+f.Cause, ": "))
		for _, line := range w.logExcerpt(f.Task) {
			w.log.PrintLine("%s", line)
		}
	} else {
		w.log.PrintLine("%s: %s.", d.Title, describeEnd(d))
	}
	return exitErrorf(exitFailed, "Deployment %s of %s did not complete.", shortID(d.ID), d.Title).about(d.Title)
}

// explainHalt returns the error for a deployment that the server has halted.
func (w *changeWatcher) explainHalt(d *types.DeploymentStatus) error {
	// Another user may have ended the halt already.
	detail, err := w.backend.getDetail(d.Failure.Spec, "")
	if err != nil || detail.Halt == nil {
		return w.explainIncomplete(d)
	}

	if d.Successor != "" {
		w.log.PrintLine("The changes that needed the release of %s are being undone.", detail.ID)
	}
	return w.haltError(detail).about(d.Title)
}

// haltError returns the error for an app or pod whose release is halted, with the log of the failed task and the ways to continue.
func (c *invocation) haltError(d *types.StatusDetail) *Error {
	lines := append([]string{string(d.ID) + ": " + d.Halt.Cause}, c.logExcerpt(d.Halt.Task)...)

	remedy := ""
	if a := d.Diagnosis.FindAdvice(core.AdviceRollback); a != nil {
		remedy = c.suggestionOf(a) + "   "
	}
	return exitErrorf(exitFailed, "%s", strings.Join(lines, "\n")).
		withHint("%s\n%sDetails: %s", d.Halt.Outlook, remedy, c.commandf("why %s", d.ID))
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

	w.printUndoneChanges()
	if w.failedRestart != "" {
		return cause.withHint("The restart of %s was stopped. %s Details: %s", w.failedRestart, types.RestartWarning,
			w.commandf("why %s", w.failedRestart))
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

// printUndoneChanges names the changes that the rollback has undone in each app where it undid more than the user's own change.
// A colleague's change is lost too if it had not proved to work yet.
func (w *changeWatcher) printUndoneChanges() {
	d, err := w.backend.getDeployment(w.rollbackID, "")
	if err != nil {
		return // The hint that follows leads to the same facts.
	}

	for _, step := range d.Steps {
		list, err := getAs[types.ReleaseList](w.backend, urlPath("/v2/status/releases", step.Spec), url.Values{"limit": {"1"}})
		if err != nil || len(list.Rows) == 0 || list.Rows[0].Deployment != w.rollbackID {
			continue
		}

		if undone := list.Rows[0].Undoes; len(undone.Changes) > 1 || undone.IsPartial {
			w.log.PrintLine("The rollback of %s has undone %s.", step.Spec, undone)
		}
	}
}
