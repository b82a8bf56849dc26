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

// form shows a definition as parts with rows of cells. It is a pure function: each request reads the rows from the same origin,
// replaces their text with the submitted one, and writes only the edited cells into a copy of the origin. A setting that no cell shows
// is therefore never lost, and neither is one whose cell is empty for a moment while the user types.
type form struct {
	Origin definition
	Parts  []*part
	Kind   string // what a new app runs; empty in all other forms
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

// part is a titled group of rows. It is a list if it has a Noun, and otherwise has exactly one row.
type part struct {
	Name, Title string
	Noun        string // names one row, as in "variable"
	HasLabels   bool   // the columns have headings
	IsStacked   bool   // each cell has a line of its own
	IsFolded    bool
	columns     []column
	paths       []string // the prefixes of the API's errors about the part
	blank       []string // the texts of a row that the user adds; may be shorter than the row

	read func(d definition) [][]string
	// write changes the definition according to the rows, and sets the errors of invalid cells.
	write func(d *definition, p *part)
	// finish is called with the result of the whole form. It may report errors and adapt the columns, and may be nil.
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

// cell is one input.
type cell struct {
	*column
	Name       string // of the input
	Text       string
	before     string // the text in the origin
	IsChanged  bool   // the text differs from the stored definition
	IsDisabled bool   // the other cells of the row leave this one without a meaning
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

// ID returns the value of the hidden input that tells the server about the row.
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

// browserText returns a text as a browser submits it if the user does not touch it.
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

// shownCell is a cell with the details of its place in the form.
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

// RowName names the row with the index n for screen readers, as in "variable 2, MODE".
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

// selectRows keeps the rows with the given IDs, and creates the new ones among them.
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

// edit carries out a button of a list, whose value is "add:PART", "paste:PART" or "remove:PART:KEY".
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

// focusOn gives the focus to the field with a name, or to the start of the part with that name.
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
	for _, name := range writeOrder(f.Parts) {
		p := f.part(name)
		filled := p.filledRows()
		if !p.IsTooLong() && (len(filled) != p.originCount || slices.ContainsFunc(filled, (*row).isEdited)) {
			p.write(&d, p)
		}
	}

	f.finish(d)
	return d
}

// writeOrder returns the names of the parts. The ports come last, because they renumber the labels and checks that refer to them.
func writeOrder(parts []*part) (names []string) {
	for _, p := range parts {
		names = append(names, p.Name)
	}
	if n := slices.Index(names, portsPart); n >= 0 {
		names = append(slices.Delete(names, n, n+1), portsPart)
	}
	return names
}

func (f *form) finish(result definition) {
	for _, p := range f.Parts {
		if p.finish != nil {
			p.finish(result, p)
		}
	}
}

func (p *part) filledRows() []*row { return slices.DeleteFunc(slices.Clone(p.Rows), (*row).isBlank) }

// reopen reads the rows from another origin. A row keeps its key if its first cell has the same text, so that the user goes on
// typing in the same variable or port.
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

// findStored returns the row's texts among those of the stored definition, or nil. The origin differs from that definition if the user
// has edited the JSON.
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

// attachError shows an error of the API at the cell or part that its path belongs to. It reports whether there is one.
func (f *form) attachError(path, text string) bool {
	isPrefix := func(prefix string) bool { return prefix != "" && strings.HasPrefix(path, prefix) }
	for _, p := range f.Parts {
		if slices.ContainsFunc(p.paths, isPrefix) {
			// Only the path says which row and setting the error is about.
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

// FoldedTitle lists the folded parts.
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
