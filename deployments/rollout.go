package deployments

import (
	"errors"
	"math"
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
)

// defaultRollbackFailures is the number of failures of a policy that does not state one.
const defaultRollbackFailures = 1

// defaultHealthySeconds is the minimum healthy time of a policy that does not state one. It equals Nomad's default.
const defaultHealthySeconds = 10

// ErrInvalidRollbackPolicy is the error of ParseRollbackPolicy. Its text follows the name of a label, flag or parameter.
var ErrInvalidRollbackPolicy = errors.New(`must be true, false, or conditions such as "failures=3 timeout=10m healthy=10s", ` +
	`where healthy is shorter than timeout`)

// ParseRollbackPolicy parses the value of LabelRollback, of the query parameter rollback, or of the flag --rollback. The
// value is "true", "false", or a list of failures=N, timeout=DURATION and healthy=DURATION, separated by spaces or
// commas. The last occurrence of a name applies. Unless the value is "false", the defaults are 1 failure, no timeout
// and the healthy time of withDefaultHealthyTime. Durations are rounded up to seconds. The word "default" sets IsDefault.
func ParseRollbackPolicy(value string) (core.RollbackPolicy, error) {
	policy := core.RollbackPolicy{Failures: defaultRollbackFailures}
	conditions := strings.Fields(strings.ReplaceAll(value, ",", " "))
	switch {
	case value == "true":
		return withDefaultHealthyTime(policy), nil
	case value == "false":
		return core.RollbackPolicy{}, nil
	case len(conditions) == 0:
		return core.RollbackPolicy{}, ErrInvalidRollbackPolicy
	}

	hasHealthyTime := false
	for _, condition := range conditions {
		name, limit, _ := strings.Cut(condition, "=")
		isValid := false
		switch name {
		case "default":
			policy.IsDefault = true
			isValid = condition == name
		case "failures":
			policy.Failures, isValid = ParseRolloutLabel(limit)
		case "timeout":
			policy.TimeoutSeconds, isValid = parseSeconds(limit)
		case "healthy":
			policy.HealthySeconds, isValid = parseSeconds(limit)
			hasHealthyTime = true
		}
		if !isValid {
			return core.RollbackPolicy{}, ErrInvalidRollbackPolicy
		}
	}

	if !hasHealthyTime {
		return withDefaultHealthyTime(policy), nil
	}
	policy.OverridesHealthyTime = policy.IsDefault

	// No instance could complete the healthy time before the deadline, so every release would be rolled back.
	if policy.TimeoutSeconds > 0 && policy.HealthySeconds >= policy.TimeoutSeconds {
		return core.RollbackPolicy{}, ErrInvalidRollbackPolicy
	}
	return policy, nil
}

func parseSeconds(value string) (seconds int, ok bool) {
	duration, err := time.ParseDuration(value)
	isValid := err == nil && duration >= 0 && duration <= math.MaxInt32*time.Second
	return int(math.Ceil(duration.Seconds())), isValid
}

// withDefaultHealthyTime adds the default healthy time to a policy that has a condition. That time is at most half of the
// timeout, so that a working release can finish.
func withDefaultHealthyTime(policy core.RollbackPolicy) core.RollbackPolicy {
	switch {
	case policy.TimeoutSeconds > 0:
		policy.HealthySeconds = min(defaultHealthySeconds, policy.TimeoutSeconds/2)
	case policy.Failures > 0:
		policy.HealthySeconds = defaultHealthySeconds
	}
	return policy
}

// withHealthyTime returns a policy with another healthy time. Its timeout grows by as much, or a working release might exceed it.
func withHealthyTime(policy core.RollbackPolicy, seconds int) core.RollbackPolicy {
	if policy.TimeoutSeconds > 0 {
		policy.TimeoutSeconds += max(0, seconds-policy.HealthySeconds)
	}
	policy.HealthySeconds = seconds
	return policy
}

// withoutMarks returns only the conditions of a parsed policy, which is the form that a release stores.
func withoutMarks(policy core.RollbackPolicy) core.RollbackPolicy {
	policy.IsDefault = false
	policy.OverridesHealthyTime = false
	return policy
}

// ParseRolloutLabel parses the value of a rollout label, which must be a non-negative integer.
func ParseRolloutLabel(value string) (n int, ok bool) {
	n, err := strconv.Atoi(value)
	if err != nil || n < 0 || n > math.MaxInt32 {
		return 0, false
	}
	return n, true
}
