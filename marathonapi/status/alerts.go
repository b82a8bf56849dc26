package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/leader/observed"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/types"
)

// The thresholds of the alert conditions.
const (
	degradedShare, criticalShare = 0.75, 0.5 // thresholds for the fraction of desired instances that are serving
	degradedSeconds              = 300
	waitingSeconds               = 600
	stuckSeconds                 = 600
	outageSeconds                = 30
	lostAgentsPercent            = 10
	// maxOnsetSpread is the longest time between the beginnings of degradations that alert together.
	maxOnsetSpread = 2 * time.Minute
	// maxExplainedSpecs limits the number of apps and pods that are diagnosed for one response.
	maxExplainedSpecs = 500
)

// Alerts returns a page of the firing alerts within a group that the client may view.
func (r *Reader) Alerts(group core.PathID) *types.AlertList {
	var visible []*core.Alert
	for a := range r.View.Alerts() {
		isWithin := a.Path.IsWithin(group) || a.Subject().IsWithin(group)
		if isWithin && r.CanView(a.Path) {
			visible = append(visible, a)
		}
	}
	slices.SortStableFunc(visible, func(a, b *core.Alert) int {
		return cmp.Or(cmp.Compare(a.Severity, b.Severity), cmp.Compare(b.StartedAt, a.StartedAt)) // "critical" < "warning"
	})

	list := &types.AlertList{Alerts: []core.Alert{}}
	visible, list.Page = paginate(r, visible)
	for _, a := range visible {
		list.Alerts = append(list.Alerts, *a)
	}
	return list
}

// AlertConditions returns the current problems of the cluster and of the apps and pods that the client may view. A
// summary never mentions another app, because the readers of an alert may not have permission to view that app.
func (r *Reader) AlertConditions() []types.AlertCondition {
	conditions := []types.AlertCondition{}
	add := func(spec core.RunSpec, found ...*types.AlertCondition) {
		for _, c := range found {
			if c != nil {
				c.Path = spec.SpecID()
				c.Receivers = core.ReceiversInLabels(spec.SpecLabels())
				r.addChangeAndRemedy(c, spec)
				conditions = append(conditions, *c)
			}
		}
	}

	if causes := r.outageCauses(); len(causes) > 0 && r.CanView(core.Root) {
		c := newCondition(core.AlertClusterOutage, outageSeconds, "%s", strings.Join(causes, " "))
		c.Path = core.Root
		c.Severity = core.SeverityCritical
		conditions = append(conditions, *c)
	}

	degraded := map[core.PathID]*core.Alert{}
	isRestarting := map[core.PathID]bool{}
	for a := range r.View.Alerts() {
		if a.Name == core.AlertAppDegraded {
			degraded[a.Path] = a
		}
		if a.Name == core.AlertAppRestarting {
			isRestarting[a.Path] = true
		}
	}

	for _, spec := range r.specsBelow(core.Root) {
		add(spec,
			r.degradedCondition(spec, degraded[spec.SpecID()]),
			r.restartingCondition(spec, isRestarting[spec.SpecID()]),
			r.waitingCondition(spec),
			r.rollbackCondition(spec))
	}

	alignOnsets(conditions)

	for d := range r.View.Deployments() {
		for _, action := range d.CurrentActions() {
			if r.View.HasFinished(d, action.Spec) {
				continue
			}
			// Use the newest stored version, because a spec that the deployment is removing has no current definition.
			if versions := r.View.SpecVersions(action.Spec); len(versions) > 0 && r.CanView(action.Spec) {
				spec := versions[len(versions)-1]
				add(spec, r.stuckCondition(d, spec))
			}
		}
	}

	return append(conditions, r.orphanConditions()...)
}

