package chronos

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"stadion/core"
	"stadion/core/calendar"
	"stadion/core/state"
	"stadion/leader/jobrunner"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/jobs/dialect"
)

// mutableFields holds the fields of a job that are not stored with its definition, because the server changes them.
type mutableFields struct {
	Successes         int      `json:"successCount" min:"0"`
	Errors            int      `json:"errorCount" min:"0"`
	ConsecutiveErrors int      `json:"errorsSinceLastSuccess" min:"0"`
	LastSuccess       string   `json:"lastSuccess" max:"100"`
	LastError         string   `json:"lastError" max:"100"`
	Disabled          bool     `json:"disabled"`
	Schedule          string   `json:"schedule,omitempty" max:"200"`
	Zone              *string  `json:"scheduleTimeZone,omitempty" max:"100"`
	Parents           []string `json:"parents,omitempty" max:"1000"`
}

// job is the complete job object of the Chronos API.
type job struct {
	definition
	mutableFields
}

// storedJob is the content of core.Job.Definition.
type storedJob struct {
	definition
	// These fields hold submitted values that are not times, such as "null". Chronos returns them until a run has finished.
	LastSuccess string `json:"lastSuccess,omitempty"`
	LastError   string `json:"lastError,omitempty"`
}

// RequestType is the struct that a job is decoded into. The JSON Schema is derived from it.
var RequestType = reflect.TypeFor[job]()

// The patterns for job names in each version of Chronos. Chronos 2 also accepts tabs and line breaks, but Stadion does
// not.
var (
	chronos2Name = regexp.MustCompile(`^[\w .#-]+$`)
	chronos3Name = regexp.MustCompile(`^[\w.-]+$`)
)

// DefaultEpsilon is the epsilon of a Chronos 2 job that sets none.
const DefaultEpsilon = "PT60S"

// IsChronos3Name reports whether Chronos 3 accepts the name for a new job.
func IsChronos3Name(name string) bool { return chronos3Name.MatchString(core.PlainJobName(name)) }

// isChronos3 reports whether a request uses the routes of Chronos 3.
func isChronos3(c *dialect.Call) bool { return strings.HasPrefix(c.Request.URL.Path, "/v1/") }

// isValidName reports whether a job name is valid in the Chronos version that the request uses. A Chronos 3 client may
// also update an existing job whose name is valid only in Chronos 2.
func isValidName(c *dialect.Call, name string, isVersion3 bool) bool {
	key := core.Chronos.Key(name)
	_, exists := c.View.Job(key)
	isVisibleJob := exists && c.Allowed(auth.View, key)

	pattern := chronos2Name
	if isVersion3 && !isVisibleJob {
		pattern = chronos3Name
	}
	return pattern.MatchString(core.PlainJobName(name)) && strings.Trim(name, ". ") != ""
}

// appToJobPaths converts the paths in an app's validation errors to the corresponding paths in a job.
var appToJobPaths = strings.NewReplacer("/env", "/environmentVariables")

func (cfg *Config) putScheduled(c *dialect.Call) error {
	if c.Request.Header.Get("Content-Type") != "" && !dialect.HasJSONBody(c.Request) {
		return dialect.ErrMediaType
	}

	return cfg.put(c, (*Config).decodeScheduled)
}

func (cfg *Config) putDependent(c *dialect.Call) error { return cfg.put(c, (*Config).decodeDependent) }

// decoder returns the edit that creates or replaces the job in a definition, by the rules of Chronos 3 or Chronos 2.
type decoder func(cfg *Config, c *dialect.Call, body []byte, isVersion3 bool) (jobrunner.EditJobs, error)

// put creates or replaces the job in the request body.
func (cfg *Config) put(c *dialect.Call, decode decoder) error {
	body, err := c.ReadBody()
	if err != nil {
		return err
	}
	edit, err := decode(cfg, c, body, isChronos3(c))
	if err != nil {
		return err
	}

	_, err = c.Edit(edit)
	return c.NoBody(http.StatusNoContent, err)
}

// Plan returns the change that creates or replaces the job in a definition.
func Plan(cfg Config, c *dialect.Call, definition []byte, hasParents, isVersion3 bool) (jobrunner.JobChange, error) {
	decode := (*Config).decodeScheduled
	if hasParents {
		decode = (*Config).decodeDependent
	}

	edit, err := decode(new(withDefaults(cfg)), c, definition, isVersion3)
	if err != nil {
		return jobrunner.JobChange{}, err
	}
	return edit(c.View, c.Now)
}

