package explain

// This file describes the problems that do not concern the instances. Package status selects and orders them.

import (
	"cmp"
	"fmt"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/leader/observed"
)

// SilentGateways describes a routed app or pod while no registered gateway reports. They may all be down, or may still serve their
// last routes.
const SilentGateways = "Its requests cannot be observed, because no registered gateway is reporting."

// DiagnoseGateways returns the diagnosis for a spec whose clients the gateways turn away, or may turn away if isCertain is false.
func DiagnoseGateways(sentences string, isCertain bool) *core.Diagnosis {
	headline := "Its instances are running, but may be unreachable for clients."
	if isCertain {
		headline = "Its instances are running, but not everything is served."
	}

	return &core.Diagnosis{
		Headline:   headline,
		Sentence:   sentences,
		Advice:     []core.Advice{{Label: "Show cluster", Verb: core.AdviceShowCluster}},
		Reason:     "gateway",
		HasProblem: true,
	}
}

// Displace replaces the diagnosis of the instances with that of a more urgent problem. The former becomes a note.
func (e *Explanation) Displace(urgent *core.Diagnosis) {
	if old := e.Diagnosis; old != nil {
		// The instances of the old version may pass their checks, but the more urgent problem is that its clients are not served.
		old.Headline = cmp.Or(e.headlineIfDisplaced, old.Headline)
		e.Notes = slices.Insert(e.Notes, 0, old.Headline+" "+old.Sentence)

		// A release still needs its decision.
		for _, verb := range []core.AdviceVerb{core.AdvicePromote, core.AdviceRollback} {
			if a := old.FindAdvice(verb); a != nil && urgent.FindAdvice(verb) == nil {
				urgent.Advice = append(urgent.Advice, *a)
			}
		}
	}

	if e.WaitingFor == "" { // Otherwise, Text describes that reason.
		e.Text = asClause(urgent.Sentence)
	}
	e.Cause, e.Diagnosis = urgent.Sentence, urgent
}

// DescribeMissingSecrets returns a sentence for each secret of one app, pod or job that does not exist.
func DescribeMissingSecrets(v *state.View, uses []observed.SecretUse) (sentences []string) {
	for _, use := range uses {
		if status, _ := v.SecretStatus(use.Source.String()); status.IsMissing && status.Error != "" {
			sentences = append(sentences, DescribeUnavailableSecret(string(use.OwnerID()), use.Source.String(), status))
		}
	}

	slices.Sort(sentences)
	return slices.Compact(sentences)
}

// DescribeUnavailableSecret returns a sentence about a secret that the listed apps, pods and jobs need.
func DescribeUnavailableSecret(users, source string, status state.SecretStatus) string {
	return fmt.Sprintf("No new task of %s can start, because the secret %s is unavailable: %s.", users, source, status.Error)
}

// DescribeOrphanedVolumes returns sentences about the given number of orphaned volumes of one app or pod.
func DescribeOrphanedVolumes(count int) string {
	return fmt.Sprintf(`%s %s orphaned. Deploy or scale up the app to reuse the data, or destroy the data with "stadion volume delete".`,
		format.Count(count, "persistent volume"), format.IsAre(count))
}
