package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"stadion/cmd/stadion/backups/s3"
	"stadion/core"
	"stadion/core/format"
	"stadion/core/redact"
)

// commandf returns a command to suggest to the user. The format holds the arguments of stadion, and the caller quotes them for
// the shell. The command has the flags that selected the server. Otherwise, a user who works on staging could paste it and
// change production.
func (f commonFlags) commandf(format string, args ...any) string {
	return "stadion " + f.servers.commandArgs() + fmt.Sprintf(format, args...)
}

// fullHint returns the hint of an error, including a command from withCommand.
func (f commonFlags) fullHint(e *Error) string {
	if e.arguments == "" {
		return e.Hint
	}
	return e.label + ": " + f.commandf("%s", e.arguments)
}

// relay returns a message from the server, with the flags that selected the server in each command that the message names. The
// server cannot add them, because it does not know the user's URL or context.
func (c *invocation) relay(message string) string {
	if c.servers.commandArgs() == "" || !strings.Contains(message, "stadion ") {
		return message
	}

	// A replacer tries its pairs in order. A command with sudo runs on a server, and "set" must not match "setup".
	pairs := []string{"sudo stadion ", "sudo stadion ", "stadion setup", "stadion setup"}
	for _, command := range c.command.Root().Commands() {
		if name := command.Name(); usesSelectedServer(command) {
			pairs = append(pairs, "stadion "+name, c.commandf("%s", name))
		}
	}
	return strings.NewReplacer(pairs...).Replace(message)
}

// usesSelectedServer reports whether a top-level command calls the API of the server that the connection flags select.
func usesSelectedServer(command *cobra.Command) bool {
	isLocal := slices.Contains([]string{"dev", "init", "login", "context", "completion", "help"}, command.Name())
	return !isLocal && command.GroupID != serverSection
}

// commandLine returns the current command line so that the user can repeat it. It contains no credentials.
func (c *invocation) commandLine() string {
	line := c.commandf("%s", c.commandName())
	for _, arg := range c.command.Flags().Args() {
		if s3.IsLocation(arg) {
			arg = redact.String(arg)
		}
		line += " " + format.ShellQuote(arg)
	}

	c.command.Flags().Visit(func(f *pflag.Flag) {
		repeated, isRepeatable := f.Value.(pflag.SliceValue)
		if isRepeatable {
			for _, value := range repeated.GetSlice() {
				line += " --" + f.Name + " " + format.ShellQuote(value)
			}
		} else if !IsConnectionFlag(f.Name) {
			line += " --" + strings.TrimSuffix(f.Name+"="+format.ShellQuote(f.Value.String()), "=true")
		}
	})
	return line
}

// suggestionOf formats advice as "label: command line". It returns "" for nil advice.
func (c *invocation) suggestionOf(a *core.Advice) string {
	if a == nil {
		return ""
	}
	return a.Label + ": " + c.commandForAdvice(*a)
}

// commandForAdvice returns the command line for a piece of advice, or "" for an unknown verb.
func (c *invocation) commandForAdvice(a core.Advice) string {
	arguments := format.AdviceArguments(a)
	if arguments == "" {
		return ""
	}
	return c.commandf("%s", arguments)
}
