package alerts

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"stadion/core"
)

// The timing of direct delivery. The first three values are Alertmanager's defaults.
const (
	groupWait      = 30 * time.Second
	groupInterval  = 5 * time.Minute
	repeatInterval = 4 * time.Hour
	retryInterval  = time.Minute
	retryTimeout   = time.Hour
	rateWindow     = 10 * time.Minute
	rateLimit      = 10 // maximum number of messages to one receiver within rateWindow
	// deliveryTimeLimit limits how long a round keeps starting deliveries. The remaining receivers are served in the next
	// round.
	deliveryTimeLimit = 5 * time.Second
	// maxReceivers limits the number of stored delivery states. Additional receivers get no messages until the number
	// falls below the limit.
	maxReceivers = 10_000
)

// mailbox holds the firing alerts and the delivery state of one receiver during one round.
type mailbox struct {
	state   core.AlertDelivery // a copy that the round modifies
	firing  map[core.AlertName][]*core.Alert
	failure failure
}

// deliver sends the messages that are due. Each destination server has its own goroutine, so that an unavailable server
// does not delay the others.
func (c *Controller) deliver(ctx context.Context, cfg *Config, now core.Timestamp) {
	if cfg != c.lastConfig {
		// The new configuration may have corrected a destination, so the failures say nothing about it.
		c.lastConfig, c.failures = cfg, nil
	}

	c.teams.expire(now, c.scale(rateWindow))
	boxes := c.collectMailboxes(cfg)
	byDestination := map[string][]*mailbox{}
	for _, box := range boxes {
		destination := destinationOf(box.state.Receiver)
		byDestination[destination] = append(byDestination[destination], box)
	}

	deadline := time.Now().Add(deliveryTimeLimit)
	var wg sync.WaitGroup
	for _, list := range byDestination {
		wg.Go(func() {
			for _, box := range list {
				if time.Now().Before(deadline) && ctx.Err() == nil {
					c.notifyReceiver(ctx, cfg, box, now)
				}
			}
		})
	}
	wg.Wait()

	c.updateDeliveries(boxes, now)
}

// updateDeliveries replaces the delivery states with those of the mailboxes. It omits the receivers that have neither
// alert groups nor recent messages.
func (c *Controller) updateDeliveries(boxes []*mailbox, now core.Timestamp) {
	previous := c.deliveries
	c.deliveries = map[core.Receiver]*core.AlertDelivery{}
	c.failures = map[core.Receiver]failure{}
	for _, box := range boxes {
		d := box.state
		if len(d.Groups) == 0 && c.countRecentMessages(&d, now) == 0 {
			continue
		}

		c.deliveries[d.Receiver] = &d
		c.failures[d.Receiver] = box.failure
		if len(d.Groups) == 0 {
			d.Groups = nil // A loaded row has a nil map, and the two must compare as equal.
		}
		if old := previous[d.Receiver]; reflect.DeepEqual(old, &d) {
			c.deliveries[d.Receiver] = old // Keep the old pointer, so that save does not write the row again.
		}
	}
}

// destinationOf returns a string that is equal for the receivers that share a server.
func destinationOf(r core.Receiver) string {
	if _, isMail := r.MailAddress(); isMail {
		return "mail"
	}
	if _, isWebhook := r.WebhookName(); isWebhook {
		return string(r)
	}
	return "slack"
}

