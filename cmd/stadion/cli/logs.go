package cli

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/term"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/redact"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

const (
	maxLogs           = 10       // the maximum number of logs to read at once
	maxLineBytes      = 16 << 20 // longer lines are split to limit memory use
	logExcerptWidth   = 2000     // characters per line
	logExcerptTimeout = 5 * time.Second
)

// logExcerpt returns the result of quoteLog, followed by the command that prints the whole log.
func (c *invocation) logExcerpt(task core.TaskID) []string {
	lines := c.quoteLog(task)
	if len(lines) == 0 {
		return nil
	}
	return append(lines, c.addServerFlags("Show log: stadion logs "+c.taskArguments(task)+" --tail all"))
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

// logReader interleaves the logs of several tasks line by line.
type logReader struct {
	*invocation
	*logOptions
	isGroup  bool // the tasks belong to several apps, pods and jobs
	isOneOff bool // the task runs the command of "run --from"
	mu       sync.Mutex
	// isPromoted holds the instances that were not canaries in the latest list. A followed log can outlast a promotion.
	isPromoted map[core.InstanceID]bool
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
	since      string
	sinceTime  core.Timestamp // the time that since names, on the server's clock
}

func (o *logOptions) addFlags(f *pflag.FlagSet) {
	f.BoolVarP(&o.followLogs, "follow", "f", false, "Keep printing new log lines")
	o.tail = defaultTail
	f.VarP(&o.tail, "tail", "n", "Print the last `N` lines of each stream, or the whole log with --tail all")
	f.StringVar(&o.since, "since", "", "Print the lines since a `TIME`, such as 10m or 2026-01-31T12:00:00Z (only on Kubernetes)")
	f.StringVar(&o.stream, "stream", "", "Print only this `STREAM`, including the lines of Mesos: stdout or stderr")
	o.sandboxOptions.addFlags(f)
}

// parseSince returns the time that a value of --since names. The value is a timestamp, or a duration that ends now.
func parseSince(value string, now core.Timestamp) (core.Timestamp, error) {
	if age, err := time.ParseDuration(value); err == nil && age > 0 {
		return core.NewTimestamp(now.Time().Add(-age)), nil
	}
	if t, err := time.Parse(time.RFC3339, value); err == nil {
		return core.NewTimestamp(t), nil
	}
	return 0, exitErrorf(exitUsage, "--since must be a duration such as 90s, 10m or 24h, or a time such as 2026-01-31T12:00:00Z.")
}

// logs prints or follows the logs of an app, pod, group, task or job.
func (c *invocation) logs(o *logOptions, args []string) (err error) {
	if o.since != "" {
		if o.sinceTime, err = parseSince(o.since, c.now()); err != nil {
			return err
		}
		if !c.command.Flags().Changed("tail") {
			o.tail = allLines
		}
	}

	key, err := c.resolveJobWithRun(args)
	if err != nil {
		return err
	}
	if key != "" {
		return c.jobLogs(o, key, optionalArg(args, 1))
	}

	if d, err := c.resolveExisting(args[0]); err == nil && d.Kind == types.KindGroup {
		return c.groupLogs(o, d.ID)
	}

	r := &logReader{invocation: c, logOptions: o}
	instances, err := c.resolveInstances(args[0], maxLogs, o.ended)
	if id, ok := errors.AsType[neverLaunchedError](err); ok && o.followLogs {
		c.suggest("Waiting for the first instance of %s. Check its status: stadion why %[1]s", string(id))
		o.tail = allLines // Print the whole log, because the instance starts after this command.
		return r.followApp(core.PathID(id), nil)
	}
	if err != nil {
		return err
	}

	if len(instances) > 0 {
		r.printContainerHint(instances[0])
	}
	if o.followLogs && !o.ended {
		if d, err := c.resolveExisting(args[0]); err == nil {
			return r.followApp(d.ID, instances)
		}
	}

	for _, i := range instances { // Continue after an error, so that one unresponsive agent does not hide the other logs.
		err = cmp.Or(r.copyLog(i, o.tail, len(instances) > 1), err)
	}
	return err
}

// printContainerHint prints the name of the container whose log is shown. It does so only if the pod has several
// containers and --container is not set.
func (r *logReader) printContainerHint(i types.InstanceStatus) {
	if r.container != "" || len(i.Tasks) < 2 {
		return
	}

	var names []string
	for _, task := range i.Tasks {
		name, _ := core.ParseTaskID(task)
		names = append(names, name.Container)
	}
	r.log.printLine("Showing the log of container %s. Use --container to select %s.", names[0],
		strings.Join(names[1:], " or "))
}

// copyLog writes the log of one instance to stdout. If withPrefix is set, it prefixes each line with the instance's name.
func (r *logReader) copyLog(i types.InstanceStatus, tail tailLength, withPrefix bool) error {
	selection := client.LogOptions{Stream: r.stream, Tail: int(tail), Since: r.sinceTime, Follow: r.followLogs}
	body, err := r.api.Logs(r.ctx, r.taskRef(i), selection)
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
			r.reportEmptyLog(i)
		}
		return nil
	}
	if err != nil {
		return err
	}

	if !withPrefix {
		return r.out.copyUntrusted(log)
	}
	return forEachLine(log, func(line []byte) error {
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.out.copyUntrusted(bytes.NewReader(fmt.Appendf(nil, "%s %s\n", r.prefixOf(i), line)))
	})
}

