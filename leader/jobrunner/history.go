package jobrunner

import (
	"cmp"
	"slices"

	"stadion/core"
	"stadion/core/ordered"
	"stadion/core/state"
)

// MinHistoryRuns is the number of successful runs, and of other finished runs, that each job keeps even if
// Config.HistoryTotal is exceeded.
const MinHistoryRuns = 10

// runsOverLimit returns the finished runs of a job that exceed a history limit, oldest first. The limit applies
// separately to successful runs and to all other runs.
func runsOverLimit(e *state.JobEntry, limit int) (excess []*core.Run) {
	if len(e.History) <= limit {
		return nil
	}

	var successes, others int
	for _, r := range slices.Backward(e.History) {
		count := &others
		if r.Result == core.StateSucceeded {
			count = &successes
		}
		*count++
		if *count > limit && !r.IsLive() {
			excess = append(excess, r)
		}
	}

	slices.Reverse(excess)
	return excess
}

// trimHistory enforces HistoryCount for one job.
func (jr *Runner) trimHistory(key core.JobKey) {
	for _, r := range runsOverLimit(jr.job(key), jr.cfg.HistoryCount) {
		if !jr.batchLimit.HasCapacity() {
			jr.dirtyJobs.Add(key)
			break
		}
		jr.state.RemoveRun(r)
	}

	if old := runsOverLimit(jr.job(key), MinHistoryRuns); len(old) > 0 {
		jr.evictable.set(key, old[0].EndedAt)
	}
}

// SettleHistory uses the remaining space in the batch to delete finished runs in excess of HistoryTotal, and expired definitions.
func (jr *Runner) SettleHistory() {
	jr.storeReleases()
	jr.expireReleases()
	jr.expireDeletedJobs()

	for jr.state.HasRemovedRuns() && jr.batchLimit.HasCapacity() {
		jr.state.SweepRun()
	}

	for !jr.state.HasRemovedRuns() && jr.state.JobTotals().History > jr.cfg.HistoryTotal && jr.batchLimit.HasCapacity() {
		key, ok := jr.evictable.pop()
		if !ok {
			return
		}
		if old := runsOverLimit(jr.job(key), MinHistoryRuns); len(old) > 0 {
			jr.state.RemoveRun(old[0])
			jr.trimHistory(key)
		}
	}

	if jr.state.HasRemovedRuns() {
		jr.batchLimit.RequestNextBatch()
	}
}

// evictionQueue orders jobs by the end time of their oldest run that may be evicted. It holds each job at most once.
type evictionQueue struct {
	byAge   ordered.Tree[evictableRun]
	endedAt map[core.JobKey]core.Timestamp
}

type evictableRun struct {
	job     core.JobKey
	endedAt core.Timestamp
}

func newEvictionQueue() evictionQueue {
	isOlder := func(a, b evictableRun) bool {
		return cmp.Or(cmp.Compare(a.endedAt, b.endedAt), cmp.Compare(a.job, b.job)) < 0
	}
	return evictionQueue{
		byAge:   ordered.NewTree(isOlder),
		endedAt: make(map[core.JobKey]core.Timestamp),
	}
}

// set adds a job to the queue, or moves it to its new position.
func (q *evictionQueue) set(job core.JobKey, endedAt core.Timestamp) {
	q.remove(job)
	q.endedAt[job] = endedAt
	q.byAge.Set(evictableRun{job: job, endedAt: endedAt})
}

func (q *evictionQueue) remove(job core.JobKey) {
	if endedAt, isQueued := q.endedAt[job]; isQueued {
		delete(q.endedAt, job)
		q.byAge.Delete(evictableRun{job: job, endedAt: endedAt})
	}
}

// pop removes and returns the job with the oldest run, or returns false if the queue is empty.
func (q *evictionQueue) pop() (core.JobKey, bool) {
	oldest, ok := q.byAge.PopMin()
	if ok {
		delete(q.endedAt, oldest.job)
	}
	return oldest.job, ok
}
