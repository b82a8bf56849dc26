package admission

import (
	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/jobs"
)

// AlertReceivers checks receivers against the server's alert configuration.
type AlertReceivers interface {
	// Check returns an error if the server cannot deliver alerts to a receiver.
	Check(core.Receiver) error
}

// checkAlertReceivers rejects a change that sets the STADION_ALERT label to a receiver that the server cannot deliver
// to. Unchanged labels are not checked, so that an app can still be scaled and deployed after its webhook has been
// removed from the server's configuration.
func (s *Service) checkAlertReceivers(tree core.Tree, ch core.Change) error {
	for _, spec := range ch.Put {
		value, isSet := spec.SpecLabels()[core.LabelAlert]
		if !isSet {
			continue
		}
		if old, exists := tree.Spec(spec.SpecID()); exists && old.SpecLabels()[core.LabelAlert] == value {
			continue
		}

		if problems := s.UnavailableReceivers(spec.SpecLabels()); len(problems) > 0 {
			path := "/labels/" + core.LabelAlert
			if len(ch.Put) > 1 {
				path = string(spec.SpecID()) + path
			}
			return core.NewValidationError(path, problems[0])
		}
	}
	return nil
}

// checkJobAlertReceivers is like checkAlertReceivers, but for a job or workflow.
func (s *Service) checkJobAlertReceivers(_ *state.View, old, job *core.Job) error {
	labels := jobs.LabelsOf(job)
	value, isSet := labels[core.LabelAlert]
	isUnchanged := old != nil && jobs.LabelsOf(old)[core.LabelAlert] == value
	if !isSet || isUnchanged {
		return nil
	}

	if problems := s.UnavailableReceivers(labels); len(problems) > 0 {
		return core.NewValidationError("/labels/"+core.LabelAlert, problems[0])
	}
	return nil
}

// UnavailableReceivers checks the alert receivers in labels. It returns one message for each receiver that the
// server cannot deliver to.
func (s *Service) UnavailableReceivers(labels map[string]string) (problems []string) {
	if s.AlertReceivers == nil {
		return nil
	}

	for _, receiver := range core.ReceiversInLabels(labels) {
		if err := s.AlertReceivers.Check(receiver); err != nil {
			problems = append(problems, err.Error())
		}
	}
	return problems
}
