package chronos

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"stadion/core"
	"stadion/core/calendar"
	"stadion/core/state"
	"stadion/marathonapi/jobs"
	"stadion/marathonapi/jobs/dialect"
)

const (
	statLayout  = "01/02/06 15:04:05"
	searchLimit = 10
)

func definitionOf(j *core.Job) (d storedJob) {
	// Ignore the error, because the definition was encoded from this type. If a field's type has changed since then,
	// that field stays empty.
	_ = json.Unmarshal(j.Definition, &d)
	return d
}

func intervalOf(s *core.Schedule) *calendar.Interval { return s.Calendar.(*calendar.Interval) }

// formatSchedule returns a job's schedule as responses show it. Before the first run, this is the schedule as it was
// sent. After the first run, the result shows the remaining repetitions and the next scheduled time.
func formatSchedule(e *state.JobEntry) string {
	s := e.Schedule
	if s == nil {
		return ""
	}
	if e.State.ScheduledRuns == 0 {
		return s.Interval
	}
	return s.Remaining(&e.State)
}

func formatTime(t core.Timestamp) string {
	if t == 0 {
		return ""
	}
	return t.String()
}

func jobResponse(e *state.JobEntry) job {
	c := e.State.JobCounters
	stored := definitionOf(e.Job)
	j := job{stored.definition, mutableFields{
		Successes:         c.Successes,
		Errors:            c.Failures,
		ConsecutiveErrors: c.ConsecutiveFailures,
		LastSuccess:       cmp.Or(formatTime(c.LastSuccess), stored.LastSuccess),
		LastError:         cmp.Or(formatTime(c.LastFailure), stored.LastError),
		Disabled:          e.Paused,
		Schedule:          formatSchedule(e),
		Parents:           jobs.Names(e.Parents),
	}}
	if e.Schedule != nil {
		j.Zone = &e.Schedule.Zone
	}
	return j
}

func urisOf(list []fetch) []string {
	uris := []string{}
	for _, f := range list {
		uris = append(uris, f.URI)
	}
	return uris
}

// Response returns the response to a request for one job.
func Response(e *state.JobEntry) any { return jobResponse(e) }

func getJob(c *dialect.Call, e *state.JobEntry) error { return c.JSON(http.StatusOK, jobResponse(e)) }

func explainJob(c *dialect.Call, e *state.JobEntry) error { return c.JSON(http.StatusOK, c.Explain(e)) }

func listJobs(c *dialect.Call) error {
	list := []job{}
	for _, e := range c.Jobs(core.Chronos) {
		j := jobResponse(e)
		j.Fetch = j.allArtifacts()
		j.URIs = urisOf(j.Fetch)
		list = append(list, j)
	}
	return c.JSON(http.StatusOK, list)
}

func searchJobs(c *dialect.Call) error {
	page, err := c.Page(searchLimit, math.MaxInt)
	if err != nil {
		return err
	}

	query := c.Request.URL.Query()
	matches := func(value, parameter string) bool {
		return strings.Contains(strings.ToLower(value), strings.ToLower(query.Get(parameter)))
	}

	list := []job{}
	for _, e := range c.Jobs(core.Chronos) {
		isPageFull := len(list)-page.Limit >= page.Offset
		if isPageFull || !matches(e.Key.Name(), "name") {
			continue
		}
		j := jobResponse(e)
		matchesAny := matches(j.Name, "any") || matches(j.Command, "any")
		if matchesAny && matches(j.Command, "command") {
			list = append(list, j)
		}
	}
	return c.JSON(http.StatusOK, jobs.Paginate(list, page))
}

// statusOf returns Chronos's status for the job's last result. Killed runs do not count as a result.
func statusOf(e *state.JobEntry) string {
	c := e.State.JobCounters
	switch {
	case c.ConsecutiveFailures > 0, c.LastFailure > c.LastSuccess:
		return "failure"
	case c.LastSuccess != 0:
		return "success"
	}
	return "fresh"
}

func stateOf(c *dialect.Call, e *state.JobEntry) string {
	counts := map[core.RunState]int{}
	for _, r := range e.Live {
		counts[c.RunSummary(r).State]++
	}

	switch {
	case counts[core.StateRunning] > 0:
		return fmt.Sprintf("%d running", counts[core.StateRunning])
	case counts[core.StateWaiting] > 0:
		return "queued"
	}
	return "idle"
}

