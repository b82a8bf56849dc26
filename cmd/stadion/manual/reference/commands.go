package reference

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"stadion/cmd/stadion/cli"
	"stadion/cmd/stadion/flags"
)

func writeCommands(d *document, root *cobra.Command) {
	for _, group := range root.Groups() {
		d.block("## %s", group.ID)
		for _, command := range root.Commands() {
			if command.GroupID == group.ID {
				writeCommand(d, command)
			}
		}
	}
}

// writeCommand writes the help of a command and of its subcommands.
func writeCommand(d *document, c *cobra.Command) {
	if c.Hidden {
		return
	}
	d.block("### %s", c.CommandPath())
	d.block("%s", sentence(c.Short))
	usage := c.Use
	if c.HasSubCommands() && usage == c.Name() && !c.HasAvailableLocalFlags() {
		usage += " COMMAND"
	}
	d.block("```sh\n%s %s\n```", c.Parent().CommandPath(), usage)
	writeLongHelp(d, c.Long)
	writeCommandFlags(d, c)
	name := strings.TrimPrefix(c.CommandPath(), "stadion ")
	if slices.ContainsFunc(flags.Commands, func(spec flags.Command) bool { return spec.Name == name }) {
		d.block("See [the flags of `%s`](reference-flags.md#%s).", c.CommandPath(),
			strings.ReplaceAll(c.CommandPath(), " ", "-"))
	}
	for _, subcommand := range c.Commands() {
		writeCommand(d, subcommand)
	}
}

// writeLongHelp converts a help text to Markdown. Paragraphs that are aligned with spaces become code blocks.
func writeLongHelp(d *document, help string) {
	for paragraph := range strings.SplitSeq(help, "\n\n") {
		if strings.Contains(paragraph, "  ") {
			d.block("```text\n%s\n```", paragraph)
		} else if paragraph != "" {
			d.block("%s", prose(paragraph))
		}
	}
}

func writeCommandFlags(d *document, c *cobra.Command) {
	isFirst := true
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden || cli.IsConnectionFlag(f.Name) { // The introduction of the page describes the connection flags.
			return
		}
		if isFirst {
			d.table("Flag", "Description")
			isFirst = false
		}
		operand, usage := pflag.UnquoteUsage(f)
		names := []string{strings.TrimSpace("--" + f.Name + " " + operand)}
		if f.Shorthand != "" {
			names = append(names, "-"+f.Shorthand)
		}
		description := sentence(usage)
		if !slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue) {
			description += " The default is " + code(f.DefValue) + "."
		}
		d.row(code(names...), description)
	})
}
