package flags

import (
	"slices"
	"strings"
)

// Complete returns the candidates with which a shell completes the word begun, given the arguments before it. These are the
// flags that have an effect, or the valid values of the preceding flag. It returns nil if any string could follow.
func (c Command) Complete(args []string, begun string) []string {
	var candidates []string
	if strings.HasPrefix(begun, "-") {
		candidates = c.spellFlags()
	} else if len(args) > 0 {
		candidates = c.listValues(args[len(args)-1])
	}
	return slices.DeleteFunc(candidates, func(candidate string) bool { return !strings.HasPrefix(candidate, begun) })
}

// spellFlags returns the flags as they are written on the command line. A switch has only the form that changes its default.
func (c Command) spellFlags() []string {
	var names []string
	for _, f := range c.Flags() {
		switch {
		case f.IsHidden || f.Support == NoEffect:
		case f.Kind == KindBool && f.Default == "true":
			names = append(names, "--"+disablePrefix+f.Name)
		default:
			names = append(names, "--"+f.Name)
		}
	}
	return names
}

// listValues returns the valid values of the flag that an argument names, or nil if the flag has no fixed choices.
func (c Command) listValues(argument string) []string {
	name, isFlag := strings.CutPrefix(argument, "--")
	f, exists := c.Lookup(name)
	if !isFlag || !exists || f.Choices == nil {
		return nil
	}

	values := slices.Clone(f.Choices)
	if f.Default != "" && !slices.Contains(values, f.Default) {
		values = append(values, f.Default)
	}
	return values
}
