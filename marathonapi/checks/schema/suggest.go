package schema

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
)

// scope is an object that encloses an unknown field.
type scope struct {
	field *Field
	path  string // as displayPath formats it
}

// synonyms maps a field name that users know from elsewhere to the fields that they may have meant. The names come from
// Docker, Kubernetes and Nomad, and from Stadion's other kinds of definitions. The keys are in the form that
// normalizeName returns.
var synonyms = map[string][]string{
	"memory": {"mem"}, "memorymb": {"mem"}, "memlimit": {"mem"}, "ram": {"mem"}, "core": {"cpus"},
	"storage": {"disk"}, "replica": {"instances"}, "count": {"instances"}, "scale": {"instances"},
	"command": {"cmd", "exec"}, "cmd": {"command", "exec"}, "entrypoint": {"cmd", "command"},
	"argument": {"args"}, "arg": {"arguments", "argv"}, "name": {"id"}, "id": {"name"},
	"env": {"environment", "environmentVariables"}, "environment": {"env", "environmentVariables"},
	"envvar": {"env", "environment"}, "environmentvariable": {"env", "environment"},
	"dependson": {"dependencies", "after", "parents"}, "dependency": {"dependencies", "after"},
	"dependencie": {"after", "parents"}, "parent": {"dependencies", "after"}, "need": {"after"},
	"port": {"portDefinitions", "endpoints"}, "portmapping": {"endpoints"}, "mount": {"volumes", "volumeMounts"},
	"livenessprobe": {"healthChecks", "healthCheck"}, "readinessprobe": {"readinessChecks"},
	"url": {"uri", "path"}, "uri": {"path", "artifacts"}, "fetch": {"artifacts"}, "artifact": {"fetch"},
	"retrie": {"maxConsecutiveFailures", "retry"}, "maxfailure": {"maxConsecutiveFailures"},
	"tag": {"labels"}, "annotation": {"labels"}, "type": {"protocol", "kind", "mode"}, "zone": {"timezone"},
	"updatestrategy": {"upgradeStrategy"}, "upgradestrategy": {"upgrade"}, "nodeselector": {"constraints"},
	"mountpath": {"containerPath"}, "containerpath": {"mountPath"}, "hostpath": {"host"},
}

// lookalikes lists the objects whose fields have the same names as more common fields elsewhere. Advice never suggests
// moving a misplaced field into one of these objects.
var lookalikes = []string{"executorResources", "resourceLimits", "check", "readinessChecks", "ucr"}

// normalizeName converts a name to lowercase and removes word separators and a plural "s", so that spellings can be
// compared.
func normalizeName(name string) string {
	return strings.TrimSuffix(strings.ToLower(separators.Replace(name)), "s")
}

var separators = strings.NewReplacer("_", "", "-", "", " ", "")

// A matcher reports whether a user who wrote a name may have meant a field.
type matcher func(written, field string) bool

func isSameWord(written, field string) bool { return normalizeName(written) == normalizeName(field) }

func isSynonym(written, field string) bool {
	return slices.Contains(synonyms[normalizeName(written)], field)
}

// isAbbreviation reports whether the user wrote only the beginning of the field's name, as in "interval" for
// "intervalSeconds".
func isAbbreviation(written, field string) bool {
	return len(written) >= 4 && strings.HasPrefix(normalizeName(field), normalizeName(written))
}

// isTypo reports whether the names are one edit apart. It also accepts two edits if the name is long or the edits only
// swap letters.
func isTypo(written, field string) bool {
	a, b := []byte(strings.ToLower(written)), []byte(strings.ToLower(field))
	if len(a) < 3 || len(a) > len(b)+2 {
		return false
	}

	edits := core.EditDistance(string(a), string(b))
	if edits != 2 {
		return edits < 2
	}

	slices.Sort(a)
	slices.Sort(b)
	hasSameLetters := slices.Equal(a, b)
	return len(a) >= 7 || hasSameLetters
}

// isSuggestible reports whether advice may point a user to the field.
func (f *Field) isSuggestible() bool { return !f.Deprecated && !f.ReadOnly }

