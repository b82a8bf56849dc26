package cli

import (
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// options holds the values of all flags. Each command registers a subset of them.
type options struct {
	servers servers

	output, sort string
	most         int
	definition   bool
	ended        bool
	host         string
	types        []string

	dryRun, force, yes bool
	wait, undo         bool
	steady, timeout    time.Duration
	scaleDown, wipe    bool
	end                bool

	following         bool
	tail              int
	stream, container string

	to                    string
	parallel, maxFailures int

	from, zone string

	user, image string
	port        int
}

// Sets of flags that several commands share.
const (
	waitFlags   = "wait steady timeout"
	changeFlags = waitFlags + " dry-run force yes output"
	deployFlags = changeFlags + " rollback"
)

var outputs = []string{"json", "yaml", "name"}

// all returns a flag set with every flag, bound to the fields of o.
func (o *options) all() *pflag.FlagSet {
	f := pflag.NewFlagSet("", pflag.ContinueOnError)
	f.StringVarP(&o.output, "output", "o", "", "`FORMAT` for programs: json, yaml or name")
	f.StringVar(&o.sort, "sort", "", "by a `COLUMN`: name, status, instances, cpus, mem, changed")
	f.IntVar(&o.most, "limit", 0, "at most `N` rows")
	f.BoolVar(&o.definition, "definition", false, "only the definition, as it can be deployed")
	f.BoolVar(&o.ended, "ended", false, "what has ended instead of what runs")
	f.StringVar(&o.host, "host", "", "only on the agent `NODE`")
	f.StringSliceVar(&o.types, "type", nil, "only these `TYPES`, such as deployment_success")

	f.BoolVar(&o.dryRun, "dry-run", false, "only tell what would happen")
	f.BoolVar(&o.force, "force", false, "override what is in the way")
	f.BoolVarP(&o.yes, "yes", "y", false, "do not ask")
	f.BoolVar(&o.wait, "wait", false, "until it is done; the exit code tells how it went")
	f.BoolVar(&o.undo, "rollback", false, "wait, and undo the change if it fails or time is up")
	f.DurationVar(&o.steady, "steady", 10*time.Second, "`TIME` for which all instances must serve")
	f.DurationVar(&o.timeout, "timeout", 0, "longest `TIME` to wait (default 15m without a terminal)")
	f.BoolVar(&o.scaleDown, "scale", false, "scale down instead of replacing them")
	f.BoolVar(&o.wipe, "wipe", false, "destroy their persistent volumes, too")
	f.BoolVar(&o.end, "end", false, "let the agent take instances again")

	f.BoolVarP(&o.following, "follow", "f", false, "go on with what is written from now on")
	f.IntVarP(&o.tail, "tail", "n", 100, "the last `N` lines of each stream; 0: all")
	f.StringVar(&o.stream, "stream", "", "only one `STREAM`: stdout or stderr")
	f.StringVarP(&o.container, "container", "c", "", "`NAME` of a container of a pod")

	f.StringVar(&o.to, "to", "", "`ENGINE` to run on: mesos or kubernetes")
	f.IntVar(&o.parallel, "parallel", 5, "`N` apps move at once")
	f.IntVar(&o.maxFailures, "max-failures", 3, "begin no further move after `N` have failed")

	f.StringVar(&o.from, "from", "", "`URL` of the old scheduler, with user:password@ if needed")
	f.StringVar(&o.zone, "zone", "", "time `ZONE`, such as Europe/Berlin")

	f.StringVarP(&o.user, "user", "u", "", "`NAME`; the password is asked for, or read from stdin")
	f.StringVar(&o.image, "image", "", "run an `IMAGE` instead of a command")
	f.IntVar(&o.port, "port", 80, "`PORT` on which the image listens")
	return f
}

// register adds flags from the shared set all to a command. The names are separated by spaces.
func register(c *cobra.Command, all *pflag.FlagSet, names string) {
	c.Flags().SortFlags = false
	for name := range strings.FieldsSeq(names) {
		c.Flags().AddFlag(all.Lookup(name))
	}
	// The error is expected if the command has no output flag, or if an earlier command already registered the function
	// for the shared flag.
	_ = c.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(outputs, cobra.ShellCompDirectiveNoFileComp))
}

func (o *options) check(given *pflag.FlagSet) error {
	switch {
	case o.output != "" && !slices.Contains(outputs, o.output):
		return fail(exitUsage, "-o takes json, yaml or name, not %q.", o.output)
	case o.most < 0 || o.tail < 0 || o.steady < 0 || o.timeout < 0:
		return fail(exitUsage, "Numbers and times of flags cannot be negative.")
	case given.Lookup("wait") != nil && !o.wait && !o.undo && (given.Changed("timeout") || given.Changed("steady")):
		return fail(exitUsage, "--timeout and --steady go with --wait.")
	}
	// An empty value usually comes from an unset shell variable, so it must not select the default.
	for _, name := range []string{"server", "context", "host"} {
		if given.Changed(name) && given.Lookup(name).Value.String() == "" {
			return fail(exitUsage, "--%s is empty.", name)
		}
	}
	return nil
}
