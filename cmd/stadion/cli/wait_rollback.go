package cli

import (
	"net/http"

	"stadion/core/format"
	"stadion/marathonapi/types"
)

// startRollback returns the protected apps and pods of a failed change to their stable versions, unless the server has already
// begun to. It sets rollbackOutcome if there is a rollback, and then does nothing in later calls.
func (w *changeWatcher) startRollback() error {
	if w.isObserver || w.deployment == "" || w.rollbackOutcome != "" {
		return nil
	}

	outcome := "The change was rolled back."
	if w.rollbackID == "" {
		withdrawn, err := w.withdrawReleases()
		if err != nil || w.rollbackID == "" {
			return err
		}
		if len(withdrawn) < len(w.specs) {
			outcome = "Only the change of " + format.List(withdrawn, 3) + " was rolled back."
		}
	} else {
		// The server lists a failed deployment until a client has seen the failure. If this request fails, the next release removes it.
		_ = w.api.Do(w.ctx, http.MethodDelete, "/v2/deployments/"+w.deployment, nil, nil)
		if len(w.specs) > 1 {
			outcome = "The change was rolled back for the failed app and the apps that waited for it."
		}
	}

	w.rollbackOutcome = outcome
	return nil
}

// awaitRollback starts the rollback of a failed change and waits for it. It returns cause with the outcome as its hint, so the
// command fails in any case.
func (w *changeWatcher) awaitRollback(cause *Error) error {
	if cause.Code != exitFailed && cause.Code != exitTimeout {
		return cause
	}

	err := w.startRollback()
	if err != nil {
		return cause.withHint("The rollback could not be started: %v\nCheck the deployments: stadion deployment list", toError(err).Err)
	}
	if w.rollbackOutcome == "" {
		return cause
	}

	cause.Code = exitFailed
	rollback := w.newWatcher(&changeOptions{}, change{}, &preview{})
	rollback.deployment = w.rollbackID
	rollback.stopsAtCanaries = true
	w.log.printLine("Rolling back. %s", rollback.deploymentLabel())
	err = w.poll(0, rollback.resumeCommand(), rollback.checkProgress)
	if err != nil {
		return cause.withHint("The rollback has not finished: %v\nCheck the deployments: stadion deployment list", toError(err).Err)
	}

	if len(w.specs) > 1 {
		return cause.withHint("%s Details: stadion deployment show %s", w.rollbackOutcome, shortID(w.deployment))
	}
	return cause.withHint("%s Details: stadion history %s", w.rollbackOutcome, w.ids()[0])
}

// withdrawReleases rolls back the unfinished, protected releases of the watched deployment. It sets rollbackID and returns the
// IDs of their apps and pods. It reads their state again, so that it does not undo the change of another user.
func (w *changeWatcher) withdrawReleases() (ids []string, err error) {
	for _, id := range w.ids() {
		d, err := w.backend.getDetail(id, "")
		if err != nil {
			return nil, err
		}
		if isProtected(d) && d.Release.Deployment == w.deployment {
			ids = append(ids, string(id))
		}
	}
	if len(ids) == 0 {
		return nil, nil
	}

	res, err := w.send(changeRequest(types.Change{Verb: "rollback", IDs: ids}), "")
	if err != nil {
		return nil, err
	}
	w.rollbackID = deploymentIDOf(res)
	return ids, nil
}
