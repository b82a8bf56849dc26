package explorer

import (
	"cmp"
	"slices"
	"strconv"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/changes"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/types"
)

// failover is the event that the search inserts between the events of a scenario.
const failover = "failover"

// events holds the requests and faults. They apply to /db unless their name says otherwise. A function returns false if
// its event is impossible or pointless in the current state.
var events = map[string]func(*run) bool{
	// New versions
	"good":        func(r *run) bool { return r.deploy(proposal{behavior: "good"}) },
	"crash":       func(r *run) bool { return r.deploy(proposal{behavior: "crash"}) },
	"sick":        func(r *run) bool { return r.deploy(proposal{behavior: "sick"}) },
	"plain-good":  func(r *run) bool { return r.deploy(proposal{behavior: "good", isPlain: true}) },
	"plain-crash": func(r *run) bool { return r.deploy(proposal{behavior: "crash", isPlain: true}) },
	"plain-sick":  func(r *run) bool { return r.deploy(proposal{behavior: "sick", isPlain: true}) },
	"both-good":   func(r *run) bool { return r.deploy(proposal{behavior: "good", includesWeb: true}) },
	"halt":        (*run).haltDB,
	"web-halt":    (*run).haltWeb,
	"both-crash":  func(r *run) bool { return r.deploy(proposal{behavior: "crash", includesWeb: true}) },
	"resize":      func(r *run) bool { return r.db.count > 1 && r.deploy(proposal{behavior: "crash", countChange: -1}) },
	"grow-good":   func(r *run) bool { return r.mayGrow() && r.deploy(proposal{behavior: "good", countChange: 1}) },
	"grow-picky":  func(r *run) bool { return r.deploy(proposal{behavior: "picky", countChange: 1}) },
	"both-grow": func(r *run) bool {
		return r.mayGrow() && r.deploy(proposal{behavior: "good", countChange: 1, includesWeb: true})
	},
	"cancel-new": (*run).cancelNewApp,
	"delete":     (*run).deleteApp,
	"replace":    (*run).replaceApp,
	"hand-over":  (*run).handOverVolume,

	// Known versions
	"again":       func(r *run) bool { return !r.isConverged() && r.resend(r.db.version) },
	"retry":       (*run).retry,
	"original":    func(r *run) bool { return r.db.version != firstVersion && r.resend(firstVersion) },
	"previous":    func(r *run) bool { return r.db.version != firstVersion && r.resendWithFewer(firstVersion) },
	"fewer":       func(r *run) bool { return r.resendWithFewer(r.db.version) },
	"restart":     func(r *run) bool { return r.restart(r.db) },
	"web-restart": func(r *run) bool { return r.restart(r.web) },
	"rollback":    (*run).rollBack,

	// Scaling
	"up":       func(r *run) bool { return r.mayGrow() && r.scale(r.db, r.db.count+1, core.Change{}) },
	"web-up":   func(r *run) bool { return r.scale(r.web, r.web.count+1, core.Change{}) },
	"down":     func(r *run) bool { return r.db.count > 1 && r.scale(r.db, r.db.count-1, core.Change{}) },
	"web-down": func(r *run) bool { return r.web.count > 1 && r.scale(r.web, r.web.count-1, core.Change{}) },
	"suspend":  func(r *run) bool { return r.db.count > 0 && r.scale(r.db, 0, core.Change{}) },
	"autoscale": func(r *run) bool {
		return r.scale(r.db, r.db.count+1, core.Change{By: core.Author{User: core.AutoscaleUser}})
	},
	"kill-scale":   (*run).killAndScale,
	"kill-highest": (*run).killHighestMember,
	"resume":       func(r *run) bool { return r.db.count == 0 && r.scale(r.db, 1, core.Change{}) },
	"cycle":        (*run).suspendAndResume,

	// Deployments
	"cancel": func(r *run) bool { return r.cancel(r.deploymentOf(r.db), false) },
	"stop":   func(r *run) bool { return r.cancel(r.deploymentOf(r.db), true) },
	"web-stop": func(r *run) bool {
		return r.deploymentOf(r.web) != r.deploymentOf(r.db) && r.cancel(r.deploymentOf(r.web), true)
	},
	"promote": (*run).promote,

	// Jobs
	"edit-job": (*run).editJob,
	"keep-job": (*run).keepJob,

	// Commands on a volume
	"command":        (*run).startCommand,
	"command-resume": (*run).startCommandAndResume,
	"finish":         (*run).finishCommands,
	"abort":          (*run).abortCommands,

	// Traffic
	"errors":       func(r *run) bool { return r.deployErroring(proposal{behavior: "errors"}) },
	"no-response":  func(r *run) bool { return r.deployErroring(proposal{behavior: "errors-hang"}) },
	"plain-errors": func(r *run) bool { return r.deployErroring(proposal{behavior: "errors", isPlain: true}) },
	"outage":       func(r *run) bool { return r.disturbTraffic(&r.isInOutage) },
	"silence":      func(r *run) bool { return r.disturbTraffic(&r.isSilent) },
	"stale":        (*run).cutOffGateway,
	"repeat":       (*run).repeatReports,

	// Tasks, agents and servers
	"kill":         (*run).killWorkingTasks,
	"kill-good":    func(r *run) bool { return r.killWorkingTasks() && r.deploy(proposal{behavior: "good"}) },
	"kill-delayed": (*run).killDelayedTask,
	"exit":         func(r *run) bool { return r.exitWorkingTasks(r.db) },
	"exit-one":     (*run).exitFirstMember,
	"web-exit":     func(r *run) bool { return r.exitWorkingTasks(r.web) },
	"drain":        (*run).drainAgent,
	"wait":         (*run).wait,
	failover:       (*run).failOver,

	// Volumes and their agents
	"wipe":       func(r *run) bool { return r.wipe(r.tasks) },
	"wipe-lost":  func(r *run) bool { return r.wipe(r.loss.tasks) },
	"lose":       func(r *run) bool { return r.loseAgent(r.hasCurrentData) },
	"lose-other": func(r *run) bool { return r.loseAgent(r.hasOtherData) },
	"return":     (*run).returnAgent,
	"reboot":     (*run).rebootAgent,
	"new-id":     (*run).renameAgent,
	"gone":       (*run).markAgentGone,
}

