/*
Package simulation runs the whole scheduler in one goroutine, deterministically from one seed. It uses the real state
machine, matcher, planner, tables, store codec and commit protocol. The servers, the master and its agents, the clients
and the clocks are simulated.

	seed ─► clock: a queue of (time, event)
	         ├─ client   creates, scales, restarts and deletes apps, changes groups and a pod, kills tasks, and
	         │           cancels deployments, with or without force
	         ├─ operator releases sound and faulty versions with canaries, deadlines and databases, disturbs and
	         │           promotes them, rolls them back, restores backups, and changes the compatibility version.
	         │           The autoscaler and secret rotation act at the same time.
	         ├─ server   one term of one server: Step, Settle, commit, then one effect at a time. At any point it
	         │           may crash, be suspended, be partitioned, or be replaced without noticing.
	         ├─ store    the in-memory store with its fence, sequence number and redo log. It injects slow
	         │           commits, unknown outcomes and corrupt rows.
	         └─ master   one master, or one for each of two engines. It simulates streams, offers, tasks, updates
	                     that repeat until acknowledged, reconciliation, reservations, flapping health, and
	                     agents that disappear, return or die.

A simulated cluster (a world) first runs with faults and then without. It must converge to the state that was confirmed
to the clients. Canaries first wait without faults, and are promoted afterwards.

# The swarm

In TestSwarm, each seed enables a random subset of the features and faults that Options lists. The features include
both engines and teams with shares. A feature that keeps undoing the state that a bug needs is therefore absent from
many seeds. To add a feature, give it an option, list the option in swarmOptions, and let client.operate use it.

A change of the scheduler or the client shifts the seeds, so a failing seed becomes a named scenario in
leader/machine/simulated_faults_test.go. Seeds beyond the default range may fail for the known faults in that file.

TestWorlds runs the scenarios that need a special cluster: jobs, dedicated agents, the loss of most agents and
unreadable rows. It also runs one world with all faults at once.

The HTTP API and the controllers are not part of the simulation. The clients send the commands that the API would send,
and the autoscaler chooses random counts. Backups and restores use the real code of the store.

TestDisasters uses a second, smaller world with several stores and package fence. It enumerates all pairs of disasters, and with
-triples all triples. The drivers, the gateway and the start of a server are models there.

TestJobAttempts uses a third world, whose engine records every task that it has started and how the task has really ended. Across
failovers, lost agents, restores and recoveries, a scheduled time must start no more attempts than its definition allows, and an
interrupted run must not succeed. The flag -attempt-seeds sets the number of seeds.

TestPlacementEvents plays ordinary events, such as a cold start or the loss of an agent, on clusters of random sizes. No agent may
then run more than its share of an app or of all tasks. Add an event whenever a default of placement departs from Marathon's.

# Faults

	F1        A server crashes at any boundary: during a load, on an event, before, during or after a commit, or
	          between any two effects that the commit releases. Messages already sent may still arrive.
	          crash_test.go lists the boundaries, and the test counts them.
	F3        A server is suspended and resumes after another server has become the leader.
	F4        Clocks are an hour apart, drift, jump forward, or do not advance during a pause.
	F5        A server is partitioned from the store.
	F6        The leader hands over as planned.
	F7        A second server takes the fence.
	F9        Commits are slow, have unknown outcomes or find the store full, even within a multi-transaction batch.
	F14       Rows are unreadable.
	F15       Another master takes over.
	F16, F17  Agents are lost, return, or are gone permanently.
	F16       Most agents are lost permanently, with or without the engine's confirmation, or the leader cannot
	          reach any task.
	F19       Offers are rescinded while they are in use.
	F20       Status updates are duplicated, arrive late, or refer to unknown tasks.
	D-25      Streams break. Kills and acknowledgments are lost.
	K-06      Kubernetes faults, as the driver reports them: gaps in watches, an unavailable or restored API server,
	          conflicts over capacity and names, rejected requests, pods deleted by other clients, and dry runs
	          whose responses are slow or missing. The driver has its own tests.
	U-25      Agents are drained.
	I15–I17   A new version crashes or never becomes healthy. All tasks of one app fail their
	          health checks. The provider of a secret is unavailable. An old backup is restored.

# Checks

Each entry gives the rules, the property, and the code that checks it. The checks of I15 to I17 compare the requests of
people with the tasks and volumes on the agents, and they measure true time instead of the time of a server.

	I15, I6          A volume with data is destroyed only at a person's request for it, or after one leader has
	                 listed it as an orphan for the configured retention. (checker.checkDestroy)
	I15, I17         A deadline causes a rollback only after one leader has watched it pass outside safe mode.
	                 (checker.checkAutomaticRollback)
	I15              Failed requests cause a rollback only of a protected candidate that fails them, despite shared
	                 outages and lost, late or repeated reports. (checker.checkResponseRollback)
	I16              An unpromoted release never has more instances than canaries, and the old version regains its
	                 count. (checker.checkCanaryLaunch, checkWaitingCanaries)
	I17              Tasks that respond never start safe mode, and neither does a single app. Automatic changes stay
	                 within the shares of the app's owner. (checker.checkOutageCause, checkShares)
	R1, R2, I1, I13  A new term loads exactly the committed state. An open batch is stored completely or not at all.
	                 (checker.checkLoaded)
	I13              After every commit, the stored rows equal the rows in memory and the state that a new leader
	                 would load and derive. (checker.checkCommitted, checkStoredState)
	R3, I2           Every launch is stored before it is sent, and every live task has a row.
	                 (checker.checkLaunch, checkRunningTasks)
	R4, I6           After convergence, no task or reservation is orphaned. (checker.checkFinalState, checkReservations)
	I6               An instance drops its reservation only if the agent is gone. (checker.checkInstanceChange)
	I6               A database is stopped for a larger size only after its agent has reserved it, and no surplus
	                 stays reserved. (checker.checkRoomBeforeStop, checkFinalSizes)
	R5, R7, I5       Launches stay within capacity, and upgrades leave enough healthy instances.
	                 (checker.checkMaxCapacity, checkMinCapacity)
	R6               Every kill has a stored reason, and every reason has a cause. (checker.checkKill, isKillJustified)
	T-02             A task that serves beside others is shown as TASK_KILLING for the kill delay, also after a failover.
	                 (checker.checkKillNotice)
	T-02             An upgrade strands no caller whose agent has outdated routes. (checker.checkCallers)
	R8               Only the holder of the fence commits, and the master accepts no invalid call from other servers.
	                 (server.commit, master.handleCall)
	R9, I11          Every deployment has a pending trigger, and all have finished after convergence.
	                 (checker.checkBatch, checkFinalState)
	F16              Safe mode times out, and every app reaches its count without an operator.
	                 (checkSafeModes, checkFinalState)
	I11              A machine that reports no remaining work does nothing when it runs again. (server.checkIdle)
	R10, I10         Every condition change produces an event and follows the transition table.
	                 (checker.checkEvent, checkInstanceChange)
	R11              A confirmed change is visible to reads. (client.submit)
	I3, I4, I7, I8   An instance has one live task, IDs are not reused, and offers are never overdrawn or answered
	                 twice. (checker.checkRunningTasks, master)
	I8               Offers are answered within the time limit unless a fault prevents it. (checker.checkHeldOffers)
	I9               Every update is eventually acknowledged, once per delivery and only after it is stored.
	                 (checker.checkAcknowledgement, checkFinalState)
	I12              Transactions and values stay within their size limits. (newChecker, checkStoredState)
	JI-1 to JI-10    Each scheduled time is decided once, and the result of each run matches that of its tasks, as
	                 specified in jobs.md. (jobChecker)
	K-18             An upgrade on Kubernetes stops an instance before its replacement only after admission control
	                 has accepted that replacement. (checker.checkAdmission)
	Bound apps       A bound launch has an available target, and every instance whose target task is gone is being
	                 killed. (checker.checkBindings, checkFinalBindings)
	Short work       Runs are launched only on dedicated agents, which accept nothing else.
	                 (checker.checkSeparation)
	I14              The same seed produces the same trace. (TestSameSeedSameTrace)
	F14              Tasks and volumes of unreadable rows are left untouched. (checker.checkKill, checkDestroy)
	I18 to I21       Versions, goals, incarnations and the order of a deployment's events are consistent.
	                 (checker.checkVersion, checkInstanceChange, checkEvent)

A failure prints the command that reproduces it. With -batches, that command shows every row, call and event up to the
failure.
*/
package simulation
