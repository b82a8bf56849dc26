package types

import (
	"math"
	"time"

	"stadion/core"
	"stadion/core/format"
)

// Quantity identifies the figure that a chart shows.
type Quantity string

// The quantities of apps, pods and groups. An instance has only the last two. Their values are the means of a step.
const (
	QuantityRequests Quantity = "requests" // per second
	QuantityErrors   Quantity = "errors"   // per second
	QuantityLatency  Quantity = "latency"  // milliseconds
	QuantityCPUs     Quantity = "cpus"     // cores
	QuantityMemory   Quantity = "memory"   // MiB
)

// The quantities of the cluster. Their values are the highest counts of a step.
const (
	QuantityRunning     Quantity = "running"
	QuantityWaiting     Quantity = "waiting"
	QuantityDeployments Quantity = "deployments"
)

var quantityTitles = map[Quantity]string{
	QuantityRequests: "Requests", QuantityErrors: "Errors", QuantityLatency: "Mean latency", QuantityCPUs: "CPUs", QuantityMemory: "Memory",
	QuantityRunning: "Running instances", QuantityWaiting: "Waiting instances", QuantityDeployments: "Deployments",
}

// Title returns the name that users see.
func (q Quantity) Title() string { return quantityTitles[q] }

// Format returns a value with its unit, such as "12/s" or "512 MiB".
func (q Quantity) Format(value float64) string {
	switch q {
	case QuantityRequests, QuantityErrors:
		return formatRounded(value) + "/s"
	case QuantityLatency:
		return format.Latency(value)
	case QuantityCPUs:
		return format.Number(math.Round(value*100) / 100)
	case QuantityMemory:
		return format.Size(math.Round(value))
	}
	return format.Number(value)
}

// formatRounded keeps about two digits of a small number. It never shows a few errors as 0.
func formatRounded(x float64) string {
	switch {
	case x >= 10:
		return format.Number(math.Round(x))
	case x >= 0.1:
		return format.Number(math.Round(10*x) / 10)
	case x > 0 && x < 0.001:
		return "<0.001"
	}
	return format.Number(x)
}

// Charts is the response of GET /v2/status/charts. All charts have the same steps, and the last step contains the current time.
type Charts struct {
	PeriodSeconds int            `json:"periodSeconds"`
	Start         core.Timestamp `json:"start"` // of the first step
	StepSeconds   int            `json:"stepSeconds"`
	Since         core.Timestamp `json:"since,omitzero"` // time of the oldest data in the period; 0 if there is none
	Apps          int            `json:"apps,omitempty"` // for a group, the number of apps and pods in the sums
	// IsPartial is set if the client may view only a part of the group. It does not reveal whether the group has other members.
	IsPartial bool `json:"partial,omitempty"`

	Charts []Chart        `json:"charts"`           // omits the traffic if there were no requests, and the usage if nothing has run
	Errors *ErrorEpisodes `json:"errors,omitempty"` // nil if no request has failed

	Changes        []ChartChange `json:"changes,omitempty"` // oldest first
	OmittedChanges int           `json:"omittedChanges,omitempty"`

	// Note says why older data may be missing, and UsageNote why the current usage is unknown or incomplete.
	Note      string `json:"note,omitempty"`
	UsageNote string `json:"usageNote,omitempty"`
	IsLoading bool   `json:"loading,omitempty"` // Prometheus has not responded yet, so a later request may get more data
}

// Step returns the length of a step.
func (c *Charts) Step() time.Duration { return time.Duration(c.StepSeconds) * time.Second }

// Period returns the length of the period.
func (c *Charts) Period() time.Duration { return time.Duration(c.PeriodSeconds) * time.Second }

// TimeOf returns the start of a step.
func (c *Charts) TimeOf(step int) core.Timestamp { return c.Start.Add(time.Duration(step) * c.Step()) }

// Chart holds one quantity.
type Chart struct {
	Quantity Quantity   `json:"quantity"`
	Values   []*float64 `json:"values"` // one for each step; nil if the value is unknown
	// Requested holds the resources that the measured instances have requested, like Values. Only CPUs and memory have it.
	Requested []*float64 `json:"requested,omitempty"`

	Latest *float64 `json:"latest,omitempty"` // the value of the last seconds; nil if there is none
	// Current describes the last seconds, as in "120 MiB of 256 MiB", "no requests" or "unknown".
	Current string `json:"current"`
}