func (r *run) mayGrow() bool { return r.maxCount == 0 || r.db.count < r.maxCount }

// sendChange sends a change and returns the ID of its deployment. A user repeats the request with force if a deployment
// is in the way. Marathon accepts every such request. The autoscaler never uses force, and may be rejected.
func (r *run) sendChange(ch core.Change) (deploymentID string, isAccepted bool) {
	reply := r.send(machine.UpdateTree{Change: ch, Release: r.nextRelease})
	if reply.Err != nil && slices.ContainsFunc(r.tasks, (*task).isDelayed) {
		r.rejectedChange = new(ch)
	}

	switch {
	case reply.Err == nil:
		r.recordRequest(ch.Force)
		return reply.Result.(machine.UpdateResult).Deployment, true
	case ch.By.IsAutoscaler():
		// A rejection of the autoscaler breaks no promise.
	case !ch.Force && len(r.deployments()) > 0:
		ch.Force = true
		return r.sendChange(ch)
	default:
		r.fail("rejected", "%v", reply.Err)
	}
	return "", false
}

// submit sends a change of definitions, which may remove any deployment from the list.
func (r *run) submit(ch core.Change) (deploymentID string) {
	deploymentID, _ = r.sendChange(ch)
	r.nextRelease = nil
	r.excuseRemovedDeployments()
	r.recordDeployment(ch)
	return deploymentID
}

// proposal describes a new version of /db.
type proposal struct {
	behavior    string
	countChange int
	includesWeb bool   // the request also has a good version of /web, which needs the new version of /db
	webBehavior string // replaces the good behavior of that version
	isPlain     bool   // the request does not ask for protection
}

func (r *run) nextVersion(behavior string) version {
	return version(behavior + " " + strconv.Itoa(len(r.releases)))
}

