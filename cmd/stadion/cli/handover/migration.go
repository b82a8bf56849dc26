package handover

import (
	"context"
	"fmt"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/definitions/editable"
	"stadion/marathonapi/types"
)

type definition = editable.Definition

// Cluster is the Stadion side of a Migration.
type Cluster interface {
	// Now returns the current time on the server's clock.
	Now() core.Timestamp
	// SentRequests returns the number of requests so far, which sets the pace of a wait.
	SentRequests() int64

	// ListJobs returns all jobs.
	ListJobs() (*types.JobList, error)
	// FindJob returns a job with its latest run, or nil if the job does not exist.
	FindJob(key core.JobKey) (*types.JobDetail, error)
	// ReadDefinition returns the definition of a job in its own dialect.
	ReadDefinition(key core.JobKey) (editable.Definition, error)
	// SaveJob creates a job, or replaces the job that exists.
	SaveJob(d editable.Definition, exists bool) error
	// PreviewJob is a dry run of SaveJob. It ignores the parents that are true in previewed, because they were not stored either.
	PreviewJob(d editable.Definition, exists bool, previewed map[core.JobKey]bool) error
	// Do sends a request to a path below /v2/jobs/KEY, such as "/pause". The body and the result may be nil.
	Do(method string, key core.JobKey, path string, body, result any) error
}

// Migration moves jobs between two schedulers. All fields are required.
type Migration struct {
	Cluster Cluster
	Old     *OldScheduler

	Out *terminal.Stream // receives the runs about which the operator has to decide
	Log *terminal.Stream // receives progress, warnings and the failures of single jobs

	// Explain returns the message for the failure of one job, and reports whether the other jobs would fail as well.
	Explain func(err error) (message string, isFatal bool)
	// ImportCommand is the command line of an import, which a message suggests.
	ImportCommand string
}

// Result counts the effects of a handover, even of an incomplete one.
type Result struct {
	Moved   int // jobs that have arrived
	Reports int // lines written to Migration.Out
}

// UnsupportedError reports an old scheduler whose jobs can be imported, but not handed over.
type UnsupportedError struct {
	Message string
	Advice  string // introduces the command that imports the jobs
}

// Error returns the message without the advice.
func (e *UnsupportedError) Error() string { return e.Message }

// failuref returns an error whose message consists of complete sentences for the user.
func failuref(message string, args ...any) error { return fmt.Errorf(message, args...) }

// CheckHandover returns an error if TakeJobs and ReturnJobs would be unsafe, so call it before them. The error is an
// *UnsupportedError unless the clocks of the schedulers differ.
func (m Migration) CheckHandover() error {
	if err := m.Old.checkChronosVersion(); err != nil {
		return err
	}
	if err := m.Old.checkDependencies(); err != nil {
		return err
	}
	if skew := m.Old.now().Sub(m.Cluster.Now()).Abs(); skew > maxHandoverSkew {
		return failuref("The clocks of the schedulers differ by %s. Correct them first.", format.Duration(skew))
	}
	return nil
}

// TakeJobs moves all jobs to Stadion. It changes the old scheduler only after Stadion has accepted every job.
func (m Migration) TakeJobs(ctx context.Context) (Result, error) {
	return m.run(ctx, (*jobHandover).takeJobs)
}

// ReturnJobs moves the jobs that both schedulers know back to the old scheduler.
func (m Migration) ReturnJobs(ctx context.Context) (Result, error) {
	return m.run(ctx, (*jobHandover).returnJobs)
}

func (m Migration) run(ctx context.Context, move func(*jobHandover) error) (Result, error) {
	h := &jobHandover{Migration: m, ctx: ctx, jobs: map[core.JobKey]*movingJob{}}
	err := move(h)
	return h.result, err
}

// explain returns the message for the failure of one job.
func (m Migration) explain(err error) string {
	message, _ := m.Explain(err)
	return message
}

func idsOfJobs(keys []core.JobKey) (ids []string) {
	for _, key := range keys {
		ids = append(ids, string(key.ID()))
	}
	return ids
}
