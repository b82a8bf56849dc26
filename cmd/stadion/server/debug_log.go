package server

import (
	"context"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"stadion/core"
	"stadion/core/periodic"
	"stadion/leader/loop"
	"stadion/marathonapi/status/explain"
	"stadion/offers"
)

const (
	waitLogInterval = 5 * time.Second // interval between log entries about waiting instances
	maxLoggedOffers = 20              // maximum number of offers that are logged per event
)

// debugLog logs the traffic between the loop, the engines and the event streams at debug level. If debug logging is
// disabled, its methods only check the log level and return.
type debugLog struct {
	log *zap.Logger
}

func (d debugLog) isEnabled() bool { return d.log.Core().Enabled(zapcore.DebugLevel) }

// logEvent logs an event from an engine.
func (d debugLog) logEvent(e offers.Event) {
	if !d.isEnabled() {
		return
	}

	switch e := e.(type) {
	case offers.ResourceOffers:
		for n := range e.Offers[:min(len(e.Offers), maxLoggedOffers)] {
			o := &e.Offers[n]
			fields := []zap.Field{zap.String("offer", o.ID), zap.String("agent", o.Agent.Host),
				zap.String("role", o.Role)}
			d.log.Debug("offer received", append(fields, resourceFields(o.Resources)...)...)
		}
		if more := len(e.Offers) - maxLoggedOffers; more > 0 {
			d.log.Debug("more offers received", zap.Int("offers", more))
		}
	case offers.OfferRescinded:
		d.log.Debug("offer rescinded", zap.String("offer", e.OfferID))
	case offers.StatusUpdate:
		d.log.Debug("task status", zap.String("task", string(e.TaskID)), zap.String("state", string(e.State)),
			zap.String("reason", e.Reason),
			zap.String("message", e.Message), zap.String("source", e.Source), zap.String("agent", e.AgentID))
	case offers.Failure:
		d.log.Debug("agent or executor lost", zap.String("agent", e.AgentID), zap.String("executor", e.ExecutorID))
	}
}

// resourceFields returns a log field with the total of each standard scalar resource.
func resourceFields(resources []offers.Resource) (fields []zap.Field) {
	sums := map[string]float64{}
	for _, r := range resources {
		if r.Type == offers.Scalar {
			sums[r.Name] += r.Value
		}
	}

	for _, name := range []string{"cpus", "mem", "disk", "gpus"} {
		if v, ok := sums[name]; ok {
			fields = append(fields, zap.Float64(name, v))
		}
	}
	return fields
}

// logCalls logs the calls that are sent to an engine.
func (d debugLog) logCalls(list []offers.Call) {
	if !d.isEnabled() {
		return
	}

	for _, c := range list {
		switch c := c.(type) {
		case offers.Accept:
			d.logAccept(c)
		case offers.Decline:
			seconds := 5.0 // Mesos's default
			if c.RefuseSeconds != nil {
				seconds = *c.RefuseSeconds
			}
			d.log.Debug("offers declined", zap.Strings("offers", c.OfferIDs), zap.Float64("seconds", seconds))
		case offers.Kill:
			d.log.Debug("killing task", zap.String("task", string(c.TaskID)), zap.String("agent", c.AgentID))
		case offers.Reconcile:
			d.log.Debug("reconciling tasks", zap.Int("tasks", len(c.Tasks)))
		case offers.Revive:
			d.log.Debug("reviving offers", zap.Strings("roles", c.Roles))
		case offers.Suppress:
			d.log.Debug("suppressing offers", zap.Strings("roles", c.Roles))
		case offers.UpdateFramework:
			d.log.Debug("updating roles", zap.Strings("roles", c.Roles), zap.Strings("suppressed", c.Suppressed))
		}
	}
}

func (d debugLog) logAccept(c offers.Accept) {
	fields := []zap.Field{zap.Strings("offers", c.OfferIDs), zap.String("agent", c.AgentID)}
	for _, op := range c.Operations {
		switch {
		case op.Launch != nil:
			d.log.Debug("launch", append(fields, zap.String("task", op.Launch.TaskID))...)
		case op.LaunchGroup != nil:
			d.log.Debug("launch", append(fields, zap.String("executor", op.LaunchGroup.Executor.ID))...)
		case len(op.Reserve) > 0:
			d.log.Debug("reserve", append(fields, resourceFields(op.Reserve)...)...)
		case len(op.Unreserve) > 0:
			d.log.Debug("unreserve", append(fields, resourceFields(op.Unreserve)...)...)
		case len(op.Create) > 0:
			d.log.Debug("create volumes", append(fields, zap.Int("volumes", len(op.Create)))...)
		case len(op.Destroy) > 0:
			d.log.Debug("destroy volumes", append(fields, zap.Int("volumes", len(op.Destroy)))...)
		}
	}
}

// logPublished logs the deployment events among the published events.
func (d debugLog) logPublished(events []core.Event) {
	if !d.isEnabled() {
		return
	}

	for _, event := range events {
		switch body := event.Body.(type) {
		case core.DeploymentStep:
			d.log.Debug(event.Type, zap.String("deployment", body.Plan.ID), zap.Any("step", body.CurrentStep.Actions))
		case core.DeploymentEnd:
			d.log.Debug(event.Type, zap.String("deployment", body.ID), zap.String("reason", body.Reason))
		}
	}
}

// loggedCaller is a loop.Caller that logs each call before passing it on.
type loggedCaller struct {
	debugLog
	next loop.Caller
}

func (c loggedCaller) Send(list []offers.Call) {
	c.logCalls(list)
	c.next.Send(list)
}

// waitingReporter is a Driver whose engine can show its own users why an app or pod is waiting.
type waitingReporter interface {
	ReportWaiting(app core.PathID, message string)
}

// reportWaiting periodically tells the log and the engines which specs are waiting and why, until ctx is canceled.
// Computing the explanations is slow, so it runs outside the scheduler loop.
func (t *term) reportWaiting(ctx context.Context) {
	cfg := t.opts.Machine.Offers
	watch := explain.NewWatch(cfg)

	for periodic.Sleep(ctx, waitLogInterval) {
		view := &t.loop.Snapshot().View
		for _, line := range watch.Poll(view, core.NewTimestamp(time.Now()), debugLog{t.log}.isEnabled()) {
			if line.Detail {
				t.log.Debug(line.Text, zap.String("spec", string(line.Spec)))
				continue
			}

			t.log.Info(line.Text, zap.String("spec", string(line.Spec)))
			spec, exists := view.Spec(line.Spec)
			if !exists {
				continue
			}
			if reporter, ok := t.drivers[cfg.EngineOf(spec)].(waitingReporter); ok {
				reporter.ReportWaiting(line.Spec, line.Text)
			}
		}
	}
}
