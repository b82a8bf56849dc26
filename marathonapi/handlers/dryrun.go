package handlers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/leader/machine"
	"stadion/leader/observed"
	"stadion/marathonapi/status"
	"stadion/marathonapi/types"
	"stadion/offers"
)

// preview is the response to a request with dryRun=true. It describes the effects that the change would have. Marathon
// returns only Steps, and the other fields are extensions.
type preview struct {
	Steps   []core.WireStep `json:"steps"`
	Changes []specPreview   `json:"changes,omitzero"`
	// Locks lists the running deployments that lock an affected spec. If the list is not empty, the change would be
	// rejected unless it is forced.
	Locks []types.DeploymentRef `json:"lockedBy,omitzero"`
	Plan  *types.Plan           `json:"plan,omitempty"` // human-readable summary; only with embed=plan
	// Warnings lists the likely mistakes. With embed=plan, they are also in Plan, and only there with embed=warnings.
	Warnings []types.Warning `json:"warnings,omitempty"`
}

// specPreview describes the effect of a change on one app or pod.
type specPreview struct {
	ID      core.PathID          `json:"id"`
	Change  string               `json:"change"` // create, update, restart, remove, kill or none
	Action  string               `json:"action,omitempty"`
	Fields  []string             `json:"fields"` // sorted names of the fields that differ
	Diff    map[string]fieldDiff `json:"diff"`
	Restart bool                 `json:"restart"` // whether all current instances are replaced
	Start   int                  `json:"start"`   // total number of instances to start, including those that must wait
	Stop    int                  `json:"stop"`    // total number of instances to stop
	Stopped []core.InstanceID    `json:"stopped"` // sorted IDs of the instances to stop
	// IsProtected is set if the new definition gets a release with a rollback policy.
	IsProtected bool `json:"protected,omitempty"`
	// IsResident is set if the app or pod has persistent volumes after the change.
	IsResident bool `json:"resident,omitempty"`
	// BoundStop is the number of instances of other apps that would stop because they are bound to the instances in
	// Stopped.
	BoundStop int `json:"boundStop,omitempty"`
	// Destroyed lists the persistent volumes that would be destroyed with their data. It includes the volumes of
	// instances that are already stopped.
	Destroyed []volumeInfo `json:"destroyedVolumes,omitempty"`
	// Orphaned lists the persistent volumes that would be kept although their app or pod is removed.
	Orphaned []volumeInfo `json:"orphanedVolumes,omitempty"`
	// Unsupported explains why no engine can run the definition. Either the definition uses a feature that the engine
	// lacks, or the engine rejected it in a dry run.
	Unsupported string `json:"unsupported,omitempty"`

	release *core.Release // after the change
}

type fieldDiff struct {
	From json.RawMessage `json:"from,omitempty"`
	To   json.RawMessage `json:"to,omitempty"`
}

// errResponseSent is returned to stop a handler whose response has already been sent, for example by a dry run. The
// error is not reported to the client.
var errResponseSent = errors.New("response already sent")

// dryRun responds with a preview of a change. It returns errResponseSent on success.
func (s *Server) dryRun(r *request, ch core.Change) error {
	if r.isStepsOnlyDryRun() {
		update, err := s.prepareChange(r, ch)
		if err != nil {
			return err
		}
		return r.respondDryRun(preview{Steps: core.WireSteps(update.Steps)})
	}

	update, err := s.admitChange(r, ch)
	if err != nil {
		return err
	}
	if err := deployments.CheckRemovedTargets(r.snap, ch, update, r.snap.SpecsBelow(core.Root)); err != nil {
		return err
	}

	// The preview of a locked change shows what happens if it is forced.
	forced := ch
	forced.Force = true
	return s.previewChange(r, machine.UpdateTree{Change: forced}, ch, update)
}

// prepareChange validates and plans a change, without regard to running deployments and limits.
func (s *Server) prepareChange(r *request, ch core.Change) (*deployments.Update, error) {
	version := max(core.NewTimestamp(s.now()), r.snap.TreeVersion()+1)
	update, err := deployments.Prepare(r.snap, ch, version, s.cfg.Plan)
	if err != nil {
		return nil, err
	}

	if err := deployments.CheckRemovedTargets(r.snap, ch, update, r.snap.SpecsBelow(core.Root)); err != nil {
		return nil, err
	}
	if err := observed.CheckClaimsSurvive(&r.snap.View, ch, update); err != nil && !ch.Force {
		return nil, err
	}
	return update, nil
}

