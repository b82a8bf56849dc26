package core

import (
	"errors"
	"math"
	"strconv"
	"strings"
	"time"
)

// Labels that control the traffic to the instances of an app or pod.
const (
	// LabelKillDelay is the number of seconds for which a task is shown as TASK_KILLING before it receives SIGTERM.
	LabelKillDelay = "STADION_KILL_DELAY_SECONDS"
	// LabelCanaryWeight is the percentage of the traffic that new canaries receive. See Canary.Weight.
	LabelCanaryWeight = "STADION_CANARY_WEIGHT"
	// LabelRateLimit is the number of requests per second that the gateway accepts from one client address.
	LabelRateLimit = "STADION_RATE_LIMIT"
	// LabelMaxBody is the size of the largest request body that the gateway accepts.
	LabelMaxBody = "STADION_MAX_BODY"
)

// MaxKillDelaySeconds is the largest valid value of LabelKillDelay.
const MaxKillDelaySeconds = 300

// The types of the events that are meant for load balancers. Marathon does not have these events, so an event stream
// receives them only if it requests them by name.
const (
	EventInstanceStopping = "instance_stopping_event"
	EventDeploymentWeight = "deployment_weight_event"
)

// InstanceStopping is the body of instance_stopping_event, which announces that an instance is about to be killed.
type InstanceStopping struct {
	AppID      PathID     `json:"appId"`
	InstanceID InstanceID `json:"instanceId"`
	TaskIDs    []TaskID   `json:"taskIds"`
}

// DeploymentWeight is the body of deployment_weight_event. Each event concerns one app or pod. Weights holds the
// percentage of the traffic that the canaries of that app or pod receive. It is empty after the canaries have been
// promoted.
type DeploymentWeight struct {
	ID      string         `json:"id"`
	Weights map[PathID]int `json:"weights"`
}

// ParseKillDelay parses the value of LabelKillDelay. It returns false if the value is empty or invalid.
func ParseKillDelay(value string) (time.Duration, bool) {
	seconds, ok := parseUpTo(value, MaxKillDelaySeconds)
	return time.Duration(seconds) * time.Second, ok
}

// ParsePercent parses an integer between 0 and 100. It returns false if the value is empty or invalid.
func ParsePercent(value string) (int, bool) { return parseUpTo(value, 100) }

func parseUpTo(value string, limit int) (int, bool) {
	n, err := strconv.Atoi(value)
	if err != nil || n < 0 || n > limit {
		return 0, false
	}
	return n, true
}

// ParseRateLimit parses the value of LabelRateLimit and returns requests per second.
func ParseRateLimit(value string) (float64, error) {
	rate, err := strconv.ParseFloat(value, 64)
	if err != nil || !(rate >= 0) || math.IsInf(rate, 0) {
		return 0, errors.New("expected a number of requests per second")
	}
	return rate, nil
}

// ParseMaxBody parses the value of LabelMaxBody and returns bytes. The suffixes k, m and g are powers of 1024.
func ParseMaxBody(value string) (int64, error) {
	digits := strings.ToLower(value)
	shift := 0
	for n, suffix := range []string{"k", "m", "g"} {
		if number, ok := strings.CutSuffix(digits, suffix); ok {
			digits = number
			shift = 10 * (n + 1)
			break
		}
	}

	size, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || size < 0 || size > math.MaxInt64>>shift {
		return 0, errors.New("expected a size such as 512k or 10m")
	}
	return size << shift, nil
}
