package explain

import (
	"fmt"
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/leader/observed"
)

const maxAgentNotes = 3

// noteFailingAgents names the agents on which the current configuration fails although it works on other agents.
func (s *situation) noteFailingAgents() {
	if !s.isDefined() {
		return
	}

	failures := map[string]string{} // description of the latest failure, by host
	for _, e := range slices.Backward(s.view.EndedInstances(s.Spec)) {
		if e.Failed() && s.spec.SpecVersionInfo().IsUpToDate(e.Version) && s.now.Sub(e.EndedAt) <= killNoteWindow {
			failures[e.Host] = fmt.Sprintf("%s (%s)", DescribeTermination(e), format.Ago(e.EndedAt, s.now))
		}
	}
	if i := FirstWithFailedCheck(s.view, s.Spec, s.now); i != nil && i.Agent != nil && !s.isOutdated(i) {
		failures[i.Agent.Host] = "does not pass its checks"
	}
	if len(failures) == 0 {
		return
	}

	worksElsewhere := false
	classifier := NewClassifier(s.view, &s.cfg, s.Spec, s.now)
	for i := range s.view.InstancesOf(s.Spec) {
		if i.Agent == nil || s.isOutdated(i) {
			continue
		}
		if observed.AvailabilityOf(s.view, i) == core.Available && classifier.Failure(i) == nil {
			worksElsewhere = true
			delete(failures, i.Agent.Host)
		}
	}
	if !worksElsewhere || len(failures) > maxAgentNotes {
		return
	}

	for _, host := range slices.Sorted(maps.Keys(failures)) {
		s.addNote(fmt.Sprintf("the last task on agent %s %s, but the same version works on other agents", host, failures[host]))
	}
}
