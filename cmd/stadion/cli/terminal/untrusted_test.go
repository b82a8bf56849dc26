package terminal

import (
	"strings"
	"testing"
	"testing/iotest"
)

func TestUntrustedTextCannotControlATerminal(t *testing.T) {
	for input, want := range map[string]string{
		"a\x1b]52;c;aGk=\a\n":  "a^[]52;c;aGk=^G\n",
		"\x1b[2Ja\rb\r\n":      "^[[2Ja^Mb\n",
		"\u009b2J\x9b2J":       "\ufffd2J\ufffd2J",
		"\x1b[1;31mré\td\x1b[": "\x1b[1;31mré\td^[[\x1b[0m",
	} {
		var terminal, pipe strings.Builder
		for _, s := range []*Stream{{Writer: &terminal, Columns: 80, ANSI: true}, {Writer: &pipe}} {
			if err := s.CopyUntrusted(iotest.OneByteReader(strings.NewReader(input))); err != nil {
				t.Fatal(err)
			}
		}
		if terminal.String() != want || pipe.String() != input {
			t.Errorf("%q is %q on a terminal and %q in a pipe, want %q and the input", input, &terminal, &pipe, want)
		}
	}
}