func (cfg *Config) decodeScheduled(c *dialect.Call, body []byte, isVersion3 bool) (jobrunner.EditJobs, error) {
	in := &job{}
	if err := dialect.UnmarshalLenient(body, in); err != nil {
		return nil, err
	}

	if len(in.Parents) > 0 {
		return nil, badRequest("A job with parents must be sent to /v1/scheduler/dependency")
	}
	if in.Schedule == "" && hasScheduleField(body) {
		return nil, badRequest("Cannot parse schedule ''. To run the job once, omit the field.")
	}

	return cfg.newEdit(c, in, isVersion3, func(v *state.View, now core.Timestamp, j *core.Job) (err error) {
		old, _ := v.Job(j.Key)
		j.Schedule, err = in.parseSchedule(old, j.Rules(), now)
		return err
	})
}

// hasScheduleField reports whether a definition has the field schedule, even if it is empty or null.
func hasScheduleField(body []byte) bool {
	var fields map[string]json.RawMessage
	return json.Unmarshal(body, &fields) == nil && fields["schedule"] != nil
}

func (cfg *Config) decodeDependent(c *dialect.Call, body []byte, isVersion3 bool) (jobrunner.EditJobs, error) {
	in := &job{}
	if err := dialect.UnmarshalLenient(body, in); err != nil {
		return nil, err
	}

	return cfg.newEdit(c, in, isVersion3, func(v *state.View, _ core.Timestamp, j *core.Job) error {
		for _, name := range in.Parents {
			j.Parents = appendUnique(j.Parents, core.Chronos.Key(name))
		}

		unknown, cycle := c.CheckParents(v, j)
		switch {
		case len(j.Parents) == 0:
			return badRequest("Error, parent does not exist")
		case len(unknown) > 0:
			return badRequest("Error, parent does not exist: %s", strings.Join(unknown, ", "))
		case cycle:
			return badRequest("Job '%s' would depend on itself through its parents", in.Name)
		}
		return nil
	})
}

func appendUnique(list []core.JobKey, more ...core.JobKey) []core.JobKey {
	for _, key := range more {
		if !slices.Contains(list, key) {
			list = append(list, key)
		}
	}
	return list
}

// newEdit validates a job, and returns the edit that creates or replaces it. The setTrigger function sets its schedule or parents.
func (cfg *Config) newEdit(c *dialect.Call, in *job, isVersion3 bool,
	setTrigger func(*state.View, core.Timestamp, *core.Job) error) (jobrunner.EditJobs, error) {
	key := core.Chronos.Key(in.Name)
	if isVersion3 {
		// Chronos 3 ignores these fields.
		in.Async = nil
		in.Epsilon = ""
	} else {
		in.Async = cmp.Or(in.Async, new(false))
		in.Epsilon = cmp.Or(in.Epsilon, DefaultEpsilon)
	}

	switch {
	case !isValidName(c, in.Name, isVersion3):
		return nil, badRequest(`the job's name is invalid. Allowed names: '([\w\.-]+)'`)
	case !c.Allowed(auth.Create|auth.Update, key):
		return nil, c.Authorize(auth.Create|auth.Update, key)
	case len(in.URIs) > 0 && slices.Equal(in.URIs, urisOf(in.Fetch)):
		// The job list shows the same artifacts in both uris and fetch. A client may send such a job back, so accept
		// the duplicate and keep only fetch.
		in.URIs = []string{}
	case len(in.URIs) > 0 && len(in.Fetch) > 0:
		return nil, badRequest("Tried to add both uri (deprecated) and fetch parameters on %s", in.Name)
	}

	var violations core.Violations
	submitted := core.Job{
		Key:              key,
		Task:             in.toTask(cfg, &violations),
		Paused:           in.Disabled,
		ForbidConcurrent: !in.Concurrent,
		SoftError:        in.SoftError,
		HighPriority:     in.HighPriority,
		IsChronos2:       !isVersion3,
	}
	for _, d := range c.Definitions.CheckTask(submitted.Task) {
		violations.Add(appToJobPaths.Replace(d.Path), d.Errors...)
	}

	stored := storedJob{definition: in.definition}
	counters := core.JobCounters{
		Successes:           in.Successes,
		Failures:            in.Errors,
		ConsecutiveFailures: in.ConsecutiveErrors,
		LastSuccess:         parseTime(in.LastSuccess, &stored.LastSuccess),
		LastFailure:         parseTime(in.LastError, &stored.LastError),
	}

	encoded, err := core.EncodeJSON(stored)
	if err != nil {
		return nil, err
	}
	submitted.Definition = encoded

	return func(v *state.View, now core.Timestamp) (jobrunner.JobChange, error) {
		j := submitted
		return jobrunner.JobChange{Put: []*core.Job{&j}, Counters: counters}, setTrigger(v, now, &j)
	}, violations.Err(core.ValidationFailedMessage)
}

