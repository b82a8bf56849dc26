package ui

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"stadion/core/format"
)

const (
	// maxRows is the length of the longest list that a form edits. A longer list is kept as it is. With all lists at this length, a
	// form still has fewer than the 10,000 values that package url parses.
	maxRows = 300

	newRow       = -1 // the origin of a row that the user has added
	maxWasLength = 12 // of an old value that fits beside the new one, in characters
)

// form shows a definition as a list of parts, each of which has rows of cells. The origin is the definition with which the user has opened
// the form, and the browser sends it back with every request.
//
// The server keeps no state between requests. Each request reads the rows from the origin, replaces the text of their cells with the
// submitted values, and writes only the edited cells to a copy of the origin. The form therefore keeps the settings that it does not
// show, even if a related cell is empty for a moment while the user types.
type form struct {
	Origin definition
	Parts  []*part
	Kind   string // the name of an appKind in the form of a new app; empty in all other forms
	Focus  string // the ID of the element that gets the focus

	Paste      *string // the text of the field for an .env file; nil while that field is closed
	PasteError string
}

// column describes the cells at one position of a part's rows.
type column struct {
	name              string
	Label, Unit, Hint string
	Width             int // in sixths of a row
	IsCode, IsHidden  bool
	Options           []string // the choices, if the cell is a selection
	path              string   // the prefix of the API's errors about the cell; may be empty
	isVerbatim        bool     // white space around the text belongs to the value
	hasLines          bool     // the cell is a text area even if its text has only one line
}

// part is a group of rows with a title. A part with a Noun is a list, to which the user can add rows. Any other part has exactly one row.
type part struct {
	Name, Title string
	Noun        string // names one row, as in "variable"
	HasLabels   bool   // the columns have headings
	IsStacked   bool   // each cell has a line of its own
	IsFolded    bool
	columns     []column
	paths       []string // the prefixes of the API's errors about the part
	blank       []string // the texts of a row that the user adds; may be shorter than the row

	// read returns the text of each cell in each row.
	read func(d definition) [][]string
	// write changes the definition according to the rows, and sets the errors of invalid cells.
	write func(d *definition, p *part)
	// finish is called after all parts have written their rows. It can report errors and adjust the columns. It may be nil.
	finish func(result definition, p *part)

	Form        *form
	Rows        []*row
	originCount int // the number of rows in the origin
	Error       string
}

// row is an element of a list, or the fields of a part that is not a list.
type row struct {
	Key    int // names the row's inputs, and stays the same while the form is open
	origin int // the index among the rows of the origin, or newRow
	Cells  []*cell
}

// cell is one input field in a row.
type cell struct {
	*column
	Name       string // of the input
	Text       string
	before     string // the text in the origin
	IsChanged  bool   // the text differs from the stored definition
	IsDisabled bool   // the cell does not apply, as for the path of a TCP check
	Was        string // the stored text, if it is short enough to show
	Error      string
}

func (c *cell) isEdited() bool { return c.Text != c.before }

func (c *cell) value() string {
	if c.isVerbatim {
		return c.Text
	}
	return strings.TrimSpace(c.Text)
}

// IsTextArea reports whether the cell needs a text area. An input would drop line breaks.
func (c *cell) IsTextArea() bool { return c.hasLines || strings.Contains(c.Text, "\n") }

// Choices returns the options of a selection, including a value from the JSON that is not among them.
func (c *cell) Choices() []string {
	if slices.Contains(c.Options, c.Text) {
		return c.Options
	}
	return append([]string{c.Text}, c.Options...)
}

// ID returns the key and the origin of the row. The form submits them in a hidden input, so that the server knows which rows exist.
func (r *row) ID() string { return fmt.Sprint(r.Key, ":", r.origin) }

func (r *row) isEdited() bool { return slices.ContainsFunc(r.Cells, (*cell).isEdited) }

// isBlank reports whether the user has added the row and typed nothing into it.
func (r *row) isBlank() bool {
	return r.origin == newRow && !slices.ContainsFunc(r.Cells, func(c *cell) bool { return c.Options == nil && c.value() != "" })
}

