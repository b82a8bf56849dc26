package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// Manual provides the text that "stadion help" prints. Both methods return "" if they find nothing.
type Manual interface {
	// Text returns a page or a section.
	Text(topic string) (string, error)
	// SearchText returns a list of the topics that match a query.
	SearchText(query string) (string, error)
}

// SetHelpCommand gives root the command "help", which prints a topic of the manual, the help of a command, or search results.
func SetHelpCommand(root *cobra.Command, manual Manual) {
	root.SetHelpCommand(&cobra.Command{
		Use:   "help [TOPIC|COMMAND|WORD…]",
		Short: "Print a page of the manual, or search it",
		Long:  "\"stadion help manual\" lists the pages. To print one section, write PAGE#SECTION.",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return root.Help()
			}
			return printTopic(c, manual, args)
		},
	})
}

// printTopic prints what the arguments name. A page wins over a command of the same name, such as backup, because --help still
// describes the command.
func printTopic(c *cobra.Command, manual Manual, args []string) error {
	topic := strings.Join(args, " ")
	text, err := manual.Text(topic)
	if err != nil {
		return err
	}

	if text == "" {
		if named, rest, err := c.Root().Find(args); err == nil && len(rest) == 0 {
			return printCommandHelp(named)
		}
		if text, err = manual.SearchText(topic); err != nil {
			return err
		}
	}
	if text == "" {
		return exitErrorf(exitUsage, "The manual has nothing about %q.", topic).withHint("List its pages: stadion help manual")
	}

	_, err = fmt.Fprintln(c.OutOrStdout(), strings.TrimSpace(text))
	return err
}

// printCommandHelp prints the same text as the command's flag --help.
func printCommandHelp(c *cobra.Command) error {
	if c.DisableFlagParsing { // Only the command itself knows its flags.
		return c.RunE(c, []string{"--help"})
	}
	return c.Help()
}
