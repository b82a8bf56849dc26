package deployments

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"stadion/core"
)

// Labels of a spec that control its deployments. They are extensions to Marathon and are disabled by default.
const (
	// LabelCanary is the number of new instances after which a rolling upgrade waits to be promoted.
	LabelCanary = "STADION_CANARY"
	// LabelRollback is the policy for automatic rollbacks. See ParseRollbackPolicy.
	LabelRollback = "STADION_ROLLBACK"

	// LabelDeadline and LabelFailures are the former labels for the two conditions of LabelRollback. They apply only to a
	// spec without that label. Unlike it, they also roll back a deployment that only creates specs.
	LabelDeadline = "STADION_DEPLOYMENT_DEADLINE_SECONDS"
	LabelFailures = "STADION_ROLLBACK_ON_FAILURES"
)

// defaultRollbackFailures is the number of failures of a policy that does not state one.
const defaultRollbackFailures = 3

// ErrInvalidRollbackPolicy is the error of ParseRollbackPolicy. Its text follows the name of a label, flag or parameter.
var ErrInvalidRollbackPolicy = errors.New(`must be true, false, or conditions such as "failures=3 timeout=10m"`)

// ParseRollbackPolicy parses the value of LabelRollback, of the query parameter rollback, or of the flag --rollback. The
// value is "true", "false", or a list of the conditions failures=N and timeout=DURATION, separated by spaces or commas.
// Unless the value is "false", the default is 3 failures and no timeout.
func ParseRollbackPolicy(value string) (core.RollbackPolicy, error) {
	policy := core.RollbackPolicy{Failures: defaultRollbackFailures}
	conditions := strings.Fields(strings.ReplaceAll(value, ",", " "))
	switch {
	case value == "true":
		return policy, nil
	case value == "false":
		return core.RollbackPolicy{}, nil
	case len(conditions) == 0:
		return core.RollbackPolicy{}, ErrInvalidRollbackPolicy
	}
	for _, condition := range conditions {
		isValid := false
		switch name, limit, _ := strings.Cut(condition, "="); name {
		case "failures":
			policy.Failures, isValid = ParseRolloutLabel(limit)
		case "timeout":
			timeout, err := time.ParseDuration(limit)
			isValid = err == nil && timeout >= 0 && timeout <= math.MaxInt32*time.Second
			policy.TimeoutSeconds = int(math.Ceil(timeout.Seconds()))
		}
		if !isValid {
			return core.RollbackPolicy{}, ErrInvalidRollbackPolicy
		}
	}
	return policy, nil
}

// RollbackPolicyOf returns the policy that applies to a spec in a deployment. A policy that was requested with the change
// takes precedence over the spec's labels. The result is zero if the deployment only creates specs, because a rollback
// would delete them.
func RollbackPolicyOf(d *core.Deployment, spec core.RunSpec) core.RollbackPolicy {
	policy, isCurrentLabel := labeledRollbackPolicy(spec)
	isRequested := d.Rollout != nil && d.Rollout.Policy != (core.RollbackPolicy{})
	if isRequested {
		policy = d.Rollout.Policy
	}
	changesExistingSpec := func(c core.SpecChange) bool { return c.From != 0 }
	if (isRequested || isCurrentLabel) && !slices.ContainsFunc(d.Specs, changesExistingSpec) {
		return core.RollbackPolicy{}
	}
	return policy
}

// labeledRollbackPolicy returns the policy in a spec's labels, and whether it comes from LabelRollback.
func labeledRollbackPolicy(spec core.RunSpec) (policy core.RollbackPolicy, isCurrentLabel bool) {
	labels := spec.SpecLabels()
	if len(labels) == 0 {
		return policy, false
	}
	if policy, err := ParseRollbackPolicy(labels[LabelRollback]); err == nil {
		return policy, true
	}
	policy.Failures, _ = ParseRolloutLabel(labels[LabelFailures])
	policy.TimeoutSeconds, _ = ParseRolloutLabel(labels[LabelDeadline])
	return policy, false
}

// RolloutSettings holds the values of a spec's rollout labels. Zero disables a setting.
type RolloutSettings struct {
	Canary   int                 // see LabelCanary
	Rollback core.RollbackPolicy // see LabelRollback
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
	policy, _ := labeledRollbackPolicy(spec)
	return RolloutSettings{Canary: cmp.Or(spec.SpecVersionInfo().Canaries, labeledCanaries(spec)), Rollback: policy}
}
