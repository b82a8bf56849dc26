package explorer

import (
	"fmt"
	"slices"

	"stadion/core"
	"stadion/leader/jobrunner"
	"stadion/leader/machine"
)

// Each release of a scenario with jobs changes reportJob and deletes obsoleteJob. The command of a job is its version.
var (
	reportJob   = core.Metronome.Key("report")
	obsoleteJob = core.Metronome.Key("obsolete")
)

const jobEvents = "good crash plain-good cancel stop exit wait original edit-job keep-job "

// jobScenarios holds the scenarios whose releases have jobs and deletions.
var jobScenarios = []scenario{
	{name: "jobs", events: jobEvents + "up rollback", hasJobs: true, policy: defaultPolicy, isRequested: true},
	{name: "unprotected-jobs", events: jobEvents + "restart", hasJobs: true},
	{name: "canary-jobs", events: jobEvents + "promote", hasJobs: true, hasCanary: true},
	{name: "halting-jobs", events: "good halt retry stop rollback exit wait edit-job keep-job", hasJobs: true, isResident: true,
		strategy: inPlace, policy: haltPolicy, isRequested: true},
}

// jobRecord is the user's record of the jobs.
type jobRecord struct {
	savedReport version   // the definition of reportJob that was last seen; empty if there are no jobs
	saving      version   // the release that may still save reportJob, or empty
	deleting    []version // the releases that may still delete obsoleteJob
	isDeleted   bool      // obsoleteJob was last seen to be missing

	nextRelease *jobrunner.Release // accompanies the next change of the tree
}

// jobChange returns a change that defines a job, as the API would build it.
func (r *run) jobChange(key core.JobKey, v version) jobrunner.JobChange {
	if stored, exists := r.view().Job(key); exists && *stored.Task.Cmd == string(v) {
		return jobrunner.JobChange{Put: []*core.Job{stored.Job}}
	}

	job := &core.Job{
		Key:        key,
		Definition: fmt.Appendf(nil, `{"cmd":%q}`, v),
		Task:       &core.JobTask{Cmd: new(string(v)), CPUs: 1, Mem: 32},
		Edits:      []core.JobEdit{{At: r.now, Text: string(v)}},
	}
	return jobrunner.JobChange{Put: []*core.Job{job}}
}

// deployJob deploys a job on its own, as a second pipeline would.
func (r *run) deployJob(key core.JobKey, v version) {
	release := &jobrunner.Release{Action: core.ReleaseDeploy, Jobs: []jobrunner.JobChange{r.jobChange(key, v)}}
	if reply := r.send(machine.ReleaseJobs{Release: release}); reply.Err != nil {
		r.fail("rejected", "%v", reply.Err)
	}
}

// editJob replaces the job that the releases change. No earlier release may overwrite it.
func (r *run) editJob() bool {
	r.savedReport = version(fmt.Sprint("edited at ", r.now))
	r.saving = ""
	r.deployJob(reportJob, r.savedReport)
	return true
}

// keepJob deploys the obsolete job with its unchanged definition. No earlier release may delete it.
func (r *run) keepJob() bool {
	if len(r.deleting) == 0 && !r.isDeleted {
		return false
	}

	r.deleting = nil
	r.isDeleted = false
	r.deployJob(obsoleteJob, firstVersion)
	return true
}

func (r *run) createJobs() {
	r.savedReport = firstVersion
	r.deployJob(reportJob, firstVersion)
	r.deployJob(obsoleteJob, firstVersion)
}

// attachJobs adds the job and the deletion to the next request, which deploys the given version.
func (r *run) attachJobs(v version) {
	r.nextRelease = &jobrunner.Release{Action: core.ReleaseDeploy, Jobs: []jobrunner.JobChange{r.jobChange(reportJob, v)}}
	r.saving = v
	if !r.isDeleted {
		r.nextRelease.Deletions = []core.ReleaseDeletion{{Job: obsoleteJob, Version: jobrunner.StampOf(r.view(), obsoleteJob).Version()}}
		r.deleting = append(r.deleting, v)
	}
}

// hasSucceeded reports whether /db works with a version or with a later edit of it.
func (r *run) hasSucceeded(v version) bool {
	current := r.db.version
	isWorking := current.isGood() && slices.Contains(r.db.workedVersions, current)
	return isWorking && current.number() >= v.number() && !r.releaseOf(current).needsPromotion
}

// checkJobs checks that only a successful release changes the jobs, and that it keeps what was deployed after it.
func (r *run) checkJobs() {
	if r.savedReport == "" {
		return
	}

	// A return to an earlier version withdraws the releases after it for good.
	isWithdrawn := func(v version) bool { return v.number() > r.db.version.number() }
	r.deleting = slices.DeleteFunc(r.deleting, isWithdrawn)
	if r.saving != "" && isWithdrawn(r.saving) {
		r.saving = ""
	}

	report, exists := r.view().Job(reportJob)
	if !exists {
		r.fail("lost-job", "%s has disappeared", reportJob)
		return
	}

	if saved := version(*report.Task.Cmd); saved != r.savedReport {
		if saved != r.saving {
			r.fail("wrong-job", "the job %q was replaced by %q, whose release was withdrawn or superseded", r.savedReport, saved)
		} else if !r.hasSucceeded(saved) {
			r.fail("early-job", "the job %q was saved before its release had succeeded", saved)
		}
		r.savedReport, r.saving = saved, ""
	}

	if _, exists := r.view().Job(obsoleteJob); !exists && !r.isDeleted {
		if !slices.ContainsFunc(r.deleting, r.hasSucceeded) {
			r.fail("wrong-deletion", "the obsolete job was deleted, although none of the releases %q has succeeded", r.deleting)
		}
		r.isDeleted, r.deleting = true, nil
	}
}

// checkJobsAreDone checks that the scheduler finishes every successful release without another request.
func (r *run) checkJobsAreDone() {
	if !r.isConverged() || r.db.isHalted() {
		return
	}

	r.runTicks(waitTicks)
	if r.saving != "" && r.hasSucceeded(r.saving) {
		r.fail("job-unsaved", "the job %q was not saved, although its release has succeeded", r.saving)
	}
	if slices.ContainsFunc(r.deleting, r.hasSucceeded) {
		r.fail("job-undeleted", "the obsolete job remains, although one of the releases %q has succeeded", r.deleting)
	}
}
