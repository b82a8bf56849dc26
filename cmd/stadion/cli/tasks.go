package cli

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/client"
	"stadion/marathonapi/client/logs"
	"stadion/marathonapi/jobs"
	"stadion/marathonapi/types"
)

// shortName returns the abbreviated ID of an instance.
func shortName(i types.InstanceStatus) string { return format.ShortID(i.ID) }

// launchName returns the abbreviated ID of a terminated launch, which differs from those of the instance's later launches.
func launchName(i types.InstanceStatus) string {
	if len(i.Tasks) == 0 {
		return shortName(i)
	}
	return types.ShortTaskID(i.Tasks[0])
}

// taskName returns the full ID that identifies an instance in commands. This is the task ID if the instance has a
// single task or has terminated, and the instance ID otherwise.
func taskName(i types.InstanceStatus) string {
	hasTerminated := len(i.Tasks) > 0 && i.Status == core.StatusEnded
	if len(i.Tasks) == 1 || hasTerminated {
		return string(i.Tasks[0])
	}
	return string(i.ID)
}

func formatAddress(i types.InstanceStatus) string {
	ports := strings.ReplaceAll(strings.Trim(fmt.Sprint(i.Ports), "[]"), " ", ",")
	return strings.TrimSuffix(cmp.Or(i.Address, i.Host)+":"+ports, ":")
}

func (c *invocation) instanceTable(rows []types.InstanceStatus, name func(types.InstanceStatus) string) *terminal.Table {
	t := &terminal.Table{Header: "TASK STATUS VERSION ADDRESS SINCE NOTE"}
	for _, i := range rows {
		t.AddRow(name(i), i.Status, i.Version, formatAddress(i), c.formatAge(i.Since), instanceNote(i))
	}
	return t
}

// instanceNote returns the note of an instance, and says whether it is a member or a canary, or has old secrets.
func instanceNote(i types.InstanceStatus) string {
	var parts []string
	if i.Member != 0 {
		parts = append(parts, fmt.Sprintf("member %d", i.Member))
	}
	if i.IsCanary {
		parts = append(parts, "canary")
	}
	if i.Note != "" {
		parts = append(parts, i.Note)
	}
	if len(i.OldSecrets) > 0 {
		parts = append(parts, "old value of "+strings.Join(i.OldSecrets, ", "))
	}
	return strings.Join(parts, "; ")
}

// instancesOf returns the instances of an app, pod or group, filtered by host unless it is empty.
func (c *invocation) instancesOf(d *types.StatusDetail, host string) (*types.InstanceList, error) {
	if d.Kind != types.KindGroup {
		return c.backend.listInstances(d.ID, host, 0)
	}

	return c.backend.queryInstances(url.Values{"within": {string(d.ID)}, "host": {host}}, 0)
}

type listTasksOptions struct {
	host  string
	ended bool
}

func (o *listTasksOptions) addFlags(f *pflag.FlagSet) {
	f.StringVar(&o.host, "host", "", "List only the tasks on the agent `NODE`")
	f.BoolVar(&o.ended, "ended", false, "List terminated tasks instead of active ones")
}

func (c *invocation) listTasks(o *listTasksOptions, args []string) error {
	d, err := c.resolveExisting(cmp.Or(optionalArg(args, 0), "/"))
	if err != nil {
		return err
	}

	if o.ended && d.Kind == types.KindGroup {
		return exitErrorf(exitUsage, "--ended requires the ID of an app or pod.")
	}
	list, err := c.instancesOf(d, o.host)
	if err != nil {
		return err
	}

	rows := list.Rows
	if o.ended {
		rows = list.Ended
	}

	// Scripts get no runs, because the other commands for tasks do not accept them.
	runs := &terminal.Table{}
	if d.Kind == types.KindGroup && c.output == "" {
		runs, err = c.runTaskTable(d.ID, o.host)
		if err != nil {
			return err
		}
	}
	if len(rows) == 0 && len(runs.Rows) > 0 {
		c.out.PrintTable(runs)
		return nil
	}

	err = c.printList(list, c.instanceTable(rows, taskName), "No tasks found. Show details: "+c.commandf("show %s", d.ID))
	c.out.PrintSection(runs)
	return err
}

