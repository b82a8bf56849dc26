package cli

// This file keeps a command from reporting success for a version whose requests fail. The server finishes such a deployment if it
// cannot roll it back, because waiting would only lock the app against a fix. Its verdict is in StatusDetail.Degradation.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"stadion/deployments"
	"stadion/marathonapi/types"
)

// failsRequests reports whether the watched change has brought an app or pod a degradation that keeps the command from succeeding. An older
// degradation does not, so that a team can release and scale during an incident. The details may be nil.
func (w *changeWatcher) failsRequests(d *types.StatusDetail) bool {
	if !hasVersionFailed(d) || w.toleratesErrors(d) {
		return false
	}
	if w.deployment == "" {
		return w.awaitsVersions
	}
	return d.Degradation.Deployment == w.deployment
}

func hasVersionFailed(d *types.StatusDetail) bool {
	return d != nil && d.Degradation != nil && d.Degradation.HasVersionFailed
}

// toleratesErrors reports whether the rollback policy of the command or of the definition accepts failed requests.
func (w *changeWatcher) toleratesErrors(d *types.StatusDetail) bool {
	// A command that only waits has no policy of its own. An invalid policy is disabled, as on the server.
	policy, _ := deployments.ParseRollbackPolicy(cmp.Or(w.changeOptions.rollback, types.DefaultRollback))
	if label := gjson.GetBytes(d.Definition, "labels."+deployments.LabelRollback); label.Exists() && policy.IsDefault {
		policy, _ = deployments.ParseRollbackPolicy(label.Str)
	}
	return policy.Failures == 0 || w.steady == 0
}

// checkRequests returns an error if the server's verdict about the requests of the change is final.
func (w *changeWatcher) checkRequests() error {
	for _, id := range w.ids() {
		if d := w.specs[id].StatusDetail; w.failsRequests(d) && d.Degradation.IsFinal {
			return w.changeStaysError(d, "its requests have failed, and no later ones have shown a recovery. "+d.Degradation.Sentence)
		}
	}
	return nil
}

// describeServingProblems returns a warning for each watched app or pod whose clients may not be served although its instances run.
func (w *changeWatcher) describeServingProblems() (warnings []string) {
	for _, id := range w.ids() {
		d := w.specs[id].StatusDetail
		if d == nil {
			continue
		}

		causes := slices.Concat(types.MessagesOf(d.Problems, types.ProblemGatewayOutage),
			types.MessagesOf(d.Problems, types.ProblemUnobserved), types.MessagesOf(d.Problems, types.ProblemUnserved))
		var warning string
		switch {
		case d.Degradation != nil && !w.mayHaveRecovered(w.specs[id]):
			warning = fmt.Sprintf("%s has a problem with its requests, which began %s. %s", id, w.formatAge(d.Degradation.Since),
				d.Degradation.Sentence)
		case d.Serving > 0 && len(causes) > 0:
			warning = fmt.Sprintf("Some routes, ports or names of %s may not work. %s", id, strings.Join(causes, " "))
		default:
			continue
		}
		warnings = append(warnings, "warning: "+w.relay(warning)+" Details: "+w.commandf("why %s", id))
	}
	return warnings
}

// mayHaveRecovered reports whether an app or pod has a degradation from before the command, although its new version has served
// requests and has failed none. The server needs more requests than a release does before it declares a problem over.
func (w *changeWatcher) mayHaveRecovered(s *watchedSpec) bool {
	if s.StatusDetail == nil || s.Degradation == nil || s.Degradation.HasVersionFailed || s.Degradation.Since >= w.since || !s.isReleased {
		return false
	}

	requests := s.testedRequests()
	return requests.Failed == 0 && requests.Succeeded > 2*requests.Rejected
}

// describeUnconfirmedRecoveries returns a warning for each watched app or pod whose degradation the change may have ended.
func (w *changeWatcher) describeUnconfirmedRecoveries() (warnings []string) {
	for _, id := range w.ids() {
		if s := w.specs[id]; w.mayHaveRecovered(s) {
			warning := fmt.Sprintf("The problem with the requests of %s began %s, and may be over. %s", id,
				w.formatAge(s.Degradation.Since), s.Degradation.Sentence)
			warnings = append(warnings, "warning: "+w.relay(warning)+" Details: "+w.commandf("why %s", id))
		}
	}
	return warnings
}