func getSummary(c *dialect.Call) error {
	list := []object{}
	for _, e := range c.Jobs(core.Chronos) {
		list = append(list, object{
			"name":     e.Key.Name(),
			"status":   statusOf(e),
			"state":    stateOf(c, e),
			"schedule": formatSchedule(e),
			"parents":  jobs.Names(e.Parents),
			"disabled": e.Paused,
		})
	}
	return c.JSON(http.StatusOK, object{"jobs": list})
}

func graphCSV(c *dialect.Call) error {
	var nodes, links []string
	for _, e := range c.Jobs(core.Chronos) {
		nodes = append(nodes, strings.Join([]string{"node", e.Key.Name(), statusOf(e), stateOf(c, e)}, ","))
		for _, p := range e.Parents {
			links = append(links, "link,"+p.Name()+","+e.Key.Name())
		}
	}
	return c.Blob(http.StatusOK, "text/plain", []byte(strings.Join(append(nodes, links...), "\n")+"\n"))
}

func graphDot(c *dialect.Call) error {
	out := []byte("digraph G {\n")
	for _, e := range c.Jobs(core.Chronos) {
		out = fmt.Appendf(out, "  %q [label=%[1]q];\n", e.Key.Name())
		for _, p := range e.Parents {
			out = fmt.Appendf(out, "  %q -> %q;\n", p.Name(), e.Key.Name())
		}
	}
	return c.Blob(http.StatusOK, "text/plain", append(out, "}\n"...))
}

var percentiles = map[string]float64{"median": 0.5, "75thPercentile": 0.75, "95thPercentile": 0.95,
	"98thPercentile": 0.98, "99thPercentile": 0.99}

// durationStats returns duration statistics for the successful runs in a job's history. Each duration is in
// milliseconds, from the time the run was due until it finished.
func durationStats(e *state.JobEntry) object {
	var durations []core.Num
	var sum core.Num
	for _, r := range e.History {
		if r.Result == core.StateSucceeded {
			durations = append(durations, core.Num(r.EndedAt-cmp.Or(r.ScheduledAt, r.CreatedAt)))
			sum += durations[len(durations)-1]
		}
	}
	slices.Sort(durations)

	h := object{"count": len(durations), "mean": sum / core.Num(max(1, len(durations)))}
	for name, quantile := range percentiles {
		h[name] = core.Num(0)
		if len(durations) > 0 {
			h[name] = durations[int(quantile*float64(len(durations)))]
		}
	}
	return h
}

func getStats(c *dialect.Call) error {
	type row struct {
		Name    string   `json:"jobNameLabel"`
		Seconds core.Num `json:"time"`
	}
	list := []row{}
	for _, e := range c.Jobs(core.Chronos) {
		if ms, ok := durationStats(e)[c.Vars["percentile"]].(core.Num); ok {
			list = append(list, row{e.Key.Name(), ms / 1000})
		}
	}

	slices.SortStableFunc(list, func(a, b row) int { return cmp.Compare(b.Seconds, a.Seconds) })
	return c.JSON(http.StatusOK, list)
}

func (cfg *Config) getJobStats(c *dialect.Call, e *state.JobEntry) error {
	tracksData := definitionOf(e.Job).DataProcessing
	tasks := []object{}
	for _, r := range jobs.RunsNewestFirst(e) {
		attempts := c.View.Attempts(r)
		for n := len(attempts) - 1; n >= 0 && len(tasks) < cfg.HistoryLimit; n-- {
			attempt := attempts[n]
			t := object{
				"taskId":    attempt.TaskID,
				"jobName":   e.Key.Name(),
				"slaveId":   attempt.AgentID,
				"startTime": attempt.StartedAt.Time().Format(statLayout),
				"endTime":   "N/A",
				"status":    "Running",
			}

			isLast := n == len(attempts)-1
			awaitsReport := isLast && r.AwaitingReport
			if attempt.EndedAt != 0 && !awaitsReport {
				t["endTime"] = attempt.EndedAt.Time().Format(statLayout)
				t["status"] = "Fail"
				t["duration"] = attempt.EndedAt.Sub(attempt.StartedAt).Round(time.Second).String()
			}
			if isLast && r.Result == core.StateSucceeded {
				t["status"] = "Success"
			}
			if isLast && tracksData {
				t["numElementsProcessed"] = r.Processed
			}
			tasks = append(tasks, t)
		}
	}
	return c.JSON(http.StatusOK, object{"histogram": durationStats(e), "taskStatHistory": tasks})
}
