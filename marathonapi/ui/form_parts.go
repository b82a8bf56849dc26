package ui

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/docker/go-units"
	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/marathonapi/definitions/editable"
)

// This file defines the parts that the forms of apps and jobs share.

// definition is the JSON of an app, pod or job that is being edited.
type definition = editable.Definition

// field describes a cell that is not in a list, and how to read and write its value.
type field struct {
	column
	read  func(d definition) string
	write func(d *definition, c *cell)
}

// fieldsPart returns a copy of p that has one row with the given fields.
func fieldsPart(p part, fields ...field) *part {
	for _, f := range fields {
		p.columns = append(p.columns, f.column)
	}

	p.HasLabels = !p.IsStacked
	p.read = func(d definition) [][]string {
		var texts []string
		for _, f := range fields {
			texts = append(texts, f.read(d))
		}
		return [][]string{texts}
	}
	p.write = func(d *definition, p *part) {
		for n, c := range p.Rows[0].Cells {
			if c.isEdited() {
				fields[n].write(d, c)
			}
		}
	}
	return &p
}

// errorPath converts a path such as container.volumes to the form in which the API's errors name it.
func errorPath(path string) string { return "/" + strings.ReplaceAll(path, ".", "/") }

func nilIfEmpty(text string) any {
	if text == "" {
		return nil
	}
	return text
}

// textField returns the field for the string at a path.
func textField(path string, c column) field {
	c.name, c.path = cmp.Or(c.name, path), cmp.Or(c.path, errorPath(path))
	read := func(d definition) string { return d.Get(path).String() }
	return field{c, read, func(d *definition, c *cell) { d.Set(path, nilIfEmpty(c.value())) }}
}

func numberField(path, label, unit string, width int) field {
	f := textField(path, column{Label: label, Unit: unit, Width: width})
	f.write = func(d *definition, c *cell) { c.setNumber(d, path) }
	return f
}

// setNumber writes the cell's number to a path, or removes that path if the cell is empty.
func (c *cell) setNumber(d *definition, path string) {
	text := c.value()
	if text == "" {
		d.Set(path, nil)
		return
	}

	n, err := strconv.ParseFloat(text, 64)
	// Accept a size with a unit, such as 2G.
	if size, sizeErr := units.RAMInBytes(text); err != nil && sizeErr == nil && c.Unit == "MiB" {
		n, err = float64(size)/units.MiB, nil
	}
	if err != nil || strings.ContainsAny(text, "nN") { // ParseFloat accepts NaN and Inf.
		c.Error = "Enter a number, such as 2 or 0.5."
		return
	}
	d.Set(path, n)
}

// require reports whether the cell has a value. If the cell is empty, require sets the message as its error.
func (c *cell) require(message string) bool {
	if c.value() == "" {
		c.Error = message
	}
	return c.value() != ""
}

// member is an element of an array, or a field of an object.
type member struct {
	name  string
	value definition // any JSON value; empty for a new member
}

func (m member) parsed() gjson.Result { return gjson.Parse(string(m.value)) }

func encodeValue(value any) definition {
	text, _ := core.EncodeJSON(value) // The callers pass strings and lists of strings.
	return definition(text)
}

// collection is the JSON array or object that a list edits. Several lists can edit different members of the same array or object, as the
// variables and the secrets do.
type collection struct {
	path     string
	isObject bool
	owns     func(member) bool // selects the members that the list shows; nil selects all
}

func (c collection) all(d definition) (members []member) {
	if value := d.Get(c.path); (c.isObject && value.IsObject()) || (!c.isObject && value.IsArray()) {
		for name, v := range value.ForEach {
			members = append(members, member{name.Str, definition(v.Raw)})
		}
	}
	return members
}

func (c collection) isForeign(m member) bool { return c.owns != nil && !c.owns(m) }

func (c collection) members(d definition) []member { return slices.DeleteFunc(c.all(d), c.isForeign) }

// replace replaces the members that belong to the list. The keys of kept are the old indexes of the members that remain. These members
// and those of other lists keep their order, and the added members follow them. The result can contain a name twice, which checkNames
// then reports.
func (c collection) replace(d *definition, kept map[int]member, added []member) {
	var members []member
	n := 0
	for _, m := range c.all(*d) {
		if c.isForeign(m) {
			members = append(members, m)
			continue
		}
		if next, isKept := kept[n]; isKept {
			members = append(members, next)
		}
		n++
	}

	if n == 0 && len(added) == 0 {
		return
	}
	if strings.HasPrefix(c.path, "container.") && !d.Has("container") {
		d.Set("container.type", "MESOS")
	}

	var texts []string
	for _, m := range append(members, added...) {
		text := string(m.value.JSON())
		if c.isObject {
			text = string(encodeValue(m.name)) + ":" + text
		}
		texts = append(texts, text)
	}

	if c.isObject {
		d.Set(c.path, json.RawMessage("{"+strings.Join(texts, ",")+"}"))
	} else {
		d.Set(c.path, json.RawMessage("["+strings.Join(texts, ",")+"]"))
	}
}

