package render

import (
	"iter"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/state"
)

// TaskOptions holds the options for encoding a task.
type TaskOptions struct {
	Spec         core.RunSpec
	servicePorts bool        // set only for GET /v2/tasks
	AllChecks    bool        // include health checks that have no result yet; set for responses with a single task
	stopping     bool        // mark the tasks of terminating instances; set by embed=apps.stopping
	hidesStarts  bool        // see Embeds.HidesStarts
	translation  Translation // set only for a task list of an older version
}

// IsListed reports whether the tasks of an instance appear in task lists. As in Marathon, a terminated task stays in
// the lists until its instance is launched again or expunged.
func IsListed(i *core.Instance) bool {
	return len(i.Tasks) > 0 && i.Agent != nil && !i.IsExpunged()
}

// listedOrder yields the instances of an app by ID, except that those with a postponed kill come last. Marathon would no longer list
// them, and many scripts take the first task.
func listedOrder(snap *state.Snapshot, app core.PathID) iter.Seq[*core.Instance] {
	return func(yield func(*core.Instance) bool) {
		var postponed []*core.Instance
		for i := range snap.InstancesOf(app) {
			if i.IsKillPostponed {
				postponed = append(postponed, i)
			} else if !yield(i) {
				return
			}
		}

		for _, i := range postponed {
			if !yield(i) {
				return
			}
		}
	}
}

// mayBeRunning reports whether a task may still be running on its agent. Responses include a task's ports, timestamps
// and version only if the task may still be running.
func mayBeRunning(t *core.Task) bool {
	return t.Condition.IsActive() || t.Condition == core.UnreachableInactive
}

// InstanceTasks encodes the tasks of an instance if it appears in task lists.
func (e *Encoder) InstanceTasks(snap *state.Snapshot, i *core.Instance, first *bool, opts TaskOptions) {
	if !IsListed(i) {
		return
	}
	for n := range i.Tasks {
		if opts.translation != nil {
			e.convertedTask(snap, i, &i.Tasks[n], first, opts)
			continue
		}

		e.Comma(first)
		e.Task(snap, i, &i.Tasks[n], opts)
	}
}

// Task encodes one task, with the fields in Marathon's order.
func (e *Encoder) Task(snap *state.Snapshot, i *core.Instance, t *core.Task, opts TaskOptions) {
	e.StrField(`{"appId":`, string(i.Spec))
	e.Raw(`,"healthCheckResults":[`)
	e.healthResults(snap.Health(i.ID), i, opts)
	e.Raw("]")
	if opts.stopping && i.IsTerminating() {
		e.Raw(`,"stopping":true`)
	}

	hasCheckResult := t.Status != nil && t.Status.Check != nil && *t.Status.Check != (core.CheckResult{})
	if hasCheckResult {
		e.checkResult(t.Status.Check)
	}

	if i.Agent != nil && i.Agent.Host != "" {
		e.StrField(`,"host":`, i.Address())
	}
	e.StrField(`,"id":`, string(t.ID))
	e.Raw(`,"ipAddresses":[`)
	for n, a := range t.Addresses() {
		if n > 0 {
			e.Raw(",")
		}
		e.ipAddress(a)
	}

	active := mayBeRunning(t)
	e.Raw(`],"ports":[`)
	if active {
		e.ports(t.HostPorts)
	}
	e.Raw(`],"servicePorts":[`)
	if a, ok := opts.Spec.(*core.App); ok && opts.servicePorts {
		e.numbers(a.ServicePorts())
	}
	e.Raw("]")

	if i.Agent != nil && i.Agent.ID != "" {
		e.StrField(`,"slaveId":`, i.Agent.ID)
	}

	taskState := TaskState(i, t)
	if opts.hidesStarts && i.IsStartHidden && taskState == core.TaskRunning {
		taskState = core.TaskStarting
	}
	e.StrField(`,"state":`, string(taskState))
	if active {
		if t.StagedAt != 0 {
			e.Raw(`,"stagedAt":`)
			e.Timestamp(t.StagedAt)
		}
		if t.StartedAt != 0 {
			e.Raw(`,"startedAt":`)
			e.Timestamp(t.StartedAt)
		}
		e.Raw(`,"version":`)
		e.Timestamp(i.Version)
	}

	e.localVolumes(i)
	e.faultDomain(i.Agent)
	e.StrField(`,"role":`, i.Role)
	e.Raw("}")
}