func (r *run) deploy(p proposal) bool {
	v := r.nextVersion(p.behavior)
	count := r.db.count + p.countChange
	ch := core.Change{Put: []core.RunSpec{r.definition(r.db.id, v, count)}}
	if p.includesWeb {
		ch.Put = append(ch.Put, r.definition(webID, r.nextVersion(cmp.Or(p.webBehavior, "good")), r.web.count+p.countChange))
	}
	if r.isRequested && !p.isPlain {
		ch.RollbackPolicy = r.requestedPolicy()
	}

	if r.hasJobs && !p.isPlain {
		r.attachJobs(v)
	}

	// A release without instances has nothing to protect. One that resumes a suspended app must return to the suspension if it fails.
	isProtected := r.isProtected() && !p.isPlain && count > 0
	r.startRelease(ch, &release{version: v, isProtected: isProtected, needsPromotion: isProtected && r.hasCanary})
	return true
}

func (r *run) startRelease(ch core.Change, rel *release) {
	r.releases = append(r.releases, rel)
	rel.specs = ch.Put
	rel.requestedAt = r.now

	rel.deploymentID = r.submit(ch)
	rel.isPolled = true
	r.expectDelivery(rel.version)
}

// replaceApp deletes the app and creates another in the same request, like a PUT of their group.
func (r *run) replaceApp() bool {
	if r.db.id != dbID {
		return false
	}

	v := r.nextVersion("good")
	r.orderKills(r.db)
	*r.db = *newApp("/successor")
	count := cmp.Or(r.scenario.count, initialCount)
	r.startRelease(core.Change{Put: []core.RunSpec{r.definition(r.db.id, v, count)}, Remove: []core.PathID{dbID},
		DestroyRequest: core.SpecDeleted}, &release{version: v})
	return true
}

// cancelNewApp creates another app whose task never becomes healthy, and cancels that deployment while the task runs.
func (r *run) cancelNewApp() bool {
	a := newApp("/new")
	r.apps = append(r.apps, a)
	id := r.submit(core.Change{Put: []core.RunSpec{r.definition(a.id, "sick 0", 1)}})
	r.finishBatch()
	r.runTicks(waitTicks)

	// The cancellation deletes the app, so the checks must stop expecting it.
	r.apps = r.apps[:len(r.apps)-1]
	r.mustSend(machine.CancelDeployment{ID: id})
	return true
}

// resend sends the definition of a known version with the current count.
func (r *run) resend(v version) bool {
	isChange := v != r.db.version
	r.submit(core.Change{Put: []core.RunSpec{r.definition(r.db.id, v, r.db.count)}})
	if isChange {
		r.expectDelivery(v)
	}
	return true
}

func (r *run) restart(a *app) bool {
	r.submit(core.Change{Restart: []core.PathID{a.id}})
	a.restartedAt = r.now
	return true
}

// rollBack sends the change of "stadion rollback".
func (r *run) rollBack() bool {
	snapshot := r.machine.State().Snapshot(1, 1, r.now)
	if spec, exists := snapshot.Spec(r.db.id); exists {
		if _, canRollBack := explain.LastGoodVersion(&snapshot.View, spec); !canRollBack {
			return false
		}
	}

	builder := changes.Builder{
		Change:  types.Change{Verb: "rollback", IDs: []string{string(r.db.id)}},
		Request: access.Request{Snap: snapshot, Definitions: &definitions.Config{}},
	}
	var ch core.Change
	build, err := builder.Plan()
	if err == nil {
		ch, err = build(snapshot)
	}
	if err != nil {
		r.fail("rejected", "%v", err)
		return true
	}

	r.submit(ch)
	r.checkManualRollback()
	if !slices.Contains(r.db.stableVersions, r.db.version) {
		r.db.stableVersions = append(r.db.stableVersions, r.db.version) // A later release may return to the user's choice.
	}
	r.expectDelivery(r.db.version)
	return true
}

