package explain

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/format"
	"stadion/leader/observed"
)

// otherAgentFactor is how much longer a version must have run elsewhere before an agent is suspected. The margin is wide, because a good
// run elsewhere blames the agent, whereas an earlier good run only withholds the advice to roll back.
const otherAgentFactor = 4

const (
	maxAgentNotes = 3
	// minFailuresOnAgent is the number of failures from which it is worth a note that they all happened on one agent.
	minFailuresOnAgent = 3
)

// agentFailure describes a launch that has failed on an agent.
type agentFailure struct {
	host, text string // text is a phrase such as "exited with code 1 after 2 s"
	launchedAt core.Timestamp
	run        time.Duration // how long the launch worked
	// peerStartedBy is the latest start of a launch that would have failed too, if the fault had been the same on every agent.
	peerStartedBy core.Timestamp
}

// findFailingAgents returns the latest failure of the current configuration on each agent, by host, if the configuration has run much
// longer on another agent. It also returns that time. A replacement that has merely not crashed yet is no evidence against an agent.
func (s *situation) findFailingAgents() (latest map[string]agentFailure, goodRun time.Duration) {
	failures := s.listAgentFailures()
	latest = map[string]agentFailure{}
	for _, f := range failures {
		latest[f.host] = f
	}
	if len(latest) == 0 || len(latest) > maxAgentNotes {
		return nil, 0
	}

	var failingRun time.Duration
	for _, f := range latest {
		failingRun = max(failingRun, f.run)
	}
	first := failures[slices.IndexFunc(failures, func(f agentFailure) bool { return f.run <= otherAgentFactor*failingRun })]

	classifier := NewClassifier(s.view, &s.cfg, s.Spec, s.now)
	for i := range s.view.InstancesOf(s.Spec) {
		isAvailable := observed.AvailabilityOf(s.view, i) == core.Available && classifier.Failure(i) == nil
		if !isAvailable || i.Agent == nil || s.isOutdated(i) {
			continue
		}

		// If the version works on an agent where it has failed, the fault comes and goes, and need not depend on any agent.
		if _, hasFailedHere := latest[i.Agent.Host]; hasFailedHere {
			return nil, 0
		}

		// An old launch does not show that the version can still start. Its image, secret or database may have changed since.
		if i.ActiveSince >= first.launchedAt.Add(-usualStartTime) {
			goodRun = max(goodRun, s.now.Sub(i.ActiveSince))
		}
	}

	if goodRun <= max(minGoodRun, otherAgentFactor*failingRun) {
		return nil, 0
	}
	return latest, goodRun
}

// listAgentFailures returns the failures of the current configuration in the last hour, oldest first.
func (s *situation) listAgentFailures() (failures []agentFailure) {
	for _, e := range slices.Backward(s.view.EndedInstances(s.Spec)) {
		if e.Failed() && s.spec.SpecVersionInfo().IsUpToDate(e.Version) && s.now.Sub(e.EndedAt) <= killNoteWindow {
			text := fmt.Sprintf("%s (%s)", DescribeTermination(e), format.Ago(e.EndedAt, s.now))
			// The time until a crash varies. A launch that is killed for its checks has not worked all that time.
			peerStartedBy := e.EndedAt.Add(-2 * e.RunTime())
			if wasKilledByCheck(e) {
				peerStartedBy = e.EndedAt
			}
			failures = append(failures, agentFailure{e.Host, text, e.StagedAt, e.RunTime(), peerStartedBy})
		}
	}

	// An instance that has just started is expected to fail its checks.
	i := FirstWithFailedCheck(s.view, s.Spec, s.now)
	if i != nil && i.Agent != nil && !s.isOutdated(i) && s.now.Sub(i.ActiveSince) >= usualStartTime {
		run := max(0, findCheckFailureTime(s.view, i).Sub(i.ActiveSince))
		failures = append(failures, agentFailure{i.Agent.Host, "does not pass its checks", i.ActiveSince, run, s.now})
	}
	return failures
}

// noteFailingAgents reports the result of findFailingAgents.
func (s *situation) noteFailingAgents() {
	if !s.isDefined() {
		return
	}

	failures, goodRun := s.findFailingAgents()
	if len(failures) == 0 {
		s.noteOnlyAgentWithFailures()
	}
	for _, host := range slices.Sorted(maps.Keys(failures)) {
		// If the good run began later, the fault may have ended everywhere before it could hit that run.
		f := failures[host]
		if s.now.Sub(f.peerStartedBy) > goodRun {
			continue
		}

		s.addNote(fmt.Sprintf("the last task on agent %s %s, but the same version has run for %s on another agent", host,
			f.text, format.Duration(goodRun)))
	}
}

// noteOnlyAgentWithFailures states where the failures happen, if that is a single agent and instances keep working on others. That is
// a fact, but no evidence against the agent, because a new launch might fail everywhere.
func (s *situation) noteOnlyAgentWithFailures() {
	failures := s.listAgentFailures()
	if len(failures) < minFailuresOnAgent {
		return
	}

	host := failures[0].host
	if slices.ContainsFunc(failures, func(f agentFailure) bool { return f.host != host }) {
		return
	}

	for i := range s.view.InstancesOf(s.Spec) {
		isElsewhere := i.Agent != nil && i.Agent.Host != host
		if isElsewhere && observed.AvailabilityOf(s.view, i) == core.Available {
			s.addNote(fmt.Sprintf("all %d recent failures happened on %s; whether a new task would work on a different agent is not known",
				len(failures), host))
			return
		}
	}
}
