package reference

import (
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"stadion/cmd/stadion/cli"
	"stadion/cmd/stadion/flags"
)

// commonFlagUses is the number of commands from which a flag is described only once.
const commonFlagUses = 3

// flagRow describes a flag. Its syntax and description are Markdown.
type flagRow struct{ name, syntax, description string }

func countFlags(c *cobra.Command, uses map[flagRow]int) {
	for _, row := range flagRows(c) {
		uses[row]++
	}
	for _, subcommand := range c.Commands() {
		countFlags(subcommand, uses)
	}
}

func writeCommands(d *document, root *cobra.Command) {
	common := map[flagRow]int{}
	countFlags(root, common)
	maps.DeleteFunc(common, func(_ flagRow, uses int) bool { return uses < commonFlagUses })

	d.block("## Common flags")
	writeFlagRows(d, slices.SortedFunc(maps.Keys(common), func(a, b flagRow) int {
		return strings.Compare(a.name+a.description, b.name+b.description)
	}))

	for _, group := range root.Groups() {
		d.block("## %s", group.ID)
		for _, command := range root.Commands() {
			if command.GroupID == group.ID {
				writeCommand(d, command, common)
			}
		}
	}
}

// writeCommand writes the help of a command and of its subcommands.
func writeCommand(d *document, c *cobra.Command, common map[flagRow]int) {
	if c.Hidden {
		return
	}

	d.block("### %s", c.CommandPath())
	d.block("%s", sentence(c.Short))

	usage := c.Use
	if c.HasSubCommands() && usage == c.Name() && !c.HasAvailableLocalFlags() {
		usage += " COMMAND"
	}
	if usage != c.Name() {
		d.block("```sh\n%s %s\n```", c.Parent().CommandPath(), usage)
	}

	writeLongHelp(d, c.Long)
	writeCommandFlags(d, c, common)

	name := strings.TrimPrefix(c.CommandPath(), "stadion ")
	if slices.ContainsFunc(flags.Commands, func(spec flags.Command) bool { return spec.Name == name }) {
		d.block("See the flags of %s.", flagsLink(name))
	}

	for _, subcommand := range c.Commands() {
		writeCommand(d, subcommand, common)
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

func writeCommandFlags(d *document, c *cobra.Command, common map[flagRow]int) {
	var own []flagRow
	var names []string
	for _, row := range flagRows(c) {
		if common[row] > 0 {
			names = append(names, row.name)
		} else {
			own = append(own, row)
		}
	}

	writeFlagRows(d, own)
	if len(names) > 0 {
		d.block("[Common flags](#common-flags): %s.", code(names...))
	}
}

func writeFlagRows(d *document, rows []flagRow) {
	if len(rows) > 0 {
		d.table("Flag", "Description")
	}
	for _, row := range rows {
		d.row(row.syntax, row.description)
	}
}

func flagRows(c *cobra.Command) (rows []flagRow) {
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden || cli.IsConnectionFlag(f.Name) { // The introduction of the page describes the connection flags.
			return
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
		rows = append(rows, flagRow{"--" + f.Name, code(names...), description})
	})
	return rows
}
