package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/term"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/core/format"
	"stadion/core/redact"
	"stadion/marathonapi/client"
	"stadion/marathonapi/client/logs"
	"stadion/marathonapi/types"
)

const (
	maxLogs           = 10   // the maximum number of logs of a run to print
	logExcerptWidth   = 2000 // characters per line
	logExcerptTimeout = 5 * time.Second
)

// logExcerpt returns the result of quoteLog, followed by the command that prints the whole log.
func (c *invocation) logExcerpt(task core.TaskID) []string {
	lines := c.quoteLog(task)
	if len(lines) == 0 {
		return nil
	}
	return append(lines, c.describeLogCommand(c.taskArguments(task)))
}

// runLogExcerpt is like logExcerpt for the failed task of a job, which has no short ID. The command names the job and the run, unless
// that run is still active. It would then show the log of the next attempt.
func (c *invocation) runLogExcerpt(job *types.JobDetail, task core.TaskID) []string {
	instance, _ := task.Instance()
	n := slices.IndexFunc(job.Recent, func(run types.RunSummary) bool {
		path := job.Key().RunPath(run.ID)
		return run.EndedAt != 0 && (instance.Spec() == path || instance.Spec().IsBelow(path))
	})
	if n < 0 {
		return c.logExcerpt(task)
	}

	lines := c.quoteLog(task)
	if len(lines) == 0 {
		return nil
	}
	return append(lines, c.describeLogCommand(format.ShellQuote(job.ID)+" "+job.Recent[n].ID))
}

func (c *invocation) describeLogCommand(arguments string) string {
	return "Show log: " + c.commandf("logs %s --tail all", arguments)
}

// taskArguments returns the arguments that select a task in a suggested command. They contain its short ID, unless the server
// cannot resolve that ID, for example because it is ambiguous.
func (c *invocation) taskArguments(task core.TaskID) string {
	short, full := types.ShortTaskID(task), format.ShellQuote(string(task))
	if !types.IsShortTaskID(short) {
		return full
	}

	i, err := c.backend.getInstance(short)
	if err != nil || !slices.Contains(i.Tasks, task) {
		return full
	}

	if len(i.Tasks) > 1 {
		name, _ := core.ParseTaskID(task) // ShortTaskID has parsed it.
		return "-c " + format.ShellQuote(name.Container) + " " + short
	}
	return short
}

// quoteLog returns an excerpt of a task's log, to be shown with a diagnosis. It returns nil if the log is
// unavailable, because the diagnosis is useful without it.
func (c *invocation) quoteLog(task core.TaskID) (lines []string) {
	if task == "" {
		return nil
	}

	ctx, cancel := context.WithTimeout(c.ctx, logExcerptTimeout)
	defer cancel()

	// Ignore errors, because a partial excerpt is still useful.
	excerpt, _ := c.api.LogExcerpt(ctx, client.TaskRef{ID: string(task)})
	for line := range strings.Lines(excerpt) {
		lines = append(lines, "  | "+format.Truncate(redact.String(strings.TrimRight(line, "\r\n")), logExcerptWidth))
	}
	return lines
}

// logReader prints the logs of one or several tasks.
type logReader struct {
	*invocation
	*logOptions
	isGroup     bool // the tasks belong to several apps, pods and jobs
	isOneOff    bool // the task runs the command of "run --from"
	hasPrefixes bool // each line is preceded by the name of its task
}

// tailLength is the value of --tail, in the form of client.LogOptions.Tail. Users write it as for Docker and kubectl, where 0 means
// no lines, and "all" or a negative number means all lines.
type tailLength int

const (
	allLines    tailLength = 0
	noLines     tailLength = -1
	defaultTail tailLength = 100
)

// Set implements pflag.Value.
func (t *tailLength) Set(value string) error {
	n, err := strconv.Atoi(value)
	switch {
	case value == "all" || n < 0:
		*t = allLines
	case err != nil:
		return errors.New(`must be a number or "all"`)
	case n == 0:
		*t = noLines
	default:
		*t = tailLength(n)
	}
	return nil
}

// String implements pflag.Value.
func (t *tailLength) String() string {
	if *t == allLines {
		return "all"
	}
	return strconv.Itoa(max(int(*t), 0))
}

// Type implements pflag.Value.
func (t *tailLength) Type() string { return "lines" }

