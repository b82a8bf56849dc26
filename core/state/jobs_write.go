package state

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/ordered"
)

// mutableEntry replaces a job's entry with a copy that may be modified, and returns the copy. Snapshots keep the old
// entry.
func (s *State) mutableEntry(key core.JobKey) *JobEntry {
	e := &JobEntry{}
	if old, had := ordered.Put(&s.jobs.entries, key, e); had {
		*e = *old
	}
	return e
}

// PutJob stores a job. It keeps the previous version if a run still needs it.
func (s *State) PutJob(j *core.Job) {
	for _, r := range s.strayRuns[j.Key] {
		s.dropRun(r)
	}
	delete(s.strayRuns, j.Key)

	e := s.mutableEntry(j.Key)
	if old := e.Job; old != nil {
		s.unindexJob(old)
		if old.Version != j.Version && e.usesVersion(old) {
			e.Versions = append(slices.Clip(e.Versions), old)
			s.record(TableJobVersion, JobVersionKey(old), old)
		}
	}

	e.Job = j
	s.indexJob(j)
	s.record(TableJob, string(j.Key), j)
}

// JobVersionKey returns the key of a row in TableJobVersion.
func JobVersionKey(j *core.Job) string { return string(j.Key) + "@" + j.Version.String() }

// usesVersion reports whether a run refers to the given version of the job. Finished runs of a workflow count too,
// because their version is needed to display and retry them.
func (e *JobEntry) usesVersion(j *core.Job) bool {
	hasVersion := func(r *core.Run) bool { return r.Version == j.Version }
	if slices.ContainsFunc(e.Live, hasVersion) {
		return true
	}
	return j.Workflow != nil && slices.ContainsFunc(e.History, hasVersion)
}

func (s *State) indexJob(j *core.Job) {
	ordered.Put(&s.jobs.byPath, string(j.Key.Path())+" "+string(j.Key), j.Key)
	for _, p := range j.Parents {
		ordered.Put(&s.jobs.children, childKey(p, j.Key), j.Key)
	}
}

func (s *State) unindexJob(j *core.Job) {
	ordered.Delete(&s.jobs.byPath, string(j.Key.Path())+" "+string(j.Key))
	for _, p := range j.Parents {
		ordered.Delete(&s.jobs.children, childKey(p, j.Key))
	}
}

// PutJobState stores the state of an existing job.
func (s *State) PutJobState(key core.JobKey, st core.JobState) {
	s.mutableEntry(key).State = st
	s.record(TableJobState, string(key), &st)
}

// RemoveJob deletes a job with its runs and versions. SweepRun deletes the steps and finished elements later.
func (s *State) RemoveJob(key core.JobKey) {
	e, ok := ordered.Delete(&s.jobs.entries, key)
	if !ok {
		return
	}

	for _, r := range append(e.Active(), e.History...) {
		s.dropRun(r)
	}
	for _, j := range e.Versions {
		s.record(TableJobVersion, JobVersionKey(j), nil)
	}

	s.unindexJob(e.Job)
	s.PutJobRelease(core.JobRelease{Key: key})
	s.record(TableJobState, string(key), nil)
	s.record(TableJob, string(key), nil)
}

// PutRun stores a run or an element of an existing job.
func (s *State) PutRun(r *core.Run) {
	var old *core.Run
	if r.Element != nil {
		old, _ = ordered.Put(&s.jobs.elements, r.Key(), r)
	} else {
		e := s.mutableEntry(r.Job)
		old, _ = e.Run(r.ID)
		s.replaceRun(e, old, r)
	}

	if old != nil {
		s.countRun(old, -1)
	}
	s.countRun(r, 1)
	s.record(TableRun, r.Key(), r)
}

// RemoveRun deletes a finished run from the history.
func (s *State) RemoveRun(r *core.Run) {
	s.replaceRun(s.mutableEntry(r.Job), r, nil)
	s.dropRun(r)
}

func (s *State) dropRun(r *core.Run) {
	s.countRun(r, -1)
	s.record(TableRun, r.Key(), nil)

	switch {
	case r.Element != nil:
		ordered.Delete(&s.jobs.elements, r.Key())
	case r.Job.Dialect() == core.Workflows:
		for _, element := range slices.Collect(s.LiveRunsBelow(r.Path())) {
			s.dropRun(element)
		}
		s.removedRuns.Insert(r.Key())
	}
}

func byCreation(a, b *core.Run) int {
	return cmp.Or(cmp.Compare(a.CreatedAt, b.CreatedAt), strings.Compare(a.ID, b.ID))
}

func byEnd(a, b *core.Run) int { return cmp.Or(cmp.Compare(a.EndedAt, b.EndedAt), byCreation(a, b)) }

// replaceRun replaces old with r in the run lists of an entry. Either run may be nil.
func (s *State) replaceRun(e *JobEntry, old, r *core.Run) {
	e.Live = without(e.Live, old)
	e.History = without(e.History, old)
	if r != nil && r.IsLive() {
		e.Live = withRun(e.Live, r, byCreation)
	}
	if r != nil && r.EndedAt != 0 {
		e.History = withRun(e.History, r, byEnd)
	}

	if old == nil {
		return
	}
	if j := e.At(old.Version); j != e.Job && !e.usesVersion(j) {
		e.Versions = without(e.Versions, j)
		s.record(TableJobVersion, JobVersionKey(j), nil)
	}
}

func without[T comparable](list []T, x T) []T {
	if n := slices.Index(list, x); n >= 0 {
		return slices.Concat(list[:n], list[n+1:])
	}
	return list
}

func withRun(list []*core.Run, r *core.Run, order func(a, b *core.Run) int) []*core.Run {
	n, _ := slices.BinarySearchFunc(list, r, order)
	return slices.Concat(list[:n], []*core.Run{r}, list[n:])
}

