package flags

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

const (
	defaultWidth = 80
	maxWidth     = 120 // Longer lines are hard to read.
	helpIndent   = "      "
)

// Help returns the help of a command, wrapped at the given width. A width of 0 selects the default. Ignored flags and
// ServerGroups are included only if the all argument is true. Without it, a command with HasShortHelp lists only its
// common flags.
func (c Command) Help(width int, all bool) string {
	width = min(cmp.Or(width, defaultWidth), maxWidth)

	var b strings.Builder
	b.WriteString(strings.TrimSpace("stadion "+c.Name+" [flags] "+c.Operand) + "\n")
	b.WriteString(wrap(c.Summary, "  ", width))
	b.WriteString(c.guidance(width))

	groups := c.Groups
	if all {
		groups = slices.Concat(c.Groups, c.ServerGroups)
	} else if c.HasShortHelp {
		common := slices.DeleteFunc(c.Flags(), func(f Flag) bool { return !f.IsCommon })
		groups = []Group{{Name: "Common flags", Flags: common}}
	}

	var listed []Flag
	for _, group := range groups {
		heading := "\n" + group.Name + "\n"
		for _, f := range group.Flags {
			if !f.IsHidden && (all || f.Support != NoEffect) {
				fmt.Fprintf(&b, "%s  %s\n%s", heading, f.Syntax(), wrap(f.description(), helpIndent, width))
				heading = ""
				listed = append(listed, f)
			}
		}
	}

	b.WriteString("\n" + wrap(c.footer(listed), "", width))
	return b.String()
}

// guidance returns the command's description, examples and topic, or "" if it has none.
func (c Command) guidance(width int) string {
	if c.Description == "" {
		return ""
	}

	// The commands are not wrapped, so that they can be copied.
	return fmt.Sprintf("\n%s\nExamples\n  %s\n\nManual\n  stadion help %s\n",
		wrap(c.Description, "", width), strings.Join(c.Examples, "\n  "), c.Topic)
}

// footer returns the general notes that follow the listed flags.
func (c Command) footer(listed []Flag) string {
	notes := "Every flag can also be set with the environment variable MARATHON_<NAME>."
	if slices.ContainsFunc(listed, func(f Flag) bool { return f.Kind == KindDuration }) {
		notes += " A DURATION is a value such as 500ms, 30s, 5m or 24h."
	}
	if slices.ContainsFunc(listed, func(f Flag) bool { return f.Kind == KindDuration && !f.RequiresUnit() }) {
		notes += " If the description of a flag names a unit, a plain number has that unit."
	}

	visible := slices.DeleteFunc(c.Flags(), func(f Flag) bool { return f.IsHidden })
	if len(listed) == len(visible) {
		return notes
	}

	switch {
	case c.HasShortHelp:
		notes += " Marathon's flags are also accepted. Use --help-all to list all flags by topic, or read " +
			"/docs/reference-flags on any server."
	case len(c.ServerGroups) > 0:
		notes += " The flags of the server, such as --http_port, are also accepted; --help-all lists them."
	default:
		notes += " Use --help-all to also list the flags that are accepted but have no effect."
	}
	return notes
}

// Syntax returns the flag as it is written on the command line, such as "--http_port NUMBER".
func (f Flag) Syntax() string {
	switch f.Kind {
	case KindBool:
		return "--[" + disablePrefix + "]" + f.Name
	case KindInt, KindFloat:
		return "--" + f.Name + " NUMBER"
	case KindDuration:
		return "--" + f.Name + " DURATION"
	}
	return "--" + f.Name + " VALUE"
}

// description returns the help of a flag together with its default.
func (f Flag) description() string {
	switch {
	case f.Support == NoEffect:
		return "No effect. " + f.Help
	case f.Default == "":
		return f.Help
	}
	return f.Help + " [default: " + f.FormatDefault() + "]"
}

// FormatDefault returns the default for display. It adds the short form of a duration that is a plain number, as in "300000 = 5m".
func (f Flag) FormatDefault() string {
	n, _ := strconv.ParseInt(f.Default, 10, 64)
	if f.Kind != KindDuration || n == 0 {
		return f.Default
	}

	d := time.Duration(n) * f.durationUnit()
	switch {
	case d%time.Hour == 0:
		return fmt.Sprintf("%d = %dh", n, d/time.Hour)
	case d%time.Minute == 0:
		return fmt.Sprintf("%d = %dm", n, d/time.Minute)
	default:
		return fmt.Sprintf("%d = %s", n, d)
	}
}

// wrap breaks text into indented lines of at most width columns. A word that is too long gets a line of its own.
func wrap(text, indent string, width int) string {
	var b strings.Builder
	line, separator := indent, ""
	for word := range strings.FieldsSeq(text) {
		if separator != "" && utf8.RuneCountInString(line+separator+word) > width {
			b.WriteString(line + "\n")
			line, separator = indent, ""
		}
		line += separator + word
		separator = " "
	}
	return b.String() + line + "\n"
}