// TaskState returns the Mesos state that the API shows for a task. The state is TASK_STAGING until the first status update.
func TaskState(i *core.Instance, t *core.Task) core.TaskState {
	if t.Status == nil && !t.Condition.IsTerminal() && t.Condition != core.Killing {
		return core.TaskStaging
	}
	return i.ReportedCondition(t.Condition).TaskState()
}

func (e *Encoder) faultDomain(a *core.AgentInfo) {
	if a == nil {
		return
	}
	if a.Region != "" {
		e.StrField(`,"region":`, a.Region)
	}
	if a.Zone != "" {
		e.StrField(`,"zone":`, a.Zone)
	}
}

func (e *Encoder) numbers(list []int) {
	for n, p := range list {
		if n > 0 {
			e.Raw(",")
		}
		e.number(p)
	}
}

// ports encodes a list of host ports. It skips zeros, which represent mappings without a host port.
func (e *Encoder) ports(list []int) {
	first := true
	for _, p := range list {
		if p != 0 {
			e.Comma(&first)
			e.number(p)
		}
	}
}

func (e *Encoder) localVolumes(i *core.Instance) {
	e.Raw(`,"localVolumes":[`)
	if i.Reservation != nil {
		first := true
		for _, v := range i.Reservation.Volumes {
			e.Comma(&first)
			e.StrField(`{"runSpecId":`, string(i.Spec))
			e.StrField(`,"containerPath":`, v.ContainerPath)
			e.StrField(`,"uuid":`, VolumeID(&v))
			e.StrField(`,"persistenceId":`, v.ID)
			e.Raw("}")
		}
	}
	e.Raw("]")
}

// healthResults encodes the health check results in the order of the checks. Checks without a result are omitted unless
// opts.AllChecks is set.
func (e *Encoder) healthResults(results *state.HealthResults, i *core.Instance, opts TaskOptions) {
	first := true
	if results == nil {
		a, ok := opts.Spec.(*core.App)
		if !ok || !opts.AllChecks {
			return
		}
		for range a.HealthChecks {
			e.Comma(&first)
			e.healthResult(&state.HealthResult{}, i)
		}
		return
	}

	for n := range results.Results {
		if r := &results.Results[n]; r.Reported || opts.AllChecks {
			e.Comma(&first)
			e.healthResult(r, i)
		}
	}
}

func (e *Encoder) healthResult(r *state.HealthResult, i *core.Instance) {
	e.Raw(`{"alive":`)
	e.Raw(strconv.FormatBool(r.Alive))
	e.IntField(`,"consecutiveFailures":`, r.ConsecutiveFailures)
	if r.FirstSuccess != 0 {
		e.Raw(`,"firstSuccess":`)
		e.Timestamp(r.FirstSuccess)
	}

	if r.LastFailure != 0 {
		e.Raw(`,"lastFailure":`)
		e.Timestamp(r.LastFailure)
	}
	if r.ByEngine && r.LastFailure != 0 {
		// As in Marathon, the failure message from Mesos is left out. The explain endpoint reports the message.
		e.Raw(`,"lastFailureCause":""`)
	} else if r.LastFailureCause != "" {
		e.StrField(`,"lastFailureCause":`, r.LastFailureCause)
	}

	e.Raw(`,"instanceId":"instance [`)
	e.Raw(string(i.ID)) // instance IDs contain no characters that need escaping
	e.Raw(`]"`)
	if r.LastSuccess != 0 {
		e.Raw(`,"lastSuccess":`)
		e.Timestamp(r.LastSuccess)
	}
	e.Raw("}")
}

