package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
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
	// maxNamedChanges is the number of apps and jobs that the report of a partial release names.
	maxNamedChanges = 20
)

// release deploys the apps, pods and jobs of one "stadion deploy". It sends the jobs as soon as the server has accepted the apps,
// and the server saves them when the apps have succeeded. The outcome therefore does not depend on this process.
type release struct {
	*invocation
	*deployOptions
	apps    []document
	jobs    []plannedJob // parents first
	deletes []string     // the obsolete apps and pods, whose deletion the user has confirmed
	// deletesLater holds the obsolete apps, pods and jobs that are pruned after the release.
	deletesLater []string

	version core.Timestamp // identifies the release; 0 until the server has accepted it
	watcher *changeWatcher // nil until the server has accepted the apps
	jobErr  error          // the error that has stopped the sending of jobs
}

// run applies the release, reports the fate of its jobs, and returns the command's result.
func (r *release) run() error {
	err := r.apply()
	if !r.dryRun {
		r.refreshJobs(err == nil)
	}

	if err := cmp.Or(r.reportJobs(err), r.jobErr); err != nil {
		return r.explainFailure(err)
	}

	if r.hasSeparateCanaries() && r.group() != core.Root {
		r.suggest("Promote the whole group: %s   Undo the release: %s", r.commandf("promote %s", r.group()),
			r.commandf("rollback %s %s", r.group(), r.version))
	}

	// With --output, a release of apps has already printed the server's response.
	if r.output != "" && len(r.apps) == 0 {
		return r.printJobNames()
	}
	return nil
}

// apply sends the definitions and waits for the apps. An error that concerns a job is left in jobErr.
func (r *release) apply() error {
	if len(r.apps) > 0 {
		return r.deployApps() // It sends the jobs through onAppsAccepted.
	}

	ch := change{verb: "Deploy", jobs: r.jobs, isEdit: true, prunes: r.deployOptions.prune != "", isStrict: r.strict}
	objection, err := r.reviewFindings(&r.changeOptions, ch, &preview{})
	if err != nil {
		return err
	}
	if r.dryRun {
		return nil
	}

	if objection != nil {
		if err := r.confirmMistakes(ch, objection); err != nil {
			return err
		}
	}

	r.version = r.now()
	r.sendJobs(r.allJobs(), r.version, nil)
	return nil
}

// explainFailure adds to an error what the release has changed nevertheless. Only an accepted release of several definitions
// can be applied in part.
func (r *release) explainFailure(err error) error {
	isAccepted := r.version != 0
	if !isAccepted || len(r.apps)+len(r.jobs) <= 1 {
		return err
	}
	return r.explainPartialRelease(err, r.group(), r.version.String(), r.savedJobs())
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

// isChanged reports whether the job is new or differs from its saved definition.
func (j plannedJob) isChanged() bool { return len(j.differences) > 0 }

// is reports whether the server has received the job and last reported this state for it.
func (j plannedJob) is(state string) bool { return j.state != nil && j.state.State == state }

// deployApps sends the apps, the pods and the deletions as one change, and waits for its deployments.
func (r *release) deployApps() error {
	ch, err := r.buildDeployChange(r.apps, r.deletes...)
	if err != nil {
		return err
	}

	// The user has confirmed the deletions already, and is not prompted twice.
	r.yes = r.yes || len(r.deletes) > 0

	ch.jobs = r.jobs
	ch.deletesLater = r.deletesLater
	ch.prunes = r.deployOptions.prune != ""
	ch.isStrict = r.strict
	ch.onAccepted = r.onAppsAccepted

	err = r.applyChange(&r.changeOptions, ch)
	if isKind(err, core.Invalid, core.BadRequest) {
		return r.explainRejection(err)
	}
	return err
}

// explainRejection rewrites the server's rejection of the apps in terms of the user's files.
func (r *release) explainRejection(err error) error {
	if len(r.apps) == 1 {
		err = r.apps[0].explain(err)
	}

	rejection := toError(nameDocuments(err, r.apps))
	return rejection.withHint("%s %s", joinWords("Nothing was changed.", r.fullHint(rejection), "Fix the definition and try again:"),
		r.commandLine())
}

// nameDocuments replaces Marathon's positions in a rejection, such as "/app(1)", with the file and the ID of the definition.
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
			if field, found := strings.CutPrefix(detail.Path, position); found {
				rejection.Details[n].Path = joinWords(d.file+":", d.title(), field)
			}
		}
	}
	return err
}

// onAppsAccepted sends the jobs, together with the apps whose success the server must await before it saves them.
func (r *release) onAppsAccepted(w *changeWatcher, p *preview, version core.Timestamp) {
	r.watcher = w
	r.version = version

	// If no app has changed, the server has returned the version of an earlier release. The jobs need a later one, or a rollback
	// of this release would undo that release too.
	if w.unchanged {
		r.version = max(r.now(), version+1)
	}

	// A new app is never promoted or rolled back, so a user who does not wait for it gets its jobs at once.
	awaited := definedIDs(r.apps)
	for _, s := range p.Changes {
		if s.Change == "create" && !r.wait {
			delete(awaited, string(s.ID))
		}
	}

	var ids []core.PathID
	for _, id := range slices.Sorted(maps.Keys(awaited)) {
		ids = append(ids, core.PathID(id))
	}
	r.sendJobs(r.allJobs(), r.version, ids)
}

func (r *release) allJobs() (jobs []*plannedJob) {
	for n := range r.jobs {
		jobs = append(jobs, &r.jobs[n])
	}
	return jobs
}