// reportEmptyLog tells the user that an instance's log is empty, and where else the cause of a problem may be.
func (r *logReader) reportEmptyLog(i types.InstanceStatus) {
	owner := ""
	if i.ID != "" { // Only the task is known for a job run.
		owner = "of " + shortName(i)
	}
	state := "is empty."
	if r.since != "" {
		state = "has no lines in that period."
	}
	r.log.printLine("%s", joinWords("The", r.stream, "log", owner, state))

	if r.hasEarlierFailure(i) {
		r.suggest("Show the log of the last failed instance: stadion logs %s --ended", i.Spec)
	} else if i.Status == core.StatusStarting || i.Status == core.StatusUnhealthy {
		r.suggest("If a health check fails, try its command in the task: stadion exec %s COMMAND",
			r.taskArguments(core.TaskID(r.taskRef(i).ID)))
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

// forEachLine calls f with each line of r, without its line break. It splits lines that exceed maxLineBytes.
func forEachLine(r io.Reader, f func(line []byte) error) error {
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, maxLineBytes)
	lines.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		advance, line, err := bufio.ScanLines(data, atEOF)
		if advance == 0 && len(data) >= maxLineBytes {
			return len(data), data, nil
		}
		return advance, line, err
	})

	for lines.Scan() {
		if err := f(lines.Bytes()); err != nil {
			return err
		}
	}
	return lines.Err()
}

// followApp follows the logs of an app or pod until the user presses Ctrl-C. If an instance starts after the command,
// its log is printed from the beginning. followApp reconnects if a log stream is interrupted.
func (r *logReader) followApp(id core.PathID, instances []types.InstanceStatus) error {
	type result struct {
		types.InstanceStatus
		err error
	}
	start := r.now()
	active := 0
	results := make(chan result, r.limit())
	started := map[core.TaskID]bool{}
	resumed := map[core.TaskID]bool{}

	for {
		for _, i := range instances {
			if task := slices.Min(i.Tasks); !started[task] && active < r.limit() {
				tail := r.tail
				if resumed[task] {
					tail = noLines
				} else if i.Since > start {
					tail = allLines
				}
				started[task] = true
				active++
				go func() { results <- result{i, r.copyLog(i, tail, true)} }()
			}
		}

		if r.sleep(time.Second) != nil {
			return &Error{Code: exitInterrupt}
		}

		for ; len(results) > 0; active-- {
			res := <-results
			task := slices.Min(res.Tasks)
			switch {
			case isKind(res.err, core.Unauthorized, core.Forbidden, core.BadRequest, core.Invalid):
				return res.err
			case res.err != nil:
				// Do not warn if the log was not found, because an instance that has just been placed has no log yet.
				if !resumed[task] && !isNotFound(res.err) {
					resumed[task] = true
					r.log.printLine("The log of %s was interrupted, so lines may be missing: %v",
						shortName(res.InstanceStatus), res.err)
				}
				delete(started, task)
			}
		}

		instances = r.launchedSince(id, start)
		r.recordPromotions(instances)
		if r.isGroup {
			instances = append(instances, r.recentJobTasks(id)...)
		}
	}
}

// recordPromotions updates r.isPromoted. It ignores an empty list, which a failed request returns.
func (r *logReader) recordPromotions(instances []types.InstanceStatus) {
	if len(instances) == 0 {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.isPromoted = map[core.InstanceID]bool{}
	for _, i := range instances {
		r.isPromoted[i.ID] = !i.IsCanary
	}
}

// launchedSince returns the currently launched instances, plus those that terminated after the given start time. It
// returns nil if the request fails.
func (r *logReader) launchedSince(id core.PathID, start core.Timestamp) []types.InstanceStatus {
	list, err := r.backend.listInstances(id, "", types.MaxLimit)
	if err != nil {
		return nil
	}

	ended := slices.DeleteFunc(list.Ended, func(i types.InstanceStatus) bool { return i.Since < start })
	return slices.DeleteFunc(append(list.Rows, ended...), func(i types.InstanceStatus) bool {
		return i.Host == "" || len(i.Tasks) == 0
	})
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
		return exitErrorf(exitUsage, "This command requires the full ID.").withHint("Use the full ID: stadion exec %s", d.ID)
	}

	instances, err := c.resolveInstances(args[0], 1, false)
	if err != nil {
		return err
	}

	p := core.Process{Command: args[1:], Stdin: c.in, Stdout: c.out, Stderr: c.log}
	if optionalArg(args, 1) == "--" {
		p.Command = args[2:]
	}
	if fd, ok := terminalFD(c.in); ok && c.out.columns > 0 {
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
