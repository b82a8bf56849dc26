package dryrun

import (
	"cmp"
	"maps"
	"slices"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/deployments"
	"stadion/leader/machine"
	"stadion/leader/observed"
	"stadion/leader/preview"
	"stadion/leader/preview/outcome"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/limits"
	"stadion/marathonapi/status"
	"stadion/marathonapi/status/volumes"
	"stadion/marathonapi/types"
	"stadion/offers/inspect"
)

// Prediction holds the simulated result of a command, and the facts about its request that a preview adds to that result.
type Prediction struct {
	preview.Result
	agents []inspect.Agent

	target   core.Tree   // the tree after the command
	change   core.Change // zero for a kill or a drain
	changes  []SpecPreview
	Warnings []types.Warning // about the definitions
	plan     status.PlanInput
}

// schedulerConfig returns the configuration of the scheduler that previews run.
func (s *Service) schedulerConfig() machine.Config {
	cfg := machine.DefaultConfig()
	if s.Scheduler != nil {
		cfg = *s.Scheduler
	}
	cfg.Plan, cfg.Offers = s.Plan, *s.Offers
	return cfg
}

// Predict simulates a command in the request's snapshot. The update is nil if the command does not change the tree.
func (s *Service) Predict(r access.Request, command machine.Command, update *deployments.Update) *Prediction {
	p := &Prediction{agents: s.Agents.Current(r), target: r.Snap, changes: []SpecPreview{}}
	p.Result = preview.Run(preview.Request{
		Config:        s.schedulerConfig(),
		Snapshot:      r.Snap,
		Now:           max(core.NewTimestamp(s.Now()), r.Snap.At),
		Agents:        p.agents,
		Command:       command,
		Update:        update,
		ReserveMemory: s.ReserveMemory,
		IsCanceled:    func() bool { return limits.Yield(r.Ctx) != nil },
	})
	if p.Failure != nil {
		s.Log.Warn("failed to simulate a request", zap.String("path", s.Path), zap.Error(p.Failure))
	}
	return p
}

// describe completes a prediction, and returns it as a response.
func (s *Service) describe(r access.Request, p *Prediction, steps []core.WireStep) Response {
	out := Response{Steps: steps, Changes: p.changes, Locks: []types.DeploymentRef{}, Warnings: p.Warnings}
	for _, id := range p.plan.Conflicts {
		out.Locks = append(out.Locks, types.DeploymentRef{ID: id})
	}

	s.AddEffects(r, p)
	if s.EmbedsWarnings || s.EmbedsPlan {
		out.Warnings = append(out.Warnings, s.PlacementWarnings(r, p)...)
	}
	if s.EmbedsPlan {
		out.Plan = s.DescribePrediction(r, p)
		out.Plan.Warnings = out.Warnings
		if s.EmbedsWarnings {
			out.Warnings = nil
		}
	}
	return out
}

// AddEffects completes the changes of a prediction with their simulated results, and records the effects on other specs.
func (s *Service) AddEffects(r access.Request, p *Prediction) {
	others := maps.Clone(p.Effects)
	for n := range p.changes {
		s.addEffect(r, p, &p.changes[n])
		delete(others, p.changes[n].ID)
	}
	maps.DeleteFunc(others, func(_ core.PathID, e *outcome.Effect) bool { return !e.DiffersFromAnyway() })
	p.addSideEffects(r, others)
}

// addEffect adds the instances and volumes of the simulated result to the preview of a spec.
func (s *Service) addEffect(r access.Request, p *Prediction, c *SpecPreview) {
	e := p.Effects[c.ID]
	spec, exists := p.target.Spec(c.ID)
	c.IsResident = exists && spec.IsResident()
	c.Start, c.Stop = e.Started+e.Waiting, len(e.Stopped)
	c.Stopped = append([]core.InstanceID{}, e.Stopped...)

	for _, i := range e.Volumes.Destroyed {
		volumes.Each(r.Snap, s.OrphanRetention, i, func(v volumes.Info) bool {
			v.IsDiscarded = observed.IsDestructionDelayed(&r.Snap.View, s.Offers, i)
			c.Destroyed = append(c.Destroyed, v)
			return true
		})
	}
	for _, i := range e.Volumes.Orphaned {
		volumes.Each(r.Snap, s.OrphanRetention, i, func(v volumes.Info) bool {
			c.Orphaned = append(c.Orphaned, v)
			return true
		})
	}
}

