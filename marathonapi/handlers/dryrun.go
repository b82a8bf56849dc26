package handlers

import (
	"errors"
	"net/http"
	"strings"

	"stadion/core"
	"stadion/deployments"
	"stadion/leader/machine"
	"stadion/leader/observed"
	"stadion/marathonapi/dryrun"
)

// errResponseSent is returned to stop a handler whose response has already been sent, for example by a dry run. The
// error is not reported to the client.
var errResponseSent = errors.New("response already sent")

// dryRun responds with a preview of a change. It returns errResponseSent on success.
func (s *Server) dryRun(r *request, ch core.Change) error {
	if r.isStepsOnlyDryRun() {
		update, err := s.dryRunService(r).PrepareChange(r.caller(), ch)
		if err != nil {
			return err
		}
		return r.respondDryRun(dryrun.Response{Steps: core.WireSteps(update.Steps)})
	}

	out, err := s.previewChange(r, ch)
	if err != nil {
		return err
	}
	return r.respondDryRun(out)
}

// previewChange returns the full preview of a change, or the error with which the scheduler would reject it.
func (s *Server) previewChange(r *request, ch core.Change) (dryrun.Response, error) {
	update, err := s.dryRunService(r).AdmitChange(r.caller(), ch)
	if err != nil {
		return dryrun.Response{}, err
	}
	if err := deployments.CheckRemovedTargets(r.snap, ch, update, r.snap.SpecsBelow(core.Root)); err != nil {
		return dryrun.Response{}, err
	}

	// The preview of a locked change shows what happens if it is forced.
	forced := ch
	forced.Force = true
	return s.dryRunService(r).Change(r.caller(), machine.UpdateTree{Change: forced}, ch, update)
}

// dryRunCancel responds with a preview of canceling a deployment, which normally rolls the deployment back. A forced
// cancellation only withdraws the releases that are not Rolling. A move between engines is the exception, because
// it is rolled back even if the cancellation is forced.
func (s *Server) dryRunCancel(r *request, force bool) error {
	d, ok := r.snap.ListedDeployment(r.vars["id"])
	if !ok {
		return machine.DeploymentNotFound(r.vars["id"])
	}
	if d.Failure != "" {
		return r.respondDryRun(s.dryRunService(r).Kill(r.caller(), machine.KillInstances{}))
	}

	var ch core.Change
	var err error
	if force && !d.IsMove() {
		ch = observed.WithdrawalsOfStop(&r.snap.View, d)
	} else if ch, err = deployments.Revert(d, r.snap); err != nil {
		return err
	}

	update, err := s.dryRunService(r).PrepareChange(r.caller(), ch)
	if err != nil {
		return err
	}
	out, err := s.dryRunService(r).Change(r.caller(), r.cancellation(force), ch, update)
	if err != nil {
		return err
	}
	return r.respondDryRun(out)
}

// respondDryRun sends the response to a dry run and returns errResponseSent.
func (r *request) respondDryRun(out dryrun.Response) error {
	if err := r.respond(http.StatusOK, out); err != nil {
		return err
	}
	return errResponseSent
}

// isStepsOnlyDryRun reports whether the response to a dry run must contain only the deployment steps. That is the case
// for group updates, because Marathon supports dryRun for them and returns only the steps. A client can request the
// full preview with embed=changes, embed=plan or embed=warnings.
func (r *request) isStepsOnlyDryRun() bool {
	req := r.Request()
	isGroupUpdate := req.Method == http.MethodPut && strings.HasPrefix(req.URL.Path, "/v2/groups")
	return isGroupUpdate && !r.hasEmbed("changes") && !r.hasEmbed("plan") && !r.hasEmbed("warnings")
}
