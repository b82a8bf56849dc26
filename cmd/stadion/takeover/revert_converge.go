package takeover

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/core/format"
	"stadion/marathonapi/compat"
	"stadion/offers/mesos"
)

const (
	// finishTimeout is how long the revert waits for Marathon after Marathon's first reconciliation is due.
	finishTimeout = 15 * time.Minute
	roundInterval = time.Second
	// lapsedTimeout is how long the revert waits for instances that had begun to fail Stadion's health checks. It equals Marathon's
	// default grace period. Marathon's results cannot end the wait, because an app that crashes or cannot be placed gets none.
	lapsedTimeout = 5 * time.Minute
	// resumeMargin is the time that the operator gets to resume the load balancers before Marathon kills Stadion's tasks.
	resumeMargin = 15 * time.Second
	// reconciliationTime is the time that Marathon gets to process the results of its first reconciliation.
	reconciliationTime = 10 * time.Second
	// stalledRounds is the number of rounds for which an app must be wrong without a deployment before it is restarted.
	stalledRounds = 10
	// lostLaunchRounds is the number of rounds for which a deployment must have no instance before it is replaced by a restart.
	lostLaunchRounds = 3 * stalledRounds
	maxRestarts      = 3 // per app and run
	maxListedItems   = 5 // per list in a message
)

// converger makes Marathon catch up with Stadion. Each round compares the baseline, Stadion's state and Marathon's current
// state, so a failed request needs no handling beyond the next round.
type converger struct {
	*reverter
	failures  map[item]error          // the changes that need the operator
	attempts  map[item]int            // the number of earlier writes of each app or pod in this run
	isKilled  map[string]bool         // the terminated instances that Marathon has been asked to replace
	verified  map[item]core.Timestamp // the version in which each app or pod has run as defined
	stalled   map[item]int            // consecutive rounds with wrong instances that no deployment is replacing
	restarts  map[item]int
	checkedAt map[item]time.Time     // when each app or pod was first checked in this run
	idle      map[idleDeployment]int // consecutive rounds without progress
	restarted []string               // the apps that this round has restarted
	unchecked []batchWrite           // the batches of this round that checkBatchWrites has not seen

	reconcilesAt time.Time                // when Marathon's first reconciliation is due; zero if a resumed run cannot know
	launching    map[item]time.Time       // when each app that counts against maxLaunching was sent
	terminatedOf map[core.PathID][]string // see revertPlan.groupTerminatedTasks

	hasReapplied     bool // every change has had its first attempt
	hasProgressed    bool // an item has been settled in this round
	hasTriedTogether bool // reapplyRejected has run since the last item was settled

	routeNotice sync.Once  // guards the notice about resuming the load balancers
	outputMu    sync.Mutex // guards Out, because a timer may print that notice
}

func newConverger(rv *reverter) *converger {
	if rv.record.Progress == nil {
		rv.record.Progress = map[string]progress{}
	}

	return &converger{
		reverter: rv,
		failures: map[item]error{},
		attempts: map[item]int{},
		isKilled: map[string]bool{},
		verified: map[item]core.Timestamp{},
		stalled:  map[item]int{},
		restarts: map[item]int{},

		checkedAt:    map[item]time.Time{},
		launching:    map[item]time.Time{},
		terminatedOf: rv.plan.groupTerminatedTasks(),
	}
}

