package client

import (
	"fmt"
	"slices"
	"strings"

	"stadion/core/lazyregexp"
)

const (
	lastLines         = 15 // of a stream, after its stack traces have been shortened
	stackLines        = 4  // that remain of a stack trace
	earlierExceptions = 3  // that are quoted from the lines before lastLines
)

var (
	// framePattern matches the frames of Java, Node, .NET, Python, Ruby, PHP and Rust, and the header of a goroutine.
	framePattern = lazyregexp.New(`^\s+(at |from \S+:\d|File "|\.\.\. \d+ |\d+: )|^#\d+ |^goroutine \d+ `)
	// goFilePattern matches the second line of a frame of Go.
	goFilePattern = lazyregexp.New(`^\t\S+\.(go|s):\d+`)
	// exceptionPattern matches the message of an exception or a fatal error.
	exceptionPattern = lazyregexp.New(`(Error|Exception)( \[\w+\])?(:|\)?$)|(?i:^(error|panic|fatal|caused by)\b|\bfatal( error)?:)`)
)

// summarizeLog returns the end of a log, preceded by the last exceptions that the end lacks. The end alone is not enough, because
// many servers log their shutdown after the error.
func summarizeLog(text string) string {
	var lines []string
	for line := range strings.Lines(text) {
		if line = strings.TrimRight(line, " \t\r\n"); line != "" {
			lines = append(lines, line)
		}
	}
	if len(lines) == 0 {
		return ""
	}

	lines, isException := shortenStacks(lines)
	first := max(0, len(lines)-lastLines)
	kept := lines[first:]
	for n, found := first-1, 0; n >= 0 && found < earlierExceptions; n-- {
		if !isException[n] || slices.Contains(kept, lines[n]) {
			continue
		}

		quoted := []string{lines[n]}
		if n+1 < first {
			quoted = append(quoted, "…")
		}
		kept, first = append(quoted, kept...), n
		found++
	}
	return strings.Join(kept, "\n") + "\n"
}

// shortenStacks keeps only the innermost frames of each stack trace. It also returns the positions of the exceptions in the result.
func shortenStacks(lines []string) (short []string, isException map[int]bool) {
	isException = map[int]bool{}
	for len(lines) > 0 {
		stack := lines[:stackLength(lines)]
		if len(stack) == 0 {
			if exceptionPattern.MatchString(lines[0]) {
				isException[len(short)] = true
			}
			short, lines = append(short, lines[0]), lines[1:]
			continue
		}
		lines = lines[len(stack):]

		// Python prints the innermost frame last, and then the exception, whose class can have any name.
		isPython := isPythonFrame(stack[0])
		if omitted := len(stack) - stackLines; omitted > 1 {
			gap := []string{fmt.Sprintf("  … %d more lines of the stack trace", omitted)}
			if isPython {
				stack = slices.Concat(gap, stack[omitted:])
			} else {
				stack = slices.Concat(stack[:stackLines], gap)
			}
		}
		short = append(short, stack...)
		isException[len(short)] = isPython
	}
	return short, isException
}

// stackLength returns the number of leading lines that belong to a stack trace.
func stackLength(lines []string) int {
	for n, line := range lines {
		isPythonSource := isPythonFrame(lines[0]) && strings.HasPrefix(line, "  ")
		isGoFrame := slices.ContainsFunc(lines[n:min(n+2, len(lines))], goFilePattern.MatchString)
		if !isPythonSource && !isGoFrame && !framePattern.MatchString(line) {
			return n
		}
	}
	return len(lines)
}

func isPythonFrame(line string) bool { return strings.HasPrefix(line, `  File "`) }