// parseTime parses the time of a result. If the value is not a time, it returns 0 and stores the value in invalid.
func parseTime(value string, invalid *string) core.Timestamp {
	t, err := core.ParseTimestamp(value)
	if err != nil {
		*invalid = value
		return 0
	}
	return t
}

// parseSchedule parses the job's schedule. The old argument is the job being replaced, or nil.
//
// If the client resends the current schedule, the schedule keeps its progress instead of starting over. The client may
// send it either as originally written or as shown in responses. This matters because synchronization tools resend all
// jobs on every run.
func (in *job) parseSchedule(old *state.JobEntry, rules core.JobRules, now core.Timestamp) (*core.Schedule, error) {
	s := &core.Schedule{Timing: core.Timing{Interval: in.Schedule, IsBounded: rules.HasEpsilon}}
	if in.Schedule == "" {
		s.Interval = "R1/" + now.String() + "/PT24H"
	} else if in.Zone != nil {
		s.Zone = *in.Zone
	}
	if strings.Contains(s.Interval, "//") {
		s.Since = now
	}

	if continuesSchedule(s, old) {
		s.Timing = old.Schedule.Timing
	}

	if err := s.Compile(); err != nil {
		return nil, badRequest("Cannot parse schedule '%s': %v", in.Schedule, err)
	}
	if intervalOf(s).Start.Year() < 1970 {
		return nil, badRequest("Scheduled start date '%s' is before 1970!", intervalOf(s).Start.Format(calendar.StartLayout))
	}

	if rules.HasEpsilon {
		p, err := calendar.ParsePeriod(in.Epsilon)
		if err != nil {
			return nil, badRequest("Cannot parse epsilon: %v", err)
		}
		s.DeadlineMs = max(p.Duration(), time.Second).Milliseconds() // even a punctual run is a few milliseconds late
	}
	return s, nil
}

// continuesSchedule reports whether s is the current schedule of the job old, which may be nil.
func continuesSchedule(s *core.Schedule, old *state.JobEntry) bool {
	if old == nil || old.Schedule == nil || old.Schedule.Zone != s.Zone {
		return false
	}
	if s.Interval != old.Schedule.Interval && s.Interval != formatSchedule(old) {
		return false
	}

	// A schedule without a start time begins immediately. If it has no runs left, resending it starts it again.
	return s.Since == 0 || old.Schedule.NextDue(&old.State) != 0
}

// Inherit replaces a deleted parent of a job with that parent's own parents. If the job then has none, it inherits the schedule.
func Inherit(j *core.Job, deleted *state.JobEntry) error {
	others := slices.DeleteFunc(slices.Clone(j.Parents), func(k core.JobKey) bool { return k == deleted.Key })
	j.Parents = appendUnique(others, deleted.Parents...)
	if len(j.Parents) > 0 {
		return nil
	}

	s := *deleted.Schedule
	if intervalOf(&s).Count != calendar.Forever {
		s.Interval = formatSchedule(deleted)
	}
	j.Parents = nil
	j.Schedule = &s
	j.Paused = j.Paused || deleted.Paused
	return s.Compile()
}

// deleteJob deletes a job. Each child that the client may change inherits its triggers.
func deleteJob(c *dialect.Call, found *state.JobEntry) error {
	_, err := c.Edit(func(v *state.View, _ core.Timestamp) (ch jobrunner.JobChange, err error) {
		e, ok := v.Job(found.Key)
		if !ok {
			return ch, jobrunner.ErrJobNotFound
		}

		if err := c.CheckDependents(v, e.Key); err != nil {
			return ch, err
		}

		for _, key := range v.Children(e.Key) {
			if !c.Allowed(auth.Update, key) {
				continue
			}

			child, _ := v.Job(key)
			j := *child.Job
			err = errors.Join(err, Inherit(&j, e))
			ch.Put = append(ch.Put, &j)
		}
		ch.Remove = e.Job
		return ch, err
	})
	return c.NoBody(http.StatusNoContent, err)
}

