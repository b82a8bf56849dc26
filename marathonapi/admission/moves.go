package admission

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/checks/assess"
	"stadion/marathonapi/limits"
	"stadion/marathonapi/status/engines"
	"stadion/marathonapi/types"
	"stadion/offers"
)

// MaxMovedJobs is the limit per request, because the keys of the jobs are stored in the deployment.
const MaxMovedJobs = 1000

// CheckEngineName returns a validation error for the given field unless the name is one of the server's engines.
func (s *Service) CheckEngineName(field, name string) error {
	if names := s.Offers.EngineNames(); !slices.Contains(names, name) {
		return core.NewValidationError(field, "must be one of the engines of this server: "+strings.Join(names, ", "))
	}
	return nil
}

// CheckSpecsMovable checks each app and pod that an ID selects. It returns an error if the client may not move the app
// or pod, or if the app or pod cannot be moved to the named engine.
func (s *Service) CheckSpecsMovable(r access.Request, id core.PathID, name string) error {
	for _, spec := range engines.SelectSpecs(r.Snap, id) {
		if err := checkMayMove(r.Actor, spec.SpecID(), spec); err != nil {
			return err
		}

		if spreadsHaltedVersion(&r.Snap.View, spec, name) {
			return core.NewValidationError("/engine", fmt.Sprintf("%s has a halted release, whose version a move would give to every "+
				"instance; deploy again or roll back first", spec.SpecID()))
		}

		target := core.WithEngine(spec, name)
		if err := s.checkInstancesMovable(r, target); err != nil {
			return err
		}

		// A dry run skips checkSupportedOnEngine, because its preview reports why a definition is unsupported.
		member := s.Engines.SpecMember(&r.Snap.View, spec)
		if r.IsDryRun || member.IsOn(s.Offers.EngineOf(target).String()) {
			continue
		}

		if err := s.checkSupportedOnEngine(r, spec.SpecID(), target); err != nil {
			return err
		}
	}
	return nil
}

// spreadsHaltedVersion reports whether a move to the named engine would replace the stable version of a spec with a halted one. A
// halted restart or move has the stable configuration.
func spreadsHaltedVersion(v *state.View, spec core.RunSpec, name string) bool {
	if v.HaltOf(spec.SpecID()) == nil || spec.SpecVersionInfo().Engine == name {
		return false
	}

	stable, isStored := v.StableSpec(spec.SpecID())
	return isStored && !deployments.HasSameConfig(stable, spec)
}

// CheckNoDataErased returns an error that lists the selected apps and pods which appear to keep data in an instance
// that the move would stop. Every client moves through this check, so none of them can erase data by accident.
func (s *Service) CheckNoDataErased(r access.Request, ids []core.PathID, name string) error {
	var losses core.Violations
	for _, id := range ids {
		for _, spec := range engines.SelectSpecs(r.Snap, id) {
			stopped := make(map[string]int)
			engines.CountLaunched(&r.Snap.View, spec.SpecID(), stopped)
			delete(stopped, s.Offers.EngineOf(core.WithEngine(spec, name)).String())
			if len(stopped) == 0 || losses.Has(string(spec.SpecID())) {
				continue
			}

			reason := assess.DescribeErasedData(spec)
			if reason != "" {
				losses.Add(string(spec.SpecID()), reason)
			}
		}
	}
	return losses.Err(types.ErasesDataMessage)
}

// checkMayMove returns an error unless the actor may move a definition to another engine. The actor needs the update
// permission on id. If the definition uses privileged features, the actor also needs the permission for those features,
// because the move gives the definition access to other machines.
func checkMayMove(actor *auth.Actor, id core.PathID, spec core.RunSpec) error {
	if err := access.CheckPermission(actor, auth.Update, id); err != nil {
		return err
	}
	return actor.CheckCommand(id, spec)
}

// checkInstancesMovable returns an error if a move could not replace one of the instances that are outside the engine
// of the target definition. A dry run ignores stopped instances, so that a suspended spec can be checked before its
// volumes are copied.
func (s *Service) checkInstancesMovable(r access.Request, target core.RunSpec) error {
	id, engine := target.SpecID(), s.Offers.EngineOf(target)
	for i := range r.Snap.InstancesOf(id) {
		if i.Agent == nil || i.Agent.Engine == engine {
			continue
		}
		isStopped := i.Goal != core.GoalRunning
		if isStopped && (r.IsDryRun || !engines.HasDataElsewhere(i, engine)) {
			continue
		}

		switch {
		case i.Reservation != nil:
			return core.NewValidationError("/engine", fmt.Sprintf("%s has persistent volumes on %s, and a move does not "+
				"copy their data; use stadion volume move", id, i.Agent.Engine))
		case i.IsLaunched() && !s.Offers.HasEngine(i.Agent.Engine):
			return core.NewValidationError("/engine", fmt.Sprintf("%s has instances on %s, which this server cannot stop "+
				"because that engine is not enabled; enable it again and repeat the move", id, i.Agent.Engine))
		}
	}
	return nil
}

// checkSupportedOnEngine returns an error if the target definition cannot run on its engine. The id argument identifies the
// definition in the error message.
func (s *Service) checkSupportedOnEngine(r access.Request, id core.PathID, target core.RunSpec) error {
	if reason := s.UnsupportedReason(r.Ctx, target); reason != "" {
		name := id
		if isJob := id != target.SpecID(); isJob {
			name = core.PathInGroup(id)
		}
		return core.NewValidationError("/engine", fmt.Sprintf("%s cannot be moved: %s", name, reason))
	}
	return s.checkSecretsAfterMove(id, target)
}

// AddMovedJobs adds each job whose stored engine would change to move.Jobs. It returns an error if the client may not
// update one of the jobs, or if the new engine cannot run one of them.
func (s *Service) AddMovedJobs(r access.Request, jobs []*state.JobEntry, move *core.Move) error {
	for _, e := range jobs {
		for _, app := range e.Apps() {
			if err := r.Actor.CheckJobCommand(auth.Update, e.Key.Path(), app); err != nil {
				return err
			}
		}

		if e.State.Engine == move.JobEngine {
			continue
		}
		if len(move.Jobs) == MaxMovedJobs {
			return core.NewValidationError("/id", fmt.Sprintf("selects more than %d jobs; move them in smaller groups first",
				MaxMovedJobs))
		}

		for _, app := range e.Apps() {
			app.Role = s.MesosRole
			from, to := core.WithEngine(app, e.State.Engine), core.WithEngine(app, move.JobEngine)
			if s.Offers.EngineOf(from) == s.Offers.EngineOf(to) {
				continue
			}
			if err := s.checkSupportedOnEngine(r, e.Key.Path(), to); err != nil {
				return err
			}
		}

		move.Jobs = append(move.Jobs, e.Key)
	}
	return nil
}

// UnsupportedReason returns the reason that no engine can run new instances of a definition, or "" if at least one
// engine can.
func (s *Service) UnsupportedReason(ctx context.Context, spec core.RunSpec) (reason string) {
	compiled := offers.Compile(s.Offers, spec)
	instance := &core.Instance{}
	if reason := compiled.Unsupported(instance); reason != "" {
		return reason
	}

	for _, engine := range s.Offers.Engines {
		if !compiled.RunsOn(engine.Name, instance) {
			continue
		}

		dryRun := s.DryRunFuncs[engine.Name]
		if dryRun == nil {
			return ""
		}

		resume := limits.Pause(ctx)
		err := dryRun(ctx, spec)
		resume()
		if err == nil {
			return ""
		}
		reason = engine.Name.String() + ": " + err.Error()
	}
	return reason
}
