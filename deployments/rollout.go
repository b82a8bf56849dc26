package deployments

import (
	"cmp"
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
	// LabelFailures is how many new instances must fail to trigger a rollback.
	LabelFailures = "STADION_ROLLBACK_ON_FAILURES"
)

// RolloutSettings holds the values of a spec's rollout labels. Zero disables a setting.
type RolloutSettings struct {
	Canary   int // see LabelCanary
	Deadline int // seconds; see LabelDeadline
	Failures int // see LabelFailures
}

// ParseRolloutLabel parses the value of a rollout label, which must be a non-negative integer.
func ParseRolloutLabel(value string) (n int, ok bool) {
	n, err := strconv.Atoi(value)
	if err != nil || n < 0 || n > math.MaxInt32 {
		return 0, false
	}
	return n, true
}

// RolloutOf returns the rollout settings of a spec. An invalid label counts as 0. The API rejects such values, but
// earlier releases may have stored them. Canaries that were requested with the change take precedence over the label.
func RolloutOf(spec core.RunSpec) RolloutSettings {
	labels, requested := spec.SpecLabels(), spec.SpecVersionInfo().Canaries
	if len(labels) == 0 {
		return RolloutSettings{Canary: requested}
	}
	number := func(name string) int {
		n, _ := ParseRolloutLabel(labels[name])
		return n
	}
	return RolloutSettings{cmp.Or(requested, number(LabelCanary)), number(LabelDeadline), number(LabelFailures)}
}