// sendJobs sends jobs and records their states. It stops at the first error. The server saves the jobs at once if awaited is empty.
func (r *release) sendJobs(jobs []*plannedJob, version core.Timestamp, awaited []core.PathID) {
	var needed []*plannedJob
	for _, job := range jobs {
		if job.isRedundant {
			job.setState(types.JobRelease{ID: job.name, Key: job.jobKey(), State: types.JobSaved})
		} else {
			needed = append(needed, job)
		}
	}

	for chunk := range slices.Chunk(needed, types.MaxReleaseJobs) {
		body := types.JobsDeployment{Version: version, Apps: awaited}
		for _, job := range chunk {
			body.Definitions = append(body.Definitions, job.JSON())
		}

		accepted, err := r.backend.deployJobs(body)
		for n, state := range accepted {
			chunk[n].setState(state)
			r.isApplied = true
		}
		if err != nil {
			r.jobErr = cmp.Or(r.jobErr, r.jobError(chunk[len(accepted)].document, err))
			return
		}
	}
}

// setState records the state that the server has reported for the job.
func (j *plannedJob) setState(state types.JobRelease) {
	j.state = &state
	if j.is(types.JobSaved) {
		j.name = state.ID
	}
}

// refreshJobs reads the state of the pending jobs after the wait. The server needs 10 seconds to trust a version without a
// rollback policy, whereas --steady can be shorter. So refreshJobs saves the jobs whose apps the command has proven itself.
func (r *release) refreshJobs(hasSucceeded bool) {
	pending := slices.DeleteFunc(r.allJobs(), func(job *plannedJob) bool { return !job.is(types.JobPending) })
	if !r.wait || len(pending) == 0 {
		return
	}

	query := types.ProgressQuery{IsBrief: true}
	for _, job := range pending {
		query.Jobs = append(query.Jobs, job.state.Key)
	}
	if hasSucceeded && r.watcher != nil {
		query.Parts = []types.ProgressPart{{IDs: r.watcher.ids()}}
	}
	current, err := r.backend.getProgress(query)
	if err != nil { // The last known states remain.
		return
	}

	byVersion := map[core.Timestamp][]*plannedJob{}
	for n, job := range pending {
		job.setState(current.Jobs[n])
		if job.is(types.JobPending) {
			byVersion[job.state.Version] = append(byVersion[job.state.Version], job)
		}
	}

	// The query has selected the apps that the command has watched. The server must no longer judge a release of any of them.
	isUnproven := func(id core.PathID) bool { return current.Specs[id] == nil || current.Specs[id].Detail.Release != nil }
	if !hasSucceeded || slices.ContainsFunc(current.WaitsFor, isUnproven) {
		return
	}
	for _, version := range slices.Sorted(maps.Keys(byVersion)) {
		r.sendJobs(byVersion[version], version, nil)
	}
}

// reportJobs prints the fate of each job, given the result of the apps. It returns that result, or an error if the apps have
// succeeded but a job was discarded.
func (r *release) reportJobs(appsErr error) error {
	var notes []string
	isLost := false
	for _, job := range r.jobs {
		// An unchanged job would only push the result of the apps out of the last line.
		isSavedBesideApps := len(r.apps) > 0 && job.is(types.JobSaved)
		if !job.isChanged() && (appsErr != nil || isSavedBesideApps) {
			continue
		}

		switch {
		case job.is(types.JobSaved):
			r.printSavedJob(job, "is")
		case r.dryRun && appsErr == nil:
			r.printSavedJob(job, "would be")
		case job.state != nil: // The server holds the job back, or has discarded it.
			notes = append(notes, job.state.Text)
			isLost = isLost || job.is(types.JobDiscarded)
		case job.isChanged(): // The job was never sent.
			isLost = true
		}
	}

	if isLost {
		r.log.printLine("%s", joinWords("The jobs were not saved.", strings.Join(notes, " ")))
	} else if len(notes) > 0 {
		r.log.printLine("The jobs were not saved yet. %s", strings.Join(notes, " "))
	}

	if isLost && appsErr == nil && r.jobErr == nil {
		return exitErrorf(exitFailed, "Another change has interrupted the release.").withHint("Try again: %s", r.commandLine())
	}
	return appsErr
}

// printSavedJob prints a line such as "prod: /backup is replaced.", followed by the changed fields.
func (r *release) printSavedJob(job plannedJob, verb string) {
	result := "replaced"
	if !job.exists {
		result = "created"
	} else if !job.isChanged() {
		result = "unchanged"
	}

	r.log.printLine("%s: %s %s %s.", r.clusterName(), job.name, verb, result)
	for _, d := range job.differences {
		r.log.printTable(fieldTable(d.Fields))
	}
}

// savedJobs returns the names of the jobs that the release has changed.
func (r *release) savedJobs() (names []string) {
	for _, job := range r.jobs {
		if job.isChanged() && job.is(types.JobSaved) {
			names = append(names, job.state.ID)
		}
	}
	return names
}

// group returns the smallest group that contains all definitions and deletions.
func (r *release) group() core.PathID {
	var ids []core.PathID
	for _, d := range r.apps {
		ids = append(ids, d.ID(core.Root))
	}
	for _, job := range r.jobs {
		ids = append(ids, job.jobKey().ID())
	}
	for _, id := range r.deletes {
		ids = append(ids, core.PathID(id))
	}

	group := ids[0].Parent()
	for _, id := range ids {
		for group != core.Root && !id.IsBelow(group) {
			group = group.Parent()
		}
	}
	return group
}

// explainPartialRelease adds the remaining changes of a failed release to its error, and the command that undoes them. It
// learns the apps from a dry run of that command. The version may be empty for the latest release.
func (c *invocation) explainPartialRelease(cause error, group core.PathID, version string, savedJobs []string) error {
	// The release may have failed because of Ctrl-C, which has canceled the command's context.
	uninterrupted := *c
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), followUpTimeout)
	defer cancel()
	uninterrupted.ctx = ctx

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