// converge returns nil when no app or pod is worse off in Marathon than under Stadion, and Stadion's tasks are gone.
// The delay argument is Marathon's --reconciliation_initial_delay.
func (c *converger) converge(ctx context.Context, delay time.Duration) error {
	start := time.Now()
	if isResumed := len(c.record.Progress) > 0; !isResumed {
		c.reconcilesAt = start.Add(delay)
	}

	defer c.routeNotice.Do(func() {
		c.printf("A paused load balancer must be running again before Marathon's reconciliation delay is over.\n")
	})
	if len(c.plan.atRisk) > 0 { // With a slow Marathon, one round can outlast the delay.
		timer := time.AfterFunc(delay-min(resumeMargin, delay/4), func() {
			c.releaseRoutes("Marathon's reconciliation delay is almost over.")
		})
		defer timer.Stop()
	}

	lastPrinted, printedAt := "", start
	for {
		waiting, err := c.runRound(ctx)
		if err != nil {
			return errors.Join(err, c.reportFailures(ctx))
		}
		if c.plan.hasUnreachable && len(c.failures) == 0 && time.Since(start) < delay+reconciliationTime {
			waiting = append(waiting, "Marathon's first reconciliation, before which it shows unreachable tasks as running")
		}
		if len(waiting) == 0 {
			return c.reportFailures(ctx)
		}

		status := format.List(waiting, maxListedItems)
		if time.Since(start) > delay+finishTimeout {
			err := fmt.Errorf("timed out after %s while waiting for %s; fix these items in Marathon, or scale them to 0",
				delay+finishTimeout, status)
			return errors.Join(err, c.reportFailures(ctx))
		}

		// In a large cluster, the status differs in every round.
		isDue := time.Since(printedAt) >= min(time.Since(start)/4, time.Minute)
		if status != lastPrinted && isDue {
			c.printf("Waiting for %s.\n", status)
			lastPrinted, printedAt = status, time.Now()
		}

		if !ctxtime.Sleep(ctx, roundInterval) {
			return errors.Join(ctx.Err(), c.reportFailures(ctx))
		}
	}
}

func (c *converger) releaseRoutes(reason string) {
	c.routeNotice.Do(func() { c.printf("%s Resume the paused load balancers now.\n", reason) })
}

func (c *converger) printf(message string, args ...any) {
	c.outputMu.Lock()
	defer c.outputMu.Unlock()
	fmt.Fprintf(c.Out, message, args...)
}

// reportFailures returns an error for each change that Marathon lacks. It includes the definitions, which the operator
// cannot retrieve from the stopped servers.
func (c *converger) reportFailures(ctx context.Context) error {
	var errs []error
	for _, it := range c.plan.changes {
		err := c.failures[it]
		switch {
		case err != nil:
			c.record.Progress[it.String()] = progressReported
		case c.isSettled(it) || ctx.Err() != nil:
			continue
		default:
			err = errors.New("the change has not been accepted yet")
		}

		if wanted := c.plan.wanted[it]; wanted != nil {
			err = fmt.Errorf("%w\n  Stadion's definition: %s", err, compat.Definition(wanted, c.record.Version))
		}
		errs = append(errs, fmt.Errorf("update %s in Marathon: %w", it, err))
	}
	if len(errs) == 0 {
		return nil
	}

	remedy := errors.New("correct these items in Marathon; the next run keeps your changes. With --force, it also keeps " +
		"Marathon's older version of a rejected item")
	errs = append(errs, remedy, c.saveProgress(ctx))
	return errors.Join(errs...)
}

// runRound compares the three states once, sends the necessary requests, and describes everything that has not finished.
// It returns an error only if further rounds are useless.
func (c *converger) runRound(ctx context.Context) (waiting []string, err error) {
	m, err := c.readState(ctx)
	if isDenied(err) {
		return nil, err
	}
	if err != nil {
		return []string{"a response (" + err.Error() + ")"}, nil
	}

	// The checks come before the writes, because m is outdated afterwards.
	waiting, isServing := c.checkSpecs(ctx, m)
	c.cancelIdleDeployments(ctx, m)

	c.hasProgressed = false
	unsent, err := c.reapply(ctx, m)
	c.hasReapplied = true
	if c.hasProgressed || m.isPartial {
		unsent = append(unsent, "Marathon to deploy the changes")
	}

	switch {
	case err != nil || len(unsent) > 0:
		return append(unsent, waiting...), err
	case len(c.failures) > 0:
		// The operator must be able to correct the failures before Marathon kills Stadion's tasks.
		return nil, nil
	case isServing && len(c.plan.degraded) > 0:
		c.releaseRoutes("The apps and pods that were healthy under Stadion are healthy in Marathon.")
	case isServing:
		c.releaseRoutes("Marathon's instances are healthy.")
	}
	if len(waiting) > 0 {
		return waiting, nil
	}
	return c.checkStadionTasks(ctx, m), nil
}

