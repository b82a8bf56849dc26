package schema

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/format"
)

// KindOf infers the kind of a definition from the fields that it has.
func KindOf(definition map[string]any) Kind {
	has := func(name string) bool { return definition[name] != nil }
	_, hasRun := definition["run"].(map[string]any)
	_, hasSteps := definition["steps"].([]any)
	runsSomething := has("cmd") || has("args") || has("container")
	hasChronosField := has("schedule") || has("parents") || has("command")

	switch {
	case has("containers"):
		return Pod
	case has("apps"), has("groups"), has("enforceRole") && !runsSomething:
		return Group
	case hasSteps:
		return Workflow
	case hasRun:
		return Job
	case has("name") && !has("id") && hasChronosField:
		return ChronosJob
	}
	return App
}

// Warning describes a part of the source text that the API ignores, so that no check of the decoded definition can find it.
type Warning struct {
	Line    int    // 0 if it is unknown
	Message string // a clause that starts in lower case
	// IsUnknownField is true if the warning is about an unknown field. Otherwise, it is about a repeated or ignored field.
	IsUnknownField bool
	// Rejection is the message about an unknown field for a caller that rejects the field instead of ignoring it.
	Rejection string
}

// Mistakes holds the mistakes in one definition that the API ignores or explains poorly.
type Mistakes struct {
	// Warnings describes the ignored fields, ordered by line. It has at most maxMistakes entries.
	Warnings []Warning
	// Values describes up to maxMistakes misleading values. The package checks reports them.
	Values []MisleadingValue
	// UnknownFields lists the paths of all unknown fields, including comments, without list indexes. It has at most
	// maxMistakes entries.
	UnknownFields []string
	// MisspelledFields lists the paths of the ignored fields that resemble a known field, or that a repetition overrides with
	// another value. It has at most maxMistakes entries.
	MisspelledFields []string

	kind       Kind
	location   *Location
	wrongTypes []core.Detail // explanations of type errors, with paths such as /env/PORT and /args/0
}

// maxMistakes limits the warnings and the wrong types that are reported for one definition.
const maxMistakes = 50

// commentPattern matches the names of fields that hold comments or YAML anchors. Such fields cause no warning if the
// API ignores unknown fields for this kind of definition.
const commentPattern = `^(_|//|#|x-)`

var commentName = regexp.MustCompile(commentPattern)

// ignoresUnknownFields reports whether the API accepts definitions of this kind that have unknown fields.
func (k Kind) ignoresUnknownFields() bool { return k != Job && k != Workflow }

// FindMistakes checks a definition against the fields of its kind. Numbers in the definition must have been decoded as
// json.Number. The location may be nil.
func FindMistakes(kind Kind, definition map[string]any, location *Location) *Mistakes {
	m := &Mistakes{kind: kind, location: location}
	m.checkObject(definition, Of(kind), nil, nil)
	if kind == Pod {
		m.checkPortVariables(definition)
	}
	slices.SortStableFunc(m.Warnings, func(a, b Warning) int { return a.Line - b.Line })
	return m
}

// step is one field name or list index in the path to a value.
type step struct {
	name    string
	isIndex bool
}

func namesOf(path []step) (names []string) {
	for _, s := range path {
		names = append(names, s.name)
	}
	return names
}

// displayPath formats a path as in healthChecks[0].path.
func displayPath(path []step) (text string) {
	const maxNameLength = 100
	for _, s := range path {
		if s.isIndex {
			text += "[" + s.name + "]"
		} else {
			text += "." + format.Truncate(s.name, maxNameLength)
		}
	}
	return strings.TrimPrefix(text, ".")
}

// checkValue checks the value at a path. The outer argument lists the objects that enclose the value, from the
// innermost one up to the app, pod, group or job.
func (m *Mistakes) checkValue(value any, f *Field, path []step, outer []scope) {
	if f.Ref != "" {
		f, outer = Of(f.Ref), nil
	}

	// In a response, each element of pods is a status with the field spec.
	if pods, _ := value.([]any); f.Name == "pods" && len(pods) > 0 && valueAt(pods[0], "spec") == nil {
		m.warnAboutField(path, "the pods of a group are ignored; deploy each pod as a separate definition")
	}
	if f.ReadOnly || len(path) > 4*core.MaxPathDepth {
		return
	}

	switch value := value.(type) {
	case map[string]any:
		m.checkObject(value, f, path, outer)
	case []any:
		for n := 0; n < len(value) && f.Items != nil; n++ {
			m.checkValue(value[n], f.Items, append(slices.Clip(path), step{strconv.Itoa(n), true}), outer)
		}
	case string:
		m.checkString(value, f, path)
	}

	advice := cmp.Or(structureAdvice(value, f), typeAdvice(value, f))
	if advice != "" && m.kind != ChronosJob && len(m.wrongTypes) < maxMistakes {
		m.wrongTypes = append(m.wrongTypes,
			m.detail("/"+strings.Join(namesOf(path), "/"), namesOf(path), advice))
	}
}

