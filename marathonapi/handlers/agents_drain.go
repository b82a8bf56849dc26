package handlers

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/leader/machine"
	"stadion/marathonapi/status"
	"stadion/marathonapi/types"
)

// setDrain handles POST and DELETE /v2/agents/{id}/drain. Both are idempotent.
func (s *Server) setDrain(r *request) error {
	rows, _ := s.agentRows(r.snap)
	a, err := findAgent(rows, r.vars["agent"])
	if err != nil {
		return err
	}

	var drain *core.Drain
	var moves drainMoves
	var command machine.Command = machine.EndDrain{AgentID: a.ID, OnlyAutomatic: r.author().User == core.CapacityUser, By: r.author()}
	if r.Request().Method == http.MethodPost {
		drain = &core.Drain{
			AgentID: a.ID,
			Host:    a.Host,
			Engine:  a.Engine,
			By:      r.author(),
			Since:   core.NewTimestamp(s.now()),
		}
		command = machine.BeginDrain{Drain: *drain}
		if existing := r.snap.Drain(a.ID); !drain.Replaces(existing) {
			drain = existing
		}
		moves = countMoves(r, a, s.predict(r, command, nil))
	} else if a.drain != nil && a.drain.External {
		return core.Errorf(core.Conflict, "%s", describeDrain(a, moves, nil))
	} else {
		moves.sentences = s.describeEndOfDrain(r, s.predict(r, command, nil))
	}

	if !r.dryRun {
		if _, err := submit[any](s, r, command); err != nil {
			return err
		}
	}

	a.updateDrainProgress(r.snap, drain)
	agent := s.agentDetail(r, a)
	return r.respond(http.StatusOK, types.DrainResult{
		DryRun:   r.dryRun,
		Sentence: strings.Join(append([]string{describeDrain(a, moves, agent.Stopped)}, moves.sentences...), " "),
		Agent:    agent,
		Warnings: moves.warnings,
	})
}

// drainMoves is the predicted fate of the movable instances on an agent.
type drainMoves struct {
	moved          int
	stuck          instanceCount // instances that stay on the agent
	lost           instanceCount // instances that stop and find no other agent
	bound          instanceCount // instances on other agents that restart, because their targets move
	estimateReason string
	warnings       []types.Warning
	sentences      []string // further sentences for the end of the description
}

// describeEndOfDrain returns sentences about the apps and pods whose outcome the end of a drain changes.
func (s *Server) describeEndOfDrain(r *request, p *prediction) []string {
	if p.EstimateReason != "" {
		return []string{"The effect on moving and waiting instances is not known, because " + p.EstimateReason + "."}
	}

	s.addEffects(r, p)
	return s.statusReader(r).DescribeSideEffects(p.plan.Others)
}

// instanceCount is a number of instances, with those of their apps and pods that the client may view.
type instanceCount struct {
	total int
	names []string
}

func (c *instanceCount) add(r *request, id core.PathID, n int) {
	c.total += n
	if n > 0 && r.mayView(id) {
		c.names = append(c.names, string(id))
	}
}

func (c *instanceCount) String() string {
	if len(c.names) == 0 {
		return format.Count(c.total, "instance")
	}
	return format.Count(c.total, "instance") + " of " + format.List(c.names, maxNamedMembers)
}

// countMoves derives the fate of an agent's instances from the prediction of its drain.
func countMoves(r *request, a *agentRow, p *prediction) drainMoves {
	m := drainMoves{estimateReason: p.EstimateReason}
	leaving, staying := map[core.PathID]int{}, map[core.PathID]int{}
	for _, i := range a.instances {
		if !r.snap.IsMovable(i) {
			continue
		}

		if _, isStopped := slices.BinarySearch(p.Effects[i.Spec].Stopped, i.ID); isStopped || i.IsTerminating() {
			leaving[i.Spec]++
		} else {
			staying[i.Spec]++
		}
	}

	var named []status.Effect
	for _, id := range slices.Sorted(maps.Keys(p.Effects)) {
		e := p.Effects[id]
		if leaving[id]+staying[id] == 0 {
			if e.DiffersFromAnyway() {
				m.bound.add(r, id, len(e.Stopped))
			}
			continue
		}

		if r.mayView(id) {
			named = append(named, status.Effect{Effect: e, ID: id})
		}

		lost := min(leaving[id], e.Waiting, max(0, e.Missing-e.Outdated))
		m.moved += leaving[id] - lost
		m.lost.add(r, id, lost)
		m.stuck.add(r, id, staying[id])

		if e.Unplaced > 0 && r.mayView(id) && len(m.warnings) < maxWarnings {
			w := types.Warning{ID: id, Kind: types.WarningPlacement, Field: "instances", Remedy: placementRemedy, Unplaced: e.Unplaced}
			problem := fmt.Sprintf("%s would find no other agent, %s", format.Count(e.Unplaced, "instance"), placementCause)
			m.warnings = append(m.warnings, w.WithMessage(string(id)+":", problem))
		}
	}

	m.sentences = status.DescribeAssumptions(named)
	return m
}

// describeDrain describes the effects of an agent's current drain. If the agent has no drain, it describes the effects
// of having stopped the drain.
func describeDrain(a *agentRow, moves drainMoves, stopped []types.StoppedInstance) string {
	switch {
	case a.drain == nil && a.outageState != "":
		return fmt.Sprintf("%s is still %s in Mesos, so it accepts no new instances.", a.Host, a.outageState.Phrase())
	case a.drain == nil:
		return a.Host + " accepts new instances again. Moved instances do not move back."
	case a.drain.External:
		return fmt.Sprintf("%s was drained directly in %s, so the drain can only be stopped there.", a.Host, a.Engine)
	}

	sentence := a.Host + " accepts no new instances."
	add := func(n int, template string, args ...any) {
		if n > 0 {
			sentence += " " + fmt.Sprintf(template, args...)
		}
	}

	if moves.estimateReason != "" {
		add(moves.moved, "%s must move, following the upgrade strategy. It is not known whether other agents have room, because %s.",
			format.Count(moves.moved, "instance"), moves.estimateReason)
	} else {
		add(moves.moved, "%s will move, following the upgrade strategy.", format.Count(moves.moved, "instance"))
	}
	add(moves.lost.total, "%s will stop and find no other agent.", &moves.lost)
	add(moves.stuck.total, "%s cannot move yet, so the drain will wait.", &moves.stuck)
	add(moves.bound.total, "%s on other agents will also stop.", &moves.bound)

	add(a.drain.Finishing, "The drain waits for %s to finish.", format.Count(a.drain.Finishing, "instance"))
	if a.hasUnknownTasks {
		sentence += ` That includes the tasks in "stadion task unknown", which only an operator can kill.`
	}
	add(a.drain.Staying, "%s with persistent volumes will stay.", format.Count(a.drain.Staying, "instance"))

	var apps []string
	for _, i := range stopped {
		apps = append(apps, string(i.App))
	}
	add(len(stopped), "The agent also keeps the volumes of %s of %s, with their data.", format.Count(len(stopped), "stopped instance"),
		format.List(slices.Compact(apps), maxNamedMembers))
	return sentence
}
