package flags

import (
	"maps"
	"slices"
	"strings"

	"stadion/core/lazyregexp"
)

// flagName matches the name of a flag, but not a value of an unknown flag that begins with one dash.
var flagName = lazyregexp.New(`^(--[\w-]+|-\w)$`)

// ParseMarathon reads the arguments and variables of a running Marathon. It returns the flags in the form of Values.Given, and the
// names of the arguments and variables that the server does not know or whose values it rejects.
//
// Unlike Parse, it accepts a flag that is set twice, because the start scripts of Marathon 1.4 copy MARATHON_<NAME> to an argument
// or to MARATHON_CMD_<NAME>. The copy takes precedence.
func ParseMarathon(args, environ []string) (given map[string]string, unrecognized []string) {
	given = map[string]string{}
	parse := func(name string, args, environ []string) {
		// The error is dropped because it may quote a secret.
		v, err := Server.Parse(args, environ)
		if err != nil || len(v.Given()) == 0 {
			unrecognized = append(unrecognized, name)
			return
		}
		maps.Copy(given, v.Given())
	}

	var fallbacks, variables, copies []string
	for _, variable := range environ {
		key, _, _ := strings.Cut(variable, "=")
		switch {
		case fallbackEnv[key] != "":
			fallbacks = append(fallbacks, variable)
		case strings.HasPrefix(key, "MARATHON_CMD_"):
			copies = append(copies, variable)
		case strings.HasPrefix(key, "MARATHON_") && !otherVariable.MatchString(key):
			variables = append(variables, variable)
		}
	}
	for _, variable := range slices.Concat(fallbacks, variables, copies) {
		key, _, _ := strings.Cut(variable, "=")
		parse(key, nil, []string{variable})
	}

	for len(args) > 0 {
		n := flagLength(args)
		if name, _, _ := strings.Cut(args[0], "="); flagName.MatchString(name) {
			parse(name, args[:n], nil)
		}
		args = args[n:]
	}

	slices.Sort(unrecognized)
	return given, slices.Compact(unrecognized)
}

// flagLength returns the number of arguments that belong to the first flag, which is 2 if its value is a separate argument.
func flagLength(args []string) int {
	if len(args) == 1 || !strings.HasPrefix(args[0], "-") || strings.Contains(args[0], "=") {
		return 1
	}

	// A password may begin with a dash.
	flag, isKnown := Server.Lookup(strings.TrimPrefix(args[0], "--"))
	requiresValue := isKnown && flag.Kind != KindBool
	if requiresValue || !strings.HasPrefix(args[1], "-") {
		return 2
	}
	return 1
}