// runTaskTable lists the active tasks of the jobs in a group, filtered by host unless it is empty.
func (c *invocation) runTaskTable(group core.PathID, host string) (*terminal.Table, error) {
	active, err := c.jobContentsInGroup(group, true)
	if err != nil {
		return nil, err
	}

	t := &terminal.Table{Header: "JOB RUN STATUS HOST SINCE TASK"}
	for _, job := range active {
		for _, run := range job.ActiveRuns {
			for _, a := range jobs.LatestAttempts(run) {
				isOnHost := host == "" || a.Host == host
				if a.EndedAt == 0 && isOnHost {
					t.AddRow(job.ID, run.ID, runStatus(run.State), a.Host, c.formatAge(a.StartedAt), a.TaskID)
				}
			}
		}
	}
	return t, nil
}

// isRunTask reports whether id is the ID of a task that belongs to a run of a job.
func isRunTask(id string) bool {
	name, err := core.ParseTaskID(core.TaskID(id))
	return err == nil && name.Instance.Spec().IsRun()
}

func (c *invocation) findTask(id string) (*types.InstanceStatus, error) {
	if isRunTask(id) {
		return nil, exitErrorf(exitUsage, `%s belongs to a job's run, which "%s" stops.`, id, c.commandf("job kill")).
			withHint("Show its logs: %s", c.commandf("logs %s", id))
	}

	i, err := c.backend.getInstance(id)
	if isNotFound(err) {
		return nil, toError(err).withHint("List all tasks: %s", c.commandf("task list"))
	}
	return i, err
}

func (c *invocation) showTask(args []string) error {
	name, err := c.expandMember(args[0], false)
	if err != nil {
		return err
	}
	i, err := c.findTask(name)
	if err != nil {
		return err
	}

	if c.output != "" {
		return c.printResponse(i, taskName(*i))
	}

	c.out.PrintTable(c.instanceTable([]types.InstanceStatus{*i}, taskName))
	if len(i.Tasks) > 0 {
		for _, line := range c.logExcerpt(i.Tasks[0]) {
			c.out.PrintLine("%s", line)
		}
	}
	c.printInstanceUsage([]types.InstanceStatus{*i})
	c.out.PrintSection(c.eventTable(i.Timeline))

	if !c.out.IsTerminal() {
		i.Env = concealFacts(i.Env)
	}
	facts := slices.Concat(i.Env, i.Volumes)
	if i.BoundTo != "" {
		facts = append(facts, types.Fact{Name: "bound to", Text: string(i.BoundTo)})
	}
	c.out.PrintSection(factTable(facts))
	return nil
}

func (c *invocation) eventTable(events []types.HistoryEvent) *terminal.Table {
	t := &terminal.Table{}
	for _, e := range events {
		t.AddRow(c.formatAge(e.At), joinWords(e.By, e.Text))
	}
	return t
}

// instancesToKill returns the instances selected by one argument, filtered by host. An argument that starts with a
// slash selects all instances of an app, pod or group. Any other argument is a task ID or the name of a member.
func (c *invocation) instancesToKill(name, host string) ([]types.InstanceStatus, error) {
	name, err := c.expandMember(name, true)
	if err != nil {
		return nil, err
	}

	if !strings.HasPrefix(name, "/") {
		i, err := c.findTask(name)
		if err != nil {
			return nil, err
		}
		if host != "" && i.Host != host {
			return nil, nil
		}
		return []types.InstanceStatus{*i}, nil
	}

	d, err := c.resolveExact(name)
	if err != nil {
		return nil, err
	}
	list, err := c.instancesOf(d, host)
	if err != nil {
		return nil, err
	}
	return list.Rows, nil
}

type killOptions struct {
	changeOptions
	scaleDown, wipe bool
	host            string
}

func (o *killOptions) addFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.scaleDown, "scale", false, "Scale down instead of replacing the killed tasks")
	f.BoolVar(&o.wipe, "wipe", false, "Also destroy the tasks' persistent volumes")
	f.StringVar(&o.host, "host", "", "Kill only the tasks on the agent `NODE`")
	o.changeOptions.addFlags(f)
}

