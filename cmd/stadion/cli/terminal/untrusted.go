package terminal

import (
	"bufio"
	"errors"
	"io"
	"unicode"
)

// maxColorSequence is the length in bytes of the longest color sequence that is passed to a terminal.
const maxColorSequence = 64

// CopyUntrusted copies all of r to the stream. Use it for text that a task or another user controls, such as a log.
//
// Files and pipes receive the bytes unchanged. On a terminal, escape sequences could write to the clipboard, change the
// window title or overwrite earlier lines. Control characters are therefore replaced with visible characters, except
// for newlines, tabs and color sequences.
func (s *Stream) CopyUntrusted(r io.Reader) error {
	if !s.IsTerminal() {
		_, err := io.Copy(s, r)
		return err
	}

	in := bufio.NewReader(r)
	out := bufio.NewWriter(s)
	isColored := false
	for {
		c, _, err := in.ReadRune()
		if err != nil {
			if isColored {
				out.WriteString("\x1b[0m")
			}
			if errors.Is(err, io.EOF) {
				err = nil
			}
			return errors.Join(err, out.Flush())
		}

		switch {
		case c == '\x1b' && s.ANSI && startsColorSequence(in):
			isColored = true
			out.WriteRune(c)
		case c == '\r' && isNext(in, '\n'):
			// Drop the carriage return of a Windows line break.
		case c == '\n' || c == '\t' || !unicode.IsControl(c):
			out.WriteRune(c) // ReadRune has already replaced invalid UTF-8 with U+FFFD
		case c < ' ':
			out.WriteString("^" + string(c+'@'))
		default:
			out.WriteRune(unicode.ReplacementChar)
		}

		if in.Buffered() == 0 {
			if err := out.Flush(); err != nil {
				return err
			}
		}
	}
}

// startsColorSequence reports whether the input after an escape character has the form "[1;31m".
func startsColorSequence(in *bufio.Reader) bool {
	if !isNext(in, '[') {
		return false
	}

	for n := 2; n <= maxColorSequence; n++ {
		text, err := in.Peek(n)
		if err != nil {
			return false
		}
		if last := text[n-1]; last != ';' && (last < '0' || last > '9') {
			return last == 'm'
		}
	}
	return false
}

func isNext(in *bufio.Reader, want byte) bool {
	next, err := in.Peek(1)
	return err == nil && next[0] == want
}
