package handlers

import (
	"maps"
	"slices"
	"strings"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/format"
	"stadion/deployments"
	"stadion/leader/machine"
	"stadion/leader/observed"
	previews "stadion/leader/preview"
	"stadion/leader/preview/outcome"
	"stadion/marathonapi/status"
	"stadion/marathonapi/types"
	"stadion/offers/inspect"
)

// prediction holds the simulated result of a command, and the facts about its request that a preview adds to that result.
type prediction struct {
	previews.Result
	agents []inspect.Agent

	target   core.Tree   // the tree after the command
	change   core.Change // zero for a kill or a drain
	changes  []specPreview
	warnings []types.Warning // about the definitions
	plan     status.PlanInput
}

// schedulerConfig returns the configuration of the scheduler that previews run.
func (s *Server) schedulerConfig() machine.Config {
	cfg := machine.DefaultConfig()
	if s.cfg.Scheduler != nil {
		cfg = *s.cfg.Scheduler
	}
	cfg.Plan, cfg.Offers = s.cfg.Plan, s.cfg.Offers
	return cfg
}

// predict simulates a command in the request's snapshot. The update is nil if the command does not change the tree.
func (s *Server) predict(r *request, command machine.Command, update *deployments.Update) *prediction {
	p := &prediction{agents: s.currentAgents(r), target: r.snap, changes: []specPreview{}}
	p.Result = previews.Run(previews.Request{
		Config:        s.schedulerConfig(),
		Snapshot:      r.snap,
		Now:           max(core.NewTimestamp(s.now()), r.snap.At),
		Agents:        p.agents,
		Command:       command,
		Update:        update,
		ReserveMemory: r.memory().reserveForWork,
		IsCanceled:    func() bool { return r.Request().Context().Err() != nil },
	})
	if p.Failure != nil {
		s.log.Warn("failed to simulate a request", zap.String("path", r.Request().URL.Path), zap.Error(p.Failure))
	}
	return p
}

// respondWithPrediction sends the response to a dry run and returns errResponseSent.
func (s *Server) respondWithPrediction(r *request, p *prediction, steps []core.WireStep) error {
	out := preview{Steps: steps, Changes: p.changes, Locks: []types.DeploymentRef{}, Warnings: p.warnings}
	for _, id := range p.plan.Conflicts {
		out.Locks = append(out.Locks, types.DeploymentRef{ID: id})
	}

	s.addEffects(r, p)
	if r.hasEmbed("warnings") || r.hasEmbed("plan") {
		out.Warnings = append(out.Warnings, s.placementWarnings(r, p)...)
	}
	if r.hasEmbed("plan") {
		out.Plan = s.describePrediction(r, p)
		out.Plan.Warnings = out.Warnings
		if r.hasEmbed("warnings") {
			out.Warnings = nil
		}
	}
	return r.respondDryRun(out)
}

// addEffects completes the changes of a prediction with their simulated results, and records the effects on other specs.
func (s *Server) addEffects(r *request, p *prediction) {
	others := maps.Clone(p.Effects)
	for n := range p.changes {
		s.addEffect(r, p, &p.changes[n])
		delete(others, p.changes[n].ID)
	}
	maps.DeleteFunc(others, func(_ core.PathID, e *outcome.Effect) bool { return !e.DiffersFromAnyway() })
	p.addSideEffects(r, others)
}

// addEffect adds the instances and volumes of the simulated result to the preview of a spec.
func (s *Server) addEffect(r *request, p *prediction, c *specPreview) {
	e := p.Effects[c.ID]
	spec, exists := p.target.Spec(c.ID)
	c.IsResident = exists && spec.IsResident()
	c.Start, c.Stop = e.Started+e.Waiting, len(e.Stopped)
	c.Stopped = append([]core.InstanceID{}, e.Stopped...)

	for _, i := range e.Volumes.Destroyed {
		s.eachVolume(r.snap, i, func(v volumeInfo) bool {
			v.IsDiscarded = observed.IsDestructionDelayed(&r.snap.View, &s.cfg.Offers, i)
			c.Destroyed = append(c.Destroyed, v)
			return true
		})
	}
	for _, i := range e.Volumes.Orphaned {
		s.eachVolume(r.snap, i, func(v volumeInfo) bool {
			c.Orphaned = append(c.Orphaned, v)
			return true
		})
	}
}

// addSideEffects records the effects on the specs that the request does not name, and attributes their bound instances to the
// changes that stop their targets.
func (p *prediction) addSideEffects(r *request, others map[core.PathID]*outcome.Effect) {
	if len(others) == 0 {
		return
	}

	changeOf := map[core.InstanceID]*specPreview{}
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
func findStoppedTarget(r *request, id core.InstanceID, changeOf map[core.InstanceID]*specPreview) *specPreview {
	for visited := map[core.InstanceID]bool{}; changeOf[id] == nil && !visited[id]; {
		visited[id] = true
		i, exists := r.snap.Instance(id)
		if !exists || !observed.HasActiveBinding(i) {
			return nil
		}
		id, _ = i.BoundTo.Instance()
	}
	return changeOf[id]
}

// describePrediction returns the human-readable form of a prediction.
func (s *Server) describePrediction(r *request, p *prediction) *types.Plan {
	in := p.plan
	in.EstimateReason = p.EstimateReason
	in.Groups.Other = slices.Concat(in.Groups.Other, describeDiscardedJobs(r, p))

	for _, c := range p.changes {
		to, _ := p.target.Spec(c.ID)
		e := p.Effects[c.ID]
		isKill := c.Change == "kill" || len(p.change.KillRequested) > 0
		discarded := slices.DeleteFunc(slices.Clone(c.Destroyed), func(v volumeInfo) bool { return !v.IsDiscarded })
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

	plan := s.statusReader(r).Plan(in)
	if p.EstimateReason != "" {
		for _, c := range p.changes {
			plan.Unchecked = append(plan.Unchecked, c.ID)
		}
	}
	return plan
}

// hasNoWayBack reports whether a change requests an automatic rollback, but no version of the spec has worked yet.
func hasNoWayBack(r *request, ch core.Change, c *specPreview) bool {
	isRequested := c.IsProtected || ch.RollbackPolicy != nil && ch.RollbackPolicy.IsEnabled() && !c.IsResident
	isRelease := c.Restart && c.Stop > 0 && c.Start > 0 && ch.Move == nil && !ch.Kind.GoesBack()
	return isRequested && isRelease && !observed.CanRollBack(&r.snap.View, c.ID)
}

// describeDiscardedJobs returns a sentence about the pending definitions of jobs that wait for a release which the request ends.
func describeDiscardedJobs(r *request, p *prediction) []string {
	isAbandoned := func(awaited core.ConfigRef) bool {
		current, existed := r.snap.Spec(awaited.Spec)
		next, exists := p.target.Spec(awaited.Spec)
		return existed && (!exists || !deployments.HasSameConfig(current, next))
	}

	var names []string
	described := strings.Join(p.plan.Groups.Other, " ") // The rollback or deletion of a group names its own jobs.
	for release := range r.snap.JobReleases() {
		if release.Pending == nil || !r.mayViewJobKey(release.Key) || !slices.ContainsFunc(release.Pending.Awaits, isAbandoned) {
			continue
		}
		if name := r.snap.JobName(release.Key); !strings.Contains(described, name) {
			names = append(names, name)
		}
	}

	if len(names) == 0 {
		return nil
	}
	return []string{"Discards the change of " + format.List(names, maxNamedMembers) + " that waits for the present release."}
}