// write applies the rows of a list with one member per row. It calls update for each new and edited row.
func (c collection) write(d *definition, p *part, update func(*member, *row)) {
	old := c.members(*d)
	kept := map[int]member{}
	var added []member
	for _, r := range p.filledRows() {
		var m member
		if r.origin != newRow {
			m = old[r.origin]
		}
		if r.isEdited() {
			update(&m, r)
		}

		if r.origin == newRow {
			added = append(added, m)
		} else {
			kept[r.origin] = m
		}
	}
	c.replace(d, kept, added)
}

// checkNames sets an error for each name that occurs more than once in the resulting object. The first cell of a row holds the name.
func (c collection) checkNames(result definition, p *part) {
	counts, inRows := map[string]int{}, map[string]int{}
	for _, m := range c.all(result) {
		counts[m.name]++
	}

	// If several rows have the name, the last one gets the error. If the duplicate is in another list, the edited row gets it.
	for _, r := range p.filledRows() {
		inRows[r.Cells[0].value()]++
	}
	for _, r := range slices.Backward(p.filledRows()) {
		first := r.Cells[0]
		if name := first.value(); counts[name] > 1 && first.Error == "" && (inRows[name] > 1 || first.isEdited()) {
			first.Error, counts[name] = name+" appears twice.", 0
		}
	}
}

// listPart returns a copy of p that has one row for each member of a collection. The function texts returns the cells of a member, and
// update writes an edited row to its member.
func listPart(p part, c collection, texts func(member) []string, update func(*member, *row)) *part {
	p.paths = append(p.paths, errorPath(c.path))
	p.read = func(d definition) (rows [][]string) {
		for _, m := range c.members(d) {
			rows = append(rows, texts(m))
		}
		return rows
	}
	p.write = func(d *definition, p *part) { c.write(d, p, update) }
	return &p
}

// mapPart returns a copy of p that edits an object whose values are strings, such as the labels.
func mapPart(p part, c collection) *part {
	c.isObject = true
	p.finish = c.checkNames
	p.columns = []column{
		{name: "name", Label: "Name", Hint: "name", Width: 2, IsCode: true},
		{name: "value", Label: "Value", Hint: "value", Width: 4, IsCode: true, isVerbatim: true},
	}

	texts := func(m member) []string { return []string{m.name, m.parsed().String()} }
	return listPart(p, c, texts, func(m *member, r *row) {
		name, value := r.Cells[0], r.Cells[1]
		if name.isEdited() || r.origin == newRow {
			m.name = name.value()
			checkName(name)
		}
		if value.isEdited() || r.origin == newRow {
			m.value = encodeValue(value.value())
		}
	})
}

func checkName(c *cell) {
	if c.require("Enter a name.") && (strings.Contains(c.value(), "=") || strings.ContainsFunc(c.value(), unicode.IsSpace)) {
		c.Error = `A name cannot contain a space or "=".`
	}
}

const variablesPartName = "env"

func variablesPart(path string) *part {
	isPlain := func(m member) bool { return !isSecretReference(m) }
	return mapPart(part{Name: variablesPartName, Title: "Variables", Noun: "variable"}, collection{path: path, owns: isPlain})
}

func labelsPart(owns func(member) bool) *part {
	return mapPart(part{Name: "labels", Title: "Labels", Noun: "label", IsFolded: true}, collection{path: "labels", owns: owns})
}

// isSecretReference reports whether a volume or the value of a variable refers to a secret.
func isSecretReference(m member) bool { return m.parsed().IsObject() && m.value.Get("secret").Exists() }

// secretList edits the files and variables that receive a secret, together with the declarations of those secrets.
type secretList struct {
	files, variables collection
	declarations     string // the path of the object that maps names to sources
}

func secretsPart(volumes, env, declarations string) *part {
	l := secretList{
		files:        collection{path: volumes, owns: isSecretReference},
		variables:    collection{path: env, isObject: true, owns: isSecretReference},
		declarations: declarations,
	}
	return &part{
		Name: "secrets", Title: "Secrets", Noun: "secret", HasLabels: true, paths: []string{errorPath(declarations)},
		columns: []column{
			{name: "target", Label: "Variable or file", Hint: "NAME or /path", Width: 2, IsCode: true},
			{name: "source", Label: "Secret", Hint: "path under Secrets, not the value", Width: 4, IsCode: true},
		},
		read: l.read, write: l.write, finish: l.variables.checkNames,
	}
}