// collectMailboxes returns a mailbox for each configured receiver that has firing alerts or a delivery state. Receivers
// that failed most recently come last.
func (c *Controller) collectMailboxes(cfg *Config) []*mailbox {
	boxes := map[core.Receiver]*mailbox{}
	add := func(d core.AlertDelivery) {
		if cfg.Check(d.Receiver) == nil {
			box := &mailbox{state: d, firing: map[core.AlertName][]*core.Alert{}, failure: c.failures[d.Receiver]}
			box.state.Groups = map[core.AlertName]core.AlertGroup{}
			maps.Copy(box.state.Groups, d.Groups)
			boxes[d.Receiver] = box
		}
	}

	for _, d := range c.deliveries {
		add(*d)
	}

	firing := make([]*core.Alert, 0, len(c.firing))
	for _, key := range slices.Sorted(maps.Keys(c.firing)) {
		firing = append(firing, c.firing[key])
	}
	interleaveTeams(c.Store.Snapshot(), firing) // so that one team cannot take all of maxReceivers or fill a message
	for _, a := range firing {
		for _, receiver := range a.Receivers {
			if boxes[receiver] == nil && (len(boxes) < maxReceivers || receiver == cfg.ops) {
				add(core.AlertDelivery{Receiver: receiver})
			}
			if box := boxes[receiver]; box != nil {
				box.firing[a.Name] = append(box.firing[a.Name], a)
			}
		}
	}

	// The many messages to teams during an outage must not delay the one to the operators.
	position := func(box *mailbox) core.Receiver {
		if box.state.Receiver == cfg.ops {
			return ""
		}
		return box.state.Receiver
	}
	return slices.SortedFunc(maps.Values(boxes), func(a, b *mailbox) int {
		return cmp.Or(cmp.Compare(a.failure.lastAt, b.failure.lastAt), cmp.Compare(position(a), position(b)))
	})
}

// notifyReceiver sends the messages that are due for one receiver, until one fails. A message that exceeds the rate
// limit of the receiver or of its team stays due.
func (c *Controller) notifyReceiver(ctx context.Context, cfg *Config, box *mailbox, now core.Timestamp) {
	due := c.dueMessages(box, now)
	d := &box.state
	if len(due) == 0 || !c.hasElapsed(box.failure.lastAt, now, retryInterval) {
		return
	}

	for n, m := range due {
		var p permit
		isLimited := false
		if m.name != core.AlertClusterOutage {
			p = c.teams.acquire(teamsOf(c.Store.Snapshot(), m), now)
			if !p.isGranted {
				c.logTeamLimit(p)
				continue
			}
			isLimited = c.countRecentMessages(d, now) >= rateLimit && !c.isNewTeam(d, m, now)
		}

		if isLimited && !c.hasElapsed(d.SummarizedAt, now, rateWindow) {
			c.teams.release(p)
			continue
		}
		if isLimited {
			m = summarize(due[n:], now)
		}

		if err := c.send(ctx, cfg, d.Receiver, m, now); err != nil {
			c.teams.release(p)
			c.recordFailure(ctx, box, due[n:], err, now)
			return
		}
		c.Count(metricSent, 1)
		box.failure = failure{}

		if isLimited {
			d.SummarizedAt = now
			continue
		}

		d.SentAt = append(slices.Clone(d.SentAt[max(0, len(d.SentAt)+1-rateLimit):]), now)
		box.markNotified(m, now)
	}
}

// isNewTeam reports whether a message has a new alert of a team that the receiver's recent messages did not concern. Other
// teams have then used up the receiver's rate limit, which must not delay that alert.
func (c *Controller) isNewTeam(d *core.AlertDelivery, m *message, now core.Timestamp) bool {
	snap := c.Store.Snapshot()
	isRecent := map[core.Team]bool{}

	for _, group := range d.Groups {
		if now.Sub(group.SentAt) < c.scale(rateWindow) {
			for n := range group.Firing {
				isRecent[teamOf(snap, &group.Firing[n])] = true
			}
		}
	}
	return len(isRecent) > 0 && slices.ContainsFunc(m.firing[:m.changed], func(a *core.Alert) bool { return !isRecent[teamOf(snap, a)] })
}

func (c *Controller) logTeamLimit(p permit) {
	if p.isFirst {
		c.Log.Warn("a team has reached its limit of alert messages; delaying its further messages",
			zap.String("team", cmp.Or(string(p.team.Scope), string(core.Root))), zap.Int("limit", teamRateLimit))
	}
}

func (c *Controller) countRecentMessages(d *core.AlertDelivery, now core.Timestamp) (n int) {
	for _, at := range d.SentAt {
		if now.Sub(at) < c.scale(rateWindow) {
			n++
		}
	}
	return n
}

