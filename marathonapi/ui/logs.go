package ui

import (
	"context"
	"fmt"
	"hash/crc32"
	"html/template"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"stadion/core/format"
	"stadion/marathonapi/client"
	"stadion/marathonapi/client/logs"
	"stadion/offers/inspect"
)

// Limits for showing a log on a page.
const (
	maxLineLength = 2000            // characters per line
	bytesPerLine  = 300             // average size of the HTML that is allowed per requested line
	agentTimeout  = 2 * time.Second // keeps an unresponsive agent from blocking the page

	excerptLines  = 50  // of a diagnosis
	contextLines  = 3   // before and after a match
	maxStackLines = 100 // indented lines after a match
)

// logExcerpt holds the last lines of a log.
type logExcerpt struct {
	Task    string
	Lines   []logLine
	Cut     bool   // earlier lines may exist
	Problem string // why the log could not be read
	Note    string // which lines the result may lack
}

// logLine is a log line. Its line number is unknown, so its ID is a hash of its text.
type logLine struct {
	ID   string
	HTML template.HTML
}

var errorPattern = regexp.MustCompile(`(?i)\b(fatal|panic|\w*error|\w*exception)\b`)

// MentionsError reports whether an excerpt should highlight the line.
func (l logLine) MentionsError() bool { return errorPattern.MatchString(string(l.HTML)) }

// readLog reads the last lines of a stream. If the search string is not empty, it returns the last matches and their context.
func (p *page) readLog(task client.TaskRef, stream string, lines int, search string) *logExcerpt {
	ctx, cancel := context.WithTimeout(p.r.Context(), agentTimeout)
	defer cancel()

	o := client.LogOptions{Stream: stream, Tail: lines}
	if search != "" {
		o.Tail = maxLogLines
	}
	text, mayLackLines, err := p.downloadLog(ctx, task, o)

	e := newLogExcerpt(text, lines, search)
	e.Task, e.Problem = task.ID, describeLogError(err)
	if search != "" && mayLackLines {
		e.Note = "Only the end of the log was searched. The tab Logs of the app searches further back."
	}
	return e
}

// readLogAt reads the lines around the first line with an ID. If that line is gone, it says so and returns the last lines.
func (p *page) readLogAt(task client.TaskRef, stream, id string) *logExcerpt {
	ctx, cancel := context.WithTimeout(p.r.Context(), searchTimeout)
	defer cancel()

	// The log may have grown since the search.
	text, _, err := p.downloadLog(ctx, task, client.LogOptions{Stream: stream, Tail: 2 * logs.SearchedLines})
	e := newExcerptAt(text, id)
	e.Task, e.Problem = task.ID, describeLogError(err)
	return e
}

func newExcerptAt(text, id string) *logExcerpt {
	lines := splitLines(text)
	n := slices.IndexFunc(lines, func(line string) bool { return lineID(line) == id })
	if n < 0 {
		e := newLogExcerpt(text, defaultLogLines, "")
		e.Note = "The selected line is no longer near the end of the log. Download the log to find it."
		return e
	}

	// A page that is too large loses its first lines, so the following lines must leave room for the selected one.
	end := n + 1
	for size := 0; end < min(len(lines), n+defaultLogLines/2) && size < defaultLogLines*bytesPerLine/2; end++ {
		size += len(renderLogLine(lines[end], "", false))
	}
	return newLogExcerpt(strings.Join(lines[max(0, end-defaultLogLines):end], "\n"), defaultLogLines, "")
}

func describeLogError(err error) string {
	if err == nil {
		return ""
	}
	return format.Sentence("cannot read the log: " + err.Error())
}

// downloadLog returns the end of a log, and reports whether the log may have earlier lines. If the transfer fails, it returns the
// text that it has read together with the error.
func (p *page) downloadLog(ctx context.Context, task client.TaskRef, o client.LogOptions) (text string, isPart bool, err error) {
	body, err := p.api.Logs(ctx, task, o)
	if err != nil {
		return "", false, err
	}
	defer body.Close()

	data, err := io.ReadAll(io.LimitReader(body, maxMergedBytes))
	text = string(data)
	isPart = client.IsRotatedLog(body) || len(text) >= inspect.MaxTailBytes || strings.Count(text, "\n")+1 >= o.Tail
	return text, isPart, err
}

// readExcerpt reads the lines that are shown with a diagnosis.
func (p *page) readExcerpt(task client.TaskRef) *logExcerpt {
	ctx, cancel := context.WithTimeout(p.r.Context(), agentTimeout)
	defer cancel()

	text, err := p.api.LogExcerpt(ctx, task)
	e := newLogExcerpt(text, excerptLines, "")
	e.Task, e.Problem = task.ID, describeLogError(err)
	return e
}

