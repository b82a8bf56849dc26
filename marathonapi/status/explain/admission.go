package explain

import (
	"stadion/core"
	"stadion/core/redact"
	"stadion/core/state"
	"stadion/offers"
)

// Postponement returns the reason why the engine has not admitted the launch of an instance yet, or "" if there is none.
func Postponement(i *core.Instance) string {
	for _, t := range i.Tasks {
		if i.Condition.IsLaunching() && t.Status != nil && t.Status.Reason == offers.LaunchPostponed {
			return redact.String(t.Status.Message)
		}
	}
	return ""
}

// blockingRejection returns a rejected write that keeps a spec from starting or serving on its engine, or "".
func blockingRejection(v *state.View, cfg *offers.Config, spec core.RunSpec) string {
	for _, engine := range cfg.Engines {
		for _, r := range v.Connection(engine.Name).Rejections[spec.SpecID()] {
			if r.IsBlocking && spec.InstanceCount() > 0 && cfg.EngineOf(spec) == engine.Name {
				return r.Message
			}
		}
	}
	return ""
}

// notAdmitted quotes the engine's reason for not admitting or not placing an instance.
func (s *situation) notAdmitted() string {
	if s.postponement != "" || s.firstWaiting == nil {
		return s.postponement
	}

	if s.cfg.PolicyOf != nil {
		p := s.cfg.PolicyOf(s.Spec)
		if p != nil && p.Exclusion != "" && s.canRunOn(p.Engine) {
			return p.Exclusion
		}
	}

	if s.reserving {
		return s.objectRejected()
	}
	return ""
}

func (s *situation) objectRejected() string { return blockingRejection(s.view, &s.cfg, s.spec) }

// noteRejections reports the rejected writes that the wait reason does not mention.
func (s *situation) noteRejections() {
	for _, engine := range s.cfg.Engines {
		for _, r := range s.view.Connection(engine.Name).Rejections[s.Spec] {
			if r.Message != s.Text {
				s.addNote(r.Message)
			}
		}
	}
}

// describePostponedOld explains why an instance of an earlier version, such as the stable one, has not been admitted.
func (s *situation) describePostponedOld(i *core.Instance) string {
	reason := Postponement(i)
	if reason == "" || i.Goal != core.GoalRunning || !s.isOutdated(i) {
		return ""
	}
	return "an instance of the previous version cannot start: " + reason
}
