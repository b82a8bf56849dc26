package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

const (
	// followUpTimeout limits a request that is sent even after Ctrl-C.
	followUpTimeout = 10 * time.Second
	// maxNamedChanges is the number of apps and jobs that one sentence about a release names.
	maxNamedChanges = 20
)

// release is one "stadion deploy". It sends the apps, pods, jobs and deletions in one request, and then only watches, so the outcome
// does not depend on this process.
type release struct {
	*invocation
	*deployOptions
	apps     []document
	jobFiles []document // parents first
	obsolete []string   // the names of the apps, pods and jobs to delete

	change change
	body   *types.ReleaseRequest // the body of change

	jobs    []plannedJob         // set by the preview
	watcher *changeWatcher       // nil until the server has accepted the apps
	record  *types.ReleaseRecord // nil until the server has accepted a release that changes something
}

// run applies the release, reports the fate of its jobs and deletions, and returns the command's result.
func (r *release) run() error {
	err := r.apply()
	if isKind(err, core.Invalid, core.BadRequest, core.Forbidden, core.TooLarge) && !r.isApplied {
		return r.explainRejection(err)
	}

	if err = r.report(err); err != nil {
		return r.explainFailure(err)
	}

	if r.hasSeparateCanaries() && r.record != nil && r.record.Group != core.Root {
		r.suggest("Promote the whole group: %s   Undo the release: %s", r.commandf("promote %s", r.record.Group),
			r.commandf("rollback %s %s", r.record.Group, r.record.Version))
	}

	// With --output, a release of apps has already printed the server's response.
	if r.output != "" && len(r.apps) == 0 {
		return r.printJobNames()
	}
	return nil
}

// apply sends the release and waits for its apps.
func (r *release) apply() error {
	r.body.HealthySeconds = new(int(r.steady.Seconds()))
	// A new app is never promoted or rolled back, so a user who does not wait for it gets its jobs at once.
	r.body.IgnoresNewApps = !r.wait

	ch := r.change
	ch.prunes, ch.isStrict = r.prune != "", r.strict
	ch.onPreviewed, ch.onAccepted = r.reviewJobs, r.onAccepted
	if len(r.apps) > 0 {
		return r.applyChange(&r.changeOptions, ch)
	}

	p, err := r.fetchPreview(ch)
	if err != nil {
		return err
	}
	if ch.jobs, err = r.reviewJobs(p); err != nil {
		return err
	}
	objection, err := r.reviewFindings(&r.changeOptions, ch, p)
	if err != nil || r.dryRun || p.Release.IsRedundant {
		return err
	}
	if objection != nil {
		if err := r.confirmMistakes(ch, objection); err != nil {
			return err
		}
	}

	res, err := r.sendChange(&r.changeOptions, ch, p, nil)
	if err != nil {
		return err
	}
	r.isApplied = true
	r.onAccepted(nil, res.Body)
	return nil
}

// reviewJobs collects the findings about the jobs in a preview.
func (r *release) reviewJobs(p *preview) ([]plannedJob, error) {
	if len(p.Release.Jobs) != len(r.jobFiles) {
		return nil, incompleteResponseError(types.ReleasesPath)
	}

	names := definedNames(r.apps)
	for n, d := range r.jobFiles {
		job, err := r.reviewJobPlan(d, p.Release.Jobs[n], names)
		if err != nil {
			return nil, r.jobError(d, err)
		}
		r.jobs = append(r.jobs, job)
	}
	return r.jobs, nil
}

func (r *release) onAccepted(w *changeWatcher, response []byte) {
	var accepted types.AcceptedRelease
	_ = json.Unmarshal(response, &accepted) // A redundant release has no response.
	r.watcher, r.record = w, accepted.Release
}

// report waits for the jobs and deletions and prints their fate, given the result of the apps. It returns the result of the release.
func (r *release) report(appsErr error) (err error) {
	err = appsErr
	isCurrent := true
	if r.record != nil {
		isCurrent, err = r.followRelease(r.record, &r.waitOptions, appsErr)
	}

	saved := r.savedJobs()
	for _, job := range r.jobs {
		switch {
		case r.dryRun && err == nil:
			r.printSavedJob(job, "would be")
		case saved[job.jobKey()] != "":
			job.name = saved[job.jobKey()]
			r.printSavedJob(job, "is")
		case !job.isChanged() && len(r.apps) == 0 && err == nil: // Beside apps, it would only push their result out of the last line.
			r.printSavedJob(job, "is")
		}
	}

	if r.record == nil {
		return err
	}
	r.printUnsavedJobs(r.record, r.pendingVerb(), isCurrent)
	r.printDeletions(r.record)

	// Repeating the command would overwrite the change that has overtaken it.
	const hint = "See what has changed before you deploy again: %s"
	history := r.commandf("history %s", r.record.Group)

	switch {
	case err != nil:
		return err
	case r.record.State == core.PhaseFailed:
		return exitErrorf(exitFailed, "The release has failed, because %s.", r.record.Reason).withHint(hint, history)
	case len(namesIn(r.record.Jobs, types.MemberSkipped)) > 0:
		return exitErrorf(exitFailed, "Another change has interrupted the release.").withHint(hint, history)
	}
	return nil
}

// savedJobs returns the names of the jobs that the server has changed, by key.
func (r *release) savedJobs() map[core.JobKey]string {
	if r.record == nil {
		return nil
	}

	names := map[core.JobKey]string{}
	for _, job := range r.record.Jobs {
		if job.State == types.MemberApplied {
			names[job.Job] = job.Name
		}
	}
	return names
}

// pendingVerb says what will happen to the changed jobs.
func (r *release) pendingVerb() string {
	if slices.ContainsFunc(r.jobs, func(job plannedJob) bool { return !job.exists }) {
		return "saved"
	}
	return "replaced"
}

