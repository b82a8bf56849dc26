package cli

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
)

const (
	helpColumns = 80
	helpAllFlag = "help-all"

	// specialistAnnotation marks a command that the short help omits.
	specialistAnnotation = "specialist"
)

// OmitFromShortHelp returns c, marked so that only --help-all and the manual list it.
func OmitFromShortHelp(c *cobra.Command) *cobra.Command {
	c.Annotations = map[string]string{specialistAnnotation: "true"}
	return c
}

// ListFirst returns c, marked so that the help lists it at the top, where a beginner looks.
func ListFirst(c *cobra.Command) *cobra.Command {
	c.GroupID = startSection
	return c
}

// printHelp prints a command's help. It prints one line per subcommand and wraps the flags at 80 columns.
func printHelp(c *cobra.Command, _ []string) {
	out := c.OutOrStdout()
	if c.HasParent() {
		fmt.Fprintf(out, "%s %s\n  ", c.Parent().CommandPath(), c.Use)
	}
	fmt.Fprintln(out, strings.TrimSpace(c.Short+"\n\n"+c.Long))

	isBrief := !c.HasParent() && !c.Flags().Changed(helpAllFlag)
	printSubcommands(out, c, isBrief)
	if isBrief {
		fmt.Fprintln(out, "\nSee \"stadion COMMAND --help\", \"stadion --help-all\" or \"stadion help manual\".")
		return
	}

	_ = c.Flags().MarkHidden("help") // fails harmlessly if there is no such flag
	if flags := c.Flags().FlagUsagesWrapped(helpColumns); flags != "" {
		fmt.Fprintf(out, "\nFlags\n%s", flags)
	}
	if c.HasAvailableSubCommands() {
		fmt.Fprintf(out, "\nRun \"%s COMMAND --help\" for more information.\n", c.CommandPath())
	}
}

// printSubcommands lists the subcommands by section. If isBrief is set, the sections for operators list only names, so
// that the help fits on one screen.
func printSubcommands(out io.Writer, c *cobra.Command, isBrief bool) {
	var sections []string
	members := make(map[string][]*cobra.Command)
	for _, sub := range c.Commands() {
		isOmitted := isBrief && sub.Annotations[specialistAnnotation] != ""
		if isOmitted || !sub.IsAvailableCommand() {
			continue
		}
		section := cmp.Or(sub.GroupID, "Commands")
		if members[section] == nil {
			sections = append(sections, section)
		}
		members[section] = append(members[section], sub)
	}

	for _, section := range sections {
		fmt.Fprintf(out, "\n%s\n", section)
		var names []string
		for _, sub := range members[section] {
			if isBrief && (section == clusterSection || section == serverSection) {
				names = append(names, sub.Name())
			} else {
				fmt.Fprintf(out, "  %-24s %s\n", sub.Use, sub.Short)
			}
		}
		if names != nil {
			fmt.Fprintf(out, "  %s\n", strings.Join(names, " "))
		}
	}
}
