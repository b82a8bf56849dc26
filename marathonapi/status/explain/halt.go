package explain

import (
	"cmp"
	"fmt"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

// DescribeHalt returns sentences about who has ended the release of a spec and why. They do not change with time.
func DescribeHalt(spec core.RunSpec, halt *core.Halt) string {
	text := describeHaltedRelease(spec, halt)
	if halt.Reason != "" {
		text += ": " + halt.Reason
	}

	text = format.Sentence(text)
	if evidence := describeEvidence(&halt.ReleaseFailure); evidence != "" {
		text += " " + format.Sentence(evidence)
	}
	return text
}

// describeHaltedRelease returns a clause such as "the release of v2 was halted".
func describeHaltedRelease(spec core.RunSpec, halt *core.Halt) string {
	subject := "the release of " + format.Version(spec)
	if halt.IsRestart {
		subject = "the restart"
	}

	if halt.By.Client == core.ClientServer {
		return subject + " was halted"
	}
	return subject + " was stopped by " + cmp.Or(halt.By.Name(), "a user")
}

// DescribeHaltOutlook returns sentences about what happens to a halted spec from now on, and how a user can continue.
func DescribeHaltOutlook(v *state.View, spec core.RunSpec, halt *core.Halt) string {
	stable, isStored := v.StableSpec(spec.SpecID())
	if halt.IsRestart || !isStored {
		return types.RestartWarning + " Restart again to continue."
	}

	candidate, old := format.Version(spec), format.Version(stable)
	if spec.IsResident() {
		return fmt.Sprintf("Each volume keeps the version that it last ran, and added instances get %s. "+
			"Deploy again to continue, or roll back if %[1]s can read the data that %s has written.", old, candidate)
	}
	return fmt.Sprintf("No further instance gets %s, and added instances get %s. Deploy again to continue, or roll back.", candidate, old)
}

// addHalt adds the halt of the spec's release, if there is one, to its diagnosis. The halt is the whole diagnosis unless the
// instances have a problem of their own.
func (s *situation) addHalt(a *core.Diagnosis) {
	halt := s.view.HaltOf(s.Spec)
	if halt == nil || !s.Status.NeedsAttention() {
		return
	}

	// A rollback of a restart would start the same definition.
	remedy := s.rollbackAdvice()
	if halt.IsRestart {
		remedy = []core.Advice{s.newAdvice("Restart", core.AdviceRestart, "")}
	}
	outlook := DescribeHaltOutlook(s.view, s.spec, halt)

	if s.Status == core.StatusHalted {
		s.Cause, s.headlineIfDisplaced = DescribeHalt(s.spec, halt), ""
		*a = core.Diagnosis{
			Headline:   "Its last release has not finished.",
			Sentence:   s.Cause,
			Outlook:    outlook,
			Task:       halt.Task(),
			Advice:     append(remedy, s.newAdvice("Edit", core.AdviceEdit, "")),
			Reason:     "update",
			HasProblem: true,
		}
		return
	}

	a.Sentence = format.Sentence(describeHaltedRelease(s.spec, halt)) + " " + a.Sentence
	s.addReleaseNote(DescribeHalt(s.spec, halt) + " " + outlook)

	// The halted version is the likely cause of broken instances, but not of a missing agent or secret.
	others := slices.DeleteFunc(a.Advice, func(other core.Advice) bool { return slices.Contains(remedy, other) })
	if s.Status.Tone() == core.ToneBroken {
		a.Advice = slices.Concat(remedy, others)
	} else {
		a.Advice = slices.Concat(others, remedy)
	}
}
