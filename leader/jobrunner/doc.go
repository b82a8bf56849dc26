/*
Package jobrunner starts the runs of jobs and follows them until they finish. It is a part of the state machine in
leader/machine, so it is deterministic and performs no I/O. It reaches the rest of the machine through a [Scheduler] and
a [Budget].

	Apply(command) ─┐                    ┌─► job: start the runs that are due, trim the history
	timer ──────────┼─► dirty ─► Settle ─┤
	FinishLaunch ───┘                    └─► run: create its instance, enforce time limits, advance its workflow

A job (jobs.go) starts runs according to its schedule (schedule.go), after its parents have succeeded, or at a user's
request (commands.go). A start may be skipped or postponed, for example while another run is active (skip.go).

A run has an instance while it is waiting for an offer or has a task (runs.go). The machine launches and kills that
instance like any other, and reports the end of each launch. The run then finishes or is retried.

The run of a workflow creates further runs for the elements of its steps (workflows.go). Package workflows decides when a
step may start and what its result is.

A release is one request with apps, jobs and deletions. The runner stores its record and stages its jobs (releases.go,
staging.go). When the apps are stable, it saves the jobs and carries out the deletions (release_finish.go).

A deleted job can be restored for a while (deletion.go). After a recovery, no work that may have been done is repeated
(recovery.go).

These rules are tested through the job APIs in marathonapi/jobs, and in leader/simulation.
*/
package jobrunner
