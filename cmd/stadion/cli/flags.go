package cli

import (
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// runFunc executes a command with its positional arguments.
type runFunc func(c *invocation, args []string) error

// options is implemented by the struct that holds the flags of one command.
type options interface{ addFlags(*pflag.FlagSet) }

// binder adds a command's own flags to a flag set. It returns the function that runs the command with their values, and
// a function that checks those values.
type binder func(*pflag.FlagSet) (run runFunc, validate func() error)

// withOptions returns the binder of a command whose flags are the fields of O. If O embeds confirmation, the command
// also gets --yes. If O has a validate method, that method checks the values.
func withOptions[O any, P interface {
	*O
	options
}](run func(*invocation, P, []string) error) binder {
	return func(f *pflag.FlagSet) (runFunc, func() error) {
		o := P(new(O))
		o.addFlags(f)
		if prompts, ok := any(o).(interface{ addYesFlag(*pflag.FlagSet) }); ok {
			prompts.addYesFlag(f)
		}

		validate := func() error { return nil }
		if v, ok := any(o).(interface{ validate(*pflag.FlagSet) error }); ok {
			validate = func() error { return v.validate(f) }
		}
		return func(c *invocation, args []string) error { return run(c, o, args) }, validate
	}
}

// normalizeFlagName makes hyphens and underscores interchangeable in the names of flags.
func normalizeFlagName(_ *pflag.FlagSet, name string) pflag.NormalizedName {
	return pflag.NormalizedName(strings.ReplaceAll(name, "_", "-"))
}

// confirmation holds the flag --yes. A command can prompt for a confirmation only through this type.
type confirmation struct{ yes bool }

func (*confirmation) addFlags(*pflag.FlagSet) {}

func (o *confirmation) addYesFlag(f *pflag.FlagSet) {
	f.BoolVarP(&o.yes, "yes", "y", false, "Do not prompt for confirmation")
}

// waitOptions holds the flags of a command that can wait for its result.
type waitOptions struct {
	wait    bool
	steady  time.Duration // 0 for a command without --steady
	timeout time.Duration
}

// changeTimeoutHelp describes --timeout for the commands that fail by themselves when a change stops making progress.
const changeTimeoutHelp = "Fail if the change has not finished after `TIME`, such as 90s or 5m"

// addWaitFlags adds --wait with the given help, and --timeout.
func (o *waitOptions) addWaitFlags(f *pflag.FlagSet, help string) {
	f.BoolVar(&o.wait, "wait", true, help)
	o.addTimeoutFlag(f)
}

func (o *waitOptions) addTimeoutFlag(f *pflag.FlagSet) {
	f.DurationVar(&o.timeout, "timeout", 0, "Maximum `TIME` to wait, such as 90s or 5m (default 15m without a terminal)")
}

func (o *waitOptions) addSteadyFlag(f *pflag.FlagSet) {
	f.DurationVar(&o.steady, "steady", 10*time.Second, "`TIME` that all instances must stay healthy")
}

func (o *waitOptions) validate(f *pflag.FlagSet) error {
	if f.Lookup("wait") != nil && !o.wait && f.Changed("timeout") {
		return exitErrorf(exitUsage, "--timeout cannot be used with --wait=false.")
	}
	return nil
}

var outputFormats = []string{"json", "yaml", "name"}

func addOutputFlag(c *cobra.Command, format *string) {
	c.Flags().StringVarP(format, "output", "o", "", "Output `FORMAT`: json, yaml or name")
	// This cannot fail, because the flag exists.
	_ = c.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(outputFormats, cobra.ShellCompDirectiveNoFileComp))
}

// checkFlagValues rejects the values that no flag accepts. These are negative numbers and empty strings. An empty string
// does not select the default, because it usually comes from an unset shell variable.
func checkFlagValues(flags *pflag.FlagSet) (err error) {
	flags.Visit(func(f *pflag.Flag) {
		value := f.Value.String()
		switch kind := f.Value.Type(); {
		case kind == "string" && value == "":
			err = exitErrorf(exitUsage, "--%s must not be empty.", f.Name)
		case (kind == "int" || kind == "duration") && strings.HasPrefix(value, "-"):
			err = exitErrorf(exitUsage, "--%s must not be negative.", f.Name)
		}
	})
	return err
}

// rejectFlags returns a usage error if the user has set one of the named flags, which have no effect in a situation. The
// situation completes the sentence "--NAME cannot be used ...".
func (c *invocation) rejectFlags(situation string, names ...string) error {
	for _, name := range names {
		if c.command.Flags().Changed(name) {
			return exitErrorf(exitUsage, "--%s cannot be used %s.", name, situation)
		}
	}
	return nil
}