// AlertResolutions returns the value of AlertConditions.Resolutions. An alert about requests also resolves if the visitors have left,
// so its receivers must learn how many requests have shown a recovery.
func (r *Reader) AlertResolutions() map[string]string {
	resolutions := map[string]string{}
	for a := range r.View.Alerts() {
		spec, isVisible := r.visibleSpec(a.Path)
		if a.Name != core.AlertAppDegraded || !isVisible {
			continue
		}

		verdict := r.verdict(spec)
		calm, length := verdict.Calm, r.Now.Sub(verdict.Calm.Since)
		if calm.Since == 0 || verdict.Degradation != nil || length < time.Second || !r.Traffic.IsObserving(length, r.Now) {
			continue
		}

		verb := "were"
		if calm.Served == 1 {
			verb = "was"
		}
		resolutions[a.Key()] = fmt.Sprintf("No request has failed for %s. %s %s served.", format.Duration(length),
			format.Number(float64(calm.Served)), verb)
	}
	return resolutions
}

// alignOnsets gives the AppDegraded conditions that began at about the same time the earliest of their times. They probably have one
// cause, which quiet apps show at different moments, and then share one message.
func alignOnsets(conditions []types.AlertCondition) {
	var degraded []*types.AlertCondition
	for n := range conditions {
		if c := &conditions[n]; c.Name == core.AlertAppDegraded && c.Since != 0 && c.ForSeconds > 0 {
			degraded = append(degraded, c)
		}
	}
	slices.SortFunc(degraded, func(a, b *types.AlertCondition) int { return cmp.Compare(a.Since, b.Since) })

	var first core.Timestamp
	for _, c := range degraded {
		if c.Since.Sub(first) > maxOnsetSpread {
			first = c.Since
		}
		c.Since = first
	}
}

// orphanConditions returns one condition for each app or pod that has orphaned volumes. The app or pod may have been
// removed, so its newest stored version provides the receivers.
func (r *Reader) orphanConditions() (conditions []types.AlertCondition) {
	for _, p := range r.OrphanProblems() {
		c := newCondition(core.AlertVolumeOrphaned, 0, "%s", p.Message)
		c.Path = p.Subject
		if versions := r.View.SpecVersions(p.Subject); len(versions) > 0 {
			c.Receivers = core.ReceiversInLabels(versions[len(versions)-1].SpecLabels())
		}
		conditions = append(conditions, *c)
	}
	return conditions
}

// OrphanProblems returns a problem for each app or pod that has orphaned volumes, including those that have been deleted.
func (r *Reader) OrphanProblems() (problems []types.Problem) {
	if r.View.Gauges().OrphanedVolumes == 0 {
		return nil
	}

	counts := map[core.PathID]int{}
	for i := range r.View.Instances() {
		if i.IsOrphaned() && !i.IsRetained() && r.CanView(i.Spec) {
			counts[i.Spec] += len(i.Reservation.Volumes)
		}
	}

	for _, id := range slices.Sorted(maps.Keys(counts)) {
		message := explain.DescribeOrphanedVolumes(counts[id])
		problems = append(problems, types.Problem{Kind: types.ProblemVolume, Subject: id, Message: message})
	}
	return problems
}

func newCondition(name core.AlertName, forSeconds int, summary string, args ...any) *types.AlertCondition {
	return &types.AlertCondition{
		ForSeconds: forSeconds,
		Alert:      core.Alert{Name: name, Severity: core.SeverityWarning, Summary: fmt.Sprintf(summary, args...)},
	}
}

// explainForAlert returns the explanation of a spec for a reader who may view only that spec. The explanation is empty
// once maxExplainedSpecs is reached.
func (r *Reader) explainForAlert(spec core.RunSpec) *explain.Explanation {
	id := spec.SpecID()
	if e := r.alertExplanations[id]; e != nil {
		return e
	}
	if len(r.alertExplanations) >= maxExplainedSpecs {
		return &explain.Explanation{}
	}

	if r.alertExplanations == nil {
		r.alertExplanations = map[core.PathID]*explain.Explanation{}
	}
	e := r.explain(spec, func(other core.PathID) bool { return other == id })
	r.alertExplanations[id] = e
	return e
}

// withCause appends the cause from the spec's diagnosis to the summary of c, and returns c.
func (r *Reader) withCause(c *types.AlertCondition, spec core.RunSpec) *types.AlertCondition {
	c.Summary = strings.TrimSpace(c.Summary + " " + r.explainForAlert(spec).Cause)
	return c
}