func runJob(c *dialect.Call, e *state.JobEntry) error {
	// Arguments become part of the job's shell command, so passing them needs the same permission as setting a
	// command.
	if c.Query("arguments") != "" {
		if err := c.Actor.CheckJobCommand(auth.Update, e.Key.Path(), e.Task.App(e.Key.Path())); err != nil {
			return err
		}
	}

	arguments := strings.TrimSpace(strings.ReplaceAll(c.Query("arguments"), ";", ""))
	_, err := c.SubmitRunCommand("start-run", e.Key, jobrunner.StartRun{Job: e.Key, SkipIfBusy: true, Arguments: arguments})
	return c.NoBody(http.StatusNoContent, err)
}

func killTasks(c *dialect.Call, e *state.JobEntry) error {
	_, err := c.SubmitRunCommand("stop-run", e.Key, jobrunner.StopRun{Job: e.Key})
	return c.NoBody(http.StatusNoContent, err)
}

// purgeQueue stops the waiting runs of all jobs that the client may update.
func purgeQueue(c *dialect.Call) error {
	allowed := slices.DeleteFunc(c.Jobs(core.Chronos), func(e *state.JobEntry) bool { return !c.Allowed(auth.Update, e.Key) })
	if len(allowed) == 0 && c.Actor.IsRestricted() {
		return auth.Denied(auth.Update, "at least one job")
	}

	for _, e := range allowed {
		if !slices.ContainsFunc(e.Live, c.View.IsWaiting) {
			continue
		}
		_, err := c.SubmitRunCommand("stop-run", e.Key, jobrunner.StopRun{Job: e.Key, OnlyWaiting: true})
		if err != nil && !errors.Is(err, jobrunner.ErrJobNotFound) {
			return err
		}
	}
	return c.NoBody(http.StatusNoContent, nil)
}

func markSuccess(c *dialect.Call) error {
	key := core.Chronos.Key(c.Vars["name"])
	_, err := c.SubmitRunCommand("mark-success", key, jobrunner.MarkSucceeded{Job: key})
	if err != nil && !errors.Is(err, jobrunner.ErrJobNotFound) {
		return err
	}
	return c.Blob(http.StatusOK, "application/json",
		fmt.Appendf(nil, "marked job %s as successful: %t", key.Name(), err == nil))
}

// submitReport submits a report from the task that the URL path names. The task must be active, and it must belong to a
// Chronos job for which accepts returns true. Otherwise, the error message uses description to say which kind of job
// was expected.
func submitReport(c *dialect.Call, cmd jobrunner.ReportTask, accepts func(*core.Job) bool, description string) error {
	cmd.Task = core.TaskID(c.Vars["task"])
	errNotActive := badRequest("Task '%s' is not an active task of %s", cmd.Task, description)

	r, _, ok := c.View.RunOfTask(cmd.Task)
	if !ok {
		return errNotActive
	}
	j, _ := c.View.TaskOf(r)
	if j == nil || j.Key.Dialect() != core.Chronos || !accepts(j) {
		return errNotActive
	}

	_, err := c.SubmitRunCommand("report", r.Job, cmd)
	if errors.Is(err, jobrunner.ErrRunNotFound) {
		return errNotActive
	}
	return c.NoBody(http.StatusNoContent, err)
}

func reportTask(c *dialect.Call) error {
	var in struct {
		StatusCode int `json:"statusCode" need:"value"`
	}
	if err := c.DecodeLenient(&in); err != nil {
		return err
	}
	return submitReport(c, jobrunner.ReportTask{StatusCode: &in.StatusCode}, func(j *core.Job) bool { return j.Task.Async },
		"an async job")
}

func reportProgress(c *dialect.Call, e *state.JobEntry) error {
	var in struct {
		More int `json:"numAdditionalElementsProcessed" need:"value" min:"0" max:"1e15"`
	}
	if err := c.DecodeLenient(&in); err != nil {
		return err
	}
	if !definitionOf(e.Job).DataProcessing {
		return badRequest("Job '%s' is not enabled to track data: set dataProcessingJobType", e.Key.Name())
	}
	return submitReport(c, jobrunner.ReportTask{Processed: int64(in.More)}, func(j *core.Job) bool { return j.Key == e.Key },
		"this job")
}