// readState reads Marathon for one round. A newly elected Marathon needs seconds to list all tasks, and the batches have to arrive
// before its reconciliation. The very first round therefore reads only the items that cannot run twice and are waiting for a relaunch.
func (c *converger) readState(ctx context.Context) (*marathonState, error) {
	isFirstRound := !c.hasReapplied && len(c.record.Progress) == 0
	if !isFirstRound || len(c.plan.batches) == 0 {
		return readMarathon(ctx, c.marathon)
	}

	m := &marathonState{specs: map[item]*marathonSpec{}, isPartial: true}
	for _, it := range c.plan.specs {
		awaitsRelaunch := !c.plan.isChanged[it] && len(c.terminatedOf[it.id]) > 0
		if !awaitsRelaunch || !c.plan.isUrgent(it) {
			continue
		}

		spec, err := readSpec(ctx, c.marathon, it)
		if err != nil {
			return nil, fmt.Errorf("read %s in Marathon: %w", it, err)
		}
		m.specs[it] = spec
	}

	if err := getWithRetries(ctx, c.marathon, "/v2/deployments", &m.deployments); err != nil {
		return nil, fmt.Errorf("read Marathon: %w", err)
	}
	return m, nil
}

// checkSpecs checks the apps and pods whose definitions Marathon has. It returns their problems, and whether all can serve.
func (c *converger) checkSpecs(ctx context.Context, m *marathonState) (problems []string, isServing bool) {
	c.broken, c.restarted = nil, nil
	isServing = true
	for _, it := range c.plan.specs {
		isUnsent := c.plan.isChanged[it] && !c.isSettled(it)
		if isUnsent {
			continue
		}

		if c.checkedAt[it].IsZero() {
			c.checkedAt[it] = time.Now()
		}

		if problem := c.checkSpec(ctx, it, m); problem != "" {
			problems = append(problems, fmt.Sprintf("%s (%s)", it, problem))
			isServing = isServing && c.isNoWorse(it, m.specs[it])
		}
	}

	if len(c.restarted) > 0 {
		c.printf("Restarting %s, whose instances no deployment is correcting.\n", format.List(c.restarted, maxListedItems))
	}
	return problems, isServing
}

// isNoWorse reports whether an app or pod has as many healthy instances in Marathon as it needs, or as it had under Stadion
// if it lacked some there. Only an instance that ran under Stadion too may have an old version. Surplus instances, which
// Marathon may keep for minutes, do no harm.
func (c *converger) isNoWorse(it item, spec *marathonSpec) bool {
	missing := spec.desired
	counts, wasDegraded := c.plan.health[it]
	expected := counts.available
	if time.Since(c.checkedAt[it]) < lapsedTimeout {
		// Stadion's checks may have been at fault, so the app gets time to show in Marathon that its lapsed instances were serving.
		expected += counts.lapsed
	}
	if wasDegraded {
		missing = min(missing, expected)
	}

	for _, i := range spec.instances {
		if i.isUnreachable {
			continue
		}

		isStale := c.plan.terminatedTasks[i.task] || c.isOutdated(it, spec, i)
		isExcused := wasDegraded && c.plan.known.Tasks[i.task]
		if isStale && !isExcused {
			return false
		}

		if i.isHealthy && !c.plan.terminatedTasks[i.task] {
			missing--
		}
	}
	return missing <= 0 && c.plan.checkVolumes(it, spec) == ""
}

// mayNeverFinish reports whether a deployment includes an app or pod that was degraded under Stadion.
func (c *converger) mayNeverFinish(d *marathonDeployment) bool {
	return slices.ContainsFunc(d.AffectedApps, func(id core.PathID) bool { return c.plan.isDegraded(item{kindApp, id}) }) ||
		slices.ContainsFunc(d.AffectedPods, func(id core.PathID) bool { return c.plan.isDegraded(item{kindPod, id}) })
}

// listTerminated returns the IDs of the instances that Marathon believes to be alive, although they terminated under Stadion.
func (c *converger) listTerminated(spec *marathonSpec) (ids []string) {
	for _, i := range spec.instances {
		// Marathon 1.4 ignores the kill of an unreachable task that it has replaced, so waiting for that task is useless.
		isAbandoned := i.isUnreachable && c.isKilled[i.id]
		if c.plan.terminatedTasks[i.task] && !isAbandoned {
			ids = append(ids, i.id)
		}
	}
	return ids
}

