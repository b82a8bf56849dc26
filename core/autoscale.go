package core

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"stadion/core/lazyregexp"
)

// The labels that configure autoscaling.
const (
	LabelAutoscale = "STADION_AUTOSCALE" // see ParseAutoscalePolicy
)

// AutoscaleUser is the user name of the autoscaler. No other user can have it, because it contains a colon.
const AutoscaleUser = "stadion:autoscale"

// AutoscalePause is how long the autoscaler does not scale an app after a user has changed its instance count.
const AutoscalePause = 5 * time.Minute

// The metrics that an autoscaling target can use. A query metric consists of MetricQueryPrefix and the query's name.
const (
	MetricCPU         = "cpu"
	MetricMem         = "mem"
	MetricQueryPrefix = "query:"
)

const maxAutoscaleTargets = 8

var (
	autoscaleRangePattern  = lazyregexp.New(`^(\d{1,6})-(\d{1,6})$`)
	autoscaleTargetPattern = lazyregexp.New(`^(?:(cpu|mem)=(\d{1,4})%|(query:[\w-]{1,63})=(\d{1,15}(?:\.\d{1,6})?))$`)
)

// AutoscalePolicy is the parsed value of LabelAutoscale.
type AutoscalePolicy struct {
	Min, Max int // 1 ≤ Min ≤ Max
	Targets  []AutoscaleTarget
	IsDryRun bool // the autoscaler records its decisions without applying them
}

// AutoscaleTarget is the desired value of one metric per instance.
type AutoscaleTarget struct {
	Metric string  `json:"metric"` // MetricCPU, MetricMem, or MetricQueryPrefix and a name
	Value  float64 `json:"target"` // positive; for CPU and memory, a whole percentage of the requested amount
}

// QueryName returns the name of the target's query. It returns false if the metric is CPU or memory.
func (t AutoscaleTarget) QueryName() (string, bool) {
	return strings.CutPrefix(t.Metric, MetricQueryPrefix)
}

// ParseAutoscalePolicy parses a value such as "2-20 cpu=70% query:backlog=100", which may end with the word
// "dry-run". Its error messages have no subject, as in "must have at most 8 targets", so the caller must put the label's
// name in front.
func ParseAutoscalePolicy(label string) (AutoscalePolicy, error) {
	var p AutoscalePolicy
	fields := strings.Fields(label)
	if n := len(fields); n > 0 && fields[n-1] == "dry-run" {
		p.IsDryRun = true
		fields = fields[:n-1]
	}
	if len(fields) < 2 || !autoscaleRangePattern.MatchString(fields[0]) {
		return AutoscalePolicy{}, errors.New(`must be a range of instances followed by targets, such as "2-20 cpu=70%"`)
	}

	lower, upper, _ := strings.Cut(fields[0], "-")
	p.Min, _ = strconv.Atoi(lower)
	p.Max, _ = strconv.Atoi(upper)
	if p.Min < 1 || p.Max < p.Min {
		return AutoscalePolicy{}, errors.New("must have a minimum of at least 1 and a maximum of at least the minimum")
	}

	if len(fields)-1 > maxAutoscaleTargets {
		return AutoscalePolicy{}, fmt.Errorf("must have at most %d targets", maxAutoscaleTargets)
	}
	for _, field := range fields[1:] {
		var t AutoscaleTarget
		if m := autoscaleTargetPattern.FindStringSubmatch(field); m != nil {
			t.Metric = m[1] + m[3]
			t.Value, _ = strconv.ParseFloat(m[2]+m[4], 64)
		}
		if t.Value == 0 {
			return AutoscalePolicy{}, fmt.Errorf("has the invalid target %.80q; use cpu=N%%, mem=N%% or query:NAME=N, "+
				"where N is positive", field)
		}

		if slices.ContainsFunc(p.Targets, func(other AutoscaleTarget) bool { return other.Metric == t.Metric }) {
			return AutoscalePolicy{}, fmt.Errorf("has several targets for %s; remove all but one", t.Metric)
		}
		p.Targets = append(p.Targets, t)
	}
	return p, nil
}

// AutoscalePolicyOf returns the policy of an app. It returns false for a pod, and if the label is missing or invalid.
func AutoscalePolicyOf(spec RunSpec) (AutoscalePolicy, bool) {
	label, isSet := spec.SpecLabels()[LabelAutoscale]
	if !isSet || spec.IsPod() {
		return AutoscalePolicy{}, false
	}

	p, err := ParseAutoscalePolicy(label)
	return p, err == nil
}

// IsAutoscaleDryRun reports whether the autoscaler must record its decisions for a spec without applying them.
func IsAutoscaleDryRun(spec RunSpec) bool {
	p, _ := AutoscalePolicyOf(spec)
	return p.IsDryRun
}

// IsAutoscaled reports whether the autoscaler controls the instance count of a spec. It returns false for a dry run.
func IsAutoscaled(spec RunSpec) bool {
	_, hasPolicy := AutoscalePolicyOf(spec)
	return hasPolicy && !IsAutoscaleDryRun(spec)
}

// IsAutoscaler reports whether the author is the autoscaler.
func (a Author) IsAutoscaler() bool { return a.User == AutoscaleUser }

// YieldsTo reports whether a change by the given author may replace the deployment without being forced. The
// autoscaler's deployments yield to the changes of all other authors, so that autoscaling never makes a user's request
// fail with a conflict. A deployment with an Origin yields too, because Marathon would have no such deployment.
func (d *Deployment) YieldsTo(author Author) bool {
	// The restart for a wrong secret must not hold up the restart for the corrected one.
	if d.By.User == SecretsUser && author.User == SecretsUser {
		return true
	}

	return (d.By.IsAutoscaler() || d.Origin != "") && !author.IsAutoscaler()
}