func (r *row) texts() (texts []string) {
	for _, c := range r.Cells {
		texts = append(texts, c.Text)
	}
	return texts
}

// browserText normalizes line breaks and NUL characters, which a browser changes even in a field that the user has not edited. Such a
// field would otherwise count as edited.
var browserText = strings.NewReplacer("\r\n", "\n", "\r", "\n", "\x00", "\uFFFD").Replace

func newForm(parts []*part, origin definition) *form {
	f := &form{Origin: origin, Parts: parts}
	for _, p := range parts {
		p.Form = f
		p.readRows()
	}
	return f
}

func (f *form) part(name string) *part {
	if n := slices.IndexFunc(f.Parts, func(p *part) bool { return p.Name == name }); n >= 0 {
		return f.Parts[n]
	}
	return nil
}

// Columns returns the visible columns.
func (p *part) Columns() []column {
	return slices.DeleteFunc(slices.Clone(p.columns), func(c column) bool { return c.IsHidden })
}

// IsTooLong reports whether the list can be edited only in the JSON.
func (p *part) IsTooLong() bool { return p.originCount > maxRows }

// AcceptsPaste reports whether the part imports an .env file.
func (p *part) AcceptsPaste() bool { return p.Name == variablesPartName }

// shownCell is the template data for a visible cell.
type shownCell struct {
	*cell
	AccessibleName string // empty if the cell has a visible label
	HasFocus       bool
}

// VisibleCells returns the visible cells of the row with the index n.
func (p *part) VisibleCells(n int) (cells []shownCell) {
	for _, c := range p.Rows[n].Cells {
		name := c.Label
		if p.Noun != "" {
			name = fmt.Sprintf("%s%s %d, %s", strings.ToUpper(p.Noun[:1]), p.Noun[1:], n+1, strings.ToLower(name[:1])+name[1:])
		}
		if c.Unit != "" {
			name += " (" + c.Unit + ")"
		}
		if p.IsStacked {
			name = ""
		}

		if !c.IsHidden {
			cells = append(cells, shownCell{c, name, p.Form.Focus == "field-"+c.Name})
		}
	}
	return cells
}

// RowName returns a name for the row with the index n that screen readers announce, such as "variable 2, MODE".
func (p *part) RowName(n int) string {
	return strings.TrimSuffix(fmt.Sprintf("%s %d, %s", p.Noun, n+1, format.Truncate(p.Rows[n].Cells[0].Text, 40)), ", ")
}

func (p *part) readRows() {
	all := p.read(p.Form.Origin)
	p.Rows, p.originCount = nil, len(all)
	if p.IsTooLong() {
		return
	}

	for n, texts := range all {
		r := p.newRow(n, n, texts)
		for _, c := range r.Cells {
			c.before = c.Text
		}
		p.Rows = append(p.Rows, r)
	}
}

func (p *part) newRow(key, origin int, texts []string) *row {
	r := &row{origin: origin}
	for n := range p.columns {
		c := &cell{column: &p.columns[n]}
		if n < len(texts) {
			c.Text = browserText(texts[n])
		} else if c.Options != nil {
			c.Text = c.Options[0]
		}
		r.Cells = append(r.Cells, c)
	}
	p.setKey(r, key)
	return r
}

func (p *part) setKey(r *row, key int) {
	r.Key = key
	for _, c := range r.Cells {
		c.Name = c.name
		if p.Noun != "" {
			c.Name = fmt.Sprintf("%s.%d.%s", p.Name, key, c.name)
		}
	}
}

func (p *part) nextKey() int {
	key := p.originCount
	for _, r := range p.Rows {
		key = max(key, r.Key+1)
	}
	return key
}

// addRow appends a row with the given texts. It returns nil if the list is full.
func (p *part) addRow(texts ...string) *row {
	if len(p.Rows) >= maxRows || p.IsTooLong() {
		p.Error = fmt.Sprintf("Edit lists with more than %d entries in the JSON.", maxRows)
		return nil
	}

	r := p.newRow(p.nextKey(), newRow, texts)
	p.Rows = append(p.Rows, r)
	return r
}