// checkSpec returns the reason why the revert must wait for an app or pod, or "". It also starts the repair.
func (c *converger) checkSpec(ctx context.Context, it item, m *marathonState) string {
	spec := m.specs[it]
	d := m.deploymentOf(it.id)
	stalled := c.stalled[it] + 1
	delete(c.stalled, it)
	if spec == nil {
		return ""
	}
	// A release that follows a successful check does not belong to the revert. A busy pipeline would otherwise block it.
	if c.isReleasedAgain(it, spec) {
		return ""
	}

	terminated := c.listTerminated(spec)
	launched, healthy, outdated := c.countInstances(it, spec)

	if len(terminated) > 0 && c.needsWipe(it) {
		return "removing terminated instances"
	}

	// Marathon resolves a task ID to its instance, so naming a task that it has already replaced would kill the replacement.
	if len(terminated) > 0 && (d == nil || !d.isRestarting(it.id)) {
		ids := slices.DeleteFunc(terminated, func(id string) bool { return c.isKilled[id] })
		err := killInstances(ctx, c.marathon, it, ids)
		if err != nil {
			return err.Error()
		}
		for _, id := range ids {
			c.isKilled[id] = true
		}
		return "replacing terminated instances"
	}

	// The plan has said that the instances with shrunk reservations stay down, so their deployment never finishes.
	if down := c.plan.shrunkCounts[it]; down > 0 && healthy >= spec.desired-down {
		return c.plan.checkVolumes(it, spec)
	}

	mayStayBroken := c.plan.isDegraded(it) && outdated == 0
	if d != nil {
		mayStayBroken = c.mayNeverFinish(d)
	}
	if mayStayBroken && c.isNoWorse(it, spec) {
		// A crashing app looks healthy at some moments, so it is named in any case.
		if c.plan.isDegraded(it) {
			c.broken = append(c.broken, fmt.Sprintf("%s: %d of %d", it, healthy, spec.desired))
		}
		return ""
	}

	if d != nil {
		if err := c.unblockDeployment(ctx, it, m, stalled); err != nil {
			return err.Error()
		}
		return "deployment " + d.ID
	}

	if problem := c.plan.checkVolumes(it, spec); problem != "" {
		return problem
	}

	if launched == spec.desired && healthy == launched {
		c.verified[it] = spec.version
		return ""
	}

	// A forced change cancels the deployments of other apps too, and Marathon does not resume them. A wrong number of instances
	// is left to Marathon's periodic scaling if a restart would be harmful.
	hasWrongCount := launched != spec.desired && (launched == 0 || !c.isUntouched(it, spec))
	needsRescaling := hasWrongCount && (launched == 0 || c.isRestartHarmless(it, spec))
	isAbandoned := outdated > 0 || needsRescaling
	if isAbandoned && it.kind == kindApp && c.restarts[it] < maxRestarts {
		c.stalled[it] = stalled
	}

	var err error
	switch {
	case c.stalled[it] < stalledRounds:
	case healthy > spec.desired && outdated == 0 && spec.desired > 1:
		// The end of one task makes Marathon scale the app at once. Killing the whole surplus could race with that.
		// Marathon may keep the replacement instead of a running instance, which an app with one instance cannot afford.
		c.restarts[it]++
		delete(c.stalled, it)
		reachable := slices.IndexFunc(spec.instances, func(i marathonInstance) bool { return !i.isUnreachable })
		err = killInstances(ctx, c.marathon, it, []string{spec.instances[reachable].id})
	default:
		err = c.restart(ctx, it, "")
	}
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%d desired, %d healthy, %d in an old version", spec.desired, healthy, outdated)
}

// isReleasedAgain reports whether a user has changed an app or pod after the revert had verified it.
func (c *converger) isReleasedAgain(it item, spec *marathonSpec) bool {
	return c.verified[it] != 0 && c.verified[it] != spec.version
}