// scale requests a count for an app. The change carries the author and the instances to kill, if any.
func (r *run) scale(a *app, count int, ch core.Change) bool {
	before := a.version
	isAtRest := r.isConverged() || len(r.deployments()) == 0
	isReturning := r.isReturning(a)
	finishesRestart := r.isFinishingRestart(a)

	ch.Put = []core.RunSpec{r.definition(a.id, a.version, count)}
	ch.Kind = core.ChangeScaling
	_, isAccepted := r.sendChange(ch)
	if !isAccepted {
		return r.violation != nil
	}

	r.checkScaling(a, before, count)
	a.keepCount()

	// Scaling replaces a plain upgrade, as in Marathon. A protected release or a return to the stable version continues.
	replacesCandidate := slices.Contains(a.stableVersions, a.version) && r.countTasks(a.id, a.isOutdated) > 0
	continuesRollout := r.isProtected() || a.isGuarded() || isReturning || finishesRestart || replacesCandidate
	a.isOnlyScaling = isAtRest || !continuesRollout
	a.stoppedVolumes = nil
	a.mustReturn = isReturning && !r.isProtected()

	if count == 0 {
		r.orderKills(a)
		r.excuseRemovedDeployments()
		r.endProtection()
	}
	return true
}

// isReturning reports whether a rollback to the first version has yet to replace any task of an app.
func (r *run) isReturning(a *app) bool {
	d, isLocked := r.view().DeploymentOf(a.id)
	if !isLocked || a.version != firstVersion {
		return false
	}

	// After a scaling, the deployment of that request continues the rollback.
	if !d.Kind.GoesBack() && !a.mustReturn {
		return false
	}

	// A resident rollback stops a task first, and has not replaced it until its successor has been launched.
	outdated := r.countTasks(a.id, a.isOutdated)
	hasSuccessors := outdated < r.countTasks(a.id, anyTask)
	return outdated >= a.count || (r.isResident && outdated > 0 && !hasSuccessors)
}

// isFinishingRestart reports whether a rollback has yet to replace a task that an interrupted restart has left. The task has the
// version that the rollback restores, so isReturning does not see it.
func (r *run) isFinishingRestart(a *app) bool {
	// A task that has exited returns with its version, so that does not count as its restart.
	predatesRestart := func(t *task) bool { return t.startedAt != 0 && t.definedAt < a.restartedAt }
	d, isLocked := r.view().DeploymentOf(a.id)
	if !isLocked || r.countTasks(a.id, predatesRestart) == 0 {
		return false
	}
	return d.Kind.GoesBack() || (d.Kind == core.ChangeScaling && !a.isOnlyScaling)
}

// markWorkingTasksAsKilled returns the instances of up to limit working tasks, and exempts their kills from the checks.
func (r *run) markWorkingTasksAsKilled(limit int) (ids []core.InstanceID) {
	for _, t := range r.tasks {
		if t.isWorkingFor(r.db) && len(ids) < limit {
			ids = append(ids, t.instanceID())
			r.requestedKills = append(r.requestedKills, t)
		}
	}
	return ids
}

func (r *run) killAndScale() bool {
	ids := r.markWorkingTasksAsKilled(1)
	if len(ids) == 0 || r.db.count == 0 {
		return false
	}

	r.dismissVolume(r.requestedKills[len(r.requestedKills)-1])
	return r.scale(r.db, r.db.count-1, core.Change{KillRequested: ids})
}

func (r *run) killWorkingTasks() bool {
	ids := r.markWorkingTasksAsKilled(len(r.tasks))
	if len(ids) == 0 {
		return false
	}

	r.mustSend(machine.KillInstances{IDs: ids})
	rel := r.releaseOf(r.db.version)
	r.db.hasKilledOldTasks = !r.isProtected() && !r.db.isHalted() && rel.isPolled && len(ids) == r.db.count
	return true
}

func (r *run) mustSend(c machine.Command) {
	reply := r.send(c)
	if reply.Err != nil {
		r.fail("rejected", "%v", reply.Err)
	}
	r.recordRequest(false)
}