// newLogExcerpt returns the last lines of a text, or about that many lines around the last matches of a search.
func newLogExcerpt(text string, limit int, search string) *logExcerpt {
	lines := splitLines(text)
	e := &logExcerpt{}
	isMatch := (&logs.Query{Search: search}).Matches
	if search == "" {
		e.Cut = len(lines) >= limit
		lines = lines[max(0, len(lines)-limit):]
	} else {
		lines, e.Cut = selectMatches(lines, limit, isMatch)
	}

	budget := max(limit, len(lines))*bytesPerLine + maxLineLength
	ids := lineIDs(lines)
	for n, l := range slices.Backward(lines) {
		html := renderLogLine(l, search, true)
		e.Lines = append(e.Lines, logLine{ids[n], html})

		if budget -= len(html); budget < 0 {
			e.Cut = true
			break
		}
	}

	slices.Reverse(e.Lines)
	return e
}

// splitLines returns the lines of a text in valid UTF-8, without their line breaks.
func splitLines(text string) (lines []string) {
	for line := range strings.Lines(strings.ToValidUTF8(text, "�")) {
		lines = append(lines, strings.TrimRight(line, "\r\n"))
	}
	return lines
}

// renderLogLine converts a line to HTML that shows the search string. With isMarked, it highlights a line that contains the string.
func renderLogLine(line, search string, isMarked bool) template.HTML {
	// Progress bars overwrite themselves with carriage returns, so keep only the final state.
	visible := format.Truncate(line[strings.LastIndexByte(line, '\r')+1:], maxLineLength)
	isMatch := (&logs.Query{Search: search}).Matches
	if !isMatch(line) {
		return colorize(visible)
	}

	if !isMatch(visible) {
		// ToLower maps each character to one character, so both strings have the match at the same position.
		before, _, _ := strings.Cut(strings.ToLower(line), strings.ToLower(search))
		start := max(0, utf8.RuneCountInString(before)-maxLineLength/4)
		visible = format.Truncate(strings.ReplaceAll(string([]rune(line)[start:]), "\r", " "), maxLineLength)
		if start > 0 {
			visible = "…" + visible
		}
	}
	if isMarked {
		return "<mark>" + colorize(visible) + "</mark>"
	}
	return colorize(visible)
}

func lineID(line string) string { return fmt.Sprintf("L%x", crc32.ChecksumIEEE([]byte(line))) }

// lineIDs returns the ID of each line. Equal lines have the same hash, so they are numbered.
func lineIDs(lines []string) (ids []string) {
	seen := map[string]int{}
	for _, line := range lines {
		id := lineID(line)
		if seen[id]++; seen[id] > 1 {
			id += "-" + strconv.Itoa(seen[id])
		}
		ids = append(ids, id)
	}
	return ids
}

// selectMatches returns the last matches with the lines around them, and reports whether the limit has excluded a match. The context
// includes the indented lines after a match, so that a stack trace is complete.
func selectMatches(lines []string, limit int, isMatch func(string) bool) (selected []string, isCut bool) {
	isIndented := func(line string) bool { return strings.HasPrefix(line, " ") || strings.HasPrefix(line, "\t") }

	first := len(lines) // the earliest selected line
	for n, line := range slices.Backward(lines) {
		if !isMatch(line) {
			continue
		}
		if isCut = len(selected) >= limit; isCut {
			break
		}

		end := n + 1
		for end < min(first, n+maxStackLines) && isIndented(lines[end]) {
			end++
		}
		end = min(end+contextLines, first)
		if end < first && len(selected) > 0 {
			selected = append(selected, "…")
		}

		first = max(0, n-contextLines)
		for _, l := range slices.Backward(lines[first:end]) {
			selected = append(selected, l)
		}
	}

	slices.Reverse(selected)
	return selected, isCut
}

// escapePattern matches terminal control sequences (ECMA-48). The capture group holds the parameters of SGR sequences,
// which set colors.
var escapePattern = regexp.MustCompile(`\x1b\[([0-9;]*)m|\x1b\[[0-?]*[ -/]*[@-~]|\x1b\][^\a\x1b]*(?:\a|\x1b\\)|\x1b`)

// colorize converts a log line to HTML, with a CSS class for each of the eight basic ANSI colors. It ignores other
// colors, because they would need inline styles, which the Content Security Policy forbids.
func colorize(text string) template.HTML {
	var out strings.Builder
	color, from := "", 0
	write := func(part string) {
		part = template.HTMLEscapeString(part)
		if part != "" && color != "" {
			part = `<span class="c` + color + `">` + part + `</span>`
		}
		out.WriteString(part)
	}

	for _, m := range escapePattern.FindAllStringSubmatchIndex(text, -1) {
		write(text[from:m[0]])
		from = m[1]
		if setsColor := m[2] >= 0; setsColor {
			color = nextColor(color, text[m[2]:m[3]])
		}
	}
	write(text[from:])
	return template.HTML(out.String())
}

func nextColor(color, parameters string) string {
	for text := range strings.SplitSeq(parameters, ";") {
		switch n, _ := strconv.Atoi(text); {
		case n == 38, n == 48: // The remaining parameters select an extended color.
			return color
		case n == 0, n == 39:
			color = ""
		case n/10 == 3, n/10 == 9:
			color = strconv.Itoa(n % 10)
		}
	}
	return color
}
