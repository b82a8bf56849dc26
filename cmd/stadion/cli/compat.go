package cli

import (
	"github.com/spf13/pflag"

	"stadion/core"
)

var compatCommand = command{
	use: "compat-version [VERSION]", short: "Show or raise the Marathon version that clients see",
	bind: withOptions((*invocation).compatVersion), hasOutput: true,
	long: `The compatibility version is the Marathon release that the cluster imitates,
from 1.4 to 1.11. It determines the shape of responses and events, the defaults
for omitted fields, and the form of new task IDs. Changing it restarts no task.`,
}

type compatOptions struct {
	confirmation
	force, dryRun bool
}

func (o *compatOptions) addFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.force, "force", false, "Allow lowering the version")
	f.BoolVar(&o.dryRun, "dry-run", false, "Show the warnings without changing the version")
}

// compatVersion prints the cluster's compatibility version, or changes it to the version in the argument.
func (c *invocation) compatVersion(o *compatOptions, args []string) error {
	if len(args) == 0 {
		current, err := c.api.Compatibility(c.ctx)
		if err != nil {
			return err
		}
		if c.output != "" {
			return c.printResponse(current, current.Version.String())
		}
		c.out.PrintLine("%s", current.Version)
		return nil
	}

	version, err := core.ParseCompatVersion(args[0])
	if err != nil {
		return exitErrorf(exitUsage, "%w", err)
	}

	result, err := c.api.SetCompatVersion(c.ctx, version, o.force, true)
	if err != nil {
		return err
	}
	for _, warning := range result.Warnings {
		c.log.PrintLine("%s", warning)
	}

	outcome := "would be"
	if !o.dryRun {
		if err := o.confirm(c, "Set the compatibility version to "+version.String(), ""); err != nil {
			return err
		}
		if result, err = c.api.SetCompatVersion(c.ctx, version, o.force, false); err != nil {
			return err
		}
		outcome = "is now"
	}

	if c.output != "" {
		return c.printResponse(result, version.String())
	}
	c.out.PrintLine("The compatibility version %s %s.", outcome, version)
	return nil
}