// load replaces the rows of the origin with the submitted ones.
func (f *form) load(values url.Values) {
	for _, p := range f.Parts {
		if p.Noun != "" && !p.IsTooLong() {
			p.selectRows(values["rows."+p.Name])
		}

		for _, r := range p.Rows {
			for _, c := range r.Cells {
				if values.Has(c.Name) {
					c.Text = browserText(values.Get(c.Name))
				}
			}
		}
	}
}

// selectRows replaces the rows with those that the browser has submitted. An ID that refers to a row of the origin selects that row, and
// any other ID creates an empty row.
func (p *part) selectRows(ids []string) {
	unused := p.Rows
	p.Rows = nil
	for _, id := range ids[:min(len(ids), maxRows)] {
		keyText, originText, _ := strings.Cut(id, ":")
		key, _ := strconv.Atoi(keyText)
		r := p.newRow(key, newRow, nil)
		if origin, err := strconv.Atoi(originText); err == nil && origin >= 0 && origin < len(unused) && unused[origin] != nil {
			r, unused[origin] = unused[origin], nil
			p.setKey(r, key)
		}
		p.Rows = append(p.Rows, r)
	}
}

// edit handles a click on a button of a list. The command is "add:PART", "paste:PART" or "remove:PART:KEY".
func (f *form) edit(command string) {
	verb, target, _ := strings.Cut(command, ":")
	name, key, _ := strings.Cut(target, ":")
	p := f.part(name)
	if p == nil || p.Noun == "" {
		return
	}

	switch verb {
	case "add":
		if r := p.addRow(p.blank...); r != nil {
			f.Focus = "field-" + r.Cells[0].Name
		}
	case "remove":
		p.Rows = slices.DeleteFunc(p.Rows, func(r *row) bool { return strconv.Itoa(r.Key) == key })
		f.Focus = "add-" + p.Name
	case "paste":
		f.Paste, f.Focus = cmp.Or(f.Paste, new("")), "field-dotenv"
	}
}

// focusOn moves the focus to the field with the given name. If the name is that of a part, the focus moves to the part's first cell, or
// to its Add button if it has no rows.
func (f *form) focusOn(name string) {
	f.Focus = "field-" + name
	if p := f.part(name); p != nil && len(p.Rows) == 0 {
		f.Focus = "add-" + name
	} else if p != nil {
		f.Focus = "field-" + p.Rows[0].Cells[0].Name
	}
}

// apply returns the origin with the user's edits. It sets the errors of invalid cells, whose edits may be missing from the result.
func (f *form) apply() definition {
	d := f.Origin
	for _, p := range f.Parts {
		if p.Name != portsPart && p.isEdited() {
			p.write(&d, p)
		}
	}

	// The ports are written last, because they renumber the labels and health checks that refer to them.
	if ports := f.part(portsPart); ports != nil && ports.isEdited() {
		ports.write(&d, ports)
	}

	f.finish(d)
	return d
}

// isEdited reports whether the user has added, removed or changed a row.
func (p *part) isEdited() bool {
	filled := p.filledRows()
	return !p.IsTooLong() && (len(filled) != p.originCount || slices.ContainsFunc(filled, (*row).isEdited))
}

func (f *form) finish(result definition) {
	for _, p := range f.Parts {
		if p.finish != nil {
			p.finish(result, p)
		}
	}
}

func (p *part) filledRows() []*row { return slices.DeleteFunc(slices.Clone(p.Rows), (*row).isBlank) }

// reopen replaces the origin and reads the rows again. A row keeps its key if its first cell still has the same text, so that the focus
// stays in the variable or port that the user is editing.
func (f *form) reopen(origin definition) {
	f.Origin = origin
	for _, p := range f.Parts {
		old, freeKey := p.Rows, p.nextKey()
		p.readRows()
		if p.Noun == "" {
			continue
		}

		for n, r := range p.Rows {
			k := slices.IndexFunc(old, func(o *row) bool { return !o.isBlank() && o.Cells[0].value() == r.Cells[0].value() })
			if k < 0 {
				p.setKey(r, freeKey+n)
				continue
			}
			p.setKey(r, old[k].Key)
			old = slices.Delete(old, k, k+1)
		}
		p.Rows = append(p.Rows, slices.DeleteFunc(old, func(r *row) bool { return !r.isBlank() })...)
	}
	f.finish(origin)
}