// degradedCondition returns a condition if a spec has too few available instances or does not serve its clients, and nil
// otherwise. If the alert is already firing, an instance that runs between two crashes does not resolve it.
func (r *Reader) degradedCondition(spec core.RunSpec, firing *core.Alert) *types.AlertCondition {
	if spec.InstanceCount() == 0 {
		return nil
	}

	c := r.capacityCondition(spec)
	if c == nil || c.Severity != core.SeverityCritical {
		c = cmp.Or(r.gatewayCondition(spec), r.requestsCondition(spec, firing), r.recurringOutageCondition(spec, firing), c,
			r.relapseCondition(spec, firing), r.unobservedCondition(spec, firing))
	}

	// A change of the symptom must not resolve the alert for the length of another delay.
	if c != nil && firing != nil {
		c.ForSeconds = 0
	}
	return c
}

// gatewayCondition returns a condition if gateways turn the clients of a spec away, and nil otherwise. The alert GatewayProblem
// reaches only the operators, so the spec's team needs its own.
func (r *Reader) gatewayCondition(spec core.RunSpec) *types.AlertCondition {
	outage := r.GatewayOutages[spec.SpecID()]
	if !outage.NeedsAlert {
		return nil
	}

	c := newCondition(core.AlertAppDegraded, degradedSeconds, "%s", outage.Sentences)
	c.Severity = core.SeverityCritical
	return c
}

// requestsCondition returns a condition if the requests of a spec are degraded, and nil otherwise. It also applies if the spec's
// status shows something else, such as a deployment or one waiting instance.
func (r *Reader) requestsCondition(spec core.RunSpec, firing *core.Alert) *types.AlertCondition {
	degradation := r.verdict(spec).Degradation
	if degradation == nil || (!degradation.MayStartAlert && firing == nil) {
		return nil
	}

	// The delay counts from the beginning, and not from the time when the evidence sufficed. The busy and the quiet apps that one
	// cause affects therefore share one message.
	c := newCondition(core.AlertAppDegraded, degradedSeconds, "%s", explain.DescribeDegradation(spec, degradation))
	c.Since = degradation.Since

	// Each change of the severity sends a message, so a degradation that comes in waves keeps its highest one.
	wasCritical := firing != nil && firing.Severity == core.SeverityCritical
	if degradation.IsSevere || wasCritical {
		c.Severity = core.SeverityCritical
	}
	return c
}

// unobservedCondition keeps a firing AppDegraded alert while too little is known about the requests of a spec to call it recovered,
// as after a failover or while no gateway reports. It returns nil if there is no such alert.
func (r *Reader) unobservedCondition(spec core.RunSpec, firing *core.Alert) *types.AlertCondition {
	const observationTime = degradedSeconds * time.Second
	if firing == nil || r.Traffic.IsObserving(observationTime, r.Now) {
		return nil
	}

	// An alert that has started during the observation rests on what this leader knows, and so does its end.
	isOlder := !r.Traffic.IsObserving(r.Now.Sub(firing.StartedAt), r.Now)
	hasSources := r.View.GatewayCount() > 0 || r.ReadsMarathonLB
	mayHaveRequests := r.verdict(spec).Summary.Requests > 0 || (hasSources && observed.MayGetRequests(r.View, spec))
	if !isOlder || !mayHaveRequests {
		return nil
	}

	c := newCondition(core.AlertAppDegraded, degradedSeconds, "Its requests have not been observed for long enough to show a recovery.")
	c.Severity = firing.Severity
	return c
}

// capacityCondition returns a condition if too few instances of a spec are available, and nil otherwise.
func (r *Reader) capacityCondition(spec core.RunSpec) *types.AlertCondition {
	row := r.specRow(spec)
	threshold := degradedShare
	if _, isDeploying := r.View.HolderOf(row.ID); isDeploying {
		threshold = float64(spec.UpgradePolicy().MinimumHealthCapacity)
	}

	share := float64(row.Serving) / float64(max(1, row.Desired))
	if share >= threshold {
		return nil
	}

	good := "running"
	if spec.HasHealthChecks() {
		good = "healthy"
	}
	c := newCondition(core.AlertAppDegraded, degradedSeconds, "%d of %s %s %s.", row.Serving,
		format.Count(row.Desired, "instance"), format.IsAre(row.Desired), good)
	if share < criticalShare {
		c.Severity = core.SeverityCritical
	}
	return r.withCause(c, spec)
}

