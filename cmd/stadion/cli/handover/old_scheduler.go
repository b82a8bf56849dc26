package handover

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/client"
	"stadion/marathonapi/definitions/editable"
	"stadion/marathonapi/jobs/chronos"
	"stadion/marathonapi/types"
)

const chronos2Prefix = "/scheduler"

// OldScheduler is a client of the Metronome or Chronos that jobs are migrated from.
type OldScheduler struct {
	ctx           context.Context
	api           *client.Client
	isMetronome   bool
	chronosPrefix string         // path prefix of the Chronos API, or empty
	skew          *time.Duration // by how much its clock is at least ahead of the local clock; nil if unknown

	keys []core.JobKey              // the jobs at the time of connecting, parents first
	jobs map[core.JobKey]definition // the definitions that were read last
}

// Connect detects the scheduler behind api and reads its jobs. The context also applies to all later requests.
func Connect(ctx context.Context, api *client.Client) (*OldScheduler, error) {
	o := &OldScheduler{ctx: ctx, api: api}
	defs, err := o.detect()
	if err != nil {
		return nil, err
	}

	for _, d := range jobfile.SortParentsFirst(defs) {
		o.keys = append(o.keys, jobfile.Key(d))
	}
	return o, nil
}

// HasJobs reports whether Connect has found any job. A Migration requires at least one.
func (o *OldScheduler) HasJobs() bool { return len(o.keys) > 0 }

// detect finds the APIs that the scheduler serves, and returns its jobs.
func (o *OldScheduler) detect() ([]definition, error) {
	_, err := o.send(http.MethodGet, "/v1/jobs?embed=schedules", nil)
	if err != nil && !isNotFound(err) {
		return nil, err
	}
	o.isMetronome = err == nil

	for _, prefix := range chronos.Prefixes {
		_, err = o.send(http.MethodGet, prefix+"/jobs", nil)
		if err == nil {
			o.chronosPrefix = prefix
			break
		}
		if !isNotFound(err) {
			return nil, err
		}
	}
	return o.readJobs()
}

func isNotFound(err error) bool {
	apiErr, ok := errors.AsType[*core.Error](err)
	return ok && apiErr.Kind == core.NotFound
}

func (o *OldScheduler) send(method, path string, body any) ([]byte, error) {
	res, err := o.api.Send(o.ctx, method, path, body)
	if err != nil {
		return nil, err
	}

	// The header is rounded down to a second, so the largest difference is the most accurate one.
	date, err := http.ParseTime(res.Header.Get("Date"))
	if skew := time.Until(date); err == nil && (o.skew == nil || skew > *o.skew) {
		o.skew = &skew
	}
	return res.Body, res.Err()
}

// now returns the current time on the old scheduler's clock.
func (o *OldScheduler) now() core.Timestamp {
	if o.skew == nil {
		return core.NewTimestamp(time.Now())
	}

	skew := *o.skew
	if skew < 0 && skew > -2*time.Second { // Such a difference can be rounding and latency.
		skew = 0
	}
	return core.NewTimestamp(time.Now().Add(skew))
}

// readJobs reads all definitions into o.jobs and returns them.
func (o *OldScheduler) readJobs() (defs []definition, err error) {
	var paths []string
	if o.isMetronome {
		paths = append(paths, "/v1/jobs?embed=schedules")
	}
	if o.chronosPrefix != "" {
		paths = append(paths, o.chronosPrefix+"/jobs")
	}

	jobs := map[core.JobKey]definition{}
	for _, path := range paths {
		list, err := o.send(http.MethodGet, path, nil)
		if err != nil {
			return nil, err
		}
		for _, job := range gjson.ParseBytes(list).Array() {
			d, err := o.parseJob([]byte(job.Raw))
			if err != nil {
				return nil, err
			}
			defs = append(defs, d)
			jobs[jobfile.Key(d)] = d
		}
	}

	o.jobs = jobs
	return defs, nil
}

