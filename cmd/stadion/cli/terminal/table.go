package terminal

import (
	"bufio"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"stadion/core"
)

// Table holds rows of cells. A cell is printed as by fmt.Sprint, unless it is a DetailCell. A core.Status or a TonedCell is colored.
type Table struct {
	Header string // the column names, separated by spaces; a table without a header is printed indented
	Rows   [][]any
}

// TonedCell is a cell with the color of a tone.
type TonedCell struct {
	Text string
	Tone core.Tone
}

// String implements fmt.Stringer.
func (c TonedCell) String() string { return c.Text }

// DetailCell is a cell whose text depends on the destination, and which may continue below its row.
type DetailCell interface {
	// Render returns the text of the cell and the lines to print below its row.
	Render(isTerminal bool) (text string, lines []string)
}

// AddRow appends a row. It must not have more cells than the header or, without a header, the first row.
func (t *Table) AddRow(cells ...any) { t.Rows = append(t.Rows, cells) }

// InsertColumn inserts a column with one cell for each row before the last column. It shows an empty cell as "-".
func (t *Table) InsertColumn(header string, cells []string) {
	columns := strings.Fields(t.Header)
	last := len(columns) - 1
	t.Header = strings.Join(slices.Insert(columns, last, header), " ")
	for n, row := range t.Rows {
		t.Rows[n] = slices.Insert(row, last, any(cmp.Or(cells[n], "-")))
	}
}

// renderDetails returns the rows with the text of each DetailCell, and the lines to write verbatim below each row.
func (t *Table) renderDetails(isTerminal bool) (rows [][]any, details [][]string) {
	details = make([][]string, len(t.Rows))
	for r, row := range t.Rows {
		row = slices.Clone(row)
		for n, cell := range row {
			if detailed, ok := cell.(DetailCell); ok {
				row[n], details[r] = detailed.Render(isTerminal)
			}
		}
		rows = append(rows, row)
	}
	return rows, details
}

// overflowIndent distinguishes the continuation of a row from the next row.
const overflowIndent = "  "

// detailIndent precedes the lines of a DetailCell.
const detailIndent = "    "

// PrintTable writes a table. If the last cell of a row does not fit in the terminal, it is written on separate lines
// below the row.
func (s *Stream) PrintTable(t *Table) {
	if len(t.Rows) == 0 {
		return
	}

	rows, details := t.renderDetails(s.IsTerminal())
	indent := "  "
	if t.Header != "" {
		var header []any
		for name := range strings.FieldsSeq(t.Header) {
			header = append(header, name)
		}
		rows = append([][]any{header}, rows...)
		details = append([][]string{nil}, details...)
		indent = ""
	}

	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for n, cell := range row {
			widths[n] = max(widths[n], utf8.RuneCountInString(fmt.Sprint(cell))+3)
		}
	}

	out := bufio.NewWriter(s)
	defer out.Flush()
	for r, row := range rows {
		isBodyRow := t.Header != "" && r > 0
		line, used, overflow := indent, len(indent), ""
		for n, cell := range row {
			text := OneLine(fmt.Sprint(cell))
			mayOverflow := isBodyRow && n > 0 && n == len(row)-1
			if mayOverflow && s.IsTerminal() && used+utf8.RuneCountInString(text) > s.Columns {
				overflow = text
				break
			}

			gap := strings.Repeat(" ", widths[n]-utf8.RuneCountInString(text))
			if color := cellColor(cell); s.ANSI && color != 0 {
				text = fmt.Sprintf("\x1b[%dm%s\x1b[0m", color, text)
			}
			line += text + gap
			used += widths[n]
		}

		// If the row has no other cells, the wrapped cell takes its place.
		if line = strings.TrimRight(line, " "); line != "" || overflow == "" {
			fmt.Fprintln(out, line)
		}
		for _, wrapped := range WrapWords(overflow, s.Columns-len(overflowIndent)) {
			fmt.Fprintln(out, overflowIndent+wrapped)
		}

		for _, detail := range details[r] {
			fmt.Fprintln(out, detailIndent+oneLineWithTabs(detail))
		}
	}
}

// PrintSection writes an empty line followed by a table. It writes nothing if the table has no rows.
func (s *Stream) PrintSection(t *Table) {
	if len(t.Rows) > 0 {
		s.PrintLine("")
		s.PrintTable(t)
	}
}

// toneColors holds the ANSI color codes, which match the colors of the web UI.
var toneColors = map[core.Tone]int{core.ToneBroken: 31, core.ToneGood: 32, core.ToneHeld: 33, core.ToneProgress: 34}

// cellColor returns the ANSI color code of a cell, or 0 if it has no color.
func cellColor(cell any) int {
	if toned, ok := cell.(TonedCell); ok {
		return toneColors[toned.Tone]
	}

	// Tables show the results of runs as statuses, which have no tone of their own.
	status, _ := cell.(core.Status)
	switch status {
	case "Failed":
		return toneColors[core.ToneBroken]
	case "Succeeded":
		return toneColors[core.ToneGood]
	}
	return toneColors[status.Tone()]
}
