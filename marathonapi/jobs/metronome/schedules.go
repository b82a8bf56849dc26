package metronome

import (
	"cmp"
	"fmt"
	"net/http"
	"regexp"

	"stadion/core"
	"stadion/core/calendar"
	"stadion/core/state"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/jobs/dialect"
)

// Schedule is a Metronome schedule without its ID.
type Schedule struct {
	Cron     string `json:"cron" need:"value"`
	Zone     string `json:"timezone" max:"100"`
	CLIZone  string `json:"timeZone,omitempty" max:"100"` // alternative spelling, used by the DC/OS CLI
	Deadline int    `json:"startingDeadlineSeconds" default:"900" min:"1"`
	Policy   string `json:"concurrencyPolicy" default:"ALLOW" enum:"ALLOW|FORBID"`
	Enabled  bool   `json:"enabled" default:"true"`
}

// scheduleBody is a schedule in a request. The ID type is a parameter because a schedule inside a job and a standalone
// schedule have different ID patterns.
type scheduleBody[T ID | scheduleID] struct {
	dialect.AllowUnknownFields
	ID T `json:"id" need:"value" max:"200"`
	Schedule
}

type scheduleID string

var scheduleIDPattern = regexp.MustCompile(`^([a-z0-9][a-z0-9\-]*[a-z0-9]+)$`)

func (scheduleID) Pattern() *regexp.Regexp { return scheduleIDPattern }

func (id scheduleID) Matches() bool { return scheduleIDPattern.MatchString(string(id)) }

// ScheduleResponse is a schedule in a response.
type ScheduleResponse struct {
	ID string `json:"id,omitempty"`
	Schedule
	NextRunAt timestamp `json:"nextRunAt"`
}

// Trigger holds the job settings that a schedule determines: the timing, the concurrency policy and whether the job is
// paused.
type Trigger struct {
	schedule       *core.Schedule
	forbid, paused bool
}

// ApplyTo applies the trigger to a job.
func (t Trigger) ApplyTo(j *core.Job) {
	j.Schedule = t.schedule
	j.ForbidConcurrent = t.forbid
	j.Paused = t.paused
}

var errNoSchedule = core.Errorf(core.NotFound, "Schedule not found")

// Compile converts a schedule to a Trigger. It adds invalid fields to violations, with path as the prefix. A cron
// expression that matches no future time is invalid, unless the job already has that expression.
func (s *Schedule) Compile(c *dialect.Call, key core.JobKey, id, path string, violations *core.Violations) Trigger {
	out := &core.Schedule{
		ID:         id,
		Timing:     core.Timing{Cron: s.Cron, Zone: cmp.Or(s.Zone, s.CLIZone, "UTC")},
		DeadlineMs: 1000 * int64(s.Deadline),
	}
	if _, err := calendar.LoadZone(out.Zone); err != nil {
		violations.Add(path+"/timezone", fmt.Sprintf("No time zone found with this id: %q", out.Zone))
		out.Zone = ""
	}

	if err := out.Compile(); err != nil {
		violations.Add(path+"/cron", fmt.Sprintf("Can not read cron expression %.100q: %v", s.Cron, err))
	} else if out.Next(c.Now) == 0 && !hasTiming(c.View, key, out.Timing) {
		violations.Add(path+"/cron", fmt.Sprintf("Can not read cron expression %q: it matches no future time", s.Cron))
	}
	return Trigger{out, s.Policy == "FORBID", !s.Enabled}
}

// hasTiming reports whether a job exists and has a schedule with the given timing.
func hasTiming(v *state.View, key core.JobKey, timing core.Timing) bool {
	job, exists := v.Job(key)
	return exists && job.Schedule != nil && job.Schedule.Timing == timing
}

// Schedules returns a job's schedules. The result has at most one element and is never nil.
func Schedules(c *dialect.Call, j *core.Job) []ScheduleResponse {
	s := j.Schedule
	if s == nil {
		return []ScheduleResponse{}
	}

	schedule := Schedule{Cron: s.Cron, Zone: s.Zone, Deadline: int(s.DeadlineMs / 1000), Policy: "ALLOW", Enabled: !j.Paused}
	if j.ForbidConcurrent {
		schedule.Policy = "FORBID"
	}
	return []ScheduleResponse{{s.ID, schedule, timestamp(s.Next(c.Now))}}
}

// requireSchedule returns errNoSchedule unless the job has the schedule that the URL path names.
func requireSchedule(c *dialect.Call, j *core.Job) error {
	if j.Schedule == nil || j.Schedule.ID != c.Vars["schedule"] {
		return errNoSchedule
	}
	return nil
}

func getSchedules(c *dialect.Call, key core.JobKey) error {
	e, err := c.Job(auth.View, key)
	if err != nil {
		return err
	}
	return c.JSON(http.StatusOK, Schedules(c, e.Job))
}

func getSchedule(c *dialect.Call, key core.JobKey) error {
	e, err := c.Job(auth.View, key)
	if err != nil {
		return err
	}
	if err := requireSchedule(c, e.Job); err != nil {
		return err
	}
	return c.JSON(http.StatusOK, Schedules(c, e.Job)[0])
}

// setSchedule sets a job's schedule from the request body. The check function returns an error if the job cannot accept
// a schedule with this ID.
func setSchedule(c *dialect.Call, key core.JobKey, status int, check func(j *core.Job, id string) error) error {
	var in scheduleBody[scheduleID]
	if err := c.Decode(&in); err != nil {
		return err
	}

	var violations core.Violations
	trigger := in.Compile(c, key, cmp.Or(c.Vars["schedule"], string(in.ID)), "", &violations)
	if len(violations) > 0 {
		return violations.Err(core.ValidationFailedMessage)
	}

	j, err := c.Update(key, func(_ *state.View, j *core.Job) error {
		if err := check(j, trigger.schedule.ID); err != nil {
			return err
		}
		trigger.ApplyTo(j)
		return nil
	})
	if err != nil {
		return err
	}
	return c.JSON(status, Schedules(c, j)[0])
}

func createSchedule(c *dialect.Call, key core.JobKey) error {
	return setSchedule(c, key, http.StatusCreated, func(j *core.Job, id string) error {
		switch {
		case len(j.Parents) > 0:
			return core.Errorf(core.Conflict, msgBothTriggers)
		case j.Schedule == nil:
			return nil
		case j.Schedule.ID == id:
			return core.Errorf(core.Conflict, "A schedule with id %s already exists", id)
		}
		return core.Errorf(core.Conflict, "Only one schedule supported at the moment")
	})
}

func putSchedule(c *dialect.Call, key core.JobKey) error {
	return setSchedule(c, key, http.StatusOK, func(j *core.Job, _ string) error { return requireSchedule(c, j) })
}

func deleteSchedule(c *dialect.Call, key core.JobKey) error {
	_, err := c.Update(key, func(_ *state.View, j *core.Job) error {
		if err := requireSchedule(c, j); err != nil {
			return err
		}
		Trigger{}.ApplyTo(j)
		return nil
	})
	return c.NoBody(http.StatusOK, err)
}