// printSavedJob prints a line such as "prod: /backup is replaced.", followed by the changed fields.
func (r *release) printSavedJob(job plannedJob, verb string) {
	result := "replaced"
	if !job.exists {
		result = "created"
	} else if !job.isChanged() {
		result = "unchanged"
	}

	r.log.PrintLine("%s: %s %s %s.", r.clusterName(), job.name, verb, result)
	for _, d := range job.differences {
		r.log.PrintTable(fieldTable(d.Fields))
	}
}

// explainFailure adds to an error what the release has changed nevertheless. Only an accepted release of several definitions
// can be applied in part.
func (r *release) explainFailure(err error) error {
	if r.record == nil || len(r.apps)+len(r.jobs) <= 1 {
		return err
	}

	// After an interruption, a timeout or a lost connection, the server still finishes the release.
	if e := toError(err); e.Code != exitFailed && r.record.State != core.PhaseFailed {
		undo := "Undo it: " + r.commandf("rollback %s %s", r.record.Group, r.record.Version)
		return e.withHint("%s", strings.TrimSpace(r.fullHint(e)+"\n"+undo))
	}

	// The server has finished, and has skipped only the jobs that another change has taken over.
	if r.record.State == core.PhaseDone && len(namesIn(r.record.Jobs, types.MemberSkipped)) > 0 {
		return err
	}
	return r.explainPartialRelease(err, r.record.Group, r.record.Version.String(), namesIn(r.record.Jobs, types.MemberApplied))
}

// printJobNames prints the names of the release's jobs in the format that --output selects.
func (r *release) printJobNames() error {
	var names []string
	for _, job := range r.jobs {
		names = append(names, job.name)
	}
	return r.printResponse(map[string]any{"jobs": names}, names...)
}

// hasSeparateCanaries reports whether canaries are ready to promote in more than one deployment.
func (r *release) hasSeparateCanaries() bool {
	if r.watcher == nil {
		return false
	}

	ready := 0
	for _, part := range r.watcher.parts {
		if part.canaryDiagnosis != nil {
			ready++
		}
	}
	return ready > 1
}

// explainRejection rewrites the server's rejection of the release in terms of the user's files.
func (r *release) explainRejection(err error) error {
	if jobErr := r.findRejectedJob(err); jobErr != nil {
		return jobErr
	}
	if !isKind(err, core.Invalid, core.BadRequest) {
		return err
	}

	if len(r.apps) == 1 {
		err = r.apps[0].explain(err)
	}
	rejection := toError(nameDocuments(err, r.apps))
	return rejection.withHint("%s %s", joinWords("Nothing was changed.", r.fullHint(rejection), "Fix the definition and try again:"),
		r.commandLine())
}

// findRejectedJob returns the error of the job that has caused the rejection of the release, with its file. It returns nil if there is
// no such job.
func (r *release) findRejectedJob(cause error) error {
	if !isKind(cause, core.Invalid, core.BadRequest, core.Forbidden, core.TooLarge) {
		return nil
	}

	plans, _ := r.backend.planJobs(r.jobFiles, nil) // Without the plans, the cause names the job but not its file.
	n := slices.IndexFunc(plans, func(plan types.JobPlan) bool { return plan.Rejection != nil })
	if n < 0 {
		return nil
	}

	_, err := r.reviewJobPlan(r.jobFiles[n], plans[n], nil)
	return r.jobError(r.jobFiles[n], err)
}

// nameDocuments replaces Marathon's positions in a rejection, such as "/app(1)", with the file and the ID of the definition. The
// position "/" refers to the definition if there is only one.
func nameDocuments(err error, docs []document) error {
	rejection, ok := errors.AsType[*core.Error](err)
	if !ok {
		return err
	}

	counts := map[string]int{}
	for _, d := range docs {
		kind := string(d.schemaKind)
		position := fmt.Sprintf("/%s(%d)", kind, counts[kind])
		counts[kind]++

		for n, detail := range rejection.Details {
			if field, found := strings.CutPrefix(detail.Path, position); found || (field == "/" && len(docs) == 1) {
				rejection.Details[n].Path = joinWords(d.file+":", d.title(), strings.TrimSuffix(field, "/"))
			}
		}
	}
	return err
}

// withoutInterrupt returns a copy of the invocation for a short request after Ctrl-C, which has canceled the command's context.
func (c *invocation) withoutInterrupt() (*invocation, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), followUpTimeout)
	uninterrupted := *c
	uninterrupted.ctx = ctx
	return &uninterrupted, cancel
}

// explainPartialRelease adds the remaining changes of a failed release to its error, and the command that undoes them. It
// learns the apps from a dry run of that command. The version may be empty for the latest release.
func (c *invocation) explainPartialRelease(cause error, group core.PathID, version string, savedJobs []string) error {
	uninterrupted, cancel := c.withoutInterrupt()
	defer cancel()

	p, err := uninterrupted.fetchPreview(groupRollback(group, version))
	if isNotFound(err) { // Nothing of the release is left to undo.
		return cause
	}

	summary := "The release may have been applied in part."
	if err == nil {
		var changed []string
		for _, s := range p.Changes {
			changed = append(changed, string(s.ID))
		}
		changed = append(changed, savedJobs...)

		if len(changed) == 0 {
			return cause
		}
		summary = "The release is incomplete, but has changed " + format.List(changed, maxNamedChanges) + "."
	}

	e := toError(cause)
	undo := summary + " Undo it: " + joinWords(c.commandf("rollback %s", group), version)
	return e.withHint("%s", strings.TrimSpace(c.fullHint(e)+"\n"+undo))
}