// parseJob parses a definition. A Chronos job has an epsilon exactly if it comes from Chronos 2.
func (o *OldScheduler) parseJob(data []byte) (definition, error) {
	d, err := editable.Parse(data)
	if err != nil || jobfile.Key(d).Name() == "" {
		return "", failuref("The old scheduler did not return a list of jobs.")
	}

	if len(d.List("fetch")) > 0 && len(d.List("uris")) == len(d.List("fetch")) {
		d.Set("uris", []string{}) // Chronos lists each file in both fields.
	}
	if jobfile.Key(d).Dialect() != core.Chronos {
		return d, nil
	}

	switch {
	case o.chronosPrefix == chronos2Prefix:
		d.Set("epsilon", cmp.Or(d.Get("epsilon").Str, chronos.DefaultEpsilon))
	case !o.isMetronome: // another Stadion serves both APIs and can have jobs of both versions
		d.Set("epsilon", nil)
		d.Set("async", nil)
	}
	return d, nil
}

// readJob returns the current definition of one job.
func (o *OldScheduler) readJob(key core.JobKey) (definition, error) {
	path := jobfile.Path(key)
	switch {
	case key.Dialect() == core.Metronome:
		path += "?embed=schedules"
	case o.chronosPrefix == chronos2Prefix: // Chronos 2 cannot return a single job.
		_, err := o.readJobs()
		if err != nil {
			return "", err
		}
		return o.parseJob([]byte(o.jobs[key]))
	}

	data, err := o.send(http.MethodGet, path, nil)
	if err != nil {
		return "", err
	}
	return o.parseJob(data)
}

// The activities of a job in the old scheduler. Any other value means that the job is running.
const (
	activityIdle   = "idle"
	activityQueued = "queued" // in Chronos, also while the task is starting
)

// readActivity returns the current activity of each job.
func (o *OldScheduler) readActivity() (map[core.JobKey]string, error) {
	activity := map[core.JobKey]string{}
	if o.isMetronome {
		list, err := o.send(http.MethodGet, "/v1/jobs?embed=activeRuns", nil)
		if err != nil {
			return nil, err
		}
		for _, job := range gjson.ParseBytes(list).Array() {
			activity[core.Metronome.Key(job.Get("id").Str)] = cmp.Or(job.Get("activeRuns.0.status").Str, activityIdle)
		}
	}

	if o.chronosPrefix == "" {
		return activity, nil
	}

	graph, err := o.send(http.MethodGet, o.chronosPrefix+"/graph/csv", nil)
	for line := range strings.Lines(string(graph)) {
		if fields := strings.Split(strings.TrimSpace(line), ","); len(fields) == 4 && fields[0] == "node" {
			activity[core.Chronos.Key(fields[1])] = fields[3]
		}
	}
	return activity, err
}

// write enables or disables a job. Chronos can only replace the whole job, including its schedule and counters.
func (o *OldScheduler) write(d definition, isEnabled bool) (err error) {
	setJobEnabled(&d, isEnabled)
	key := jobfile.Key(d)
	switch schedule := d.Get("schedules.0"); {
	case key.Dialect() == core.Chronos && len(jobfile.Parents(d)) > 0:
		_, err = o.send(http.MethodPost, o.chronosPrefix+"/dependency", d)
	case key.Dialect() == core.Chronos:
		_, err = o.send(http.MethodPost, o.chronosPrefix+"/iso8601", d)
	case schedule.Exists():
		body := editable.From(schedule)
		body.Set("nextRunAt", nil)
		_, err = o.send(http.MethodPut, jobfile.Path(key)+"/schedules/"+url.PathEscape(schedule.Get("id").Str), body)
	}

	if err != nil {
		return fmt.Errorf("change the job in the old scheduler: %w", err)
	}
	return nil
}

func isJobEnabled(d definition) bool {
	return d.Get("disabled").Raw != "true" && d.Get("schedules.0.enabled").Raw != "false"
}

// needsDisabling reports whether a job is enabled and can be disabled. Metronome can disable only schedules.
func needsDisabling(d definition) bool {
	return isJobEnabled(d) && (jobfile.Key(d).Dialect() == core.Chronos || d.Has("schedules.0"))
}

func setJobEnabled(d *definition, isEnabled bool) {
	if jobfile.Key(*d).Dialect() == core.Chronos {
		d.Set("disabled", !isEnabled)
	}
	d.EditEach("schedules", func(schedule *definition) { schedule.Set("enabled", isEnabled) })
}

func rulesOf(d definition) core.JobRules {
	return (&core.Job{Key: jobfile.Key(d), IsChronos2: d.Has("epsilon")}).Rules()
}

