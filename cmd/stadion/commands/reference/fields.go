package reference

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"stadion/marathonapi/checks/schema"
)

var kindTitles = map[schema.Kind]string{schema.App: "App", schema.Pod: "Pod", schema.Group: "Group",
	schema.Job: "Job", schema.Workflow: "Workflow", schema.ChronosJob: "Chronos job"}

// writeFields writes a section for each kind of definition. In each section, one table lists the top-level fields, and
// each field that has nested fields gets a subsection.
func writeFields(d *document) {
	described := map[string]string{}
	for _, kind := range schema.Kinds {
		definition := schema.Of(kind)
		d.block("## %s", kindTitles[kind])
		d.block("%s", prose(definition.Description))
		d.table(fieldColumns...)

		subsections := &document{}
		for _, f := range definition.Fields {
			w := fieldWriter{kindTitle: kindTitles[kind], section: f.Name, described: described}
			w.write(d, f.Name, f)
			if w.nested.Len() > 0 {
				subsections.block("### %s %s", w.kindTitle, code(f.Name))
				subsections.table(fieldColumns...)
				subsections.WriteString(w.nested.String())
			}
		}
		d.WriteString(subsections.String())
	}
}

var fieldColumns = []string{"Field", "Type", "Default", "Description"}

// fieldWriter writes one top-level field and collects the rows of its nested fields.
type fieldWriter struct {
	kindTitle string
	section   string // the name of the top-level field
	nested    document
	described map[string]string // maps the rows of an object's fields to a link to the first such object
}

// write adds the row of a field to d, and the rows of its nested fields to w.nested. If an earlier object has the same
// nested fields, the row links to that object instead.
func (w *fieldWriter) write(d *document, path string, f *schema.Field) {
	if f.ReadOnly {
		return
	}
	if f.Deprecated { // The JSON Schema describes the parts of deprecated fields.
		writeField(d, path, f, "")
		return
	}

	rows := &document{}
	f.Walk(func(path string, child *schema.Field) { writeField(rows, path, child, "") })
	if link := w.described[rows.String()]; link != "" {
		writeField(d, path, f, " See "+link+".")
		return
	}
	if rows.Len() > 0 {
		anchor := strings.ToLower(strings.ReplaceAll(w.kindTitle, " ", "-") + "-" + w.section)
		w.described[rows.String()] = fmt.Sprintf("[%s %s](#%s)", w.kindTitle, code(path), anchor)
	}

	writeField(d, path, f, "")
	w.writeChildren(path, f)
}

func (w *fieldWriter) writeChildren(path string, f *schema.Field) {
	for _, child := range f.Fields {
		w.write(&w.nested, path+"."+child.Name, child)
	}
	if f.Items != nil {
		w.writeChildren(path+"[]", f.Items)
	}
	if f.Values != nil {
		w.writeChildren(path+".*", f.Values)
	}
}

// writeField writes the row of a field, with a note in Markdown after its description.
func writeField(d *document, path string, f *schema.Field, note string) {
	description := prose(f.Description)
	if f.Deprecated {
		description = "**Deprecated.** " + description
	}
	if len(f.Enum) > 0 && len(f.Types) > 1 {
		description += " Allowed strings: " + code(f.Enum...) + "."
	} else if len(f.Enum) > 0 {
		description += " One of " + code(f.Enum...) + "."
	}
	d.row(code(path), typeName(f), defaultValue(f), description+limits(f)+note)
}

func typeName(f *schema.Field) string {
	switch {
	case f.Ref != "":
		return string(f.Ref)
	case f.Items != nil:
		return "list of " + typeName(f.Items)
	case f.Values != nil && len(f.Fields) == 0:
		return "map of " + typeName(f.Values)
	case len(f.Types) == 0:
		return "any value"
	}
	return strings.Join(f.Types, " or ")
}

func defaultValue(f *schema.Field) string {
	if f.Required {
		return "required"
	}
	if f.Default == nil {
		return ""
	}
	encoded, _ := json.Marshal(f.Default) // Defaults are decoded JSON values.
	return code(string(encoded))
}

// limits returns a sentence that describes the allowed range of a numeric field. It returns "" if the only limit is a
// minimum of 0, which most fields have.
func limits(f *schema.Field) string {
	format := func(n *float64) string { return strconv.FormatFloat(*n, 'f', -1, 64) }
	switch {
	case f.Min != nil && f.Max != nil:
		return fmt.Sprintf(" From %s to %s.", format(f.Min), format(f.Max))
	case f.Max != nil:
		return " At most " + format(f.Max) + "."
	case f.Min != nil && *f.Min != 0:
		return " At least " + format(f.Min) + "."
	}
	return ""
}