// recurringOutageCondition returns a condition if the only instance of a site has failed again and again for the delay of the alert, and
// nil otherwise. Each failure is an outage, which the requests do not show if it is rare or if marathon-lb drops the app meanwhile.
func (r *Reader) recurringOutageCondition(spec core.RunSpec, firing *core.Alert) *types.AlertCondition {
	if spec.InstanceCount() != 1 {
		return nil
	}

	failures := explain.FindRecentFailures(r.View, spec, r.Now)
	if !failures.IsRecurring(degradedSeconds*time.Second) || !observed.MayGetRequests(r.View, spec) {
		return nil
	}

	c := newCondition(core.AlertAppDegraded, 0, "Its only instance has stopped %d times in 10 minutes, and no other one serves "+
		"while it restarts. %s", failures.Count, failures.Cause())
	if firing != nil {
		c.Severity = firing.Severity // Each change of the severity sends a message.
	}
	return c
}

// relapseCondition keeps a firing AppDegraded alert of a spec that has enough instances at the moment but is expected
// to crash again. The alert keeps its severity. It returns nil if there is no such alert.
func (r *Reader) relapseCondition(spec core.RunSpec, firing *core.Alert) *types.AlertCondition {
	if firing == nil {
		return nil
	}
	failures := explain.FindRecentFailures(r.View, spec, r.Now)
	if failures.Last == nil {
		return nil
	}
	c := newCondition(core.AlertAppDegraded, degradedSeconds, "Its instances have not run long enough since the last failure. %s",
		failures.Cause())
	c.Severity = firing.Severity
	return c
}

// restartingCondition returns a condition if the tasks of a spec keep failing, and nil otherwise. The alert starts after
// several recent failures of the current configuration. Once it is firing, it lasts until the spec has recovered.
func (r *Reader) restartingCondition(spec core.RunSpec, isFiring bool) *types.AlertCondition {
	failures := explain.FindRecentFailures(r.View, spec, r.Now)
	if failures.Last == nil || (!failures.NeedsAlert && !isFiring) {
		return nil
	}

	cause := failures.Cause()

	// The diagnosis also knows why a health check fails, whereas the failure records only the kill.
	if e := r.explainForAlert(spec); e.Status == core.StatusUnhealthy {
		cause += " " + e.Cause
	}
	if failures.HasExitedCleanly() {
		return newCondition(core.AlertAppRestarting, 0, "Tasks keep exiting, and Stadion restarts them. %s", cause)
	}
	return newCondition(core.AlertAppRestarting, 0, "Tasks keep failing. %s", cause)
}

// waitingCondition returns a condition if an instance of a spec is waiting to be launched, and nil otherwise. Time
// spent in a launch delay does not count as waiting time.
func (r *Reader) waitingCondition(spec core.RunSpec) *types.AlertCondition {
	if !r.View.HasWaiting(spec.SpecID()) {
		return nil
	}

	since := r.Now
	for i := range r.View.WaitingOf(spec.SpecID()) {
		since = min(since, i.QueuedAt)
	}
	if delay, isDelayed := r.View.Delay(core.ConfigRefOf(spec)); isDelayed {
		since = max(since, delay.Deadline())
	}
	if since > r.Now {
		return nil
	}

	c := newCondition(core.AlertAppWaiting, waitingSeconds, "An instance could not be launched for %d minutes.",
		waitingSeconds/60)
	c.Since = since
	return r.withCause(c, spec)
}

