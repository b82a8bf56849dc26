package ui

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/jobs/dialect"
	"stadion/marathonapi/types"
)

// deleteJob is the action that deletes a job after the user has typed its name.
func deleteJob(p *page, q *dialog, dryRun bool) error {
	job, err := p.jobDetail(q.IDs[0])
	if err != nil {
		return err
	}

	q.Heading = "Delete the job " + job.ID + "?"
	q.Command = p.program() + " delete " + format.ShellQuote(job.ID)
	q.ConfirmText = job.Key().ID().Name()
	q.redirectTo = "jobs" + encodeQuery(url.Values{}, []string{"deleted", string(job.Key())})
	q.Digest = fmt.Sprint(job.Version, job.Active > 0, job.Children)
	q.Effects = []string{"Permanently deletes its runs.", "The definition can be restored for a limited time."}
	if job.Dialect == core.Chronos && len(job.Children) > 0 {
		q.Effects = append(q.Effects, describeInheritance(job))
	}
	if job.Active > 0 {
		q.Effects = append(q.Effects, "Stops "+format.Count(job.Active, "active run")+".")
		q.Command += " --force"
	}

	path := fmt.Sprint(jobfile.Path(job.Key()), "?dryRun=", dryRun)
	if job.Dialect != core.Chronos {
		path += "&stopCurrentJobRuns=true"
	}
	err = p.api.Do(p.r.Context(), http.MethodDelete, path, nil, nil)

	// The API responds with Metronome's message about dependent jobs, which does not tell the user what to do.
	if rejection, ok := errors.AsType[*core.Error](err); ok && strings.HasPrefix(rejection.Message, dialect.DependentsMessage) {
		q.Effects = nil
		return describeDependents(job)
	}
	return err
}

// describeInheritance returns the sentence about the children of a Chronos job that is deleted.
func describeInheritance(job *types.JobDetail) string {
	children := format.List(job.IDsOf(job.Children), 5)
	if len(job.Parents) > 0 {
		return "Passes its parents on to " + children + ". A rollback does not undo that."
	}

	triggers := "its schedule"
	if job.Paused {
		triggers = "its schedule and its pause"
	}
	return "Passes " + triggers + " on to " + children + ", except to a job with another parent. A rollback does not undo that."
}

func describeDependents(job *types.JobDetail) error {
	if len(job.Children) > 0 {
		return core.Errorf(core.Conflict, "Other jobs depend on this job, such as %s. Change or delete them first.",
			format.List(job.IDsOf(job.Children), 5))
	}
	return core.Errorf(core.Conflict, "A workflow or a job that you may not view depends on this job. Ask its owner to change it. "+
		`With the force permission, "stadion delete --force" deletes this job anyway.`)
}

// retryRun is the action that retries a failed or stopped run. The dialog's ID has the form DIALECT/NAME/RUN. For a
// workflow, the action continues the same run. For any other job, it starts a new run.
func retryRun(p *page, q *dialog, dryRun bool) error {
	split := max(0, strings.LastIndex(q.IDs[0], "/"))
	key := core.JobKey(q.IDs[0][:split])
	run := strings.TrimPrefix(q.IDs[0][split:], "/")
	job, err := p.jobDetail(string(key))
	if err != nil {
		return err
	}

	q.Heading = "Retry " + job.ID + "?"
	q.Effects = []string{"Starts a new run with the current definition. The schedule is not affected."}
	q.Command = p.program() + " run " + format.ShellQuote(job.ID)
	path := escapePath("/v2/jobs/" + string(key) + "/runs")
	if key.Dialect() == core.Workflows {
		q.Effects = []string{"Continues this run with the steps that have not succeeded, as originally defined."}
		q.Command = p.program() + " job retry " + format.ShellQuote(job.ID) + " " + format.ShellQuote(run)
		path = jobfile.Path(key) + "/runs/" + url.PathEscape(run) + "/actions/retry"

		// The run keeps its ID, so only the time of its end shows that it has been retried since.
		var failed types.Run
		if err := p.get("/v2/jobs/"+string(key)+"/runs/"+run, &failed, "limit", "1"); err != nil {
			return err
		}
		q.Digest = failed.EndedAt.String()
	}

	q.Effects = append(q.Effects, describeActiveRuns(job)...)
	q.Digest += digestBeforeRun(job)
	if dryRun {
		return nil
	}

	var started types.Run
	err = p.api.Do(p.r.Context(), http.MethodPost, path, nil, &started)
	q.redirectTo = escapePath("jobs/" + string(key) + "/" + started.ID)
	return err
}