// recordFailure schedules a retry of the unsent messages. It drops the messages that have been failing for
// retryTimeout.
func (c *Controller) recordFailure(ctx context.Context, box *mailbox, unsent []*message, err error, now core.Timestamp) {
	box.failure.record(err, now)
	c.Count(metricFailures, 1)
	for _, m := range unsent {
		fields := []zap.Field{zap.String("receiver", string(box.state.Receiver)), zap.String("alert", string(m.name)),
			zap.Error(err)}
		switch group := box.state.Groups[m.name]; {
		case group.FailingSince == 0:
			group.FailingSince = now
			box.state.Groups[m.name] = group
			c.warn(ctx, "cannot deliver an alert message; retrying", fields...)
		case c.hasElapsed(group.FailingSince, now, retryTimeout):
			box.markNotified(m, now)
			c.Count(metricDropped, 1)
			c.warn(ctx, "cannot deliver an alert message; dropping it", fields...)
		}
	}
}

// markNotified records that a message needs no further attempt.
func (box *mailbox) markNotified(m *message, now core.Timestamp) {
	if len(m.firing) == 0 {
		delete(box.state.Groups, m.name)
		return
	}
	group := core.AlertGroup{SentAt: now}
	for _, a := range m.firing {
		brief := *a
		brief.Summary, brief.Receivers = "", nil
		group.Firing = append(group.Firing, brief)
	}
	box.state.Groups[m.name] = group
}

// dueMessages returns the messages that a receiver should get now. There is at most one message per group, which
// consists of the alerts with the same name. ClusterOutage comes first, followed by the groups that have waited
// longest. While the conditions are stale and shortly afterward, only ClusterOutage is due.
func (c *Controller) dueMessages(box *mailbox, now core.Timestamp) (due []*message) {
	groups := box.state.Groups
	names := slices.AppendSeq(slices.Collect(maps.Keys(box.firing)), maps.Keys(groups))
	position := func(name core.AlertName) core.Timestamp {
		if name == core.AlertClusterOutage {
			return -1
		}
		return groups[name].SentAt
	}
	slices.SortFunc(names, func(a, b core.AlertName) int {
		return cmp.Or(cmp.Compare(position(a), position(b)), cmp.Compare(a, b))
	})

	for _, name := range slices.Compact(names) {
		if name != core.AlertClusterOutage && !c.hasElapsed(c.outageAt, now, quietPeriod) {
			continue
		}
		group := groups[name]
		m := c.newMessage(name, box.firing[name], group.Firing)
		switch {
		case len(m.firing)+len(m.resolved) == 0:
			delete(groups, name)
		case c.isDue(m, group, now):
			due = append(due, m)
		case group.FailingSince != 0:
			// The group is back in its last reported state, so the failed message is obsolete.
			group.FailingSince = 0
			groups[name] = group
		}
	}
	return due
}

// newMessage builds the message for a group by comparing its firing alerts with the alerts in its last message. An
// alert that has moved to other receivers is not reported as resolved.
func (c *Controller) newMessage(name core.AlertName, firing []*core.Alert, notified []core.Alert) *message {
	m := &message{name: name}
	severities := map[string]core.Severity{}
	for n := range notified {
		a := &notified[n]
		severities[a.Key()] = a.Severity
		if c.firing[a.Key()] == nil {
			resolved := *a
			resolved.Summary = c.resolutions[a.Key()].text
			m.resolved = append(m.resolved, &resolved)
		}
	}

	var unchanged []*core.Alert
	for _, a := range firing {
		if severities[a.Key()] == a.Severity {
			unchanged = append(unchanged, a)
		} else {
			m.firing = append(m.firing, a)
		}
	}
	m.changed = len(m.firing)
	m.firing = append(m.firing, unchanged...)
	return m
}

func (c *Controller) isDue(m *message, group core.AlertGroup, now core.Timestamp) bool {
	switch {
	case group.SentAt == 0:
		return slices.ContainsFunc(m.firing, func(a *core.Alert) bool { return c.hasElapsed(a.StartedAt, now, groupWait) })
	case m.changed+len(m.resolved) > 0:
		return c.hasElapsed(group.SentAt, now, groupInterval)
	}
	return m.name != core.AlertClusterOutage && c.hasElapsed(group.SentAt, now, repeatInterval)
}
