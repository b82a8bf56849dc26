package ui

import (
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
	linesPerInstance    = 10 // from each stream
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
	Excerpt   *logExcerpt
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
			log := taskLog{Instance: i, Excerpt: &logExcerpt{Task: string(task)}}
			if name, _ := core.ParseTaskID(task); len(i.Tasks) > 1 {
				log.Container = name.Container
			}
			logs.Tasks = append(logs.Tasks, log)
		}
	}

	// Read the logs in parallel, so that the timeouts of several unresponsive agents do not add up.
	stream, find := p.Query.Get("stream"), p.Query.Get("find")
	var reads sync.WaitGroup
	for _, log := range logs.Tasks {
		reads.Go(func() {
			*log.Excerpt = *p.readLog(client.TaskRef{ID: log.Excerpt.Task}, stream, linesPerInstance, find)
		})
	}
	reads.Wait()
	return logs, nil
}
