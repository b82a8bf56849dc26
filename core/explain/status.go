package explain

import (
	"slices"
	"time"

	"stadion/core"
	"stadion/core/observed"
	"stadion/core/state"
	"stadion/offers"
)

const (
	// offerTime is how long an instance may wait for its offer and still count as starting.
	offerTime = 1500 * time.Millisecond
	// Launches that keep failing within crashLoop count as failing also while they run, until one has run for
	// recoveryTime longer than the last. Else the status would change with every attempt.
	crashLoop    = time.Minute
	recoveryTime = 5 * time.Second
)

// Classifier gives the instances of one app or pod their statuses.
type Classifier struct {
	v       *state.View
	now     core.Timestamp
	healthy func(*core.Instance) bool
	ended   []*core.EndedInstance // newest first
	placed  core.Timestamp        // when an instance last got an agent
}

// Classify makes the classifier of an app or pod.
func Classify(v *state.View, id core.PathID, now core.Timestamp) *Classifier {
	c := &Classifier{v: v, now: now, healthy: observed.Healthy(v), ended: v.EndedInstances(id)}
	if stats := v.Stats(id); stats != nil {
		c.placed = stats.LastUsed
	}
	return c
}

// Status is that of an instance; Ended for one of which only volumes are left.
func (c *Classifier) Status(i *core.Instance) Status {
	switch {
	case i.Expunged(), i.Goal != core.GoalRunning && !i.Launched():
		return Ended
	case i.Goal != core.GoalRunning:
		return Stopping
	case i.Condition == core.Unreachable, i.Condition == core.UnreachableInactive,
		i.Launched() && i.Agent != nil && !c.v.Connection(i.Agent.Engine).Connected:
		return Unreachable
	case c.Failure(i) != nil, launchError(i) != "":
		return Failing
	case c.failsCheck(i):
		return Unhealthy
	case i.Ending():
		return Stopping
	case i.Scheduled() && c.now.Sub(max(i.QueuedAt, c.placed)) >= offerTime:
		return Waiting
	case !c.healthy(i):
		return Starting
	}
	if spec, ok := c.v.SpecOf(i); ok && spec.HasHealthChecks() {
		return Healthy
	}
	return Running
}

// lastEnd is the newest end of a launch of the instance's configuration, and the definition of the instance.
func (c *Classifier) lastEnd(i *core.Instance) (*core.EndedInstance, core.RunSpec) {
	if len(c.ended) == 0 {
		return nil, nil
	}
	spec, ok := c.v.SpecOf(i)
	if !ok {
		return nil, nil
	}
	configuration := spec.Stamps().LastConfigChangeAt
	for _, e := range c.ended {
		if e.Configuration == configuration && e.Failed() {
			return e, spec
		}
	}
	return nil, nil
}

// Failure is the end because of which an instance counts as failing; nil where it does not.
func (c *Classifier) Failure(i *core.Instance) *core.EndedInstance {
	e, spec := c.lastEnd(i)
	if e == nil || killedByCheck(e) {
		return nil
	}
	if i.Scheduled() {
		due := e.EndedAt
		if d, ok := c.v.Delay(core.RefOf(spec)); ok {
			due = d.Deadline()
		}
		if p, ok := c.v.Penalty(i.Spec); ok {
			due = max(due, p.Until)
		}
		if c.now < due+nextOfferMs { // after that it is an agent that it lacks
			return e
		}
		return nil
	}
	ran := e.RunTime()
	if i.Incarnation < 2 || e.Failures < 2 || ran > crashLoop || len(i.Tasks) == 0 {
		return nil
	}
	_, delayed := c.v.Delay(core.RefOf(spec))
	recent := delayed || i.Tasks[0].StagedAt.Sub(e.EndedAt) < crashLoop
	if started := i.Tasks[0].StartedAt; recent && (started == 0 || c.now.Sub(started) < ran+recoveryTime) {
		return e
	}
	return nil
}

