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

	"stadion/core/format"
	"stadion/marathonapi/client"
)

// Limits for showing a log on a page.
const (
	maxLineLength = 2000            // characters per line
	bytesPerLine  = 300             // average size of the HTML that is allowed per requested line
	agentTimeout  = 2 * time.Second // keeps an unresponsive agent from blocking the page
)

// logExcerpt holds the last lines of a log.
type logExcerpt struct {
	Task    string
	Lines   []logLine
	Cut     bool   // earlier lines may exist
	Problem string // why the log could not be read
}

// logLine is a log line. Its line number is unknown, so its ID is a hash of its text.
type logLine struct {
	ID   string
	HTML template.HTML
}

// readLog reads the last lines of a stream, or of both streams if stream is empty. If the search string is not empty,
// it returns only the lines that contain that string.
func (p *page) readLog(task client.TaskRef, stream string, lines int, search string) *logExcerpt {
	ctx, cancel := context.WithTimeout(p.r.Context(), agentTimeout)
	defer cancel()

	o := client.LogOptions{Stream: stream, Tail: lines}
	if search != "" {
		o.Tail = maxLogLines
	}
	text, err := p.downloadLog(ctx, task, o)

	if stream == "" {
		lines *= 2
	}
	e := newLogExcerpt(string(text), lines, search)
	e.Task = task.ID
	if err != nil {
		e.Problem = format.Sentence("cannot read the log: " + err.Error())
	}
	return e
}

// downloadLog returns a log. If the transfer fails, it returns the text that it has read together with the error.
func (p *page) downloadLog(ctx context.Context, task client.TaskRef, o client.LogOptions) ([]byte, error) {
	body, err := p.api.Logs(ctx, task, o)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(body)
}

// readExcerpt reads the last lines of both streams for a diagnosis. It omits the informational lines of Mesos.
func (p *page) readExcerpt(task client.TaskRef, lines int) *logExcerpt {
	ctx, cancel := context.WithTimeout(p.r.Context(), agentTimeout)
	defer cancel()

	text, err := p.api.LogExcerpt(ctx, task, lines)
	e := newLogExcerpt(text, 2*lines, "")
	e.Task = task.ID
	if err != nil {
		e.Problem = format.Sentence("cannot read the log: " + err.Error())
	}
	return e
}

func newLogExcerpt(text string, limit int, search string) *logExcerpt {
	e := &logExcerpt{}
	budget := limit*bytesPerLine + maxLineLength
	lines := slices.Collect(strings.Lines(strings.ToValidUTF8(text, "�")))

	for _, l := range slices.Backward(lines) {
		l = strings.TrimRight(l, "\r\n")
		if strings.Contains(strings.ToLower(l), strings.ToLower(search)) {
			// Progress bars overwrite themselves with carriage returns, so keep only the final state.
			html := colorize(format.Truncate(l[strings.LastIndexByte(l, '\r')+1:], maxLineLength))
			e.Lines = append(e.Lines, logLine{fmt.Sprintf("L%x", crc32.ChecksumIEEE([]byte(l))), html})
			budget -= len(html)
		}
		e.Cut = len(e.Lines) == limit || budget < 0
		if e.Cut {
			break
		}
	}

	slices.Reverse(e.Lines)

	// Equal lines have the same hash, so number them to keep the IDs unique.
	seen := map[string]int{}
	for n, l := range e.Lines {
		seen[l.ID]++
		if seen[l.ID] > 1 {
			e.Lines[n].ID += "-" + strconv.Itoa(seen[l.ID])
		}
	}
	return e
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
