package textfile

import (
	"fmt"
	"strings"
	"unicode"
)

var lineEndings = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// WithLF returns a text in which every line ends with LF instead of CRLF or CR.
func WithLF(text string) string { return lineEndings.Replace(text) }

// Normalize is like ToUTF8, but also applies WithLF and removes the byte order marks of files that cat has joined.
func Normalize(data []byte) string {
	return WithLF(strings.ReplaceAll(string(ToUTF8(data)), ByteOrderMark, ""))
}

// EachLine calls visit for each line of a file, without its comment and the surrounding white space. It skips the lines that are then
// empty. Errors name the file and the line. A comment may have any encoding, because it has no meaning.
func EachLine(name string, visit func(line string) error) error {
	data, err := ReadBytes(name)
	if err != nil {
		return err
	}

	n := 0
	for line := range strings.Lines(Normalize(data)) {
		n++
		line = CutComment(line)
		if line == "" {
			continue
		}

		if problem := findProblem([]byte(line)); problem != "" {
			return fmt.Errorf("%s, %w", name, &Error{Line: n, Problem: problem})
		}
		if err := visit(line); err != nil {
			return fmt.Errorf("%s, line %d: %w", name, n, err)
		}
	}
	return nil
}

// CutComment returns a line without its comment and the surrounding white space. A comment begins at a # that starts the line or
// follows white space.
func CutComment(line string) string {
	previous := ' '
	for n, r := range line {
		if r == '#' && unicode.IsSpace(previous) {
			return strings.TrimSpace(line[:n])
		}
		previous = r
	}
	return strings.TrimSpace(line)
}

// ReadWords returns the words of a file, without those in comments. Its errors are those of EachLine.
func ReadWords(name string) (words []string, err error) {
	err = EachLine(name, func(line string) error {
		words = append(words, strings.Fields(line)...)
		return nil
	})
	return words, err
}