// scheduleOf returns a job's schedule, or nil if it has no valid one. An interval without a start begins at now.
func scheduleOf(d definition, now core.Timestamp) *core.Schedule {
	s := &core.Schedule{Timing: core.Timing{
		Cron:      d.Get("schedules.0.cron").Str,
		Interval:  d.Get("schedule").Str,
		Zone:      cmp.Or(d.Get("schedules.0.timezone").Str, d.Get("scheduleTimeZone").Str),
		Since:     now,
		IsBounded: rulesOf(d).HasEpsilon,
	}}
	if len(jobfile.Parents(d)) > 0 || s.Compile() != nil {
		return nil
	}
	return s
}

// overdueSince returns the first scheduled time up to now for which Chronos 3 has not launched a task, or zero. Chronos 3
// advances the start of a schedule with each launch.
func overdueSince(d definition, now core.Timestamp) core.Timestamp {
	s := scheduleOf(d, now)
	if s == nil || !rulesOf(d).StaysDue || s.NextDue(&core.JobState{}) > now {
		return 0
	}
	return s.NextDue(&core.JobState{})
}

// readHistory returns a job's counters, and from Metronome also its runs. It reads one job at a time, because all
// histories together can take gigabytes.
func (o *OldScheduler) readHistory(d definition) (types.JobHistory, error) {
	key := jobfile.Key(d)
	if key.Dialect() == core.Chronos {
		return chronosHistory(d.JSON()), nil
	}
	job, err := o.send(http.MethodGet, jobfile.Path(key)+"?embed=history", nil)
	return metronomeHistory(gjson.GetBytes(job, "history")), err
}

func lastResultAt(c core.JobCounters) core.Timestamp { return max(c.LastSuccess, c.LastFailure) }

// readSucceededParents returns the parents of a job whose latest run succeeded after the given time.
func (o *OldScheduler) readSucceededParents(d definition, after core.Timestamp) (keys []core.JobKey, err error) {
	for _, key := range jobfile.Parents(d) {
		parent, exists := o.jobs[key]
		if !exists {
			continue
		}

		h, err := o.readHistory(parent)
		if err != nil {
			return nil, err
		}

		at := lastResultAt(h.JobCounters)
		countsAsSuccess := at == h.LastSuccess || parent.Get("softError").Bool()
		if at > after && countsAsSuccess {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

func chronosHistory(data json.RawMessage) types.JobHistory {
	job := gjson.ParseBytes(data)
	return types.JobHistory{JobCounters: core.JobCounters{
		Successes:           int(job.Get("successCount").Int()),
		Failures:            int(job.Get("errorCount").Int()),
		ConsecutiveFailures: int(job.Get("errorsSinceLastSuccess").Int()),
		LastSuccess:         parseTimestamp(job.Get("lastSuccess")),
		LastFailure:         parseTimestamp(job.Get("lastError")),
	}}
}

func metronomeHistory(from gjson.Result) types.JobHistory {
	h := types.JobHistory{JobCounters: core.JobCounters{
		Successes:   int(from.Get("successCount").Int()),
		Failures:    int(from.Get("failureCount").Int()),
		LastSuccess: parseTimestamp(from.Get("lastSuccessAt")),
		LastFailure: parseTimestamp(from.Get("lastFailureAt")),
	}}

	addRuns := func(list string, state core.RunState) {
		runs := from.Get(list).Array()
		for _, r := range runs[:min(len(runs), types.MaxImportedRuns/2)] {
			created := parseTimestamp(r.Get("createdAt"))
			// Keep the end time from being earlier than the start time. The two may have been recorded by different
			// Metronome leaders whose clocks disagree.
			ended := max(created, parseTimestamp(r.Get("finishedAt")))
			run := types.Run{RunSummary: types.RunSummary{ID: r.Get("id").Str, State: state, CreatedAt: created, EndedAt: ended}}
			for _, task := range r.Get("tasks").Array() {
				run.Tasks = append(run.Tasks, core.Attempt{TaskID: core.TaskID(task.Str)})
			}

			h.Runs = append(h.Runs, run)
			if state == core.StateFailed && run.EndedAt > h.LastSuccess {
				h.ConsecutiveFailures++
			}
		}
	}

	addRuns("successfulFinishedRuns", core.StateSucceeded)
	addRuns("failedFinishedRuns", core.StateFailed)
	return h
}

func parseTimestamp(v gjson.Result) core.Timestamp {
	t, _ := core.ParseTimestamp(v.Str) // A missing value yields the zero timestamp.
	return t
}
