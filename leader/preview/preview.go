package preview

import (
	"fmt"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/leader/machine"
	"stadion/leader/observed"
	"stadion/leader/preview/outcome"
	"stadion/offers/inspect"
)

// The limits of one preview.
const (
	maxSpecs     = 500     // apps and pods in the copy
	maxInstances = 20_000  // instances in the copy, including those that the command adds
	maxEffort    = 400_000 // in the unit of state.MaxEffort, for both runs together

	bytesPerInstance = 4 << 10 // memory of the copy for one instance, its replacement and their events
)

// The reasons why a result is only an estimate. Each is a clause.
const (
	tooLarge      = "the change is too large to simulate"
	noAgents      = "no agents are known"
	inSafeMode    = "safe mode is active"
	mayGetAgents  = "new agents may be added"
	mayMoveVolume = "Kubernetes may move a volume to another node"
	notSurveyed   = "the features of the agents are not known yet"
	isInDoubt     = "the requests of a running release look worse than before, so it may be rolled back"
	seeksVolumes  = "the volumes of an agent that is gone may still appear on another agent"
	hasFailed     = "the simulation has failed"
	wasCanceled   = "the client has disconnected"
)

// Request is the input of Run.
type Request struct {
	Config   machine.Config
	Snapshot *state.Snapshot
	Now      core.Timestamp
	Agents   []inspect.Agent // empty if the agents are not known

	// Command is an UpdateTree, CancelDeployment, KillInstances, BeginDrain or EndDrain that the scheduler would accept.
	Command machine.Command
	// Update is the change of the tree that the command causes, or nil if it causes none.
	Update *deployments.Update
	// ReserveMemory is called with the size of the copy in bytes. If it fails, no copy is made. It may be nil.
	ReserveMemory func(bytes int) error
	// IsCanceled is called before each batch of the simulation, which stops if it returns true. It may be nil.
	IsCanceled func() bool
}

func (r *Request) isCanceled() bool { return r.IsCanceled != nil && r.IsCanceled() }

// reasonForStop returns the reason why a simulation has stopped before the machine came to rest.
func (r *Request) reasonForStop() string {
	if r.isCanceled() {
		return wasCanceled
	}
	return tooLarge
}

// Result is the predicted outcome of a command.
type Result struct {
	// Effects has an entry for each spec that the command names, and may have entries for others.
	Effects map[core.PathID]*outcome.Effect
	// EstimateReason is a clause that says why the machine did not produce the effects, or "" if it did. An estimate assumes that
	// all instances find an agent, and says nothing about waits and rollbacks.
	EstimateReason string
	// Failure is the unexpected error that has ended the simulation, for the log.
	Failure error
}

// Run returns the predicted outcome of a command.
func Run(r Request) Result {
	s := newScope(&r)
	result := Result{EstimateReason: findObstacle(&r, s)}
	if result.EstimateReason == "" {
		result = simulate(&r, s)
	}
	if result.EstimateReason == "" {
		return result
	}

	simulated := result.Effects
	result.Effects = estimate(&r, s)

	// The autoscaler may fail, so the user should still learn that the present agents are not enough.
	for id, e := range result.Effects {
		if result.EstimateReason == mayGetAgents && simulated[id] != nil {
			e.Unplaced = simulated[id].Unplaced
		}
	}
	return result
}

// findObstacle returns the reason why a request cannot be simulated, or "".
func findObstacle(r *Request, s *scope) string {
	switch {
	case len(s.named) == 0:
		return ""
	case len(r.Agents) == 0:
		return noAgents
	case len(r.Snapshot.SafeModes()) > 0:
		return inSafeMode
	case s.isTooLarge():
		return tooLarge
	case slices.ContainsFunc(s.named, r.awaitsVolumesOfGoneAgent):
		return seeksVolumes
	case r.ReserveMemory != nil && r.ReserveMemory(s.instances*bytesPerInstance) != nil:
		return tooLarge
	}
	return ""
}

// awaitsVolumesOfGoneAgent reports whether the scheduler is searching for the volumes of a spec, because an operator has just marked
// their agent as gone. Within seconds, the instance either finds them on another agent or loses them.
func (r *Request) awaitsVolumesOfGoneAgent(id core.PathID) bool {
	for i := range r.Snapshot.InstancesOf(id) {
		isItsAgent := func(a inspect.Agent) bool { return a.ID == i.Agent.ID }
		if hasData(i) && deployments.IsAgentGone(i) && i.Agent != nil && !slices.ContainsFunc(r.Agents, isItsAgent) {
			return true
		}
	}
	return false
}

// simulate runs the machine with the command, and without it if work is in progress.
func simulate(r *Request, s *scope) (result Result) {
	if len(s.named) == 0 {
		return result
	}

	// A broken invariant of the copy must not cost the user the preview, without which the clients send no change.
	defer func() {
		if p := recover(); p != nil {
			result = Result{EstimateReason: hasFailed, Failure: fmt.Errorf("panic: %v", p)}
		}
	}()

	effort := 0
	w := newWorld(r, s.ids, &effort)
	wasAtRest := w.patience() == 0
	if err := w.submit(s.restrict(r.Command)); err != nil {
		return Result{EstimateReason: hasFailed, Failure: err}
	}
	if slices.ContainsFunc(s.named, w.continuesDoubtfulRelease) {
		return Result{EstimateReason: isInDoubt}
	}
	if !w.runUntilRest() {
		return Result{EstimateReason: r.reasonForStop()}
	}

	result.Effects = w.effects()
	for _, id := range s.named {
		if reason := w.findUncertainty(id, result.Effects[id]); reason != "" {
			result.EstimateReason = reason
			return result
		}
	}
	if wasAtRest {
		return result
	}

	idle := newWorld(r, s.ids, &effort)
	if !idle.runUntilRest() {
		return Result{EstimateReason: r.reasonForStop()}
	}
	for id, e := range idle.effects() {
		result.Effects[id].Anyway = e
	}
	return result
}

// continuesDoubtfulRelease reports whether the command has kept a release whose end depends on future requests.
func (w *world) continuesDoubtfulRelease(id core.PathID) bool {
	if len(w.before.ReleaseResponses(id).Doubts) == 0 || !observed.IsGuarded(w.view(), id) {
		return false
	}

	old, _ := w.before.Spec(id)
	spec, _ := w.view().Spec(id)
	return core.ConfigRefOf(old) == core.ConfigRefOf(spec) && spec.InstanceCount() > 0
}

// findUncertainty returns the reason why the missing instances of a spec may start although they did not in the copy, or "".
func (w *world) findUncertainty(id core.PathID, e *outcome.Effect) string {
	spec := w.specs[id].requested
	if e.Missing == 0 || spec == nil {
		return ""
	}

	cfg := &w.request.Config.Offers
	engine := observed.LaunchEngine(w.view(), cfg, spec)
	hasVolumes := func(i *core.Instance) bool { return i.Reservation != nil }
	switch {
	case !slices.ContainsFunc(w.request.Agents, func(a inspect.Agent) bool { return a.Engine == engine }):
		return noAgents
	case e.Unplaced > 0 && cfg.HasAutoscaler(engine):
		return mayGetAgents
	case engine != core.Mesos && slices.ContainsFunc(slices.Collect(w.view().WaitingOf(id)), hasVolumes):
		return mayMoveVolume
	case !w.view().Connection(core.Mesos).Survey.IsKnown && observed.FilesObstacle(w.view(), cfg, spec) != "":
		return notSurveyed
	}
	return ""
}