// failsCheck: a failure of a health check counts, or the instance follows one that was killed for that and has not
// passed yet.
func (c *Classifier) failsCheck(i *core.Instance) bool {
	if c.healthy(i) {
		return false
	}
	if e, _ := c.lastEnd(i); e != nil && killedByCheck(e) && i.Incarnation > 1 && i.Launched() {
		return true
	}
	health := c.v.Health(i.ID)
	return i.Launched() && (i.Healthy == core.Unhealthy || health != nil &&
		slices.ContainsFunc(health.Results, func(r state.HealthResult) bool { return !r.Alive && r.LastFailure != 0 }))
}

// killedByCheck: by Stadion, or by the engine, whose kill is a failure for no other reason.
func killedByCheck(e *core.EndedInstance) bool {
	return e.KillReason == core.KilledUnhealthy || e.Condition == core.Killed && !e.Requested() && e.Failed()
}

// launchError is why an engine that still tries cannot start an instance.
func launchError(i *core.Instance) string {
	for _, t := range i.Tasks {
		if i.Condition.Launching() && t.Status != nil && t.Status.Reason == offers.LaunchFailed {
			return t.Status.Message
		}
	}
	return ""
}

// StatusOf is the status of an app or pod and the count of its instances (U-19). For one that runs as wanted it looks at
// no instance, so that lists can ask it of all.
func StatusOf(v *state.View, spec core.RunSpec, now core.Timestamp) (Status, Tally) {
	id, wanted := spec.SpecID(), spec.InstanceCount()
	var tally Tally
	failing := false
	if settled(v, spec) {
		tally.Serving = wanted
	} else {
		c := Classify(v, id, now)
		for i := range v.InstancesOf(id) {
			s := c.Status(i)
			tally.Count(s)
			failing = failing || s == Failing
		}
	}
	d, deployed := v.DeploymentOf(id)
	switch {
	case failing:
		return Failing, tally
	case tally.Bad > 0:
		return Unhealthy, tally
	case tally.Waiting > 0, deployed && stuck(v, d), v.Outdated(id) > 0:
		return Waiting, tally
	case deployed, tally.Serving < wanted:
		return Deploying, tally
	case wanted == 0:
		return Suspended, tally
	}
	return Running, tally
}

// settled tells from the counters alone that all wanted instances serve.
func settled(v *state.View, spec core.RunSpec) bool {
	if mayWait(v, spec) || !v.AllConnected() ||
		spec.HasHealthChecks() && v.Counts(spec.SpecID()).Healthy != spec.InstanceCount() {
		return false
	}
	if !v.Delayed() {
		return true
	}
	_, delayed := v.Delay(core.RefOf(spec))
	return !delayed
}

func stuck(v *state.View, d *core.Deployment) bool {
	_, stalled := v.Stall(d.ID)
	return stalled || d.Paused()
}

// LastGood is the newest earlier configuration of a spec that was well: its deployment came to its end, and its
// launches did not keep failing.
func LastGood(v *state.View, spec core.RunSpec) (core.RunSpec, bool) {
	id := spec.SpecID()
	done, failing := map[core.Timestamp]bool{}, map[core.Timestamp]bool{} // by configuration
	note := func(c core.SpecChange, result core.Result) {
		from, had := v.SpecAt(id, c.From)
		to, has := v.SpecAt(id, c.To)
		if had && (!has || core.RefOf(from) != core.RefOf(to)) {
			failing[from.Stamps().LastConfigChangeAt] = c.Failing
		}
		if has {
			at := to.Stamps().LastConfigChangeAt
			done[at] = done[at] || result == core.ResultDone
		}
	}
	for d := range v.EndedDeploymentsOf(id) {
		change, _ := d.ChangeOf(id)
		note(change, d.Result)
	}
	if d, ok := v.DeploymentOf(id); ok {
		if change, ok := d.ChangeOf(id); ok {
			note(change, "")
		}
	}
	for _, old := range slices.Backward(v.SpecVersions(id)) {
		at := old.Stamps().LastConfigChangeAt
		ended, remembered := done[at]
		if (ended || !remembered) && !failing[at] && old.IsPod() == spec.IsPod() && !old.SameConfig(spec) {
			return old, true
		}
	}
	return nil, false
}
