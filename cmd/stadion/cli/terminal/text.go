package terminal

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// StripControls replaces every control character except newline with a space, so that labels and messages written by other
// users cannot control the terminal.
func StripControls(text string) string {
	return strings.Map(func(r rune) rune {
		if r != '\n' && unicode.IsControl(r) {
			return ' '
		}
		return r
	}, text)
}

// OneLine is like StripControls, but also replaces newlines.
func OneLine(text string) string { return strings.ReplaceAll(StripControls(text), "\n", " ") }

// oneLineWithTabs is like OneLine, but keeps tabs, so that a diff shows a change from tabs to spaces.
func oneLineWithTabs(text string) string {
	parts := strings.Split(text, "\t")
	for n := range parts {
		parts[n] = OneLine(parts[n])
	}
	return strings.Join(parts, "\t")
}

// WrapWords breaks text into lines of at most width characters. A longer word gets a line of its own.
func WrapWords(text string, width int) (lines []string) {
	for word := range strings.FieldsSeq(text) {
		if n := len(lines) - 1; n >= 0 && utf8.RuneCountInString(lines[n]+" "+word) <= width {
			lines[n] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return lines
}

// MaxBarWidth is the maximum width of a bar, in cells.
const MaxBarWidth = 16

// Bar returns a bar that repeats the cell string part times. If total exceeds MaxBarWidth, the bar is scaled down
// proportionally, but it still has at least one cell unless part is 0.
func Bar(cell string, part, total int) string {
	if total > MaxBarWidth && part > 0 {
		part = max(1, part*MaxBarWidth/total)
	}
	return strings.Repeat(cell, max(part, 0))
}