// markChanges highlights the cells that differ from the stored definition.
func (f *form) markChanges(stored definition) {
	for _, p := range f.Parts {
		all := p.read(stored)
		for _, r := range p.filledRows() {
			old := r.findStored(all, p.originCount)
			for n, c := range r.Cells {
				if old == nil {
					c.IsChanged = c.Text != ""
					continue
				}

				was := browserText(old[n])
				c.IsChanged = c.Text != was
				if c.name == "image" {
					was = shortenImages(was, c.Text).From
				}
				if c.IsChanged && c.Options == nil && !c.IsTextArea() && c.Width > 1 && utf8.RuneCountInString(was) <= maxWasLength {
					c.Was = was
				}
			}
		}
	}
}

// findStored returns the cells of the stored row that corresponds to r, or nil if there is none. The two rows can have different indexes,
// because the origin differs from the stored definition if the user has edited the JSON before opening the form.
func (r *row) findStored(stored [][]string, originCount int) []string {
	hasSameStart := func(texts []string) bool { return browserText(texts[0]) == r.Cells[0].before }
	if r.origin == newRow {
		return nil
	}
	if r.origin < len(stored) && (len(stored) == originCount || hasSameStart(stored[r.origin])) {
		return stored[r.origin]
	}
	if n := slices.IndexFunc(stored, hasSameStart); n >= 0 {
		return stored[n]
	}
	return nil
}

// formError is an error in a form, with the ID of the element that shows it.
type formError struct{ Text, Target string }

// Errors returns all errors in the order of the form.
func (f *form) Errors() (all []formError) {
	add := func(text, target string) {
		if text != "" {
			all = append(all, formError{text, target})
		}
	}

	for _, p := range f.Parts {
		for _, r := range p.Rows {
			for _, c := range r.Cells {
				if c.Error != "" && p.Noun == "" {
					add(c.Label+": "+c.Error, "field-"+c.Name)
				} else {
					add(c.Error, "field-"+c.Name)
				}
			}
		}
		add(p.Error, "error-part-"+p.Name)
	}
	add(f.PasteError, "field-dotenv")
	return all
}

// attachError adds an error of the API to the cell or part that edits the given path. It returns false if the form does not show that path.
func (f *form) attachError(path, text string) bool {
	isPrefix := func(prefix string) bool { return prefix != "" && strings.HasPrefix(path, prefix) }
	for _, p := range f.Parts {
		if slices.ContainsFunc(p.paths, isPrefix) {
			// The error appears below the whole list, so it includes the path to identify the row and the setting.
			p.Error = strings.TrimSpace(p.Error + " " + strings.TrimSuffix(path[1:]+": "+text, ".") + ".")
			return true
		}

		for _, r := range p.Rows {
			if n := slices.IndexFunc(r.Cells, func(c *cell) bool { return isPrefix(c.path) && !c.IsHidden }); n >= 0 {
				r.Cells[n].Error = strings.TrimSpace(r.Cells[n].Error + " " + format.Sentence(text))
				return true
			}
		}
	}
	return false
}

// IsUnfolded reports whether one of the folded parts has an error, an edit or the focus.
func (f *form) IsUnfolded() bool {
	isNotable := func(c *cell) bool { return c.Error != "" || c.IsChanged || c.isEdited() || f.Focus == "field-"+c.Name }
	hasNotableCell := func(r *row) bool { return slices.ContainsFunc(r.Cells, isNotable) }
	return slices.ContainsFunc(f.Parts, func(p *part) bool {
		return p.IsFolded && (p.Error != "" || f.Focus == "add-"+p.Name || slices.ContainsFunc(p.Rows, hasNotableCell))
	})
}

// FoldedTitle returns the heading of the folded section, which names its first parts.
func (f *form) FoldedTitle() string {
	var titles []string
	for _, p := range f.ShownParts(true) {
		titles = append(titles, p.Title)
	}

	const named = 3
	text := strings.Join(titles[:min(len(titles), named)], ", ")
	if len(titles) > named {
		text += " and more"
	}
	return text[:1] + strings.ToLower(text[1:])
}
