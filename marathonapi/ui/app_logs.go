package ui

import (
	"context"
	"slices"
	"strconv"
	"sync"

	"stadion/core"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

// These limits keep an app's Logs tab fast, because the tab reads each log from its agent on every refresh.
const (
	instancesPerLogPage = 10
	linesPerInstance    = 15 // from each stream
)

// appLogs is the template data for the logs of all instances of an app or pod. Log lines have no timestamps, so the
// logs are shown one after another instead of being interleaved.
type appLogs struct {
	Tasks []taskLog
	Pager *pager
}

// taskLog holds the last lines of one task.
type taskLog struct {
	Instance  types.InstanceStatus
	Container string // empty unless the instance has several containers
	Task      core.TaskID
	Streams   []*logExcerpt // at least one
}

// appLogs reads the logs of one page of instances. If no instance is launched, it reads the log of the instance that
// terminated last.
func (p *page) appLogs(id core.PathID) (*appLogs, error) {
	var list types.InstanceList
	err := p.getPage("/v2/status/instances", &list, "app", string(id), "limit", strconv.Itoa(instancesPerLogPage))
	if err != nil {
		return nil, err
	}

	hasNoLog := func(i types.InstanceStatus) bool { return i.Host == "" || len(i.Tasks) == 0 }
	instances := slices.DeleteFunc(list.Rows, hasNoLog)
	if ended := slices.DeleteFunc(list.Ended, hasNoLog); len(instances) == 0 && len(ended) > 0 {
		instances = ended[:1]
	}

	logs := &appLogs{Pager: p.pagerWithSize(list.Total, instancesPerLogPage)}
	for _, i := range instances {
		for _, task := range i.Tasks {
			log := taskLog{Instance: i, Task: task}
			if name, _ := core.ParseTaskID(task); len(i.Tasks) > 1 {
				log.Container = name.Container
			}
			logs.Tasks = append(logs.Tasks, log)
		}
	}

	// Read the logs in parallel, so that the timeouts of several unresponsive agents do not add up.
	stream, find := p.Query.Get("stream"), p.Query.Get("find")
	var reads sync.WaitGroup
	for n, log := range logs.Tasks {
		task := client.TaskRef{ID: string(log.Task)}
		reads.Go(func() {
			if log.Instance.Failed && stream == "" && find == "" { // The last lines of a crash rarely include its exception.
				logs.Tasks[n].Streams = []*logExcerpt{p.readExcerpt(task)}
			} else {
				logs.Tasks[n].Streams = p.readStreams(task, stream, find)
			}
		})
	}
	reads.Wait()
	return logs, nil
}

// readStreams returns the selected stream of a task, or else each stream that has lines to show. If none has, the result is an
// empty excerpt.
func (p *page) readStreams(task client.TaskRef, selected, search string) (excerpts []*logExcerpt) {
	if selected != "" {
		return []*logExcerpt{p.readLog(task, selected, linesPerInstance, search)}
	}

	ctx, cancel := context.WithTimeout(p.r.Context(), agentTimeout)
	defer cancel()

	tail := defaultLogLines // Many of the last lines can be those of Mesos, which are omitted.
	if search != "" {
		tail = maxLogLines
	}
	streams, err := p.api.LogStreams(ctx, task, tail)
	for _, s := range streams {
		if e := newLogExcerpt(s.Text, linesPerInstance, search); len(e.Lines) > 0 {
			e.Task, e.Stream = task.ID, s.Name
			excerpts = append(excerpts, e)
		}
	}

	if err != nil || len(excerpts) == 0 {
		excerpts = append(excerpts, &logExcerpt{Task: task.ID, Problem: describeLogError(err)})
	}
	return excerpts
}
