package specdiff

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/rogpeppe/go-internal/diff"

	"stadion/core/format"
	"stadion/core/redact"
	"stadion/marathonapi/types"
)

// DisplayField prepares a changed field for display. It hides secrets and truncates the values as DisplayValue does. If a
// value has several lines or is truncated, the result also has the complete difference in Lines.
func DisplayField(secret *regexp.Regexp, f types.Field) types.Field {
	shown := types.Field{Name: format.Truncate(f.Name, MaxValueLength)}
	if isSecret(secret, f.Name, f.From+f.To) {
		shown.From, shown.To = hide(f.From), hide(f.To)
		return shown
	}

	// Redact passwords before trimming the common prefix. The prefix may contain the text by which a password is
	// recognized.
	redactedFrom, redactedTo := RedactValue(secret, f.From), RedactValue(secret, f.To)
	from, to := trimCommonPrefix(redactedFrom, redactedTo)
	shown.From, shown.To = format.Truncate(from, MaxValueLength), format.Truncate(to, MaxValueLength)

	isTruncated := max(utf8.RuneCountInString(from), utf8.RuneCountInString(to)) > MaxValueLength
	if isTruncated || HasLines(f) {
		shown.Lines = diffLines(comparableLines(redactedFrom, f.From), comparableLines(redactedTo, f.To))
	}
	return shown
}

// HasLines reports whether a value of a changed field contains a line break.
func HasLines(f types.Field) bool {
	return strings.Contains(f.From, "\n") || strings.Contains(f.To, "\n")
}

// settingPattern matches a line such as "name = value" or "name: value". Its groups are the text before the value and the name.
var settingPattern = regexp.MustCompile(`(?m)^([ \t-]*([\w.-]+)[ \t]*[:=][ \t]+)\S.*$`)

// RedactValue replaces the credentials in a value, including the settings of a configuration file whose names match the
// secret pattern. The pattern may be nil.
func RedactValue(secret *regexp.Regexp, value string) string {
	value = redact.StringWith(secret, value)
	if secret == nil || !strings.Contains(value, "\n") {
		return value
	}

	return settingPattern.ReplaceAllStringFunc(value, func(line string) string {
		match := settingPattern.FindStringSubmatch(line)
		if secret.MatchString(match[2]) {
			return match[1] + redact.Placeholder
		}
		return line
	})
}

// hide returns Hidden, or "" for an absent value.
func hide(value string) string {
	if value == "" {
		return ""
	}
	return Hidden
}

// trimCommonPrefix removes most of the common prefix of two long strings, so that truncation does not hide their
// difference.
func trimCommonPrefix(a, b string) (string, string) {
	x, y := []rune(a), []rune(b)
	same := 0
	for same < min(len(x), len(y)) && x[same] == y[same] {
		same++
	}
	if skip := same - MaxValueLength/4; skip > MaxValueLength/2 {
		return "…" + string(x[skip:]), "…" + string(y[skip:])
	}
	return a, b
}

// hiddenSuffix starts the part of a line that is compared but not displayed. It cannot occur in a value, because it is
// not valid UTF-8.
const hiddenSuffix = "\xff"

// comparableLines returns a redacted value in which each redacted line has its original as a hidden suffix. A line
// therefore counts as changed even if only its password has changed.
func comparableLines(redacted, original string) []byte {
	lines, originals := strings.Split(redacted, "\n"), strings.Split(original, "\n")
	if len(lines) != len(originals) { // A password spans several lines, so the lines cannot be paired.
		return []byte(redacted)
	}

	for n := range lines {
		if lines[n] != originals[n] {
			lines[n] += hiddenSuffix + originals[n]
		}
	}
	return []byte(strings.Join(lines, "\n"))
}

// diffLines returns the unified diff of two results of comparableLines. The algorithm takes O(n log n) time for any input.
func diffLines(from, to []byte) (lines []string) {
	const headerLines = 3 // They name the two files.
	all := slices.Collect(strings.Lines(string(diff.Diff("", from, "", to))))

	for _, line := range all[min(headerLines, len(all)):] {
		visible, _, _ := strings.Cut(strings.TrimSuffix(line, "\n"), hiddenSuffix)
		lines = append(lines, strings.Clone(visible)) // A substring would keep the hidden suffixes in memory.
	}
	return lines
}

// lineOverhead is the approximate number of bytes that the markup of a line adds to a response.
const lineOverhead = 16

// LimitLines shortens the Lines of a field to about maxBytes, and appends the number of omitted lines. It returns the size
// of the lines that it has kept.
func LimitLines(f *types.Field, maxBytes int) (size int) {
	for n, line := range f.Lines {
		if size+len(line)+lineOverhead > maxBytes {
			note := fmt.Sprintf("(%s not shown)", format.Count(len(f.Lines)-n, "line"))
			f.Lines = slices.Concat(f.Lines[:n], []string{note})
			break
		}
		size += len(line) + lineOverhead
	}
	return size
}
