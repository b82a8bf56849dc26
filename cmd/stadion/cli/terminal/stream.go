package terminal

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/term"

	"stadion/core/format"
)

// Stream wraps stdout or stderr and tracks the state of its terminal. A Stream with only a Writer behaves like a pipe.
type Stream struct {
	io.Writer
	Columns, Rows int  // terminal size; 0 if it is not a terminal
	ANSI          bool // use colors and redraw lines in place
	Timestamps    bool // prefix each line of PrintLine with the time

	liveLines int // the number of lines drawn by Redraw, which the next write erases
}

// NewStream returns a Stream for w. It enables ANSI on a terminal that supports it, unless NO_COLOR is set.
func NewStream(w io.Writer) *Stream {
	s := &Stream{Writer: w}
	if fd, ok := FD(w); ok {
		columns, rows, _ := term.GetSize(fd)
		s.Columns = cmp.Or(columns, 80)
		s.Rows = cmp.Or(rows, 24)
		s.ANSI = enableEscapes(fd) && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
	}
	return s
}

// IsTerminal reports whether the stream writes to a terminal.
func (s *Stream) IsTerminal() bool { return s.Columns > 0 }

// FD returns the file descriptor of an input or output, and reports whether it is a terminal.
func FD(file any) (fd int, ok bool) {
	f, ok := file.(*os.File)
	if !ok {
		return 0, false
	}
	return int(f.Fd()), term.IsTerminal(int(f.Fd()))
}

// PrintLine writes a permanent line, after erasing the lines drawn by Redraw.
func (s *Stream) PrintLine(format string, args ...any) {
	s.Redraw()
	if s.Timestamps {
		format = time.Now().Format(time.TimeOnly) + " " + format
	}
	fmt.Fprintln(s, strings.TrimRight(StripControls(fmt.Sprintf(format, args...)), " "))
}

// Redraw replaces the lines drawn by its previous call. It truncates each line to the terminal's width, because the
// next call could not completely erase a line that has wrapped.
func (s *Stream) Redraw(lines ...string) {
	text := ""
	if s.liveLines > 0 {
		text = fmt.Sprintf("\r\x1b[%dA\x1b[J", s.liveLines)
	}

	s.liveLines = min(len(lines), max(s.Rows-1, 1))
	for _, line := range lines[:s.liveLines] {
		text += format.Truncate(OneLine(line), max(s.Columns-1, 1)) + "\n"
	}
	if text != "" {
		fmt.Fprint(s, text)
	}
}
