package cli

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"stadion/cmd/stadion/cli/contexts"
	"stadion/core"
	"stadion/marathonapi/types"
)

// completionTimeout limits how long shell completion waits for an unresponsive server.
const completionTimeout = 3 * time.Second

// completer returns the completion candidates for a partially typed argument. It may also return candidates that do not
// start with the typed text, because the caller filters them.
type completer func(c *invocation, begun string) ([]string, error)

func completionFunc(flags *commonFlags, complete completer) cobra.CompletionFunc {
	return func(command *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
		c := newInvocation(command, *flags)
		var cancel context.CancelFunc
		c.ctx, cancel = context.WithTimeout(c.ctx, completionTimeout)
		defer cancel()

		candidates, _ := complete(c, prefix) // Shell completion cannot display errors.
		candidates = slices.DeleteFunc(candidates, func(name string) bool { return !strings.HasPrefix(name, prefix) })
		slices.Sort(candidates)
		return slices.Compact(candidates), cobra.ShellCompDirectiveNoFileComp
	}
}

// firstArgumentOnly disables completion after the first argument, unless the command accepts that argument repeatedly.
func firstArgumentOnly(complete cobra.CompletionFunc) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 && !strings.HasSuffix(optionalArg(strings.Fields(c.Use), 1), "…") {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return complete(c, args, prefix)
	}
}

func completeFrom(names ...string) completer {
	return func(*invocation, string) ([]string, error) { return slices.Clone(names), nil }
}

func withConnection(complete completer) completer {
	return func(c *invocation, prefix string) ([]string, error) {
		if err := c.connect(); err != nil {
			return nil, err
		}
		return complete(c, prefix)
	}
}

func completeContexts(*invocation, string) ([]string, error) {
	cfg, err := contexts.ReadConfig()
	if err != nil {
		return nil, err
	}
	return cfg.Names(), nil
}

var completeFilters = completeFrom(append(core.FiltersUpTo(core.StatusSuspended), problemFilter, "is:pod", "is:job")...)

var completeApps = withConnection(func(c *invocation, begun string) (all []string, _ error) {
	// With its leading slash, an unfinished ID would match nothing.
	list, err := c.backend.listApps(strings.TrimPrefix(begun, "/"), "", 0)
	if err != nil {
		return nil, err
	}

	for _, row := range list.Rows {
		for id := row.ID; id != core.Root; id = id.Parent() {
			all = append(all, string(id))
			if begun != "" {
				all = append(all, string(id[1:]), id.Name())
			}
		}
	}
	return all, nil
})

// completeAppsAndJobs completes the IDs of apps, pods and groups, and the names of jobs.
func completeAppsAndJobs(c *invocation, begun string) ([]string, error) {
	apps, err := completeApps(c, begun)
	if err != nil || begun == "" {
		return apps, err
	}
	jobs, err := completeJobs(c, begun)
	return append(apps, jobs...), err
}

var completeTasks = withConnection(func(c *invocation, _ string) (all []string, _ error) {
	list, err := c.backend.listInstances("", "", 10*types.MaxLimit)
	if err != nil {
		return nil, err
	}
	for _, i := range list.Rows {
		all = append(all, taskName(i))
	}
	return all, nil
})

var completeDeployments = withConnection(func(c *invocation, _ string) (all []string, _ error) {
	list, err := c.backend.listDeployments()
	if err != nil {
		return nil, err
	}

	for _, d := range list.Rows {
		if d.Ended == 0 {
			all = append(all, shortID(d.ID)+"\t"+string(d.Title))
		}
	}
	return all, nil
})

var completeAgents = withConnection(func(c *invocation, begun string) (all []string, _ error) {
	list, err := c.fetchAgents(begun)
	for _, a := range list.Agents {
		all = append(all, a.Host)
	}
	return all, err
})

// printCompletion implements "stadion completion".
func (c *invocation) printCompletion(args []string) error {
	root, shell := c.command.Root(), args[0]
	out := root.OutOrStdout()
	switch shell {
	case "bash":
		return root.GenBashCompletionV2(out, true)
	case "zsh":
		return root.GenZshCompletion(out)
	case "fish":
		return root.GenFishCompletion(out, true)
	}
	return exitErrorf(exitUsage, "Unsupported shell %q. Use bash, zsh or fish.", shell)
}