func (m *Mistakes) checkObject(object map[string]any, f *Field, path []step, outer []scope) {
	if len(f.Fields) > 0 {
		outer = slices.Concat([]scope{{f, displayPath(path)}}, outer)
	}

	for _, name := range slices.Sorted(maps.Keys(object)) {
		at := append(slices.Clip(path), step{name: name})
		if l := m.location.At(namesOf(at)...); l != nil && l.isRepeated && !commentName.MatchString(name) {
			m.warnAboutField(at, fmt.Sprintf("the field %q is repeated, and only its last value is used", displayPath(at)))
			if l.hasLostValue && len(m.MisspelledFields) < maxMistakes {
				m.MisspelledFields = append(m.MisspelledFields, displayPath(at))
			}
		}

		if known := f.Field(name); known != nil {
			m.checkValue(object[name], known, at, outer)
		} else if f.Values != nil {
			m.checkReferences(name, at)
			m.valueReporter(namesOf(at))(keyWarning(f, name))
			m.checkValue(object[name], f.Values, at, outer)
		} else if len(f.Fields) > 0 {
			m.addUnknownField(name, object, at, outer)
		}
	}
}

func (m *Mistakes) warnAboutField(path []step, message string) {
	if len(m.Warnings) < maxMistakes {
		m.Warnings = append(m.Warnings, Warning{Line: m.location.At(namesOf(path)...).Line(), Message: message})
	}
}

// addUnknownField records an unknown field of an object, and warns about it unless it is a comment. The argument at is
// the path of the field.
func (m *Mistakes) addUnknownField(name string, object map[string]any, at []step, outer []scope) {
	if len(m.UnknownFields) < maxMistakes {
		names := slices.DeleteFunc(slices.Clone(at), func(s step) bool { return s.isIndex })
		m.UnknownFields = append(m.UnknownFields, displayPath(names))
	}

	isComment := m.kind.ignoresUnknownFields() && commentName.MatchString(name)
	if isComment || len(m.Warnings) == maxMistakes {
		return
	}

	problem := fmt.Sprintf("unknown field %q", displayPath(at))
	advice := suggest(name, object, outer)
	if advice != "" {
		advice = "; " + advice
	}

	w := Warning{Line: m.location.At(namesOf(at)...).Line(), Message: problem + advice, Rejection: problem + advice, IsUnknownField: true}
	if m.kind.ignoresUnknownFields() {
		w.Message = problem + " is ignored" + advice
	}
	m.Warnings = append(m.Warnings, w)

	if m.kind.ignoresUnknownFields() && advice != "" && len(m.MisspelledFields) < maxMistakes {
		m.MisspelledFields = append(m.MisspelledFields, displayPath(at))
	}
}

// typeAdvice explains how to fix a value that lacks quotes or must not be quoted. It returns "" for any other value.
func typeAdvice(value any, f *Field) string {
	needsString := f.allows(typeString) && f.Enum == nil
	switch value := value.(type) {
	case json.Number:
		if needsString {
			return "must be a string, not a number; put it in quotes"
		}
	case bool:
		if needsString {
			return "must be a string, not a boolean; put it in quotes"
		}
	case nil:
		if needsString && f.Name == "" {
			return `must be a string; write "" for an empty value`
		}
	case string:
		_, err := strconv.ParseFloat(value, 64)
		switch {
		case err == nil && (f.allows(typeNumber) || f.allows(typeInteger)):
			return "must be a number, not a string; remove the quotes"
		case (value == "true" || value == "false") && f.allows(typeBoolean):
			return "must be a boolean, not a string; remove the quotes"
		}
	}
	return ""
}

// HasWrongTypes reports whether any value lacks quotes, must not be quoted or has the wrong structure.
func (m *Mistakes) HasWrongTypes() bool { return len(m.wrongTypes) > 0 }

// listIndex converts list indexes in the API's error paths to ordinary path segments, so that /args(0) becomes /args/0.
var listIndex = strings.NewReplacer("(", "/", ")", "")

// Explain rewrites the error details from the API for readability. It replaces type errors with advice,
// translates Marathon's error keys, and adds line numbers.
func (m *Mistakes) Explain(details []core.Detail) []core.Detail {
	out := slices.Clone(m.wrongTypes)
	for _, d := range details {
		path := listIndex.Replace(d.Path) + "/"
		if !slices.ContainsFunc(m.wrongTypes, func(w core.Detail) bool { return strings.HasPrefix(path, w.Path+"/") }) {
			steps := strings.FieldsFunc(path, func(r rune) bool { return r == '/' })
			out = append(out, m.detail(d.Path, steps, format.Violation(strings.Join(d.Errors, "; "))))
		}
	}
	return out
}

// detail builds an error detail. It appends the line number of the value that steps points to, if that is known.
func (m *Mistakes) detail(path string, steps []string, message string) core.Detail {
	if len(steps) > 0 && m.location != nil && m.location.children[steps[0]] != nil {
		message += fmt.Sprintf(" (line %d)", m.location.At(steps...).Line())
	}
	return core.Detail{Path: path, Errors: []string{message}}
}