// unblockDeployment repairs a deployment that would never finish. The stalled argument is the number of rounds for which the
// deployment has looked stuck, if it does so in this round.
func (c *converger) unblockDeployment(ctx context.Context, it item, m *marathonState, stalled int) error {
	spec := m.specs[it]
	blocking := c.listBlocking(it, spec)
	if len(blocking) == 0 && !m.deploymentOf(it.id).awaitsReadiness() {
		blocking = c.listOverlooked(it, spec)
	}

	// A busy Marathon 1.4 can drop a launch from its queue. Forcing a restart harms nothing if no app of the deployment is half done.
	isDownOrComplete := func(it item, spec *marathonSpec) bool { return len(spec.instances) == 0 || c.isNoWorse(it, spec) }
	isDown := spec.desired > 0 && len(spec.instances) == 0
	mayHaveLostLaunch := isDown && c.restarts[it] < maxRestarts && c.hasOnly(m.deploymentOf(it.id), m, isDownOrComplete)

	switch {
	case len(blocking) > 0 && stalled >= stalledRounds:
		return killInstances(ctx, c.marathon, it, blocking)
	case mayHaveLostLaunch && stalled >= lostLaunchRounds:
		return c.restart(ctx, it, "?force=true")
	case len(blocking) > 0 || mayHaveLostLaunch:
		c.stalled[it] = stalled
	}
	return nil
}

// idleDeployment identifies a deployment for as long as it makes no progress.
type idleDeployment struct {
	id      string
	missing int // the healthy instances that its apps lack
}

// cancelIdleDeployments removes the deployments of reapplied apps that can do no more, without rolling them back. A busy
// Marathon can launch an app's instances twice. It then waits forever for the exact number, and keeps the whole batch locked.
// In a full cluster, the surplus also takes the room of the other apps, whose launches stay queued after the removal.
func (c *converger) cancelIdleDeployments(ctx context.Context, m *marathonState) {
	isReplaced := func(it item, spec *marathonSpec) bool {
		_, _, outdated := c.countInstances(it, spec)
		isReleased := c.plan.before[it] == nil || c.plan.isReconfigured(it)
		return isReleased && outdated == 0 && !c.isReleasedAgain(it, spec)
	}
	isLaunched := func(it item, spec *marathonSpec) bool {
		launched, _, _ := c.countInstances(it, spec)
		return launched >= spec.desired
	}

	idle := map[idleDeployment]int{}
	for _, d := range m.deployments {
		if d.awaitsReadiness() || !c.hasOnly(&d, m, isReplaced) {
			continue
		}

		missing, oversized := c.compareCounts(&d, m)
		isBlockedBySurplus := len(oversized) > 0 && !c.hasOnly(&d, m, isLaunched)
		if missing > 0 && !isBlockedBySurplus {
			continue
		}

		key := idleDeployment{d.ID, missing}
		idle[key] = c.idle[key] + 1
		if idle[key] < stalledRounds {
			continue
		}

		_ = c.marathon.Do(ctx, http.MethodDelete, "/v2/deployments/"+d.ID+"?force=true", nil, nil) // The next round tries again.

		// The surplus must free its room before checkSpec restarts the apps that lack instances.
		for _, it := range oversized {
			c.stalled[it] = stalledRounds
		}
	}
	c.idle = idle
}

// compareCounts returns the number of healthy instances that the apps of a deployment lack, and the apps that have too many.
// All of its apps must be in m.
func (c *converger) compareCounts(d *marathonDeployment, m *marathonState) (missing int, oversized []item) {
	for _, id := range d.AffectedApps {
		it := item{kindApp, id}
		spec := m.specs[it]

		_, healthy, _ := c.countInstances(it, spec)
		if healthy > spec.desired {
			oversized = append(oversized, it)
		} else {
			missing += spec.desired - healthy
		}
	}
	return missing, oversized
}

// hasOnly reports whether a deployment consists of reapplied apps that have Stadion's number of instances and meet a condition.
func (c *converger) hasOnly(d *marathonDeployment, m *marathonState, matches func(item, *marathonSpec) bool) bool {
	for _, id := range d.AffectedApps {
		it := item{kindApp, id}
		spec, wanted := m.specs[it], c.plan.wanted[it]
		if spec == nil || wanted == nil || !c.isSettled(it) {
			return false
		}
		if spec.desired != wanted.InstanceCount() || !matches(it, spec) {
			return false
		}
	}
	return len(d.AffectedApps) > 0 && len(d.AffectedPods) == 0
}

// restart asks Marathon to restart an app. The query is appended to the request's path.
func (c *converger) restart(ctx context.Context, it item, query string) error {
	if err := c.marathon.Do(ctx, http.MethodPost, it.path()+"/restart"+query, nil, nil); err != nil {
		return err
	}

	c.restarted = append(c.restarted, it.String())
	c.restarts[it]++
	delete(c.verified, it)
	delete(c.stalled, it)
	return nil
}

