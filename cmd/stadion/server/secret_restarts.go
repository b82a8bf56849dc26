package server

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/periodic"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/leader/observed"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
	"stadion/offers"
)

const (
	rotationCheckInterval = time.Second
	// secretSettleTime is the time from a change to its restart. Secrets that a script sets in a row thus cause only one restart.
	secretSettleTime    = 2 * time.Second
	restartRetryDelay   = 30 * time.Second // delay after a conflict or a temporary failure
	forbiddenRetryDelay = 10 * time.Minute // delay after the permissions have denied a restart
)

// rotation restarts an app after one of its secrets has changed, if the app requests this with the label
// deployments.LabelSecretsChanged. It derives its decisions from the stored state, so a new leader continues the work
// of the previous leader.
type rotation struct {
	policy    *offers.SecretPolicy
	snapshot  func() *state.Snapshot
	restart   func(ctx context.Context, app core.PathID, reason string) (status int)
	log       *zap.Logger
	notBefore map[core.PathID]core.Timestamp // earliest time of the next request for each app whose last request failed

	// unusedIn is the version of the latest tree in which no app has had the label, or 0.
	unusedIn core.Timestamp
}

// newRotation returns the term's rotation controller. Its requests are authorized and audited like those of any client.
func (t *term) newRotation() *rotation {
	api := t.controllerClient(core.SecretsUser, auth.Update)
	restart := func(ctx context.Context, app core.PathID, reason string) int {
		// Unlike Marathon's route for restarts, this route starts a protected release.
		change := types.Change{Verb: "restart", IDs: []string{string(app)}}
		response, err := api.Send(client.WithReason(ctx, reason), http.MethodPost, "/v2/changes", change)
		if err != nil {
			return http.StatusServiceUnavailable
		}
		return response.Status
	}

	return &rotation{
		policy:    t.opts.Machine.Offers.Secrets,
		snapshot:  t.loop.Snapshot,
		restart:   restart,
		log:       t.log,
		notBefore: make(map[core.PathID]core.Timestamp),
	}
}

func (r *rotation) run(ctx context.Context) {
	for periodic.Sleep(ctx, rotationCheckInterval) {
		r.restartOutdatedApps(ctx, core.NewTimestamp(time.Now()))
	}
}

// restartOutdatedApps requests a restart of each app whose tasks still use the old value of a secret.
func (r *rotation) restartOutdatedApps(ctx context.Context, now core.Timestamp) {
	maps.DeleteFunc(r.notBefore, func(_ core.PathID, at core.Timestamp) bool { return at <= now })

	snap := r.snapshot()
	if !r.isInUse(snap) {
		return
	}

	for spec := range snap.SpecsBelow(core.Root) {
		id := spec.SpecID()
		if !deployments.RestartsForSecrets(spec) || now < r.notBefore[id] || mustAwaitDeployment(snap, id) {
			continue
		}

		change, isPending := r.findPendingChange(snap, spec)
		if !isPending || ctx.Err() != nil {
			continue
		}
		if now >= max(change.At.Add(secretSettleTime), change.EarliestRestart(&snap.View, id)) {
			r.requestRestart(ctx, id, change.Name, now)
		}
	}
}

// isInUse reports whether any app has the label. Most clusters have no such app, and reading the labels of all apps every second would
// be a large part of an idle leader's CPU time. A negative result is therefore kept until the tree changes.
func (r *rotation) isInUse(tree core.Tree) bool {
	if r.unusedIn != 0 && r.unusedIn == tree.TreeVersion() {
		return false
	}

	for spec := range tree.SpecsBelow(core.Root) {
		if deployments.RestartsForSecrets(spec) {
			return true
		}
	}

	r.unusedIn = tree.TreeVersion()
	return false
}

func (r *rotation) requestRestart(ctx context.Context, id core.PathID, secret string, now core.Timestamp) {
	status := r.restart(ctx, id, fmt.Sprintf("the secret %q has changed", secret))
	fields := []zap.Field{zap.String("spec", string(id)), zap.String("secret", secret), zap.Int("status", status)}
	if status == http.StatusOK {
		r.log.Info("restarting an app because a secret has changed", fields...)
		return
	}

	r.notBefore[id] = now.Add(restartRetryDelay)
	if status == http.StatusForbidden {
		r.notBefore[id] = now.Add(forbiddenRetryDelay)
	}
	r.log.Warn("cannot restart an app after a secret has changed; retrying later", fields...)
}

// mustAwaitDeployment reports whether an app has a deployment that must finish before the app is restarted.
func mustAwaitDeployment(snap *state.Snapshot, id core.PathID) bool {
	d, isLocked := snap.DeploymentOf(id)
	if !isLocked || maintainsStableVersion(snap.Release(id)) {
		return false
	}

	// The server's own restart or rollback may be stuck because of the previous value.
	return !d.By.IsAutomatic() || !d.YieldsTo(core.Author{User: core.SecretsUser})
}

// maintainsStableVersion reports whether a release, which may be nil, applies a restart to its stable version too.
func maintainsStableVersion(r *core.Release) bool { return r != nil && r.State != core.ReleaseRolling }

// findPendingChange returns the change of a secret for which an app has yet to be restarted, or false if there is none.
func (r *rotation) findPendingChange(snap *state.Snapshot, app core.RunSpec) (observed.SecretChange, bool) {
	// A restart would spread a halted version. A halted restart has no new version, and may have failed because of the secret.
	if halt := snap.HaltOf(app.SpecID()); halt != nil && !halt.IsRestart {
		return observed.SecretChange{}, false
	}

	if change := observed.LatestSecretChange(&snap.View, r.policy, app); needsRestart(snap, app, change) {
		return change, true
	}

	// The stable version may use other secrets, and a new candidate does not restart it.
	release := snap.Release(app.SpecID())
	stable := observed.Fallback(&snap.View, app.SpecID())
	if !maintainsStableVersion(release) || stable == nil {
		return observed.SecretChange{}, false
	}

	change := observed.LatestSecretChange(&snap.View, r.policy, stable)
	return change, change.At > release.RestartedAt && needsRestart(snap, stable, change)
}

// needsRestart reports whether a version of an app has an instance that a change has not reached, and no restart has tried to apply it.
func needsRestart(snap *state.Snapshot, app core.RunSpec, change observed.SecretChange) bool {
	if change.At == 0 {
		return false
	}

	// An app that crashed with the previous value would otherwise stay down until the end of its launch delay.
	delay, isDelayed := snap.Delay(core.ConfigRefOf(app))
	wasDelayedAtChange := isDelayed && delay.LastFailureAt < change.At && change.At < delay.Deadline()

	info := app.SpecVersionInfo()
	for i := range snap.InstancesOf(app.SpecID()) {
		if change.At <= info.LastConfigChangeAt && !info.IsUpToDate(i.Version) {
			continue // A restart would resume the stopped release that has left this instance behind.
		}
		if change.IsMissingIn(i) || (wasDelayedAtChange && i.IsScheduled()) {
			return !wasRestartedSince(snap, app, change.At)
		}
	}
	return false
}

// wasRestartedSince reports whether a restart of the app's configuration was requested at or after the given time. Such a
// restart is not repeated if it was rolled back, because the new value may be the cause.
func wasRestartedSince(snap *state.Snapshot, app core.RunSpec, since core.Timestamp) bool {
	return slices.ContainsFunc(snap.SpecVersions(app.SpecID()), func(v core.RunSpec) bool {
		at := v.SpecVersionInfo().RestartedAt
		return at >= since && at == v.SpecVersion() && deployments.HasSameConfig(v, app)
	})
}