// countRun updates the index of live runs and the totals. A delta of 1 adds the run, and a delta of -1 removes it.
func (s *State) countRun(r *core.Run, delta int) {
	if r.IsLive() && delta > 0 {
		ordered.Put(&s.jobs.live, r.Path(), r)
	} else if r.IsLive() {
		ordered.Delete(&s.jobs.live, r.Path())
	}
	if r.IsLive() && r.Element != nil {
		s.countWaitingElements(r.Path(), delta)
	}

	if r.EndedAt != 0 {
		s.jobs.totals.History += delta * historyWeight(r)
	} else if r.Element == nil {
		s.jobs.totals.Active += delta
	}
}

// WaitingElements returns the number of live elements that have no task, across all runs of a workflow.
func (s *State) WaitingElements(workflow core.JobKey) int { return s.waitingElements[workflow.Path()] }

// countWaitingElements adds delta to the WaitingElements count of the workflow that an element belongs to. It does
// nothing if the path is not the path of an element.
func (s *State) countWaitingElements(element core.PathID, delta int) {
	if run := element.Parent().Parent(); delta != 0 && run.IsRun() {
		workflow := core.JobsRoot + run.Parent()
		s.waitingElements[workflow] += delta
		if s.waitingElements[workflow] == 0 {
			delete(s.waitingElements, workflow)
		}
	}
}

// runBytes is the approximate size of the row of a run with one task.
const runBytes = 512

// historyWeight returns the number of entries that a run counts as in the history limit. A run with many attempts or
// large values counts as several entries, so that the limit reflects the size of the history.
func historyWeight(r *core.Run) int {
	size, values := len(r.Arguments), r.Parameters
	if r.Element != nil {
		size, values = len(r.Element.Item), r.Element.Outputs
	}
	return max(1, len(r.Tasks)) + (size+core.ValueBytes(values))/runBytes
}

// countStep adds a finished step to the size of the history if delta is 1, and subtracts it if delta is -1.
func (s *State) countStep(step *core.StepRun, delta int) {
	if step.IsDone() {
		s.jobs.totals.History += delta * (1 + step.Bytes()/runBytes)
	}
}

// PutStep stores the state of a step.
func (s *State) PutStep(step *core.StepRun) {
	if old, had := ordered.Put(&s.jobs.steps, step.Key(), step); had {
		s.countStep(old, -1)
	}
	s.countStep(step, 1)
	s.record(TableStep, step.Key(), step)
}

// HasRemovedRuns reports whether deleted workflow runs still have steps or elements. These are deleted gradually,
// because there may be too many for one batch.
func (s *State) HasRemovedRuns() bool { return s.removedRuns.Len() > 0 }

// SweepRun deletes one remaining row of a deleted workflow run. Steps are deleted last, because a new leader detects a
// partly deleted run by its remaining steps.
func (s *State) SweepRun() {
	key, _ := s.removedRuns.Min()
	if r, ok := first(valuesWithPrefix(&s.jobs.elements, key+"/")); ok {
		s.dropRun(r)
	} else if step, ok := first(valuesWithPrefix(&s.jobs.steps, key+"/")); ok {
		ordered.Delete(&s.jobs.steps, step.Key())
		s.countStep(step, -1)
		s.record(TableStep, step.Key(), nil)
	} else {
		s.removedRuns.Delete(key)
	}
}

func first[T any](all func(func(T) bool)) (x T, ok bool) {
	for x := range all {
		return x, true
	}
	return x, false
}

// entryForLoad returns the entry of a job while rows are being loaded. No snapshot exists yet, so the entry may be
// modified in place.
func (s *State) entryForLoad(key core.JobKey) *JobEntry {
	if e, ok := s.Job(key); ok {
		return e
	}
	return s.mutableEntry(key)
}

func (s *State) loadRun(key string, r *core.Run) {
	s.countRun(r, 1)
	if r.Element != nil {
		ordered.Put(&s.jobs.elements, key, r)
		return
	}

	e := s.entryForLoad(r.Job)
	if r.IsLive() {
		e.Live = append(e.Live, r)
	}
	if r.EndedAt != 0 {
		e.History = append(e.History, r)
	}
}

func checkJob(j *core.Job) error {
	isWorkflow := j.Key.Dialect() == core.Workflows
	hasWorkflow, hasTask := j.Workflow != nil, j.Task != nil
	if isWorkflow != hasWorkflow || isWorkflow == hasTask {
		return errors.New("job has no valid task or workflow")
	}
	return nil
}

// finishLoadingJobs completes the loading of jobs. If a job's row could not be decoded, the job's entry is removed. Its
// live runs can still be looked up by path, so that their tasks are not killed. Its runs are deleted when the job is
// created again.
func (s *State) finishLoadingJobs() {
	runs := map[string]bool{}
	s.strayRuns = map[core.JobKey][]*core.Run{}

	keys := ordered.Keys(&s.jobs.entries)
	entries := ordered.Values(&s.jobs.entries)
	for n, e := range entries {
		slices.SortFunc(e.Live, byCreation)
		slices.SortFunc(e.History, byEnd)
		if e.Job == nil {
			ordered.Delete(&s.jobs.entries, keys[n])
			s.strayRuns[keys[n]] = append(e.Active(), e.History...)
		}
		if keys[n].Dialect() == core.Workflows {
			for _, r := range slices.Concat(e.Live, e.History) {
				runs[r.Key()] = true
			}
		}
	}

	for step := range valuesWithPrefix(&s.jobs.steps, "") {
		if !runs[step.Run] {
			s.removedRuns.Insert(step.Run)
		}
	}
}