// countInstances counts the reachable instances of an app or pod. An outdated instance does not count as healthy.
func (c *converger) countInstances(it item, spec *marathonSpec) (launched, healthy, outdated int) {
	for _, i := range spec.instances {
		if i.isUnreachable {
			continue
		}

		launched++
		if c.isOutdated(it, spec, i) {
			outdated++
		} else if i.isHealthy {
			healthy++
		}
	}
	return launched, healthy, outdated
}

// isRestartHarmless reports whether a restart would neither interrupt an app nor kill a target of a paused load balancer.
func (c *converger) isRestartHarmless(it item, spec *marathonSpec) bool {
	wanted := c.plan.wanted[it]
	if wanted == nil || mustRunOnce(wanted) {
		return false
	}
	isRouted := slices.ContainsFunc(spec.instances, func(i marathonInstance) bool { return c.plan.known.Tasks[i.task] })
	return !isRouted
}

// listBlocking returns the instances that keep the deployment of a reapplied definition from starting. Without spare capacity,
// Marathon waits forever for old instances that were unhealthy when the deployment began, even if they recover.
// Tasks that have run since the takeover are never returned.
func (c *converger) listBlocking(it item, spec *marathonSpec) (ids []string) {
	if !c.plan.isReconfigured(it) || !mustRunOnce(c.plan.wanted[it]) {
		return nil
	}

	for _, i := range spec.instances {
		if !c.isOutdated(it, spec, i) {
			return nil
		}

		hasRunSinceTakeover := c.plan.known.Tasks[i.task] && !c.plan.terminatedTasks[i.task]
		// A healthy instance is returned only if it is the first, so that a replicated database does not lose all nodes at once.
		mayStop := !i.isHealthy || len(ids) == 0
		if mayStop && !i.isUnreachable && !hasRunSinceTakeover {
			ids = append(ids, i.id)
		}
	}
	return ids
}

// listOverlooked returns the old instances of a released stateless app that already has enough healthy new ones. Before 1.8,
// a deployment never kills an old instance that was launched just after the deployment had begun.
func (c *converger) listOverlooked(it item, spec *marathonSpec) (ids []string) {
	_, healthy, _ := c.countInstances(it, spec)
	if !c.plan.isStatelessRelease(it) || healthy < spec.desired || c.record.Version.AtLeast(core.Compat1_8) {
		return nil
	}

	for _, i := range spec.instances {
		if c.isOutdated(it, spec, i) && !i.isUnreachable && !c.plan.known.Tasks[i.task] {
			ids = append(ids, i.id)
		}
	}
	return ids
}

// isOutdated reports whether an instance runs an earlier configuration than it should.
func (c *converger) isOutdated(it item, spec *marathonSpec, i marathonInstance) bool {
	before := c.plan.before[it]
	switch {
	case c.isUntouched(it, spec) && c.plan.known.Tasks[i.task]:
		return false // The instance has run unchanged under both schedulers.
	case it.kind == kindApp:
		return i.version < spec.configChangedAt
	case before == nil || i.version > before.SpecVersion() || i.version == spec.version:
		return false
	}
	current, err := c.record.parseDefinition(it, spec.definition)
	return err != nil || !current.Spec.SameConfig(before)
}

// checkStadionTasks describes the tasks that Stadion has launched and Marathon has not killed yet.
func (c *converger) checkStadionTasks(ctx context.Context, m *marathonState) (waiting []string) {
	if len(c.plan.stadionTasks) == 0 {
		return nil
	}

	active, err := mesos.ActiveTasks(ctx, c.Mesos, c.frameworkID)
	if err != nil {
		return []string{"a response (" + err.Error() + ")"}
	}

	for _, spec := range m.specs {
		for _, i := range spec.instances {
			delete(active, i.task)
		}
	}

	remaining := 0
	for id := range c.plan.stadionTasks {
		if active[id] {
			remaining++
		}
	}
	if remaining == 0 {
		return nil
	}
	return []string{"Marathon to kill " + format.Count(remaining, "task") + " that Stadion launched"}
}
