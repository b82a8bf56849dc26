package deployments

import (
	"math"
	"strconv"

	"stadion/core"
)

// Labels of a spec that control its deployments. They are extensions to Marathon and are disabled by default.
const (
	// LabelCanary is the number of new instances after which a rolling upgrade waits to be promoted.
	LabelCanary = "STADION_CANARY"
	// LabelDeadline is the number of seconds after which an unfinished deployment is rolled back.
	LabelDeadline = "STADION_DEPLOYMENT_DEADLINE_SECONDS"
	// LabelFailures is the number of failed new instances at which a deployment is rolled back.
	LabelFailures = "STADION_ROLLBACK_ON_FAILURES"
)

// Rollout holds the values of a spec's rollout labels. Zero disables a setting.
type Rollout struct {
	Canary   int // see LabelCanary
	Deadline int // seconds; see LabelDeadline
	Failures int // see LabelFailures
}

// Setting parses the value of a rollout label, which must be a non-negative integer.
func Setting(text string) (n int, ok bool) {
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 || n > math.MaxInt32 {
		return 0, false
	}
	return n, true
}

// RolloutOf returns the rollout settings of a spec. An invalid value counts as 0. The API rejects such values, but
// earlier releases may have stored them.
func RolloutOf(spec core.RunSpec) Rollout {
	labels := spec.SpecLabels()
	if len(labels) == 0 {
		return Rollout{}
	}
	number := func(name string) int {
		n, _ := Setting(labels[name])
		return n
	}
	return Rollout{number(LabelCanary), number(LabelDeadline), number(LabelFailures)}
}

// CanariesOf returns the number of new instances after which a deployment waits to be promoted. It returns 0 if the
// spec has no canaries, if the current step has been promoted, or if the deployment is a rollback.
func CanariesOf(d *core.Deployment, spec core.RunSpec) int {
	if d == nil || d.Settings != nil && (d.Settings.Revert || d.Settings.Promoted >= d.Current) {
		return 0
	}
	return RolloutOf(spec).Canary
}