// suggest returns advice for an unknown field of an object, or "" if no known field resembles it. The first element of
// scopes is the object itself, followed by the objects that enclose it.
func suggest(name string, object map[string]any, scopes []scope) string {
	if isSameWord(name, "command") {
		if advice := suggestForCommand(object[name], object, scopes); advice != "" {
			return advice
		}
	}

	siblings := func(matches matcher) (names []string) {
		for _, f := range scopes[0].field.Fields {
			// Do not suggest a synonym that the object already has. For example, "name" probably does not mean "id" if
			// the object has an "id" field.
			_, isPresent := object[f.Name]
			isRedundant := isPresent && isSynonym(name, f.Name)
			if f.isSuggestible() && matches(name, f.Name) && !isRedundant {
				names = append(names, f.Name+commandSuffix(name, f))
			}
		}
		return names
	}

	elsewhere := func(matches matcher) []string {
		if paths := nearestFields(name, scopes, matches); len(paths) == 1 {
			return paths
		}
		// Suggest nothing if several objects have such a field, as with "name", because the intended place is
		// ambiguous.
		return nil
	}

	if isWrapper(object[name], scopes[0].field) && len(siblings(isTypo)) == 0 {
		return "move its fields up one level"
	}

	for _, attempt := range []struct {
		search  func(matcher) []string
		matches matcher
	}{
		{siblings, isSameWord},
		{siblings, isSynonym},
		{elsewhere, isSameWord},
		{siblings, isTypo},
		{siblings, isAbbreviation},
		{elsewhere, isSynonym},
	} {
		names := attempt.search(attempt.matches)
		switch {
		case len(names) == 1 && names[0] == name:
			return "move it to the top level"
		case len(names) == 1 || len(names) == 2:
			for n := range names {
				names[n] = strconv.Quote(names[n])
			}
			return fmt.Sprintf("did you mean %s?", strings.Join(names, " or "))
		}
	}
	return ""
}

// suggestForCommand returns advice for the field "command" in an app, in a job's run or in their container, and "" elsewhere.
// Compose passes that field to the image's entry point, as "args" does, whereas "cmd" bypasses the entry point.
func suggestForCommand(value any, object map[string]any, scopes []scope) string {
	imageFields := []string{"container", "docker", "ucr", "image"}
	n := slices.IndexFunc(scopes, func(s scope) bool { return !slices.Contains(imageFields, s.field.Name) })
	if n < 0 || scopes[n].field.Field("args") == nil {
		return ""
	}

	if n > 0 {
		return fmt.Sprintf("did you mean %q, outside of %q?", "args", scopes[n-1].field.Name)
	}

	_, isList := value.([]any)
	hasImage := slices.ContainsFunc(imageFields, func(name string) bool { return object[name] != nil })
	if isList || hasImage {
		return `did you mean "args"?`
	}
	return `did you mean "args", or "cmd" for a shell command?`
}

// commandSuffix returns the suffix to append to a suggested field so that the suggestion names a command line. For
// example, a user who wrote "cmd" is pointed to "exec.command.shell" instead of "exec". It returns "" unless the user
// wrote a synonym of a field that contains a command.
func commandSuffix(written string, f *Field) string {
	if isSynonym(written, f.Name) && isCommand(f.Field("command")) {
		return ".command.shell"
	}
	return ""
}

// isWrapper reports whether a value is an object whose fields all belong in the enclosing object, such as "resources":
// {"cpus": 1} in an app.
func isWrapper(value any, parent *Field) bool {
	inner, _ := value.(map[string]any)
	for name := range inner {
		if parent.Field(name) == nil {
			return false
		}
	}
	return len(inner) > 0
}

// nearestFields searches the other objects of the definition for fields that match name. It returns the paths of the
// matching fields that are the fewest levels away from the unknown field.
func nearestFields(name string, scopes []scope, matches matcher) (paths []string) {
	type candidate struct {
		scope
		distance int
	}
	var queue []candidate
	for n, s := range scopes {
		queue = append(queue, candidate{s, n})
	}

	isVisited := func(f *Field) bool { return slices.ContainsFunc(scopes, func(s scope) bool { return s.field == f }) }
	best := 0
	for ; len(queue) > 0; queue = queue[1:] {
		c := queue[0]
		for _, f := range c.field.Fields {
			if !f.isSuggestible() || isVisited(f) || isVisited(f.element()) {
				continue
			}

			path := strings.TrimPrefix(c.path+"."+f.Name, ".")
			if c.distance > 0 && matches(name, f.Name) {
				if len(paths) == 0 || c.distance < best {
					paths, best = []string{path}, c.distance
				} else if c.distance == best {
					paths = append(paths, path)
				}
			}

			if slices.Contains(lookalikes, f.Name) {
				continue
			}
			if f.Items != nil {
				queue = append(queue, candidate{scope{f.Items, path + "[]"}, c.distance + 1})
			} else {
				queue = append(queue, candidate{scope{f, path}, c.distance + 1})
			}
		}
	}
	return paths
}
