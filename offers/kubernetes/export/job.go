package export

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/core"
	"stadion/core/calendar"
	"stadion/offers/kubernetes/translate"
)

// placeholderSchedule is the schedule of a suspended CronJob whose job has no schedule that Kubernetes understands.
const placeholderSchedule = "0 0 1 1 *"

// cronJob returns the CronJob of a job. It is suspended if the job is paused or has no usable schedule.
func (m *manifest) cronJob() *batchv1.CronJob {
	t := *m.template
	t.Spec.RestartPolicy = corev1.RestartPolicyNever
	t.Labels[translate.LabelComponent] = "job"
	t.Annotations["cluster-autoscaler.kubernetes.io/safe-to-evict"] = "false" // evicting a run would discard its work
	t.Annotations["karpenter.sh/do-not-disrupt"] = "true"

	task := m.job.Task
	if task.TimeoutMs > 0 {
		t.Spec.ActiveDeadlineSeconds = new(int64(translate.CeilSeconds(float64(task.TimeoutMs) / 1000)))
	}

	out := &batchv1.CronJob{
		TypeMeta:   metav1.TypeMeta{APIVersion: "batch/v1", Kind: "CronJob"},
		ObjectMeta: m.metadata(translate.ShortenName(m.name)),
		Spec:       batchv1.CronJobSpec{Schedule: placeholderSchedule, Suspend: new(true), ConcurrencyPolicy: batchv1.AllowConcurrent},
	}
	out.Labels[translate.LabelComponent] = "job" // lets kubectl apply leave out the jobs that Stadion still runs
	out.Spec.JobTemplate.Spec.Template = t
	if task.Retry.MaxAttempts > 0 {
		out.Spec.JobTemplate.Spec.BackoffLimit = new(int32(task.Retry.MaxAttempts - 1))
	}
	if m.job.ForbidConcurrent {
		out.Spec.ConcurrencyPolicy = batchv1.ForbidConcurrent
	}

	m.setSchedule(&out.Spec)
	m.reportJobFields()
	return out
}

// setSchedule copies the job's schedule to a CronJob.
func (m *manifest) setSchedule(out *batchv1.CronJobSpec) {
	s := m.job.Schedule
	if len(m.job.Parents) > 0 {
		m.reportNotExported("parents: a CronJob cannot start after another job, so it is suspended")
	}
	if s == nil {
		return
	}

	schedule, zone, err := toCronSchedule(s, time.Now())
	if err != nil {
		m.reportNotExported("the schedule %s: %v, so the CronJob is suspended", cmp.Or(s.Cron, s.Interval), err)
		return
	}
	if interval, isInterval := s.Calendar.(*calendar.Interval); isInterval && interval.Start.Second() != 0 {
		m.reportNotExported("the seconds of the schedule: a CronJob starts at the beginning of a minute")
	}

	out.Schedule = schedule
	out.TimeZone = &zone
	out.Suspend = &m.job.Paused
	if s.DeadlineMs > 0 {
		const minDeadlineSeconds = 10 // Kubernetes may never start a job with a shorter deadline.
		out.StartingDeadlineSeconds = new(max(s.DeadlineMs/1000, minDeadlineSeconds))
	}
}

// reportJobFields lists the settings of a job that a CronJob lacks.
func (m *manifest) reportJobFields() {
	task := m.job.Task
	m.reportFields("container", reflect.ValueOf(task.Container))
	m.reportFields("fetch", reflect.ValueOf(task.Fetch))
	m.reportFields("networks", reflect.ValueOf(task.Networks))

	m.reportNotExported("the history of the runs, their notifications, and the variables that identify a run")
	if task.Retry.MaxAttempts == 0 || task.Retry.DeadlineMs > 0 {
		m.reportNotExported("retries without a limit or until a deadline: Kubernetes counts the attempts, and allows 7 by default")
	}
	if task.Retry.MaxAttempts != 1 {
		m.reportNotExported("the timing of retries: Kubernetes waits 10 seconds, and doubles that time up to 6 minutes")
	}
	if m.job.CatchUp != core.CatchUpLatest {
		m.reportNotExported("the catch-up policy %s: after an outage, Kubernetes starts the latest missed run", m.job.CatchUp)
	}
	if m.job.HighPriority {
		m.reportNotExported("highPriority: use a PriorityClass")
	}
	if task.Async {
		m.reportNotExported("async: Kubernetes takes the result from the exit code")
	}
}

