/*
Package deployments turns a requested change into a deployment plan, and decides what a running plan has to do next. All
functions are pure: they depend only on the tree, the plan and the current instances. No state is kept between calls, so
a new leader reaches the same decisions as the previous one.

	Change              ──Prepare──► new versions and steps
	action + instances  ──Next─────► instances to start and stop, or done, or the reason for waiting
	deployment          ──Revert───► Change

# Planning

Prepare applies the change to the tree as an overlay, and examines only the changed specs and their dependencies. A
change therefore costs the same with ten apps as with ten thousand.

	current tree ─┐
	              ├─► overlay ─► assign service ports ─► assign versions ─► validate ─► compute steps
	Change ───────┘

The steps first stop the removed specs, in reverse dependency order. One step then starts all new specs. Finally, there
is one step of scale and restart actions for each dependency layer. Specs without dependencies form the first layer, and
every other spec is one layer above its highest dependency.

An unchanged spec keeps its version and is not written. If a change affects neither the instance count nor a field that
requires a restart, it creates a version but no step. A rollback has an action for every spec of the reverted plan, even
if the spec's definition is unchanged. These actions let the rollback take over the locks on those specs.

A protected change also gives each of its specs a core.Release (see planReleases). Scaling adjusts that record and needs no
step. The table in releases.md lists the effect of each event on a release. A halt ends a release without an
action, so the spec is unlocked at once (see halt.go).

# Deciding

Next and ScaleCheck count the instances in one pass, and sort them only if some have to be stopped. They follow these
rules:

  - An instance counts as done only while it is running, healthy and ready. A scheduled or launching instance counts as
    started.
  - An instance that is being stopped occupies capacity until it has terminated or is unreachable, and new instances
    wait for that capacity. The capacity may be released earlier if the engine has accepted the deletion of the
    instance. See MayOverlap.
  - Scale actions and the scale check choose the instances to stop in the same order. See KillOrder. A rolling upgrade
    adjusts that order in rankInRollout.
  - A resident spec with more volumes than its count first selects the volumes to give up. See withSpares.
  - An app with members keeps the numbers 1 to n, and replaces one member at a time. See nextMemberRestart.
  - If a spec has no health or readiness checks, new instances count as replacements only after the first of them has
    run for a while. See minReady.
  - A version that needs a promotion has no rolling upgrade. Next maintains its canaries and its stable version instead.
    See canaryFor and nextCanary.
  - A scale action waits only for the instances of its own version, whereas a rolling upgrade waits for all instances.
    See nextScale and nextRestart.

# Guarantees

The tests verify these properties:

  - An upgrade's own kills never leave fewer healthy instances than the minimum. The exception is a resident spec whose
    upgrade strategy allows neither a start nor a kill. Such a spec may drop one instance below the minimum. An upgrade that
    raises the count and lacks room keeps only as many instances as the spec had before.
  - An upgrade never starts instances beyond the maximum capacity. The exception is a spec whose minimum and maximum are
    equal, which may get one extra instance.
  - An action never waits for something that does not exist, and every action finishes once failures stop.

# Adding a rule for upgrades

The steps use a pause between batches as their example.

 1. Decide where the rule applies. nextRestart serves upgrades, rollbacks, moves, drains and restarts beside a canary, and it
    cannot recognize a rollback. Give SpecView a field for the rule's input, and set it in observed.ActionView, which has the
    deployment. Deployment.Kind.GoesBack identifies a rollback, and Deployment.IsMove a move. A rule that slows an upgrade must
    not slow those. Also clear the field where canary.go derives the view of the stable version. If the input is a label, add it
    to serverLabels, or changing it restarts the app.
 2. Do not delay a maintenance. A drain has no deployment, but it waits for the deployment that locks the spec. Disable the rule
    while state.View.MustLeaveAgent is true for an instance of the spec.
 3. Apply the rule in restart.go. The planner has no batches, only budgets that it computes for each decision. To delay kills,
    lower the quota in makeRoom after breakDeadlock, which would otherwise take the wait for a deadlock and exceed a budget.
    The quota does not delay starts. With a maximumOverCapacity of 1, all new instances start at once unless you limit startBudget.
 4. Prefer stored times, so that a new leader reaches the same decision. Ignore times after SpecView.Now, which come from another
    leader's clock. The time at which a health check of the server began to pass is not stored, and Instance.Since does not show
    it. Use the later of latestStart and passingSince (leader/observed/healthy_time.go) instead. The wait then starts again after
    a failover, a reconnection to the engine, a clock jump or a failed check. Set Decision.RecheckAt to the end of a wait,
    because no event will report it.
 5. Keep a deliberate wait from counting as a stall and against the progress deadline, which would roll back a good release. In
    trackProgress (leader/machine/release_stall.go), set hasProgressed and reset best.since if the current or the previous
    decision has the wait's reason. Use SpecView.PlannedWaitMs instead only if a wait that starts again should fail the release.
    Limit the total wait of a batch, or an instance that keeps failing its check holds the upgrade forever without a report.
    Measure that limit from Instance.ActiveSince, which is stored and does not start again.
    A timeout in the rollback policy includes all waiting, so say that in the manual.
 6. Report the wait with a WaitReason in progress.setWaitReason. Make it the last case before the default, and require that no
    instance is stopping, so that it hides no real stall.
    The reason needs entries in waitReasons (marathonapi/status/explain/reasons.go),
    waitDescriptions (leader/machine/release_failure.go) and inDeployments (leader/machine/reasons_test.go), and a heading in the
    manual's reference-reasons.md.
 7. Test the rule in leader/machine, starting from healthy_time_test.go and drain_test.go. Cover a drain with and without a
    running upgrade, a rollback, a move, a failover, an HTTP health check that passes late, and a wait that is longer than the
    progress deadline and the stall timeout. Late in that wait, reconnect the engine and fail one health check. Check that a
    broken release is rolled back as early as without the rule, and that repeated failures cannot prolong the wait forever.
    Then add a scenario to leader/machine/explorer/scenarios_test.go.

A rule that is on by default changes the timing for existing scripts. It must pass compat-tests/recorded/sequences and
compat-tests/recorded/impatient.
*/
package deployments
