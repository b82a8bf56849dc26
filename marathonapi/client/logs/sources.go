package logs

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strconv"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

// maxRunsPerJob is the maximum number of runs of one job in the log of a group.
const maxRunsPerJob = 5

// Source is a task whose log is read.
type Source struct {
	Name     string // identifies the task in the merged log, such as "/shop/web 3c735"
	Task     client.TaskRef
	Instance types.InstanceStatus // for a run of a job, only Tasks, Host and Failed are set
	Started  core.Timestamp       // zero if unknown
	Ended    core.Timestamp       // zero unless the task is known to have terminated
}

// NewSource returns the source for a task of an instance. A terminated task is named with the number of its launch.
func NewSource(i types.InstanceStatus, task client.TaskRef) *Source {
	s := &Source{Name: format.ShortID(i.ID), Task: task, Instance: i}
	switch {
	case i.ID == "":
		s.Name = nameRunTask(core.TaskID(task.ID))
	case i.Status == core.StatusEnded && len(i.Tasks) > 0:
		s.Name, s.Ended = types.ShortTaskID(i.Tasks[0]), i.Since
	default:
		s.Started = i.Since
	}

	if i.IsCanary {
		s.Name += " (canary)"
	}
	return s
}

// NewRunSource returns the source for a task of a job's run.
func NewRunSource(a core.Attempt) *Source {
	return &Source{
		Name:     nameRunTask(a.TaskID),
		Task:     client.TaskRef{ID: string(a.TaskID)},
		Instance: types.InstanceStatus{Tasks: []core.TaskID{a.TaskID}, Host: a.Host, Failed: a.State == core.TaskFailed},
		Started:  a.StartedAt,
		Ended:    a.EndedAt,
	}
}

// Selection describes the tasks that Find returns.
type Selection struct {
	ID        core.PathID
	IsGroup   bool
	Container string // of a pod; empty for all containers
	Limit     int    // the maximum number of tasks

	// WithTerminated adds the tasks that have terminated since the time Since. Without it, a terminated task is selected only if its
	// app has no other, or if it belongs to the latest run of a job.
	WithTerminated bool
	Since          core.Timestamp
	// FailedSince adds the tasks of apps and pods that have failed since that time, even without WithTerminated. Zero adds none.
	FailedSince core.Timestamp

	isFollowed bool
}

// finder collects the sources of one Selection.
type finder struct {
	Selection
	api *client.Client

	members     [][]*Source // of each app, pod and job with tasks, the most relevant first
	sources     []*Source   // taken from earlier members, the most relevant first
	unreachable []string    // names of instances
	terminated  int         // tasks that were left out because WithTerminated is not set
	isCut       bool        // a limit has excluded tasks
	notes       []Note
}

// Find returns the tasks of an app, a pod, or the apps, pods and jobs of a group, ordered by name. The notes say which tasks
// are left out. The API lists only what the client may view.
func Find(ctx context.Context, api *client.Client, s Selection) ([]*Source, []Note, error) {
	f := &finder{Selection: s, api: api}
	var err error
	if s.IsGroup {
		err = f.addGroup(ctx)
	} else if err = f.addApp(ctx, s.ID); err == nil {
		err = f.noteOwnDeletion(ctx)
	}
	if err != nil {
		return nil, nil, err
	}

	f.takeMembers()
	sources := f.sources
	if f.isCut || len(sources) > s.Limit {
		sources = sources[:min(len(sources), s.Limit)]
		f.notes = append(f.notes, notef(TooMany, "Only %s of %s can be read at once, so the others are omitted.",
			format.Count(len(sources), "task"), s.ID))
	}
	if len(f.unreachable) > 0 {
		f.notes = append(f.notes, notef(Unread, "Cannot read the log of %s. The agent is unreachable.", listNames(f.unreachable)))
	}
	if f.terminated > 0 {
		f.notes = append(f.notes, notef(Terminated, "This log omits %s.", format.Count(f.terminated, "terminated task")))
	}

	slices.SortStableFunc(sources, func(a, b *Source) int { return cmp.Compare(a.Name, b.Name) })
	return sources, f.notes, nil
}

// takeMembers moves the tasks of the members to the sources. Every member gets its first log before any member gets a second one.
func (f *finder) takeMembers() {
	for rank := 0; len(f.members) > 0; rank++ {
		for _, member := range f.members {
			f.sources = append(f.sources, member[rank])
		}
		f.members = slices.DeleteFunc(f.members, func(member []*Source) bool { return len(member) == rank+1 })
	}
}

func (f *finder) addMember(tasks []*Source) {
	if len(tasks) > 0 {
		f.members = append(f.members, tasks)
	}
}

func (f *finder) get(ctx context.Context, path string, query url.Values, into any) error {
	query.Set("limit", strconv.Itoa(f.Limit))
	return f.api.Get(ctx, path+"?"+query.Encode(), into)
}