type logOptions struct {
	sandboxOptions
	followLogs bool
	tail       tailLength
	stream     string
	search     string

	since, until         string
	sinceTime, untilTime core.Timestamp // the times that since and until name, on the server's clock
}

func (o *logOptions) addFlags(f *pflag.FlagSet) {
	f.BoolVarP(&o.followLogs, "follow", "f", false, "Keep printing new log lines")
	o.tail = defaultTail
	f.VarP(&o.tail, "tail", "n", "Print the last `N` lines of each stream, or the whole log with --tail all")
	f.StringVar(&o.search, "grep", "", "Print the lines that contain `TEXT` in any case, with their stack traces")
	f.StringVar(&o.since, "since", "", "Print the lines since a `TIME`, such as 10m, 2d or 2026-01-31T12:00:00Z")
	f.StringVar(&o.until, "until", "", "Print the lines until a `TIME`")
	f.StringVar(&o.stream, "stream", "", "Print only this `STREAM`, including the lines of Mesos: stdout or stderr")
	o.sandboxOptions.addFlags(f)
}

// logs prints or follows the logs of an app, pod, group, task or job.
func (c *invocation) logs(o *logOptions, args []string) error {
	if len(args) == 0 {
		args = []string{"/"}
	}
	if err := o.parsePeriod(c.now()); err != nil {
		return err
	}

	key, err := c.resolveJobWithRun(args)
	if err != nil {
		return err
	}
	if key != "" {
		return c.jobLogs(o, key, optionalArg(args, 1))
	}

	r := &logReader{invocation: c, logOptions: o}
	d, err := c.resolveExisting(args[0])
	switch {
	case err == nil && d.Kind == types.KindGroup:
		if err := c.rejectFlags("with a group", "container", "ended"); err != nil {
			return err
		}
		return r.printSelection(logs.Selection{ID: d.ID, IsGroup: true})
	case err == nil && !o.ended:
		return r.printApp(d.ID)
	}

	instances, err := c.resolveInstances(args[0], 1, o.ended)
	if err != nil {
		return err
	}
	return r.printInstance(instances[0])
}

// printApp prints or follows the logs of the instances of an app or pod.
func (r *logReader) printApp(id core.PathID) error {
	selection := logs.Selection{ID: id, Container: r.container}
	if r.isFiltered() { // A search covers all containers.
		return r.printSelection(selection)
	}

	list, err := r.backend.listInstances(id, "", maxMergedLogs)
	if err != nil {
		return err
	}

	hasTask := func(i types.InstanceStatus) bool { return logs.IsLaunched(i) || i.Status == core.StatusUnreachable }
	if n := slices.IndexFunc(list.Rows, hasTask); n >= 0 {
		selection.Container = cmp.Or(r.container, r.printContainerHint(list.Rows[n]))
		return r.printSelection(selection)
	}

	if r.followLogs {
		if len(list.Ended) == 0 {
			r.suggest("Waiting for the first instance of %s. Check its status: %s", id, r.commandf("why %s", id))
		}
		return r.printSelection(selection)
	}

	// Nothing runs, so the last failure is of most interest.
	instances, err := r.resolveInstances(string(id), 1, false)
	if err != nil {
		return err
	}
	return r.printInstance(instances[0])
}

func (r *logReader) printInstance(i types.InstanceStatus) error {
	r.printContainerHint(i)
	return r.printTask(logs.NewSource(i, r.taskRef(i)))
}

// printContainerHint prints the name of the container whose log is shown. It does so only if the pod has several
// containers and --container is not set, and then returns that name.
func (r *logReader) printContainerHint(i types.InstanceStatus) string {
	if r.container != "" || len(i.Tasks) < 2 {
		return ""
	}

	var names []string
	for _, task := range i.Tasks {
		name, _ := core.ParseTaskID(task)
		names = append(names, name.Container)
	}
	r.log.PrintLine("Showing the log of container %s. Use --container to select %s.", names[0],
		strings.Join(names[1:], " or "))
	return names[0]
}

