package cli

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"

	"stadion/core/explain"
	"stadion/core/words"
)

// stream is stdout or stderr.
type stream struct {
	io.Writer
	columns, rows int  // of its terminal; 0: it is none
	ansi          bool // colours and lines that change in place are wanted (U-32)
	drawn         int  // lines at the end that the next output replaces
	stamped       bool // each line begins with the time
}

func newStream(w io.Writer) *stream {
	s := &stream{Writer: w}
	if fd, ok := terminal(w); ok {
		columns, rows, _ := term.GetSize(fd)
		s.columns, s.rows = cmp.Or(columns, 80), cmp.Or(rows, 24)
		s.ansi = os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
	}
	return s
}

// terminal is the descriptor of an input or output that is one.
func terminal(file any) (fd int, ok bool) {
	f, ok := file.(*os.File)
	if !ok {
		return 0, false
	}
	return int(f.Fd()), term.IsTerminal(int(f.Fd()))
}

// printable keeps what others wrote into labels and messages from steering the terminal.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if r != '\n' && unicode.IsControl(r) {
			return ' '
		}
		return r
	}, text)
}

func oneLine(text string) string { return strings.ReplaceAll(printable(text), "\n", " ") }

// line writes one that stays.
func (s *stream) line(format string, args ...any) {
	s.redraw()
	if s.stamped {
		format = time.Now().Format(time.TimeOnly) + " " + format
	}
	fmt.Fprintln(s, strings.TrimRight(printable(fmt.Sprintf(format, args...)), " "))
}

// redraw writes lines in place of those of the last call. They are cut, because one that wraps could not be erased.
func (s *stream) redraw(lines ...string) {
	text := ""
	if s.drawn > 0 {
		text = fmt.Sprintf("\r\x1b[%dA\x1b[J", s.drawn)
	}
	s.drawn = min(len(lines), max(s.rows-1, 1))
	for _, line := range lines[:s.drawn] {
		text += words.Cut(oneLine(line), max(s.columns-1, 1)) + "\n"
	}
	if text != "" {
		fmt.Fprint(s, text)
	}
}

// colours are those of U-60, as numbers of ANSI.
var colours = map[explain.Status]int{explain.Failing: 31, explain.Unhealthy: 31, explain.Unreachable: 31,
	explain.Waiting: 33, explain.Paused: 33, explain.Deploying: 34, explain.Starting: 34, explain.Running: 32,
	explain.Healthy: 32, "Failed": 31, "Succeeded": 32}

// table is rows of cells under a head, whose names are separated by blanks. Without a head it is indented.
type table struct {
	head string
	rows [][]any
}

func (t *table) add(cells ...any) { t.rows = append(t.rows, cells) }

// narrowest is what the last column keeps, also where the others fill the terminal.
const narrowest = 16

// table writes a table. On a terminal its last column is cut to fit, so that is never one of ids (U-32).
func (s *stream) table(t *table) {
	if len(t.rows) == 0 {
		return
	}
	rows, indent := t.rows, "  "
	if t.head != "" {
		var head []any
		for name := range strings.FieldsSeq(t.head) {
			head = append(head, name)
		}
		rows, indent = append([][]any{head}, rows...), ""
	}
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for n, cell := range row {
			widths[n] = max(widths[n], utf8.RuneCountInString(fmt.Sprint(cell))+3)
		}
	}
	out := bufio.NewWriter(s)
	defer out.Flush()
	for _, row := range rows {
		line, used := indent, len(indent)
		for n, cell := range row {
			text := oneLine(fmt.Sprint(cell))
			if n == len(row)-1 && s.columns > 0 && t.head != "" {
				text = words.Cut(text, max(s.columns-used, narrowest))
			}
			gap := strings.Repeat(" ", widths[n]-utf8.RuneCountInString(text))
			if word, _ := cell.(explain.Status); s.ansi && colours[word] != 0 {
				text = fmt.Sprintf("\x1b[%dm%s\x1b[0m", colours[word], text)
			}
			line, used = line+text+gap, used+widths[n]
		}
		fmt.Fprintln(out, strings.TrimRight(line, " "))
	}
}

// section writes a table that has rows, after an empty line.
func (s *stream) section(t *table) {
	if len(t.rows) > 0 {
		s.line("")
		s.table(t)
	}
}

// maxCells is how many cells draw an amount (U-13).
const maxCells = 16

// bar draws a part of a whole; what is not nothing has a cell.
func bar(cell string, part, whole int) string {
	if whole > maxCells && part > 0 {
		part = max(1, part*maxCells/whole)
	}
	return strings.Repeat(cell, max(part, 0))
}

// cells draws instances of which so many are wanted.
func cells(t explain.Tally, wanted int) string {
	whole := max(t.Total(), wanted)
	return bar("■", t.Serving, whole) + bar("◧", t.Starting, whole) + bar("□", whole-t.Total()+t.Waiting, whole) +
		bar("✗", t.Bad, whole)
}

// interruptible returns at Ctrl-C, which a read of the keyboard or of a pipe does not.
func interruptible[T any](ctx context.Context, read func() (T, error)) (none T, _ error) {
	var result T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = read()
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}

// interactive reports whether somebody can be asked.
func (c *call) interactive() bool {
	_, ok := terminal(c.in)
	return ok && c.log.columns > 0
}

// ask returns the line that is typed; the end of the input is an empty one.
func (c *call) ask(question string) (string, error) {
	fmt.Fprint(c.log, printable(question)+" ")
	answer, err := interruptible(c.ctx, func() (string, error) { return bufio.NewReader(c.in).ReadString('\n') })
	if err != nil {
		fmt.Fprintln(c.log)
	}
	return strings.TrimSpace(answer), c.ctx.Err()
}

// readInput reads all of stdin. Where that was a pipe into a command on a terminal, the keyboard takes its place.
func (c *call) readInput() ([]byte, error) {
	in := c.in
	text, err := interruptible(c.ctx, func() ([]byte, error) { return io.ReadAll(in) })
	if c.log.columns > 0 {
		if keyboard, err := os.Open("/dev/tty"); err == nil {
			c.in = keyboard
		}
	}
	return text, err
}

// sentences joins those that are not empty.
func sentences(all ...string) string {
	return strings.Join(strings.Fields(strings.Join(all, " ")), " ")
}

// quoted is a word as a shell takes it.
func quoted(word string) string {
	if word != "" && !strings.ContainsFunc(word, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("/._-+=:@,", r)
	}) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// short is what people call a deployment.
func short(deployment string) string { return deployment[:min(len(deployment), 8)] }