func (c *invocation) killTasks(o *killOptions, args []string) (err error) {
	ch := change{verb: "Kill", irreversible: o.wipe}
	body := types.Change{Verb: "kill"}
	switch {
	case o.wipe && o.scaleDown:
		return exitErrorf(exitUsage, "--scale and --wipe cannot be used together.")
	case o.wipe:
		ch.verb, body.Verb = "Kill and wipe data", "wipe"
	case o.scaleDown:
		ch.verb, body.Verb = "Kill and scale down", "kill-scale"
	}

	for _, name := range args {
		instances, err := c.instancesToKill(name, o.host)
		if err != nil {
			return err
		}
		for _, i := range instances {
			body.IDs = append(body.IDs, taskName(i))
			ch.ids = append(ch.ids, i.Spec)
			ch.kills = append(ch.kills, i.Tasks...)
		}
	}

	if len(body.IDs) == 0 {
		return exitErrorf(exitUsage, "No matching tasks were found.").withHint("List all tasks: %s", c.commandf("task list"))
	}
	ch.ids = slices.Compact(slices.Sorted(slices.Values(ch.ids)))
	ch.request = changeRequest(body)
	return c.applyChange(&o.changeOptions, ch)
}

// resolveInstances returns the instances that the name of a task, member, app or pod refers to.
//
// For a task, it returns the task's instance. For an app or pod, it returns at most limit launched instances, with the
// worst status first.
//
// If ended is set or no instance is launched, it returns one terminated instance instead (see pickEnded).
func (c *invocation) resolveInstances(name string, limit int, ended bool) ([]types.InstanceStatus, error) {
	if isRunTask(name) {
		return []types.InstanceStatus{{Tasks: []core.TaskID{core.TaskID(name)}}}, nil
	}

	member, err := c.findMember(name, false)
	switch {
	case err != nil:
		return nil, err
	case member != nil && logs.IsLaunched(*member) && !ended:
		return []types.InstanceStatus{*member}, nil
	case member != nil:
		name = string(member.ID)
	}

	d, err := c.resolveExisting(name)
	if err != nil && !strings.Contains(name, "/") {
		if i, lookupErr := c.backend.getInstance(name); lookupErr == nil {
			return c.selectLaunch(i, name, ended)
		}
	}
	if err != nil {
		return nil, err
	}

	if d.Kind == types.KindGroup {
		return nil, exitErrorf(exitUsage, "%s is a group. Specify an app or pod.", d.ID).
			withHint("List its members: %s", c.commandf("show %s", d.ID))
	}

	list, err := c.backend.listInstances(d.ID, "", 0)
	if err != nil {
		return nil, err
	}
	launched := slices.DeleteFunc(list.Rows, func(i types.InstanceStatus) bool { return !logs.IsLaunched(i) })

	switch {
	case len(launched) > 0 && !ended:
		if len(launched) > limit {
			c.suggest("Using %d of %d instances. List all tasks: %s", limit, len(launched), c.commandf("task list %s", d.ID))
		}
		return firstN(launched, limit), nil
	case len(list.Ended) > 0:
		i := c.pickEnded(d, list.Ended)
		c.log.PrintLine("%s on %s %s, %s.", launchName(i), i.Host, i.Note, c.formatAge(i.Since))
		return []types.InstanceStatus{i}, nil
	case ended:
		return nil, exitErrorf(exitFailed, "No instance of %s has terminated.", d.ID).
			withHint("Show details: %s", c.commandf("show %s", d.ID))
	}
	return nil, exitErrorf(exitFailed, "No instance of %s has run yet.", d.ID).withHint("Find out why: %s", c.commandf("why %s", d.ID))
}