// stuckCondition returns the condition for a deployment that makes no progress on a spec.
//
// It returns a condition even if the deployment is not known to be stalled, because a new leader needs several minutes
// to detect a stall again. In that case, the condition starts at the current time. It keeps a firing alert from
// resolving, but never lasts long enough to start a new alert.
func (r *Reader) stuckCondition(d *core.Deployment, spec core.RunSpec) *types.AlertCondition {
	c := newCondition(core.AlertDeploymentStuck, stuckSeconds, "The deployment has made no progress for %d minutes.",
		stuckSeconds/60)
	c.Since = r.Now
	if stall, isStalled := r.View.Stall(d.ID); isStalled && stall.Spec == spec.SpecID() {
		c.Since = stall.Since
		return r.withCause(c, spec)
	}
	return c
}

// rollbackCondition returns a condition if the latest deployment of a spec was rolled back automatically or its release is
// halted, and nil otherwise. The rollback itself and the autoscaler's deployments do not count as the latest deployment.
func (r *Reader) rollbackCondition(spec core.RunSpec) *types.AlertCondition {
	if halt := r.View.HaltOf(spec.SpecID()); halt != nil && spec.InstanceCount() > 0 {
		return newCondition(core.AlertDeploymentFailed, 0, "%s %s", explain.DescribeHalt(spec, halt),
			explain.DescribeHaltOutlook(r.View, spec, halt))
	}

	if d, isDeploying := r.View.DeploymentOf(spec.SpecID()); isDeploying && d.By.Client != core.ClientServer && !d.By.IsAutoscaler() {
		return nil
	}

	for d := range r.View.EndedDeploymentsOf(spec.SpecID()) {
		isAutomaticRollback := d.IsRollback && d.By.Client == core.ClientServer
		if isAutomaticRollback || d.By.IsAutoscaler() {
			continue
		}
		if d.Failure == nil {
			break
		}

		// A halt restores only the specs that needed the halted one.
		if _, wasRestored := r.View.LastRolledBack(spec); d.Result == core.ResultHalted && !wasRestored {
			break
		}

		summary := "The latest deployment was rolled back automatically."
		if explain.IsFailedRestart(d, spec.SpecID()) {
			summary = "The latest restart has failed. " + types.RestartWarning
		}
		if d.Failure.Spec == spec.SpecID() { // The receivers of this alert may not be allowed to view another app.
			summary += " " + format.Sentence(explain.DescribeRollback(d))
		}
		return newCondition(core.AlertDeploymentFailed, 0, "%s", summary)
	}
	return nil
}

// outageCauses returns one sentence for each problem that affects the whole cluster.
func (r *Reader) outageCauses() (causes []string) {
	if r.IsStoreUnavailable {
		causes = append(causes, "etcd is unavailable.")
	}
	for _, engine := range r.Offers.Engines {
		if !r.View.Connection(engine.Name).Connected {
			causes = append(causes, "Stadion is not connected to "+engine.Name.String()+".")
		}
	}
	if lost, total := r.countLostAgents(); lost > 0 && 100*lost >= lostAgentsPercent*total {
		causes = append(causes, fmt.Sprintf("Lost %d of %s with tasks.", lost, format.Count(total, "agent")))
	}
	return causes
}

// countLostAgents returns the number of recently lost agents. The total result is that number plus the number of agents
// that are running tasks.
func (r *Reader) countLostAgents() (lost, total int) {
	isLost := map[string]bool{}
	for id, at := range r.View.LostAgents() {
		if r.Now.Sub(at) < state.LostAgentRetention {
			isLost[id] = true
		}
	}

	for i := range r.View.Instances() {
		if i.Agent == nil {
			continue
		}
		switch {
		case i.Condition == core.Running:
			isLost[i.Agent.ID] = false
		case r.View.Drain(i.Agent.ID) != nil:
			continue // A drained agent is expected to be shut down.
		case i.Condition == core.Unreachable, i.Condition == core.UnreachableInactive:
			// These instances also reveal agents that were lost during an earlier leader's term.
			if _, isCounted := isLost[i.Agent.ID]; !isCounted && r.Now.Sub(i.Since) < state.LostAgentRetention {
				isLost[i.Agent.ID] = true
			}
		}
	}

	for _, is := range isLost {
		if is {
			lost++
		}
	}
	return lost, len(isLost)
}
