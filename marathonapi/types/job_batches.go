package types

import (
	"encoding/json"

	"stadion/core"
)

// The paths of the routes that read or change many jobs at once.
const (
	JobContentsPath = "/v2/jobs/contents"
	PauseJobsPath   = "/v2/jobs/pause"
	ResumeJobsPath  = "/v2/jobs/resume"
)

// MaxSelectedJobs is the maximum number of jobs in a JobSelection. An audit record has room for that many.
const MaxSelectedJobs = 100

// JobContents is a page of the response to JobContentsPath.
type JobContents struct {
	Total int          `json:"total"` // matching jobs on all pages
	Jobs  []JobContent `json:"jobs"`
}

// JobContent is a listed job with its definition and its active runs.
type JobContent struct {
	JobSummary
	Definition json.RawMessage `json:"definition"` // as the API of its dialect returns it, with triggers and counters
	ActiveRuns []Run           `json:"activeRuns"` // newest first
}

// JobSelection is the body of a request to PauseJobsPath or ResumeJobsPath.
type JobSelection struct {
	Jobs []core.JobKey `json:"jobs"`
}

// PausedJobs is the response of PauseJobsPath and ResumeJobsPath.
type PausedJobs struct {
	Jobs []PausedJob `json:"jobs"` // in the order of the request, without duplicates
}

// PausedJob is a job that has just been paused or resumed.
type PausedJob struct {
	JobSummary
	Text     string      `json:"text"` // see JobDetail.Text
	LastSkip *core.Skip  `json:"lastSkip,omitempty"`
	Before   JobProgress `json:"before"` // the progress of its migration before the request
}