// read returns the rows of the files, followed by those of the variables. It prefixes a relative path with "./", because the form
// distinguishes a file from a variable by a slash in its first cell.
func (l secretList) read(d definition) (rows [][]string) {
	declared := d.Get(l.declarations).Map()
	add := func(target string, m member) {
		rows = append(rows, []string{target, declared[m.value.Get("secret").Str].Get("source").Str})
	}

	for _, m := range l.files.members(d) {
		file := m.value.Get("containerPath").Str
		if !path.IsAbs(file) {
			file = "./" + file
		}
		add(file, m)
	}
	for _, m := range l.variables.members(d) {
		add(m.name, m)
	}
	return rows
}

func (l secretList) write(d *definition, p *part) {
	files := l.files.members(*d)
	old := slices.Concat(files, l.variables.members(*d))
	declared, uses := editable.From(d.Get(l.declarations)), countSecretUses(*d)

	keptFiles, keptVariables := map[int]member{}, map[int]member{}
	var addedFiles, addedVariables []member
	for _, r := range p.filledRows() {
		var m member
		if r.origin != newRow {
			m = old[r.origin]
		}

		wasFile, isFile := r.origin != newRow && r.origin < len(files), strings.Contains(r.Cells[0].Text, "/")
		if !r.Cells[0].isEdited() {
			isFile = wasFile
		}
		if r.isEdited() {
			updateSecretUse(&m, r, isFile, &declared, uses)
		}

		switch {
		case isFile && wasFile:
			keptFiles[r.origin] = m
		case isFile:
			addedFiles = append(addedFiles, m)
		case r.origin >= len(files):
			keptVariables[r.origin-len(files)] = m
		default:
			addedVariables = append(addedVariables, m)
		}
	}
	l.files.replace(d, keptFiles, addedFiles)
	l.variables.replace(d, keptVariables, addedVariables)

	// A task cannot start until all declared secrets are available, so remove a declaration together with its last use.
	remaining := countSecretUses(*d)
	for name := range uses {
		if remaining[name] == 0 {
			declared.SetField(name, nil)
		}
	}
	d.Set(l.declarations, declared)
}

// countSecretUses returns how often a definition refers to each secret, including references that no row shows.
func countSecretUses(d definition) map[string]int {
	uses := map[string]int{}
	for _, name := range d.List("@dig:secret") {
		if name.Type == gjson.String {
			uses[name.Str]++
		}
	}
	return uses
}

// updateSecretUse writes a row to its file or variable. If the source has changed and nothing else uses the row's declaration, it changes
// that declaration. Otherwise, it makes the row refer to a declaration of the new source.
func updateSecretUse(m *member, r *row, isFile bool, declared *definition, uses map[string]int) {
	target, source := r.Cells[0], r.Cells[1]
	name := m.value.Get("secret").Str
	switch {
	case !source.require("Enter the path of a secret, such as shop/db."), !source.isEdited():
		// The row keeps its declaration.
	case uses[name] == 1:
		declaration := editable.From(declared.Field(name))
		declaration.Set("source", source.value())
		declared.SetField(name, declaration.JSON())
	default:
		name = declareSecret(declared, source.value())
		uses[name] += 2 // Count the declaration as shared, so that a later row does not change its source.
	}

	m.value.Set("secret", name)
	switch {
	case !target.isEdited() && r.origin != newRow:
		// The row keeps its path or name.
	case isFile:
		m.value.Set("containerPath", strings.TrimPrefix(target.value(), "./"))
	default:
		m.name, m.value = target.value(), ""
		m.value.Set("secret", name)
		checkName(target)
	}
}

// declareSecret returns the name under which a definition declares the secret with the given source. It adds a declaration if necessary.
func declareSecret(secrets *definition, source string) string {
	declared := gjson.ParseBytes(secrets.JSON()).Map()
	for _, name := range slices.Sorted(maps.Keys(declared)) {
		if declared[name].Get("source").Str == source {
			return name
		}
	}

	base := cmp.Or(core.DNSLabel(path.Base(source)), "secret")
	name := base
	for n := 2; declared[name].Exists(); n++ {
		name = fmt.Sprint(base, "-", n)
	}

	var entry definition
	entry.Set("source", source)
	secrets.SetField(name, entry.JSON())
	return name
}
