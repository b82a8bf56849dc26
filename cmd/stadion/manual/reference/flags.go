package reference

import (
	"slices"
	"strings"

	"stadion/cmd/stadion/flags"
)

func writeFlags(d *document) {
	for _, command := range flags.Commands {
		d.block("## stadion %s", command.Name)
		d.block("%s", sentence(command.Summary))
		d.block("```sh\n%s\n```", strings.TrimSpace("stadion "+command.Name+" [flags] "+command.Operand))
		for _, group := range command.Groups {
			heading := ""
			if command.Name == flags.Server.Name {
				heading = "### " + group.Name
			}
			writeFlagTable(d, heading, slices.DeleteFunc(slices.Clone(group.Flags), isUnlisted))
		}
		if changed := changedDefaults(command); len(changed) > 0 {
			writeFlagTable(d, "The command also accepts the flags of `stadion server`. These have other defaults:",
				changed)
		}
	}
	d.block("## Flags without effect")
	d.block("`stadion server` accepts these flags so that existing command lines keep working. " +
		"It logs a warning for each one that is set.")
	d.table("Flag", "Reason")
	for _, f := range flags.Server.Flags() {
		if hasNoEffect(f) {
			d.row(code("--"+f.Name), sentence(f.Help))
		}
	}
}

func isUnlisted(f flags.Flag) bool { return f.IsHidden || hasNoEffect(f) }

func hasNoEffect(f flags.Flag) bool { return f.Support == flags.NoEffect }

// changedDefaults returns the server flags whose default the command overrides.
func changedDefaults(command flags.Command) (changed []flags.Flag) {
	for _, group := range command.ServerGroups {
		for _, f := range group.Flags {
			if original, _ := flags.Server.Lookup(f.Name); original.Default != f.Default {
				changed = append(changed, f)
			}
		}
	}
	return changed
}

// writeFlagTable writes a table of flags after an optional introduction. It writes nothing if there are no flags.
func writeFlagTable(d *document, introduction string, list []flags.Flag) {
	if len(list) == 0 {
		return
	}
	if introduction != "" {
		d.block("%s", introduction)
	}
	d.table("Flag", "Default", "Description")
	for _, f := range list {
		description := sentence(f.Help)
		if f.Support == flags.Different {
			description += " **Differs from Marathon.**"
		}
		defaultValue := code(f.Default)
		if _, duration, ok := strings.Cut(f.FormatDefault(), " = "); ok {
			defaultValue += " (" + duration + ")"
		}
		d.row(code("--"+f.Name), defaultValue, description)
	}
}
