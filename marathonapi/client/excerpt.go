package client

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"regexp"
	"strings"
)

const (
	maxExcerptBytes = 16 << 20
	// maxExcerptReads limits the attempts to get past Mesos's lines, which it writes before and after a task's output.
	maxExcerptReads = 3
)

// mesosLinePattern matches the informational lines that Mesos writes to a task's log, and its notices about deprecated
// TLS variables. It does not match other warnings or errors, which may explain a failure.
var mesosLinePattern = regexp.MustCompile(`^(?:I\d+ [\d:.]+ +\d+ ` +
	`(?:exec|executor|default_executor|v0_v1executor|process|openssl|fetcher|checker_process|health_checker)\.cpp:\d+\] ` +
	`|W\d+ [\d:.]+ +\d+ openssl\.cpp:\d+\] Usage of \w+ is deprecated` +
	`|Marked '/' as rslave|Preparing rootfs at '?/|Changing root to /|Executing pre-exec command '\{)`)

// LogExcerpt returns about the given number of lines from the end of each stream of a task's log, without the
// informational lines of Mesos. If the transfer fails, it returns the text that it has read together with the error.
func (c *Client) LogExcerpt(ctx context.Context, task TaskRef, lines int) (excerpt string, err error) {
	tail := lines
	for range maxExcerptReads {
		var omitted int
		excerpt, omitted, err = c.readWithoutMesosLines(ctx, task, tail)
		if err != nil || lines+omitted <= tail {
			break
		}
		tail = lines + omitted
	}
	return excerpt, err
}

func (c *Client) readWithoutMesosLines(ctx context.Context, task TaskRef, tail int) (text string, omitted int, err error) {
	log, err := c.Logs(ctx, task, LogOptions{Tail: tail})
	if err != nil {
		return "", 0, err
	}
	defer log.Close()

	data, err := io.ReadAll(io.LimitReader(log, maxExcerptBytes))
	var kept strings.Builder
	for line := range strings.Lines(string(data)) {
		if mesosLinePattern.MatchString(line) {
			omitted++
		} else {
			kept.WriteString(line)
		}
	}
	return kept.String(), omitted, err
}

// partialHeaderPattern matches an incomplete header of a line that Mesos may have logged.
var partialHeaderPattern = regexp.MustCompile(`^I(?:\d[\w :.]{0,80}\]?)?$`)

// WithoutMesosLines returns a reader that omits the informational lines of Mesos from a log. It does not wait for the end of
// a line, so that a prompt or a progress bar appears at once.
func WithoutMesosLines(log io.Reader) io.Reader { return &mesosLineFilter{log: bufio.NewReader(log)} }

type mesosLineFilter struct {
	log        *bufio.Reader
	isMidLine  bool // the last read has ended within a line
	isOmitting bool // the current line belongs to Mesos
}

func (f *mesosLineFilter) Read(data []byte) (n int, err error) {
	for n < len(data) && (n == 0 || f.log.Buffered() > 0) && err == nil {
		var line []byte
		if line, err = f.peekLine(); len(line) == 0 {
			break
		}

		if !f.isMidLine {
			f.isOmitting = mesosLinePattern.Match(line)
		}
		if !f.isOmitting {
			copied := copy(data[n:], line)
			if copied < len(line) {
				err = nil // The next read finds the end of the log again.
			}
			line = line[:copied]
			n += copied
		}

		f.isMidLine = line[len(line)-1] != '\n'
		_, _ = f.log.Discard(len(line)) // These bytes are buffered.
	}
	return n, err
}

// peekLine returns the available part of the current line. It waits for one byte, and for the rest of a header of Mesos.
func (f *mesosLineFilter) peekLine() ([]byte, error) {
	for wanted := 1; ; wanted = f.log.Buffered() + 1 {
		_, err := f.log.Peek(wanted)
		line, _ := f.log.Peek(f.log.Buffered())
		if end := bytes.IndexByte(line, '\n'); end >= 0 {
			return line[:end+1], nil
		}
		if err != nil || f.isMidLine || !partialHeaderPattern.Match(line) {
			return line, err
		}
	}
}