// admitChange returns the scheduler's plan for a change, or its rejection. A lock is no rejection, because the response lists it.
func (s *Server) admitChange(r *request, ch core.Change) (*deployments.Update, error) {
	admit := func(ch core.Change) (*deployments.Update, error) {
		return machine.AdmitChange(s.schedulerConfig(), r.snap, core.NewTimestamp(s.now()), r.actor.Scope(), ch)
	}

	update, err := admit(ch)
	rejection, isKnown := errors.AsType[*core.Error](err)
	if ch.Force || !isKnown || !slices.Contains([]core.ErrorKind{core.Locked, core.LimitReached, core.NoStorage}, rejection.Kind) {
		return update, err
	}

	// The limits may admit the forced change, which takes the place of the deployments that lock it.
	ch.Force = true
	update, forcedErr := admit(ch)
	if rejection.Kind == core.Locked || forcedErr == nil && len(findLocks(r.snap, ch, update)) > 0 {
		return update, forcedErr
	}
	return nil, err
}

// findLocks returns the sorted IDs of the running deployments that a change replaces only with force.
func findLocks(snap *state.Snapshot, ch core.Change, update *deployments.Update) []string {
	locks := map[string]*core.Deployment{}
	for id := range deployments.ActionsIn(update.Steps) {
		d, isLocked := snap.DeploymentOf(id)
		if isLocked && !slices.Contains(ch.Replaces, d.ID) && !d.YieldsTo(ch.By) && !update.Unlocked[id] {
			locks[d.ID] = d
		}
	}

	maps.DeleteFunc(locks, func(_ string, d *core.Deployment) bool { return observed.GivesWay(&snap.View, snap.At, d, ch) })
	return slices.Sorted(maps.Keys(locks))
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
		return s.dryRunKill(r, machine.KillInstances{})
	}

	var ch core.Change
	var err error
	if force && !d.IsMove() {
		ch = observed.WithdrawalsOfStop(&r.snap.View, d)
	} else if ch, err = deployments.Revert(d, r.snap); err != nil {
		return err
	}

	update, err := s.prepareChange(r, ch)
	if err != nil {
		return err
	}
	cancel := machine.CancelDeployment{ID: d.ID, Force: force, By: r.author(), IsNative: r.isNative(r.author())}
	return s.previewChange(r, cancel, ch, update)
}

// previewChange responds with the preview of a command that causes a change of the tree.
func (s *Server) previewChange(r *request, command machine.Command, ch core.Change, update *deployments.Update) error {
	p, err := s.predictChange(r, command, ch, update)
	if err != nil {
		return err
	}
	return s.respondWithPrediction(r, p, core.WireSteps(update.Steps))
}

// predictChange simulates a command that causes a change of the tree, and lists the specs that it changes.
func (s *Server) predictChange(r *request, command machine.Command, ch core.Change, update *deployments.Update) (*prediction, error) {
	p := s.predict(r, command, update)
	p.target, p.change = update.Target, ch
	p.plan.Groups = status.GroupEffects{Stored: update.Groups, Removed: update.RemovedGroups, Other: r.otherEffects}
	p.plan.Conflicts, p.plan.RolledBack = findLocks(r.snap, ch, update), ch.Replaces

	actions := deployments.ActionsIn(update.Steps)
	for _, c := range update.Changes {
		change, err := newSpecPreview(r.snap, update.Target, c, actions[c.ID])
		if err != nil {
			return nil, err
		}

		release := update.Releases[c.ID]
		change.IsProtected = release != nil && release.Policy.IsEnabled()
		change.release = release

		spec, exists := update.Target.Spec(c.ID)
		if needsEngineCheck := change.Change == "create" || change.Change == "update" || ch.Move != nil; exists && needsEngineCheck {
			change.Unsupported = s.unsupportedReason(r.Request().Context(), spec)
		}
		p.changes = append(p.changes, change)
	}

	// A cancellation also affects the specs whose definitions stay as they are.
	if cancel, isCancel := command.(machine.CancelDeployment); isCancel {
		d, _ := r.snap.Deployment(cancel.ID)
		for _, c := range d.Specs {
			_, isListed := (&core.RootVersion{Specs: update.Changes}).ChangeOf(c.ID)
			if e := p.Effects[c.ID]; !isListed && (len(e.Stopped)+e.Started+e.Waiting+e.Outdated > 0 || e.DiffersFromAnyway()) {
				p.changes = append(p.changes, emptySpecPreview(c.ID, "none"))
			}
		}
	}

	p.warnings = s.findWarnings(r, ch, update.Target)
	return p, nil
}