// selectLaunch returns the result of resolveInstances for the name of a task or an instance. An instance keeps its ID when it is
// launched again, so that ID selects the current launch, or the previous one if ended is set.
func (c *invocation) selectLaunch(i *types.InstanceStatus, name string, ended bool) ([]types.InstanceStatus, error) {
	if slices.Contains(i.Tasks, core.TaskID(name)) {
		i.Tasks = []core.TaskID{core.TaskID(name)}
	}

	namesInstance := name == shortName(*i) || name == string(i.ID)
	n := slices.IndexFunc(i.Timeline, func(e types.HistoryEvent) bool { return e.Task != "" })
	if !namesInstance || n < 0 {
		return []types.InstanceStatus{*i}, nil
	}

	previous := i.Timeline[n]
	if ended || len(i.Tasks) == 0 {
		launch, err := c.backend.getInstance(string(previous.Task))
		if err != nil {
			return nil, err
		}
		return []types.InstanceStatus{*launch}, nil
	}

	if !slices.Contains(i.Tasks, previous.Task) {
		c.suggest("Using the current task of %s. Show the log of its previous task: %s", name,
			c.commandf("logs %s", c.taskArguments(previous.Task)))
	}
	return []types.InstanceStatus{*i}, nil
}

// pickEnded returns the instance that failed most recently, which includes the one that caused an automatic rollback. If none has
// failed, it returns the first of the terminated instances, which are ordered newest first.
func (c *invocation) pickEnded(d *types.StatusDetail, ended []types.InstanceStatus) types.InstanceStatus {
	last := ended[max(0, slices.IndexFunc(ended, func(i types.InstanceStatus) bool { return i.Failed }))]
	f := d.Failure
	if f == nil || f.Spec != d.ID || f.Task == "" {
		return last
	}
	if last.Failed && last.Since > f.At {
		return last
	}

	recorded, err := c.backend.getInstance(string(f.Task))
	if err != nil {
		return last
	}

	// In a pod, the first task is the one that is read by default.
	others := slices.DeleteFunc(recorded.Tasks, func(t core.TaskID) bool { return t == f.Task })
	recorded.Tasks = append([]core.TaskID{f.Task}, others...)
	return *recorded
}

// containerOptions holds the flag that selects a task of a pod's instance.
type containerOptions struct{ container string }

func (o *containerOptions) addFlags(f *pflag.FlagSet) {
	f.StringVarP(&o.container, "container", "c", "", "`NAME` of the container in a pod")
}

// sandboxOptions holds the flags that select the task whose sandbox a command reads.
type sandboxOptions struct {
	containerOptions
	ended bool
}

func (o *sandboxOptions) addFlags(f *pflag.FlagSet) {
	o.containerOptions.addFlags(f)
	f.BoolVar(&o.ended, "ended", false, "Select the app's most recently failed or terminated task")
}

// taskRef returns a reference to the instance's task in the container given by --container. Without that flag, the
// reference is to the instance's only task, or to the failed task of a terminated pod.
func (o *containerOptions) taskRef(i types.InstanceStatus) client.TaskRef {
	if o.container == "" {
		return client.TaskRef{ID: taskName(i)}
	}

	for _, task := range i.Tasks {
		if name, _ := core.ParseTaskID(task); name.Container == o.container {
			return client.TaskRef{ID: string(task)}
		}
	}
	// No task matches. Send the request anyway, because the server's error lists the valid containers.
	return client.TaskRef{ID: string(i.ID), Container: o.container}
}

func (c *invocation) listFiles(o *sandboxOptions, args []string) error {
	instances, err := c.resolveInstances(args[0], 1, o.ended)
	if err != nil {
		return err
	}

	dir, err := c.api.Files(c.ctx, o.taskRef(instances[0]), optionalArg(args, 1))
	if err != nil {
		return err
	}

	t := &terminal.Table{Header: "FILE BYTES CHANGED"}
	for _, f := range dir.Files {
		name := f.Name
		if f.Dir {
			name += "/"
		}
		t.AddRow(name, f.Size, c.formatAge(f.Modified))
	}
	return c.printList(dir, t, "The directory is empty.")
}

func (c *invocation) download(o *sandboxOptions, args []string) error {
	instances, err := c.resolveInstances(args[0], 1, o.ended)
	if err != nil {
		return err
	}

	file, err := c.api.Download(c.ctx, o.taskRef(instances[0]), args[1])
	if err != nil {
		return err
	}
	defer file.Close()
	return c.out.CopyUntrusted(file)
}