// addSideEffects records the effects on the specs that the request does not name, and attributes their bound instances to the
// changes that stop their targets.
func (p *Prediction) addSideEffects(r access.Request, others map[core.PathID]*outcome.Effect) {
	if len(others) == 0 {
		return
	}

	changeOf := map[core.InstanceID]*SpecPreview{}
	for n := range p.changes {
		for _, id := range p.changes[n].Stopped {
			changeOf[id] = &p.changes[n]
		}
	}

	for _, id := range slices.Sorted(maps.Keys(others)) {
		side := status.SideEffect{ID: id, Effect: others[id]}
		for _, stopped := range side.Stopped {
			if c := findStoppedTarget(r, stopped, changeOf); c != nil {
				c.BoundStop++
				side.BoundStops++
			}
		}
		p.plan.Others = append(p.plan.Others, side)
	}
}

// findStoppedTarget returns the change that stops the target of an instance, or the target of that target. It may return nil.
func findStoppedTarget(r access.Request, id core.InstanceID, changeOf map[core.InstanceID]*SpecPreview) *SpecPreview {
	for visited := map[core.InstanceID]bool{}; changeOf[id] == nil && !visited[id]; {
		visited[id] = true
		i, exists := r.Snap.Instance(id)
		if !exists || !observed.HasActiveBinding(i) {
			return nil
		}
		id, _ = i.BoundTo.Instance()
	}
	return changeOf[id]
}

// DescribePrediction returns the human-readable form of a prediction.
func (s *Service) DescribePrediction(r access.Request, p *Prediction) *types.Plan {
	in := p.plan
	in.EstimateReason = p.EstimateReason
	in.Groups.Other = slices.Concat(in.Groups.Other, s.describeDiscardedJobs(r, p), s.describePostponedDeletions(r, p))

	for _, c := range p.changes {
		to, _ := p.target.Spec(c.ID)
		e := p.Effects[c.ID]
		isKill := c.Change == "kill" || len(p.change.KillRequested) > 0
		discarded := slices.DeleteFunc(slices.Clone(c.Destroyed), func(v volumes.Info) bool { return !v.IsDiscarded })
		in.Effects = append(in.Effects, status.Effect{
			Effect:       e,
			ID:           c.ID,
			To:           to,
			Release:      c.release,
			IsKill:       c.Change == "kill",
			Rolling:      to != nil && !e.IsRolledBack && (c.Restart || e.IsUpgraded && !isKill),
			HasNoWayBack: hasNoWayBack(r, p.change, &c),
			Destroyed:    len(c.Destroyed),
			Discarded:    len(discarded),
			Orphaned:     len(c.Orphaned),
			Unsupported:  c.Unsupported,
		})
	}

	plan := s.Reader.Plan(in)
	plan.Address = s.predictAddress(r, p)
	if p.EstimateReason != "" {
		for _, c := range p.changes {
			plan.Unchecked = append(plan.Unchecked, c.ID)
		}
	}
	return plan
}

// predictAddress returns the value of Plan.Address.
func (s *Service) predictAddress(r access.Request, p *Prediction) string {
	if len(p.change.Put) != 1 || p.change.Kind == core.ChangeScaling {
		return ""
	}

	spec, exists := p.target.Spec(p.change.Put[0].SpecID())
	if !exists || !r.MayView(spec.SpecID()) {
		return ""
	}
	return cmp.Or(s.Facts().Reach.PredictURL(spec), s.Reader.MainVIP(spec))
}

// hasNoWayBack reports whether a change requests an automatic rollback, but no version of the spec has worked yet.
func hasNoWayBack(r access.Request, ch core.Change, c *SpecPreview) bool {
	isRequested := c.IsProtected || ch.RollbackPolicy != nil && ch.RollbackPolicy.IsEnabled() && !c.IsResident
	isRelease := c.Restart && c.Stop > 0 && c.Start > 0 && ch.Move == nil && !ch.Kind.GoesBack()
	return isRequested && isRelease && !observed.CanRollBack(&r.Snap.View, c.ID)
}
