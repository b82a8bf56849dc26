package interruptions

// This file reads the state of a group. None of its sources belongs to the mechanism of releases.

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

// observation is the state of a group.
type observation struct {
	members     revisions
	isDeploying bool
	at          time.Time // no earlier than any change that it shows
}

// getJSON decodes the response to a GET request. It leaves out unchanged if the status is 404.
func getJSON(api *harness.API, target string, out any) error {
	response, err := api.Try(http.MethodGet, target, nil)
	switch {
	case err != nil:
		return err
	case response.Status == http.StatusNotFound:
		return nil
	case response.Status != http.StatusOK:
		return fmt.Errorf("GET %s: status %d: %s", target, response.Status, response.Body)
	}
	return json.Unmarshal(response.Body, out)
}

// observe reads the deployments first, so that a group without deployments shows their results.
func (c *cluster) observe(group string) (observation, error) {
	o := observation{members: revisions{}}
	var deployments json.RawMessage
	if err := getJSON(c.api, "/v2/deployments", &deployments); err != nil {
		return o, err
	}
	o.isDeploying = bytes.Contains(deployments, []byte("/"+group+"/"))

	var list struct {
		Apps []struct {
			ID     string
			Labels map[string]string
		}
	}
	if err := getJSON(c.api, "/v2/apps?id=/"+group+"/", &list); err != nil {
		return o, err
	}
	for _, app := range list.Apps {
		o.members[path.Base(app.ID)] = app.Labels[revisionLabel]
	}

	for _, name := range memberNames {
		if !isJob(name) {
			continue
		}
		revision, err := c.readJobRevision(group, name)
		if err != nil {
			return o, err
		}
		if revision != "" {
			o.members[name] = revision
		}
	}

	o.at = time.Now()
	return o, nil
}

// readJobRevision reads a job from the API of its dialect. It returns "" if the job does not exist.
func (c *cluster) readJobRevision(group, name string) (string, error) {
	jobs := make([]struct{ Description string }, 1)
	var err error
	switch id := group + "." + name; kinds[name] {
	case kindMetronome:
		err = getJSON(c.api, "/v1/jobs/"+id, &jobs[0])
	case kindWorkflow:
		err = getJSON(c.api, "/v1/workflows/"+id, &jobs[0])
	case kindChronos:
		err = getJSON(c.api, "/scheduler/jobs/search?name="+id, &jobs)
	}

	if len(jobs) == 0 {
		return "", err
	}
	return jobs[0].Description, err
}

// jobEdit is an entry in the history of a job.
type jobEdit struct {
	At     time.Time
	Fields []struct{ To string }
}

// readJobEdits returns the history of a job, beginning with the latest edit. It is empty if the job does not exist.
func (c *cluster) readJobEdits(t *testing.T, group, name string) []jobEdit {
	t.Helper()
	var job struct{ Edits []jobEdit }
	harness.NoError(t, getJSON(c.api, "/v2/jobs/"+kinds[name]+"/"+group+"."+name, &job))
	return job.Edits
}

// task is the emulator's record of a task.
type task struct {
	id, app, revision string
	isAlive           bool
	runningAt         time.Time // zero if it never ran
}

func (t task) String() string {
	return fmt.Sprintf("%s (%s, running since %s, alive: %t)", t.id, t.revision, t.runningAt.Format(time.StampMilli), t.isAlive)
}

// readTasks returns all tasks that a group has ever had, in the order of their starts.
func (c *cluster) readTasks(t *testing.T, group string) (tasks []task) {
	t.Helper()
	var list struct {
		Tasks []struct {
			ID, State string
			Labels    []struct{ Key, Value string }
			Statuses  []struct {
				State     string
				Timestamp float64 // seconds
			}
		}
	}
	harness.NoError(t, getJSON(c.master, "/tasks?limit=10000&order=asc", &list))

	for _, record := range list.Tasks {
		rest, isMember := strings.CutPrefix(record.ID, group+"_")
		if !isMember {
			continue
		}

		found := task{id: record.ID}
		found.app, _, _ = strings.Cut(rest, ".")
		switch record.State {
		case "TASK_STAGING", "TASK_STARTING", "TASK_RUNNING", "TASK_KILLING":
			found.isAlive = true
		}
		for _, label := range record.Labels {
			if label.Key == revisionLabel {
				found.revision = label.Value
			}
		}
		for _, status := range record.Statuses {
			if status.State == "TASK_RUNNING" && found.runningAt.IsZero() {
				found.runningAt = time.UnixMicro(int64(status.Timestamp * 1e6))
			}
		}
		tasks = append(tasks, found)
	}
	return tasks
}

// auditRecord is a line of the audit log.
type auditRecord struct {
	Token, Method, Path string
	Status              int
	DryRun              bool
	// Release is set instead of the request if a new leader logs a release that its predecessor may not have logged.
	Release time.Time
	Changes []struct{ ID string }
}

// readAuditLog returns the records of the changes in a group that the server has accepted.
func (c *cluster) readAuditLog(t *testing.T, group string) (records []auditRecord) {
	t.Helper()
	data, err := os.ReadFile(c.auditLog)
	harness.NoError(t, err)

	for line := range bytes.Lines(data) {
		isComplete := bytes.HasSuffix(line, []byte("\n"))
		if !isComplete || !bytes.Contains(line, []byte(`"id":"/`+group+"/")) {
			continue
		}

		var r auditRecord
		harness.NoError(t, json.Unmarshal(line, &r))
		if isAccepted := r.Status/100 == 2 && !r.DryRun; isAccepted || !r.Release.IsZero() {
			records = append(records, r)
		}
	}
	return records
}
