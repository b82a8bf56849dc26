package dryrun

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/leader/machine"
	"stadion/leader/observed"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/status"
	"stadion/marathonapi/status/volumes"
	"stadion/marathonapi/types"
)

// Response is the response to a request with dryRun=true. It describes the effects that the change would have. Marathon
// returns only Steps, and the other fields are extensions.
type Response struct {
	Steps   []core.WireStep `json:"steps"`
	Changes []SpecPreview   `json:"changes,omitzero"`
	// Locks lists the running deployments that lock an affected spec. If the list is not empty, the change would be
	// rejected unless it is forced.
	Locks []types.DeploymentRef `json:"lockedBy,omitzero"`
	Plan  *types.Plan           `json:"plan,omitempty"` // human-readable summary; only with embed=plan
	// Warnings lists the likely mistakes. With embed=plan, they are also in Plan, and only there with embed=warnings.
	Warnings []types.Warning `json:"warnings,omitempty"`
}

// SpecPreview describes the effect of a change on one app or pod.
type SpecPreview struct {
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
	Destroyed []volumes.Info `json:"destroyedVolumes,omitempty"`
	// Orphaned lists the persistent volumes that would be kept although their app or pod is removed.
	Orphaned []volumes.Info `json:"orphanedVolumes,omitempty"`
	// Unsupported explains why no engine can run the definition. Either the definition uses a feature that the engine
	// lacks, or the engine rejected it in a dry run.
	Unsupported string `json:"unsupported,omitempty"`

	release *core.Release // after the change
}

type fieldDiff struct {
	From json.RawMessage `json:"from,omitempty"`
	To   json.RawMessage `json:"to,omitempty"`
}

// PrepareChange validates and plans a change, without regard to running deployments and limits.
func (s *Service) PrepareChange(r access.Request, ch core.Change) (*deployments.Update, error) {
	version := max(core.NewTimestamp(s.Now()), r.Snap.TreeVersion()+1)
	update, err := deployments.Prepare(r.Snap, ch, version, s.Plan)
	if err != nil {
		return nil, err
	}

	if err := deployments.CheckRemovedTargets(r.Snap, ch, update, r.Snap.SpecsBelow(core.Root)); err != nil {
		return nil, err
	}
	if err := observed.CheckClaimsSurvive(&r.Snap.View, ch, update); err != nil && !ch.Force {
		return nil, err
	}
	return update, nil
}

// AdmitChange returns the scheduler's plan for a change, or its rejection. A lock is no rejection, because the response lists it.
func (s *Service) AdmitChange(r access.Request, ch core.Change) (*deployments.Update, error) {
	admit := func(ch core.Change) (*deployments.Update, error) {
		return machine.AdmitChange(s.schedulerConfig(), r.Snap, core.NewTimestamp(s.Now()), r.Actor.Scope(), ch)
	}

	update, err := admit(ch)
	rejection, isKnown := errors.AsType[*core.Error](err)
	if ch.Force || !isKnown || !slices.Contains([]core.ErrorKind{core.Locked, core.LimitReached, core.NoStorage}, rejection.Kind) {
		return update, err
	}

	// The limits may admit the forced change, which takes the place of the deployments that lock it.
	ch.Force = true
	update, forcedErr := admit(ch)
	if rejection.Kind == core.Locked || forcedErr == nil && len(findLocks(r.Snap, ch, update)) > 0 {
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

// Change returns the preview of a command that causes a change of the tree.
func (s *Service) Change(r access.Request, command machine.Command, ch core.Change, update *deployments.Update) (Response, error) {
	p, err := s.PredictChange(r, command, ch, update)
	if err != nil {
		return Response{}, err
	}
	return s.describe(r, p, core.WireSteps(update.Steps)), nil
}

// PredictChange simulates a command that causes a change of the tree, and lists the specs that it changes.
func (s *Service) PredictChange(r access.Request, command machine.Command, ch core.Change, update *deployments.Update) (*Prediction,
	error) {
	p := s.Predict(r, command, update)
	p.target, p.change = update.Target, ch
	p.plan.Groups = status.GroupEffects{Stored: update.Groups, Removed: update.RemovedGroups, Other: s.OtherEffects}
	p.plan.Conflicts, p.plan.RolledBack = findLocks(r.Snap, ch, update), ch.Replaces
	p.plan.Steps = numberSteps(ch, update)

	actions := deployments.ActionsIn(update.Steps)
	for _, c := range update.Changes {
		change, err := newSpecPreview(r.Snap, update.Target, c, actions[c.ID])
		if err != nil {
			return nil, err
		}

		release := update.Releases[c.ID]
		change.IsProtected = release != nil && release.Policy.IsEnabled()
		change.release = release

		spec, exists := update.Target.Spec(c.ID)
		if needsEngineCheck := change.Change == "create" || change.Change == "update" || ch.Move != nil; exists && needsEngineCheck {
			change.Unsupported = s.Admission.UnsupportedReason(r.Ctx, spec)
		}
		p.changes = append(p.changes, change)
	}

	// A cancellation also affects the specs whose definitions stay as they are.
	if cancel, isCancel := command.(machine.CancelDeployment); isCancel {
		d, _ := r.Snap.Deployment(cancel.ID)
		for _, c := range d.Specs {
			_, isListed := (&core.RootVersion{Specs: update.Changes}).ChangeOf(c.ID)
			if e := p.Effects[c.ID]; !isListed && (len(e.Stopped)+e.Started+e.Waiting+e.Outdated > 0 || e.DiffersFromAnyway()) {
				p.changes = append(p.changes, emptySpecPreview(c.ID, "none"))
			}
		}
	}

	p.Warnings = s.findWarnings(r, ch, update.Target)
	return p, nil
}

// Kill returns the preview of a kill.
func (s *Service) Kill(r access.Request, command machine.KillInstances) Response {
	p := s.Predict(r, command, nil)
	p.plan.Groups.Other = s.OtherEffects
	isListed := map[core.PathID]bool{}
	for _, id := range command.IDs {
		if i, exists := r.Snap.Instance(id); exists && !isListed[i.Spec] && p.Effects[i.Spec] != nil {
			isListed[i.Spec] = true
			p.changes = append(p.changes, emptySpecPreview(i.Spec, "kill"))
		}
	}
	return s.describe(r, p, []core.WireStep{})
}

func emptySpecPreview(id core.PathID, change string) SpecPreview {
	return SpecPreview{ID: id, Change: change, Fields: []string{}, Diff: map[string]fieldDiff{}}
}

// newSpecPreview describes how a change modifies a definition. The action is the last one on the spec, or "".
func newSpecPreview(snap *state.Snapshot, target core.Tree, change core.SpecChange, action core.ActionKind) (SpecPreview, error) {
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
	from, err := access.TopLevelFields(old)
	if err != nil {
		return c, err
	}
	to, err := access.TopLevelFields(spec)
	if err != nil {
		return c, err
	}
	for _, f := range c.Fields {
		c.Diff[f] = fieldDiff{from[f], to[f]}
	}
	return c, nil
}