func (f *finder) addApp(ctx context.Context, id core.PathID) error {
	var list types.InstanceList
	if err := f.get(ctx, "/v2/status/instances", url.Values{"app": {string(id)}}, &list); err != nil {
		return err
	}
	f.isCut = f.isCut || list.Total > len(list.Rows)

	var member []*Source
	for _, i := range list.Rows {
		switch {
		case i.Status == core.StatusUnreachable:
			f.unreachable = append(f.unreachable, f.qualify(i, format.ShortID(i.ID)))
		case IsLaunched(i):
			member = append(member, f.sourcesOf(i)...)
		}
	}

	for _, i := range list.Ended {
		// An instance is listed twice between the end of its task and its next launch.
		isListed := slices.ContainsFunc(member, func(s *Source) bool { return slices.Contains(i.Tasks, core.TaskID(s.Task.ID)) })
		hasJustFailed := i.Failed && f.FailedSince != 0 && i.Since >= f.FailedSince
		switch {
		case isListed || i.Host == "" || len(i.Tasks) == 0 || i.Since < f.Since:
		case f.WithTerminated || hasJustFailed || len(member) == 0:
			member = append(member, f.sourcesOf(i)...)
		default:
			f.terminated++
		}
	}

	hasForgottenTasks := len(list.Ended) >= state.MaxEndedInstances && list.Ended[len(list.Ended)-1].Since >= f.Since
	if f.WithTerminated && hasForgottenTasks {
		f.notes = append(f.notes, notef(Unread, "The server knows only the last %d terminated tasks of %s.", len(list.Ended), id))
	}

	f.addMember(member)
	return nil
}

// IsLaunched reports whether an instance has a task on a reachable agent.
func IsLaunched(i types.InstanceStatus) bool {
	switch i.Status {
	case core.StatusEnded, core.StatusUnreachable, core.StatusWaiting, core.StatusBlocked:
		return false
	}
	return i.Host != "" && len(i.Tasks) > 0
}

// sourcesOf returns a source for each selected container of an instance.
func (f *finder) sourcesOf(i types.InstanceStatus) (sources []*Source) {
	for _, task := range i.Tasks {
		name, _ := core.ParseTaskID(task) // The task of an app has no container.
		if f.Container != "" && f.Container != name.Container {
			continue
		}

		s := NewSource(i, client.TaskRef{ID: string(task)})
		s.Name = f.qualify(i, s.Name)
		if f.Container == "" && len(i.Tasks) > 1 {
			s.Name += " " + name.Container
		}
		sources = append(sources, s)
	}

	// The server's error for an unknown container lists the valid ones.
	if len(sources) == 0 {
		return []*Source{NewSource(i, client.TaskRef{ID: string(i.ID), Container: f.Container})}
	}
	return sources
}

// qualify adds the ID of the app or pod to the name of an instance in a group.
func (f *finder) qualify(i types.InstanceStatus, name string) string {
	if !f.IsGroup {
		return name
	}
	return string(i.Spec) + " " + name
}

func (f *finder) addJob(ctx context.Context, job types.JobSummary) {
	runs := slices.DeleteFunc(job.Recent, func(r types.RunSummary) bool { return r.EndedAt != 0 && r.EndedAt < f.Since })
	limit := 1
	if f.WithTerminated {
		limit = maxRunsPerJob
	}
	limit = max(limit, job.Active)

	if len(runs) > limit && f.WithTerminated {
		f.notes = append(f.notes, notef(TooMany, "Only the last %d runs of %s are included.", limit, job.ID))
	} else if len(runs) > limit {
		f.terminated += len(runs) - limit
	}

	var member []*Source
	for _, summary := range runs[:min(len(runs), limit)] {
		var run types.Run
		path := &url.URL{Path: "/v2/jobs/" + string(job.Key()) + "/runs/" + summary.ID}
		if err := f.api.Get(ctx, path.EscapedPath(), &run); err != nil {
			f.notes = append(f.notes, notef(Unread, "Cannot read run %s of %s. %s", summary.ID, job.ID, format.Sentence(err.Error())))
			continue
		}
		if run.Reason != core.ByImport { // The tasks of an imported run are unknown to the server.
			member = append(member, f.sourcesOfRun(run)...)
		}
	}
	f.addMember(member)
}

// sourcesOfRun returns the tasks of a run, or of each element of a workflow.
func (f *finder) sourcesOfRun(run types.Run) (sources []*Source) {
	lists := [][]core.Attempt{run.Tasks}
	for _, step := range run.Steps {
		for _, element := range step.Elements {
			lists = append(lists, element.Tasks)
		}
	}

	for _, attempts := range lists {
		if !f.WithTerminated && len(attempts) > 1 {
			f.terminated += len(attempts) - 1
			attempts = attempts[len(attempts)-1:]
		}

		for _, a := range slices.Backward(attempts) {
			if a.EndedAt != 0 && a.EndedAt < f.Since {
				continue
			}
			sources = append(sources, NewRunSource(a))
		}
	}
	return sources
}

// nameRunTask returns the ID of a task's job, followed by the step if the job is a workflow.
func nameRunTask(task core.TaskID) string {
	instance, _ := task.Instance()
	owner := instance.Spec()

	// The task of a workflow is below its step, which is below the run.
	if run := owner.Parent().Parent(); run.IsRun() {
		return string(run.Parent()) + " " + owner.Parent().Name()
	}
	return string(owner.Parent())
}
