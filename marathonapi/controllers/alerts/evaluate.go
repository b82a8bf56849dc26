package alerts

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/fair"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

const (
	maxAlerts        = 10_000 // maximum number of firing alerts, not counting ClusterOutage
	maxSummaryLength = 600    // characters
	// summaryInterval is the minimum time between two writes that change only the summary of an alert.
	summaryInterval = time.Minute
)

var outageKey = (&core.Alert{Name: core.AlertClusterOutage, Path: core.Root}).Key()

// evaluate starts, updates and resolves alerts. If the conditions are stale, it changes only ClusterOutage.
func (c *Controller) evaluate(cfg *Config, conditions []types.AlertCondition, isStale bool, now core.Timestamp) {
	pending := map[string]core.Timestamp{}
	isKept, isHandled := map[string]bool{}, map[string]bool{}
	var starting []*core.Alert
	for n := range conditions {
		condition := &conditions[n]
		a := condition.Alert
		a.Receivers = cfg.receiversOf(&a)
		if slices.Contains(a.Receivers, core.ReceiverNone) {
			continue
		}
		a.Summary = format.Truncate(strings.Join(strings.Fields(a.Summary), " "), maxSummaryLength)

		key := condition.Key()
		delay := time.Duration(condition.ForSeconds) * time.Second
		pending[key] = cmp.Or(c.pending[key], now)
		isDue := c.hasElapsed(cmp.Or(condition.Since, pending[key]), now, delay)
		switch {
		case isStale && key != outageKey:
			continue
		case isHandled[key]:
			continue // If an alert has several conditions, the first one that is due provides the summary.
		case isDue && c.firing[key] == nil:
			isHandled[key] = true
			starting = append(starting, &a)
		case isDue:
			isKept[key] = true
			isHandled[key] = true
			c.updateAlert(&a, now)
		case !c.hasElapsed(c.startedAt, now, delay+quietPeriod):
			// A new leader restarts the delay. An alert that already fires must not resolve meanwhile.
			isKept[key] = true
		}
	}
	c.pending = pending

	isSettled := c.hasElapsed(c.startedAt, now, quietPeriod)
	for key, a := range c.firing {
		isInherited := a.StartedAt < c.startedAt
		isConditionKnown := !isStale || key == outageKey
		mayResolve := isConditionKnown && (isSettled || !isInherited)
		if mayResolve && !isKept[key] {
			delete(c.firing, key)
			delete(c.updatedAt, key)
		}
	}

	c.startAlerts(c.withoutRedundant(starting), now)
}

// resolution says what was known when an alert resolved.
type resolution struct {
	text string
	at   core.Timestamp
}

// keepResolutions remembers the texts of the alerts that have just resolved, because their messages may be due only later.
func (c *Controller) keepResolutions(texts map[string]string, now core.Timestamp) {
	for key, text := range texts {
		c.resolutions[key] = resolution{text, now}
	}
	maps.DeleteFunc(c.resolutions, func(key string, r resolution) bool {
		return c.firing[key] != nil || c.hasElapsed(r.at, now, 2*groupInterval)
	})
}

// coveredBy lists the alerts that make another alert of the same app redundant, because they report the same cause.
var coveredBy = map[core.AlertName][]core.AlertName{
	core.AlertAppWaiting:      {core.AlertAppDegraded},
	core.AlertDeploymentStuck: {core.AlertAppDegraded, core.AlertAppRestarting, core.AlertAppWaiting},
}

// withoutRedundant removes the starting alerts that another alert covers. An alert that already fires is never removed for that
// reason, because its receivers would read that the problem is resolved.
func (c *Controller) withoutRedundant(starting []*core.Alert) []*core.Alert {
	isStarting := make(map[string]bool, len(starting))
	for _, a := range starting {
		isStarting[a.Key()] = true
	}

	return slices.DeleteFunc(starting, func(a *core.Alert) bool {
		return slices.ContainsFunc(coveredBy[a.Name], func(name core.AlertName) bool {
			key := (&core.Alert{Name: name, Path: a.Path}).Key()
			return isStarting[key] || c.firing[key] != nil
		})
	})
}

// updateAlert replaces a firing alert if its severity, receivers or summary have changed.
func (c *Controller) updateAlert(a *core.Alert, now core.Timestamp) {
	key := a.Key()
	old := c.firing[key]
	changesRouting := a.Severity != old.Severity || !slices.Equal(a.Receivers, old.Receivers)
	isSummaryDue := a.Summary != old.Summary && c.hasElapsed(c.updatedAt[key], now, summaryInterval)
	if changesRouting || isSummaryDue {
		a.StartedAt = old.StartedAt
		c.firing[key] = a
		c.updatedAt[key] = now
	}
}

// startAlerts marks alerts as firing until maxAlerts or their team's share of it is reached. The remaining alerts start in
// a later round, after other alerts have resolved.
func (c *Controller) startAlerts(starting []*core.Alert, now core.Timestamp) {
	overflow := 0
	snap := c.Store.Snapshot()
	counts := map[core.Team]int{}
	for _, a := range c.firing {
		counts[teamOf(snap, a)]++
	}

	for _, a := range starting {
		team := teamOf(snap, a)
		if a.Name != core.AlertClusterOutage && !fair.CanAcquire(maxAlerts, len(c.firing), func() int { return counts[team] }) {
			overflow++
			continue
		}
		counts[team]++
		a.StartedAt = now
		c.firing[a.Key()] = a
		c.updatedAt[a.Key()] = now
	}

	if overflow > c.overflow {
		c.Count(metricDropped, overflow-c.overflow)
		c.Log.Warn("too many alerts are firing; omitting new ones", zap.Int("limit", maxAlerts), zap.Int("omitted", overflow))
	}
	c.overflow = overflow
}

// autoscalerConditions returns a condition for each blocked autoscaler whose alert is due. An alert that already fires
// keeps its condition for as long as the autoscaler is blocked. Otherwise, a failover would resolve the alert, because
// the new leader restarts the delay. If the API request fails, the firing alerts stay unchanged.
func (c *Controller) autoscalerConditions(ctx context.Context) (conditions []types.AlertCondition) {
	list, err := c.API.Autoscalers(ctx)
	if err != nil {
		c.warn(ctx, "cannot read the status of the autoscalers; retrying", zap.Error(err))
		for _, a := range c.firing {
			if a.Name == core.AlertAutoscalerBlocked {
				conditions = append(conditions, types.AlertCondition{Alert: *a})
			}
		}
	}

	for _, autoscaler := range list {
		if autoscaler.Blocked == nil {
			continue
		}

		condition := types.AlertCondition{Alert: core.Alert{
			Name:     core.AlertAutoscalerBlocked,
			Path:     autoscaler.ID,
			Severity: core.SeverityWarning,
			Summary:  autoscaler.Blocked.Message,
		}}
		old := c.firing[condition.Key()]
		if old == nil && !autoscaler.Blocked.AlertDue {
			continue
		}

		if app, err := c.API.App(ctx, autoscaler.ID); err == nil {
			condition.Receivers = core.ReceiversInLabels(app.Labels)
		} else if old != nil {
			condition.Receivers = old.Receivers
		} else {
			continue
		}
		conditions = append(conditions, condition)
	}
	return conditions
}