func (e *Encoder) checkResult(c *core.CheckResult) {
	e.Raw(`,"checkResult":`)
	switch {
	case c.StatusCode != nil:
		e.IntField(`{"http":{"statusCode":`, *c.StatusCode)
		e.Raw("}}")
	case c.Succeeded != nil:
		e.Raw(`{"tcp":{"succeeded":`)
		e.JSON(*c.Succeeded)
		e.Raw("}}")
	case c.ExitCode != nil:
		e.IntField(`{"command":{"exitCode":`, *c.ExitCode)
		e.Raw("}}")
	}
}

// WriteTaskList writes an object whose field "tasks" lists the tasks of the given apps. If keep is non-nil, it includes
// only the instances for which keep returns true. The translation may be nil.
func (c *Cache) WriteTaskList(e *Encoder, snap *state.Snapshot, list []ListedApp, keep func(*core.Instance) bool, servicePorts bool,
	translation Translation) {
	form := formTaskList | formOf(translation)
	if servicePorts {
		form |= formServicePorts
	}
	writeTasks := func(a *core.App, first *bool) {
		e.appTasks(snap, a, first, keep, TaskOptions{Spec: a, servicePorts: servicePorts, translation: translation})
	}

	e.Raw(`{"tasks":[`)
	first := true
	if keep == nil {
		c.list.write(e, snap, list, form, &first, func(a *core.App, first *bool) {
			c.writeCachedTasks(e, snap, a, form, first, writeTasks)
		})
	} else {
		for _, a := range list {
			writeTasks(a.App, &first)
		}
	}
	e.Raw("]}")
}

// writeCachedTasks writes the tasks of an app, using the cache when possible. In the cached JSON, every task is
// preceded by a comma, so the first comma is removed if the tasks start the list.
func (c *Cache) writeCachedTasks(e *Encoder, snap *state.Snapshot, a *core.App, form appForm, first *bool,
	writeTasks func(*core.App, *bool)) {
	start := len(e.buf)
	cached := c.writeCachedSpec(e, snap, specKey{a, form}, func() {
		innerFirst := false
		writeTasks(a, &innerFirst)
	})

	if !cached {
		writeTasks(a, first)
	} else if *first && len(e.buf) > start {
		e.buf = slices.Delete(e.buf, start, start+1)
		*first = false
	}
	e.FlushIfFull()
}

// appTasks encodes the tasks of an app that appear in task lists. If keep is non-nil, appTasks includes only the
// instances for which keep returns true.
func (e *Encoder) appTasks(snap *state.Snapshot, a *core.App, first *bool, keep func(*core.Instance) bool,
	opts TaskOptions) {
	for i := range listedOrder(snap, a.ID) {
		if IsListed(i) && (keep == nil || keep(i)) {
			e.InstanceTasks(snap, i, first, opts)
			e.FlushIfFull()
		}
	}
}

// InstanceOfTask returns the instance to which a task currently belongs, or nil. It ignores expunged instances and the
// instances of job runs.
func InstanceOfTask(snap *state.Snapshot, id core.TaskID) *core.Instance {
	name, err := core.ParseTaskID(id)
	if err != nil {
		return nil
	}

	i, ok := snap.Instance(name.Instance)
	if !ok || i.IsExpunged() || i.Spec.IsRun() {
		return nil
	}

	isCurrentTask := slices.ContainsFunc(i.Tasks, func(t core.Task) bool { return t.ID == id })
	if !isCurrentTask {
		return nil
	}
	return i
}

// VolumeID returns the short ID of a volume, which is the last part of its persistence ID.
func VolumeID(v *core.Volume) string { return v.ID[strings.LastIndexByte(v.ID, '#')+1:] }

func (e *Encoder) ipAddress(a core.IPAddress) {
	e.StrField(`{"ipAddress":`, a.Address)
	e.StrField(`,"protocol":`, a.Protocol)
	e.Raw("}")
}
