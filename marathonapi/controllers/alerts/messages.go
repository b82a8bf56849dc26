package alerts

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/controllers/notify"
)

// The limits of one message. Discord rejects a message with more than 2,000 characters.
const (
	maxChatBytes     = 1500
	maxMailBytes     = 32 << 10
	maxWebhookAlerts = 100
)

// summaryName is the alert name of the message that reports the rate limit.
const summaryName core.AlertName = "TooManyAlerts"

// message reports the alerts that have the same name to one receiver.
type message struct {
	name     core.AlertName
	firing   []*core.Alert // the new and changed alerts come first
	changed  int           // number of new and changed alerts in firing
	resolved []*core.Alert
}

// summarize returns a single message that is sent in place of the messages that exceed the rate limit.
func summarize(withheld []*message, now core.Timestamp) *message {
	count := 0
	for _, m := range withheld {
		count += len(m.firing) + len(m.resolved)
	}
	return &message{
		name:    summaryName,
		changed: 1,
		firing: []*core.Alert{{
			Name:      summaryName,
			Severity:  core.SeverityWarning,
			StartedAt: now,
			Summary: fmt.Sprintf("Sent %d messages in %s, and %d more alerts are waiting to be reported.",
				rateLimit, format.Duration(rateWindow), count),
		}},
	}
}

// send makes one attempt to deliver a message to a receiver that the configuration permits.
func (c *Controller) send(ctx context.Context, cfg *Config, to core.Receiver, m *message, now core.Timestamp) error {
	if address, isMail := to.MailAddress(); isMail {
		return c.SendMail(ctx, address, c.title(m), c.text(m, maxMailBytes))
	}

	name, isWebhook := to.WebhookName()
	hook := cfg.file.Webhooks[name]
	if isWebhook && hook.Format != formatSlack {
		return notify.PostJSON(ctx, hook.URL, "", c.webhookPayload(to, m, now))
	}

	chat := map[string]string{"text": notify.EscapeChat(c.title(m) + "\n" + c.text(m, maxChatBytes))}
	if !isWebhook {
		hook.URL = cfg.file.SlackURL
		chat["channel"] = string(to)
	}
	return notify.PostJSON(ctx, hook.URL, "", chat)
}

// title returns a line such as "[production] AppDegraded: 2 firing, 1 resolved".
func (c *Controller) title(m *message) string {
	var counts []string
	if len(m.firing) > 0 {
		counts = append(counts, fmt.Sprintf("%d firing", len(m.firing)))
	}
	if len(m.resolved) > 0 {
		counts = append(counts, fmt.Sprintf("%d resolved", len(m.resolved)))
	}

	title := string(m.name) + ": " + strings.Join(counts, ", ")
	if c.Cluster != "" {
		title = "[" + c.Cluster + "] " + title
	}
	return title
}

// text returns the body of a message. It lists as many alerts as fit into about maxBytes, and starts with the changed
// alerts.
func (c *Controller) text(m *message, maxBytes int) string {
	var text strings.Builder
	all := slices.Concat(m.firing[:m.changed], m.resolved, m.firing[m.changed:])
	for n, a := range all {
		subject := string(a.Subject())
		if a.Path == core.Root || a.Path == "" {
			subject = "Cluster"
		}
		line := fmt.Sprintf("%s (%s): %s %s\n", subject, a.Severity, a.Summary, c.linkTo(a.Page()))
		if m.changed <= n && n < m.changed+len(m.resolved) {
			line = strings.TrimSuffix(subject+": resolved. "+a.Summary, ". ") + "\n"
		}

		if n > 0 && text.Len()+len(line) > maxBytes {
			fmt.Fprintf(&text, "and %d more: %s\n", len(all)-n, c.linkTo(core.AlertsPage))
			break
		}
		text.WriteString(line)
	}
	return strings.TrimSpace(text.String())
}

// webhookPayload is version 4 of the payload of Alertmanager's webhooks.
type webhookPayload struct {
	Version           string            `json:"version"`
	GroupKey          string            `json:"groupKey"`
	TruncatedAlerts   int               `json:"truncatedAlerts"`
	Status            string            `json:"status"`
	Receiver          string            `json:"receiver"`
	GroupLabels       map[string]string `json:"groupLabels"`
	CommonLabels      map[string]string `json:"commonLabels"`
	CommonAnnotations map[string]string `json:"commonAnnotations"`
	ExternalURL       string            `json:"externalURL"`
	Alerts            []wireAlert       `json:"alerts"`
}

func (c *Controller) webhookPayload(to core.Receiver, m *message, now core.Timestamp) *webhookPayload {
	p := &webhookPayload{
		Version:     "4",
		GroupKey:    fmt.Sprintf("{receiver=%q}:{alertname=%q}", to, m.name),
		Status:      "resolved",
		Receiver:    string(to),
		GroupLabels: map[string]string{"alertname": string(m.name)},
		ExternalURL: c.LinkURL,
	}
	if len(m.firing) > 0 {
		p.Status = "firing"
	}

	all := slices.Concat(m.firing[:m.changed], m.resolved, m.firing[m.changed:])
	p.TruncatedAlerts = max(0, len(all)-maxWebhookAlerts)
	for n, a := range all[:len(all)-p.TruncatedAlerts] {
		w := c.toWire(a, to)
		// The fingerprint ignores the severity, so that a receiver can match a resolved alert to its first message even
		// if the severity has changed.
		w.Fingerprint = fmt.Sprintf("%.8x", sha256.Sum256([]byte(c.Cluster+"\x00"+a.Key())))
		w.Status = "firing"
		if m.changed <= n && n < m.changed+len(m.resolved) {
			w.Status = "resolved"
			w.EndsAt = now.Time()
		}

		if n == 0 {
			p.CommonLabels, p.CommonAnnotations = maps.Clone(w.Labels), maps.Clone(w.Annotations)
		}
		maps.DeleteFunc(p.CommonLabels, func(name, value string) bool { return w.Labels[name] != value })
		maps.DeleteFunc(p.CommonAnnotations, func(name, value string) bool { return w.Annotations[name] != value })
		p.Alerts = append(p.Alerts, w)
	}
	return p
}