// copyLog writes the log of one task to stdout as it arrives.
func (r *logReader) copyLog(task *logs.Source, tail tailLength) error {
	body, err := r.api.Logs(r.ctx, task.Task, client.LogOptions{Stream: r.stream, Tail: int(tail), Follow: r.followLogs})
	if err != nil {
		return err
	}
	defer body.Close()

	// A selected stream is copied unchanged, because it may be a dump. The stderr of a one-off command is meant for the user.
	var source io.Reader = body
	if r.stream == "" || r.isOneOff && r.stream == "stderr" {
		source = client.WithoutMesosLines(body)
	}

	log := bufio.NewReader(source)
	_, err = log.Peek(1)
	if errors.Is(err, io.EOF) {
		if !r.followLogs && !r.isGroup && tail != noLines {
			r.reportEmptyLog(task.Instance)
		}
		return nil
	}
	if err != nil {
		return err
	}

	if !r.hasPrefixes {
		return r.out.CopyUntrusted(log)
	}
	return logs.ForEachLine(log, func(line string) error { return r.printLines(r.out, task, []string{line}, true) })
}

// reportEmptyLog tells the user that an instance's log is empty, and where else the cause of a problem may be.
func (r *logReader) reportEmptyLog(i types.InstanceStatus) {
	owner := ""
	if i.ID != "" { // Only the task is known for a job run.
		owner = "of " + shortName(i)
	}
	r.log.PrintLine("%s", joinWords("The", r.stream, "log", owner, "is empty."))

	if r.hasEarlierFailure(i) {
		r.suggest("Show the log of the last failed instance: %s", r.commandf("logs %s --ended", i.Spec))
	} else if i.Status == core.StatusStarting || i.Status == core.StatusUnhealthy {
		r.suggest("If a health check fails, try its command in the task: %s",
			r.commandf("exec %s COMMAND", r.taskArguments(core.TaskID(r.taskRef(i).ID))))
	}
}

// hasEarlierFailure reports whether the last launch of an active instance's app or pod has failed.
func (r *logReader) hasEarlierFailure(i types.InstanceStatus) bool {
	if i.Spec == "" || i.Status == core.StatusEnded {
		return false
	}
	list, err := r.backend.listInstances(i.Spec, "", 1)
	return err == nil && len(list.Ended) > 0 && list.Ended[0].Failed
}

type execOptions struct{ containerOptions }

func (o *execOptions) addFlags(f *pflag.FlagSet) {
	o.containerOptions.addFlags(f)

	// Users of Docker and kubectl type -it from habit. The command always passes its input on, and detects a terminal.
	for _, name := range []string{"interactive", "tty"} {
		f.BoolP(name, name[:1], false, "Has no effect")
		f.Lookup(name).Hidden = true
	}
}

// exec runs a command in a task and exits with that command's exit code.
func (c *invocation) exec(o *execOptions, args []string) error {
	if d, err := c.resolveExisting(args[0]); err == nil && string(d.ID) != "/"+strings.Trim(args[0], "/") {
		return exitErrorf(exitUsage, "This command requires the full ID.").withHint("Use the full ID: %s", c.commandf("exec %s", d.ID))
	}

	if _, err := c.findMember(args[0], true); err != nil {
		return err
	}

	instances, err := c.resolveInstances(args[0], 1, false)
	if err != nil {
		return err
	}

	p := core.Process{Command: args[1:], Stdin: c.in, Stdout: c.out, Stderr: c.log}
	if optionalArg(args, 1) == "--" {
		p.Command = args[2:]
	}
	if fd, ok := terminal.FD(c.in); ok && c.out.IsTerminal() {
		termState, err := term.MakeRaw(fd)
		if err != nil {
			return err
		}
		defer term.Restore(fd, termState)
		p.TTY = true
		p.Size = terminalSize(fd)
		p.Resize = watchResizes(fd)
	}

	code, err := c.api.Exec(c.ctx, o.taskRef(instances[0]), p)
	if err == nil && code != 0 {
		return &Error{Code: code}
	}
	return err
}

func terminalSize(fd int) core.TerminalSize {
	columns, rows, _ := term.GetSize(fd) // On error the size is zero, and the server chooses one.
	return core.TerminalSize{Rows: uint16(rows), Columns: uint16(columns)}
}

// watchResizes returns a channel that receives the terminal's new size after each resize, until the program exits.
func watchResizes(fd int) <-chan core.TerminalSize {
	signals := make(chan os.Signal, 1)
	sizes := make(chan core.TerminalSize)
	notifyOnResize(signals)
	go func() {
		for range signals {
			sizes <- terminalSize(fd)
		}
	}()
	return sizes
}
