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
	"stadion/core/state"
	"stadion/deployments"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/client"
	"stadion/offers"
)

const (
	rotationUser          = auth.Controller("stadion:secrets")
	rotationCheckInterval = 2 * time.Second
	minRestartInterval    = 10 * time.Minute // minimum time between two restarts of one app
	restartRetryDelay     = 30 * time.Second // delay after a conflict or a temporary failure
)

// rotation restarts an app after one of its secrets has changed, if the app requests this with the label
// deployments.LabelSecretsChanged. It derives its decisions from the stored state, so a new leader continues the work
// of the previous leader.
type rotation struct {
	policy    *offers.SecretPolicy
	snapshot  func() *state.Snapshot
	restart   func(ctx context.Context, app core.PathID, reason string) (status int)
	log       *zap.Logger
	startedAt core.Timestamp
	notBefore map[core.PathID]core.Timestamp // earliest time of the next restart request for each app
}

// newRotation returns the term's rotation controller. Its requests are authorized and audited like those of any client.
func (t *term) newRotation() *rotation {
	api := t.controllerClient(rotationUser, auth.Update)
	restart := func(ctx context.Context, app core.PathID, reason string) int {
		response, err := api.Send(client.WithReason(ctx, reason), http.MethodPost, "/v2/apps"+string(app)+"/restart", nil)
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
		startedAt: core.NewTimestamp(time.Now()),
		notBefore: make(map[core.PathID]core.Timestamp),
	}
}

func (r *rotation) run(ctx context.Context) {
	tick := time.NewTicker(rotationCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			r.restartOutdatedApps(ctx, core.NewTimestamp(time.Now()))
		case <-ctx.Done():
			return
		}
	}
}

// restartOutdatedApps requests a restart of each app whose tasks still use the old value of a secret. It skips apps
// that are being deployed or were restarted recently.
func (r *rotation) restartOutdatedApps(ctx context.Context, now core.Timestamp) {
	maps.DeleteFunc(r.notBefore, func(_ core.PathID, at core.Timestamp) bool { return at <= now })

	snap := r.snapshot()
	for spec := range snap.SpecsBelow(core.Root) {
		id := spec.SpecID()
		if spec.IsPod() || spec.SpecLabels()[deployments.LabelSecretsChanged] != deployments.RestartOnChange {
			continue
		}

		// An earlier leader may have requested the app's last restart, in which case notBefore has no entry for it.
		// Apply the minimum interval to such a restart too.
		last := spec.SpecVersionInfo().RestartedAt
		wasRecentlyRestarted := last < r.startedAt && now.Sub(last) < minRestartInterval

		_, isLocked := snap.DeploymentOf(id)
		release := snap.Release(id)
		isRolling := isLocked && release != nil && release.Is(core.ReleaseRolling)
		isLockedWithoutRelease := isLocked && release == nil
		isDeploying := isRolling || isLockedWithoutRelease
		if isDeploying || now < r.notBefore[id] || wasRecentlyRestarted {
			continue
		}

		name := r.changedSecret(snap, spec, 0)
		if release != nil && name == "" {
			// The stable version may use other secrets, and a new candidate does not restart it.
			if stable, ok := snap.SpecAt(id, release.Fallback); ok {
				name = r.changedSecret(snap, stable, release.RestartedAt)
			}
		}
		if name == "" || ctx.Err() != nil {
			continue
		}

		status := r.restart(ctx, id, fmt.Sprintf("the secret %q has changed", name))
		r.notBefore[id] = now.Add(minRestartInterval)
		if status != http.StatusOK && status != http.StatusForbidden {
			r.notBefore[id] = now.Add(restartRetryDelay)
		}

		fields := []zap.Field{zap.String("spec", string(id)), zap.String("secret", name), zap.Int("status", status)}
		if status == http.StatusOK {
			r.log.Info("restarting an app because a secret has changed", fields...)
		} else {
			r.log.Warn("cannot restart an app after a secret has changed; retrying later", fields...)
		}
	}
}

// changedSecret returns the name of a secret that changed after a task of the app was launched, or "" if there is none.
// It also returns "" while any of the app's secrets is unavailable, because new tasks could not start.
//
// A secret that changed before the time since is ignored.
func (r *rotation) changedSecret(snap *state.Snapshot, app core.RunSpec, since core.Timestamp) (changed string) {
	changedAt := since
	for name, source := range r.policy.ReadSources(offers.SecretsOf(app)) {
		if status, _ := snap.SecretStatus(source.String()); !status.IsAvailable {
			return ""
		}
		if version, ok := snap.SecretVersion(source.String()); ok && version.ChangedAt > changedAt {
			changed = name
			changedAt = version.ChangedAt
		}
	}
	if changed == "" {
		return ""
	}

	info := app.SpecVersionInfo()
	for i := range snap.InstancesOf(app.SpecID()) {
		if changedAt <= info.LastConfigChangeAt && !info.IsUpToDate(i.Version) {
			continue // A restart would resume the stopped release that has left this instance behind.
		}
		wasStagedBeforeChange := len(i.Tasks) > 0 && i.Tasks[0].StagedAt < changedAt
		if i.Goal == core.GoalRunning && i.IsLaunched() && wasStagedBeforeChange {
			if wasRestartedSince(snap, app, changedAt) {
				return ""
			}
			return changed
		}
	}
	return ""
}

// wasRestartedSince reports whether a restart of the app's configuration was requested at or after the given time. Such a
// restart is not repeated if it was rolled back, because the new value may be the cause.
func wasRestartedSince(snap *state.Snapshot, app core.RunSpec, since core.Timestamp) bool {
	return slices.ContainsFunc(snap.SpecVersions(app.SpecID()), func(v core.RunSpec) bool {
		at := v.SpecVersionInfo().RestartedAt
		return at >= since && at == v.SpecVersion() && deployments.HasSameConfig(v, app)
	})
}