// Peak returns the highest value of a step, and the first step that has it. The step is -1 if no value is known.
func (c *Chart) Peak() (value float64, step int) {
	step = -1
	for n, v := range c.Values {
		if v != nil && (step < 0 || *v > value) {
			value, step = *v, n
		}
	}
	return value, step
}

// PeakWithLatest is like Peak, but includes the latest value, which can exceed the mean of its step.
func (c *Chart) PeakWithLatest() (value float64, step int) {
	value, step = c.Peak()
	if c.Latest != nil && *c.Latest > value {
		return *c.Latest, len(c.Values) - 1
	}
	return value, step
}

// DescribeStep returns the value of a step in the form of Current, or "" if the value is unknown.
func (c *Chart) DescribeStep(step int) string {
	if c.Values[step] == nil {
		return ""
	}
	if step >= len(c.Requested) || c.Requested[step] == nil {
		return c.Quantity.Format(*c.Values[step])
	}
	return c.Quantity.FormatUsage(*c.Values[step], *c.Requested[step])
}

// FormatUsage returns a string such as "120 MiB of 256 MiB".
func (q Quantity) FormatUsage(used, requested float64) string {
	if q == QuantityCPUs { // An app may request 0.001 CPUs, which Format would round to 0.
		return q.Format(used) + " of " + format.Number(requested)
	}
	return q.Format(used) + " of " + q.Format(requested)
}

// ChartChange is a change that has created a version of an app or pod.
type ChartChange struct {
	ChangeInfo
	Text  string `json:"text"`  // such as "scaled /web from 3 to 9"
	Label string `json:"label"` // a short form, such as "v3" or "3→9"
	// IsScaling is set if the configuration has stayed the same. Such changes give way to the others where room is short.
	IsScaling bool `json:"scaling,omitempty"`
}

// ErrorEpisodes lists the times in which requests have failed.
type ErrorEpisodes struct {
	// MinPercent is the share of the requests that has failed in each step of an episode. It is the highest of 5, 1 and 0 that a step has
	// reached, so that a background of rare errors does not hide the start of an outage.
	MinPercent int            `json:"minPercent"`
	Latest     []ErrorEpisode `json:"latest"`            // oldest first
	Earlier    int            `json:"earlier,omitempty"` // number of episodes before those in Latest
}

// ErrorEpisode is a series of steps with errors.
type ErrorEpisode struct {
	// The episode has begun in the step from BeganAfter to BeganBy. BeganAfter is 0 if the time before that step has no data.
	BeganAfter core.Timestamp `json:"beganAfter,omitzero"`
	BeganBy    core.Timestamp `json:"beganBy"`
	Until      core.Timestamp `json:"until,omitzero"` // end of its last step; 0 if requests are still failing
	PeakShare  float64        `json:"peakShare"`      // highest share of failed requests in a step, from 0 to 1
}

// Describe returns one sentence for each episode, and one about the earlier episodes.
func (e *ErrorEpisodes) Describe(formatTime func(core.Timestamp) string) (sentences []string) {
	subject := "Errors"
	if e.MinPercent > 0 {
		subject = "Errors in at least " + format.Number(float64(e.MinPercent)) + "% of the requests"
	}
	if e.Earlier > 0 {
		sentences = append(sentences, subject+" also occurred "+format.Count(e.Earlier, "time")+" earlier in the period.")
	}

	for _, episode := range e.Latest {
		start := " began before " + formatTime(episode.BeganBy)
		if episode.BeganAfter != 0 {
			start = " began between " + formatTime(episode.BeganAfter) + " and " + formatTime(episode.BeganBy)
		}

		end := " and continue"
		if episode.Until != 0 {
			end = " and lasted until about " + formatTime(episode.Until)
		}
		if episode.BeganAfter == 0 && episode.Until != 0 && formatTime(episode.Until) == formatTime(episode.BeganBy) {
			start, end = " began at an unknown time", " and ended at about "+formatTime(episode.Until)
		}

		const whole = 1_000_000
		peak := format.Share(uint64(math.Ceil(episode.PeakShare*whole)), whole)
		sentences = append(sentences, subject+start+end+" (peak "+peak+").")
	}
	return sentences
}
