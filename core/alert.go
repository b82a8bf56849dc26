package core

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"stadion/core/lazyregexp"
)

// AlertName is the kind of problem that an alert reports.
type AlertName string

// The names of alerts.
const (
	AlertAppDegraded       AlertName = "AppDegraded"
	AlertAppRestarting     AlertName = "AppRestarting"
	AlertAppWaiting        AlertName = "AppWaiting"
	AlertDeploymentStuck   AlertName = "DeploymentStuck"
	AlertDeploymentFailed  AlertName = "DeploymentFailed"
	AlertAutoscalerBlocked AlertName = "AutoscalerBlocked"
	AlertJobFailed         AlertName = "JobFailed"
	AlertJobMissed         AlertName = "JobMissed"
	AlertVolumeOrphaned    AlertName = "VolumeOrphaned"
	AlertClusterOutage     AlertName = "ClusterOutage"
	AlertGatewayStale      AlertName = "GatewayStale"
	AlertTokenExpiring     AlertName = "TokenExpiring"
)

// Severity is the urgency of an alert.
type Severity string

// The severities of alerts.
const (
	SeverityWarning  Severity = "warning"
	SeverityCritical Severity = "critical"
)

// The event types whose body is an *Alert.
const (
	EventAlertStarted = "alert_started"
	EventAlertEnded   = "alert_ended"
)

// Alert is a problem of an app, a pod, a job or the cluster. It is immutable once shared.
type Alert struct {
	Name AlertName `json:"name"`
	// Path is the ID of the app or pod, the permission path of the job, or Root for the cluster. A user needs the
	// "view" permission on this path to see the alert.
	Path      PathID     `json:"path"`
	Job       JobKey     `json:"job,omitempty"`
	Severity  Severity   `json:"severity"`
	Summary   string     `json:"summary,omitempty"`
	StartedAt Timestamp  `json:"startedAt,omitzero"` // when the alert began to fire
	Receivers []Receiver `json:"receivers,omitempty"`
}

// Subject returns the ID of the app, pod or job, or "/" for the cluster.
func (a *Alert) Subject() PathID {
	if a.Job != "" {
		return a.Job.ID()
	}
	return a.Path
}

// Key identifies the alert among all firing alerts.
func (a *Alert) Key() string { return string(a.Name) + ":" + cmp.Or(string(a.Job), string(a.Path)) }

// AlertsPage is the path of the list of alerts in the web UI.
const AlertsPage = "/ui/alerts"

// Page returns the unescaped path of the web UI's page for the alert's subject.
func (a *Alert) Page() string {
	switch {
	case a.Job != "":
		return "/ui/jobs/" + string(a.Job)
	case a.Path == "":
		return AlertsPage
	case a.Path == Root:
		return "/ui/cluster"
	}
	return "/ui/apps" + string(a.Path)
}

// AlertDelivery records the messages that one receiver has been sent. It is immutable once shared.
type AlertDelivery struct {
	Receiver Receiver                 `json:"receiver"`
	Groups   map[AlertName]AlertGroup `json:"groups,omitempty"`
	// SentAt holds the times of the messages that count against the rate limit, oldest first.
	SentAt []Timestamp `json:"sentAt,omitempty"`
	// SummarizedAt is the time of the last message that told the receiver that its rate limit was reached.
	SummarizedAt Timestamp `json:"summarizedAt,omitzero"`
}

// AlertGroup records the last message that a receiver was sent about the alerts with one AlertName.
type AlertGroup struct {
	SentAt Timestamp `json:"sentAt,omitzero"` // zero until the first message has been sent
	// Firing holds the alerts in that message, without their Summary and Receivers fields.
	Firing       []Alert   `json:"firing,omitempty"`
	FailingSince Timestamp `json:"failingSince,omitzero"` // time of the first failed attempt to send the next message
}

// The labels that select the alert receivers of an app, pod or job. The two "alerts." labels are supported for
// compatibility with the marathon-alerts tool.
const (
	LabelAlert             = "STADION_ALERT"
	LabelAlertsEnabled     = "alerts.enabled"
	LabelAlertSlackChannel = "alerts.slack.channel"
)

// Receiver is a destination of alerts: "#CHANNEL" or "@USER" in a chat, "mail:ADDRESS", "webhook:NAME" or ReceiverNone.
type Receiver string

// ReceiverNone disables alerts.
const ReceiverNone Receiver = "none"

// MaxReceivers is the maximum number of receivers in a list.
const MaxReceivers = 5

// ErrInvalidReceivers is the error for an invalid list of receivers. Its message describes the valid format. It does
// not quote the invalid list, which could contain the secret URL of a webhook.
var ErrInvalidReceivers = fmt.Errorf("must be none or up to %d comma-separated receivers of the form #CHANNEL, @USER, "+
	"mail:ADDRESS or webhook:NAME", MaxReceivers)

// receiverPattern excludes % and ! from mail addresses, because some servers relay such addresses to other domains.
var receiverPattern = lazyregexp.New(
	`^(?:[#@][\pL\pN_.-]{1,80}|mail:[\w+-]+(?:\.[\w+-]+)*@[a-zA-Z0-9-]+(?:\.[a-zA-Z0-9-]+)*|webhook:[\w.-]{1,63})$`)

const maxReceiverBytes = 260

// ParseReceivers parses a comma-separated list of receivers, and returns them sorted and without duplicates. Its only
// error is ErrInvalidReceivers.
func ParseReceivers(list string) (receivers []Receiver, err error) {
	if strings.TrimSpace(list) == string(ReceiverNone) {
		return []Receiver{ReceiverNone}, nil
	}

	for item := range strings.SplitSeq(list, ",") {
		item = strings.TrimSpace(item)
		if len(receivers) == MaxReceivers || len(item) > maxReceiverBytes || !receiverPattern.MatchString(item) {
			return nil, ErrInvalidReceivers
		}
		receivers = append(receivers, Receiver(item))
	}

	slices.Sort(receivers)
	return slices.Compact(receivers), nil
}

// ReceiversInLabels returns the receivers that the labels of a definition select, or nil if they select none. Invalid
// values are ignored.
func ReceiversInLabels(labels map[string]string) []Receiver {
	if list, isSet := labels[LabelAlert]; isSet {
		if receivers, err := ParseReceivers(list); err == nil {
			return receivers
		}
	}

	if strings.EqualFold(labels[LabelAlertsEnabled], "false") {
		return []Receiver{ReceiverNone}
	}

	channel := labels[LabelAlertSlackChannel]
	if channel == "" || strings.Contains(channel, ",") {
		return nil
	}
	if channel[0] != '#' && channel[0] != '@' {
		channel = "#" + channel
	}
	receivers, _ := ParseReceivers(channel)
	return receivers
}

// MailAddress returns the address of a mail receiver, or false for any other receiver.
func (r Receiver) MailAddress() (string, bool) { return strings.CutPrefix(string(r), "mail:") }

// WebhookName returns the name of a webhook receiver, or false for any other receiver.
func (r Receiver) WebhookName() (string, bool) { return strings.CutPrefix(string(r), "webhook:") }