// deploymentOf returns the oldest listed deployment that affects an app, or nil. The user leaves rollbacks alone.
func (r *run) deploymentOf(a *app) *core.Deployment {
	for _, d := range r.deployments() {
		if !d.Kind.GoesBack() && slices.ContainsFunc(d.AffectedSpecs(), func(action core.Action) bool { return action.Spec == a.id }) {
			return d
		}
	}
	return nil
}

func (r *run) cancel(d *core.Deployment, force bool) bool {
	if d == nil {
		return false
	}

	// Without force, the cancellation could bring back the replaced app. The checks do not follow an app after its deletion.
	if r.db.id != dbID && !force {
		return false
	}

	before := *r.db
	r.mustSend(machine.CancelDeployment{ID: d.ID, Force: force})
	r.excuseRemovedDeployments()
	r.checkCancellation(d.ID, &before)

	if !force {
		for _, a := range r.apps {
			r.allowVersion(a)
		}
	}

	if force {
		if _, hasDB := d.ChangeOf(r.db.id); hasDB && r.db.version == before.version && d.Kind != core.ChangeScaling {
			r.recordStop()
		}
		r.endProtection()
		if r.db.version == before.version && d.Failure == "" {
			r.keepSupersededInstances()
		}
	} else if r.db.version != before.version {
		r.expectDelivery(r.db.version)
	} else if r.db.count != before.count {
		r.db.keepCount() // The user has undone a scaling.
	}
	return true
}

// promote promotes the canaries. The user promotes a bad version only if an automatic rollback can still withdraw it.
func (r *run) promote() bool {
	isSafe := r.db.version.isGood() || r.rollsBack()
	if !r.hasCanary || !isSafe {
		return false
	}

	for _, d := range r.deployments() {
		reply := r.send(machine.Promote{ID: d.ID})
		if reply.Err == nil {
			r.releaseOf(r.db.version).needsPromotion = false
			return true
		}
	}
	return false
}

// exitWorkingTasks lets all working tasks of an app exit once, as after a reboot.
func (r *run) exitWorkingTasks(a *app) bool {
	// During a deployment or beside a bad version, a task may return with a version that does not work.
	working := r.countTasks(a.id, (*task).isWorking)
	if len(r.deployments()) == 0 && working == r.countTasks(a.id, (*task).isHealthy) {
		a.minWorking = min(working, a.count)
	}
	r.disturbRelease()

	for _, t := range r.tasks {
		if t.isWorkingFor(a) {
			a.exitedVolumes = append(a.exitedVolumes, t.volumeID)
			r.terminate(t, "TASK_FAILED")
			r.deliverEvents()
		}
	}
	return working > 0
}

// drainAgent drains the agent of the oldest task. The other agent stays available.
func (r *run) drainAgent() bool {
	if len(r.tasks) == 0 || slices.ContainsFunc(r.agents, func(a *agent) bool { return a.isDrained }) {
		return false
	}

	a := r.tasks[0].agent
	a.isDrained = true

	// Unlike other requests, a drain does not excuse the scheduler from delivering the release.
	expected := r.expectedVersion
	r.mustSend(machine.BeginDrain{Drain: core.Drain{AgentID: a.info.ID, Host: a.info.Host}})
	r.expectedVersion = expected
	return true
}

func (r *run) wait() bool {
	// Time changes nothing once the app has converged and its version is proven.
	if r.isConverged() && len(r.db.stableVersions) == 1 {
		return false
	}
	r.runTicks(waitTicks)

	// The timeout includes the wait for a promotion, so even a good release may now be rolled back.
	rel := r.releaseOf(r.db.version)
	if r.policy == timeoutPolicy && rel.needsPromotion && r.now > rel.requestedAt+latestPromotionMs {
		r.expectedVersion = ""
	}
	return true
}

// failOver replaces the scheduler with one that knows only the stored rows.
func (r *run) failOver() bool {
	st := state.New()
	for _, row := range r.view().DurableRows() {
		if err := st.Load(row); err != nil {
			r.fail("unreadable-row", "%v", err)
		}
	}
	st.FinishLoad()

	for _, a := range r.apps {
		a.workingSince = 0 // A failover restarts the healthy time.
	}
	r.startTerm(st)
	return true
}