// toCronSchedule returns the schedule and the time zone of a CronJob that starts at the same times as a job.
func toCronSchedule(s *core.Schedule, now time.Time) (schedule, zone string, err error) {
	location := time.UTC
	if interval, isInterval := s.Calendar.(*calendar.Interval); isInterval {
		if !s.HasUnknownZone() && s.Zone != "" {
			location = interval.Start.Location()
		}
		schedule, err = intervalToCron(interval, s.Interval, location, now)
	} else {
		location, err = calendar.LoadZone(s.Zone)
		if err != nil {
			return "", "", err
		}
		schedule, err = toStandardCron(s.Cron)
	}
	if err != nil {
		return "", "", err
	}

	// Stadion also accepts offsets such as GMT+2, which it represents as zones that are not in the database.
	zone = location.String()
	isOffset := strings.ContainsAny(zone, "+:") && !strings.Contains(zone, "/")
	if _, err := time.LoadLocation(zone); err != nil || zone == "" || isOffset {
		return "", "", fmt.Errorf("the time zone %s is not in the IANA database", s.Zone)
	}
	return schedule, zone, nil
}

// cronItem matches an element of a list in a standard cron field. Its groups are the first and last value.
var cronItem = regexp.MustCompile(`^(?:\*|(\d+)(?:-(\d+))?)(?:/\d+)?$`)

// toStandardCron converts a normalized cron expression of Metronome to the five fields that Kubernetes accepts.
func toStandardCron(expression string) (string, error) {
	const dayField, weekdayField, fieldCount = 2, 4, 5
	fields := strings.Fields(expression)
	if len(fields) > fieldCount && fields[fieldCount] != "*" {
		return "", errors.New("a CronJob has no field for the year")
	}
	if fields[dayField] != "*" && fields[weekdayField] != "*" {
		return "", errors.New("a CronJob runs if either the day or the weekday matches, and not only if both match")
	}

	for _, field := range fields[:fieldCount] {
		for item := range strings.SplitSeq(field, ",") {
			match := cronItem.FindStringSubmatch(item)
			if match == nil {
				return "", fmt.Errorf("a CronJob does not support %q", item)
			}
			first, _ := strconv.Atoi(match[1])
			last, _ := strconv.Atoi(match[2])
			if match[2] != "" && last < first {
				return "", fmt.Errorf("a CronJob does not support the descending range %q", item)
			}
		}
	}

	weekdays, err := listWeekdays(fields[weekdayField])
	fields[weekdayField] = weekdays
	return strings.Join(fields[:fieldCount], " "), err
}

// listWeekdays returns the days that a weekday field selects as a list. Metronome also accepts 7 for Sunday, which
// changes the meaning of ranges and steps.
func listWeekdays(field string) (string, error) {
	if field == "*" {
		return field, nil
	}
	days, err := calendar.ParseCron("0 12 * * "+field, time.UTC)
	if err != nil {
		return "", err
	}

	var list []string
	sunday := time.Date(2023, time.January, 1, 0, 0, 0, 0, time.UTC)
	for at := days.Next(sunday); !at.IsZero() && at.Before(sunday.AddDate(0, 0, 7)); at = days.Next(at) {
		list = append(list, strconv.Itoa(int(at.Weekday())))
	}
	return strings.Join(list, ","), nil
}

// intervalToCron converts a repeating interval of Chronos, given in parsed and in written form. The seconds of its start
// are dropped.
func intervalToCron(interval *calendar.Interval, text string, zone *time.Location, now time.Time) (string, error) {
	const lastDayOfEveryMonth = 28
	p, err := calendar.ParsePeriod(text[strings.LastIndexByte(text, '/')+1:])
	if err != nil {
		return "", err
	}
	if interval.Count != calendar.Forever {
		return "", errors.New("a CronJob cannot limit the number of runs")
	}
	if interval.Start.After(now.Add(p.Duration())) {
		return "", errors.New("a CronJob cannot postpone its first run")
	}

	start := interval.Start.In(zone)
	minutes := int(p.Elapsed / time.Minute)
	hours := int(p.Elapsed / time.Hour)
	isWholeMinutes := minutes > 0 && p.Elapsed%time.Minute == 0
	isElapsed := p.Months == 0 && p.Days == 0 && isWholeMinutes

	switch {
	case p == calendar.Period{Months: 1} && start.Day() <= lastDayOfEveryMonth:
		return fmt.Sprintf("%d %d %d * *", start.Minute(), start.Hour(), start.Day()), nil
	case p == calendar.Period{Days: 7}, p == calendar.Period{Elapsed: 7 * 24 * time.Hour}:
		return fmt.Sprintf("%d %d * * %d", start.Minute(), start.Hour(), start.Weekday()), nil
	case p == calendar.Period{Days: 1}, p == calendar.Period{Elapsed: 24 * time.Hour}:
		return fmt.Sprintf("%d %d * * *", start.Minute(), start.Hour()), nil
	case isElapsed && minutes%60 == 0 && 24%hours == 0:
		return fmt.Sprintf("%d %d-23/%d * * *", start.Minute(), start.Hour()%hours, hours), nil
	case isElapsed && 60%minutes == 0:
		return fmt.Sprintf("%d-59/%d * * * *", start.Minute()%minutes, minutes), nil
	}
	return "", errors.New("a cron expression cannot express this period")
}