// dryRunKill responds with a preview of a kill.
func (s *Server) dryRunKill(r *request, command machine.KillInstances) error {
	p := s.predict(r, command, nil)
	p.plan.Groups.Other = r.otherEffects
	isListed := map[core.PathID]bool{}
	for _, id := range command.IDs {
		if i, exists := r.snap.Instance(id); exists && !isListed[i.Spec] && p.Effects[i.Spec] != nil {
			isListed[i.Spec] = true
			p.changes = append(p.changes, emptySpecPreview(i.Spec, "kill"))
		}
	}
	return s.respondWithPrediction(r, p, []core.WireStep{})
}

// respondDryRun sends the response to a dry run and returns errResponseSent.
func (r *request) respondDryRun(out preview) error {
	if err := r.respond(http.StatusOK, out); err != nil {
		return err
	}
	return errResponseSent
}

// unsupportedReason returns the reason that no engine can run new instances of a definition, or "" if at least one
// engine can.
func (s *Server) unsupportedReason(ctx context.Context, spec core.RunSpec) (reason string) {
	compiled := offers.Compile(&s.cfg.Offers, spec)
	instance := &core.Instance{}
	if reason := compiled.Unsupported(instance); reason != "" {
		return reason
	}

	for _, engine := range s.cfg.Offers.Engines {
		if !compiled.RunsOn(engine.Name, instance) {
			continue
		}

		dryRun := s.cfg.DryRunFuncs[engine.Name]
		if dryRun == nil {
			return ""
		}
		err := dryRun(ctx, spec)
		if err == nil {
			return ""
		}
		reason = engine.Name.String() + ": " + err.Error()
	}
	return reason
}

// isStepsOnlyDryRun reports whether the response to a dry run must contain only the deployment steps. That is the case
// for group updates, because Marathon supports dryRun for them and returns only the steps. A client can request the
// full preview with embed=changes, embed=plan or embed=warnings.
func (r *request) isStepsOnlyDryRun() bool {
	req := r.Request()
	isGroupUpdate := req.Method == http.MethodPut && strings.HasPrefix(req.URL.Path, "/v2/groups")
	return isGroupUpdate && !r.hasEmbed("changes") && !r.hasEmbed("plan") && !r.hasEmbed("warnings")
}

func emptySpecPreview(id core.PathID, change string) specPreview {
	return specPreview{ID: id, Change: change, Fields: []string{}, Diff: map[string]fieldDiff{}}
}

// newSpecPreview describes how a change modifies a definition. The action is the last one on the spec, or "".
func newSpecPreview(snap *state.Snapshot, target core.Tree, change core.SpecChange, action core.ActionKind) (specPreview, error) {
	c := emptySpecPreview(change.ID, "none")
	c.Restart = action == core.ActionRestart
	if action != "" {
		c.Action = core.Action{Kind: action, Spec: c.ID, Pod: change.Pod}.WireName()
	}

	old, existed := snap.Spec(c.ID)
	spec, exists := target.Spec(c.ID)
	switch {
	case !existed:
		c.Change = "create"
		return c, nil
	case !exists:
		c.Change = "remove"
		return c, nil
	case c.Restart:
		c.Change = "restart"
	}

	fields, err := deployments.ChangedFields(old, spec)
	if err != nil || len(fields) == 0 {
		return c, err
	}

	c.Change, c.Fields = "update", fields
	from, err := topLevelFields(old)
	if err != nil {
		return c, err
	}
	to, err := topLevelFields(spec)
	if err != nil {
		return c, err
	}
	for _, f := range c.Fields {
		c.Diff[f] = fieldDiff{from[f], to[f]}
	}
	return c, nil
}

// topLevelFields returns the top-level JSON fields of a definition. The audit log calls it for every change, so speed
// matters. It therefore uses gjson, which is four times as fast as encoding/json.
func topLevelFields(spec core.RunSpec) (map[string]json.RawMessage, error) {
	data, err := core.EncodeJSON(spec)
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", spec.SpecID(), err)
	}

	out := make(map[string]json.RawMessage, typicalFieldCount)
	gjson.ParseBytes(data).ForEach(func(name, value gjson.Result) bool {
		out[name.Str] = json.RawMessage(value.Raw)
		return true
	})
	return out, nil
}

const typicalFieldCount = 24 // number of top-level fields in a typical definition
