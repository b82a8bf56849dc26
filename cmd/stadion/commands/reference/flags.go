package reference

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"stadion/cmd/stadion/flags"
)

// flagKey identifies a flag that has the same meaning in several commands.
type flagKey struct{ name, defaultValue, help string }

func writeFlags(d *document) {
	describedBy := map[flagKey]string{}
	for _, command := range slices.Concat([]flags.Command{flags.Server}, flags.Commands) {
		for _, f := range command.Flags() {
			key := flagKey{f.Name, f.Default, f.Help}
			describedBy[key] = cmp.Or(describedBy[key], command.Name)
		}
	}

	for _, command := range flags.Commands {
		d.block("## stadion %s", command.Name)
		d.block("%s", sentence(command.Summary))
		d.block("```sh\n%s\n```", strings.TrimSpace("stadion "+command.Name+" [flags] "+command.Operand))
		if command.Name != flags.Server.Name {
			writeOwnFlags(d, command, describedBy)
		} else {
			for _, group := range command.Groups {
				writeFlagTable(d, "### "+group.Name, slices.DeleteFunc(slices.Clone(group.Flags), isUnlisted))
			}
		}
		if changed := changedDefaults(command); len(changed) > 0 {
			writeFlagTable(d, "The command also accepts the flags of `stadion server`. These have other defaults:",
				changed)
		}
	}
	writeFlagsWithoutEffect(d)
}

// writeOwnFlags describes the flags that describedBy assigns to the command, and only names its other flags.
func writeOwnFlags(d *document, command flags.Command, describedBy map[flagKey]string) {
	var own []flags.Flag
	shared := map[string][]string{}
	for _, group := range command.Groups {
		for _, f := range slices.DeleteFunc(slices.Clone(group.Flags), isUnlisted) {
			owner := describedBy[flagKey{f.Name, f.Default, f.Help}]
			if owner == command.Name {
				own = append(own, f)
			} else {
				shared[owner] = append(shared[owner], "--"+f.Name)
			}
		}
	}

	writeFlagTable(d, "", own)
	for _, owner := range slices.Sorted(maps.Keys(shared)) {
		d.block("Flags shared with %s: %s.", flagsLink(owner), code(shared[owner]...))
	}
}

// flagsLink returns a link to the flags of a command, such as "takeover start".
func flagsLink(name string) string {
	return "[`stadion " + name + "`](reference-flags.md#stadion-" + strings.ReplaceAll(name, " ", "-") + ")"
}

func writeFlagsWithoutEffect(d *document) {
	d.block("## Flags without effect")
	d.block("`stadion server` accepts these flags so that existing command lines keep working. " +
		"It logs a warning for each one that is set.")
	d.table("Flag", "Reason")

	names := map[string][]string{}
	for _, f := range flags.Server.Flags() {
		if hasNoEffect(f) {
			names[f.Help] = append(names[f.Help], "--"+f.Name)
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(names)) {
		d.row(code(names[reason]...), sentence(reason))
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
