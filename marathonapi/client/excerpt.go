package client

import (
	"bufio"
	"bytes"
	"context"
	"io"

	"stadion/core/lazyregexp"
)

const (
	maxExcerptBytes = 16 << 20
	// examinedLines is the number of lines of each stream from which an excerpt is chosen. A JVM prints up to 1,024 frames.
	examinedLines = 2000
)

// mesosLinePattern matches the informational lines that Mesos writes to a task's log, and its notices about deprecated
// TLS variables. It does not match other warnings or errors, which may explain a failure.
var mesosLinePattern = lazyregexp.New(`^(?:I\d+ [\d:.]+ +\d+ ` +
	`(?:exec|executor|default_executor|v0_v1executor|process|openssl|fetcher|checker_process|health_checker)\.cpp:\d+\] ` +
	`|W\d+ [\d:.]+ +\d+ openssl\.cpp:\d+\] Usage of \w+ is deprecated` +
	`|Marked '/' as rslave|Preparing rootfs at '?/|Changing root to /|Executing pre-exec command '\{)`)

// LogExcerpt returns the lines of a task's log that are most likely to explain a failure: the end of each stream and the last
// exceptions, with shortened stack traces. If a transfer fails, it returns the text that it has read together with the error.
func (c *Client) LogExcerpt(ctx context.Context, task TaskRef) (excerpt string, err error) {
	for _, name := range []string{"stdout", "stderr"} {
		text, isCombined, err := c.readStream(ctx, task, LogOptions{Stream: name, Tail: examinedLines})
		excerpt += summarizeLog(text)
		if err != nil || isCombined {
			return excerpt, err
		}
	}
	return excerpt, nil
}

func (c *Client) readStream(ctx context.Context, task TaskRef, o LogOptions) (text string, isCombined bool, err error) {
	log, err := c.Logs(ctx, task, o)
	if err != nil {
		return "", false, err
	}
	defer log.Close()

	data, err := io.ReadAll(WithoutMesosLines(io.LimitReader(log, maxExcerptBytes)))
	return string(data), IsCombinedLog(log), err
}

// partialHeaderPattern matches an incomplete header of a line that Mesos may have logged.
var partialHeaderPattern = lazyregexp.New(`^I(?:\d[\w :.]{0,80}\]?)?$`)

// WithoutMesosLines returns a reader that omits the informational lines of Mesos from a log. It does not wait for the end of
// a line, so that a prompt or a progress bar appears at once.
func WithoutMesosLines(log io.Reader) io.Reader { return &mesosLineFilter{log: bufio.NewReader(log)} }

type mesosLineFilter struct {
	log        *bufio.Reader
	isMidLine  bool // the last read has ended within a line
	isOmitting bool // the current line belongs to Mesos
	isInTree   bool // the current line is part of a process tree, which is not yet closed
}

// isMesosLine reports whether the line that begins with the given bytes belongs to Mesos. When the executor stops a command, its
// message continues with the command's process trees, between a line "[ " and a line "]".
func (f *mesosLineFilter) isMesosLine(start []byte) bool {
	switch {
	case f.isInTree:
		f.isInTree = start[0] != ']'
	case f.isOmitting && bytes.HasPrefix(start, []byte("[ \n")):
		f.isInTree = true
	default:
		return mesosLinePattern.Compiled().Match(start)
	}
	return true
}

func (f *mesosLineFilter) Read(data []byte) (n int, err error) {
	for n < len(data) && (n == 0 || f.log.Buffered() > 0) && err == nil {
		var line []byte
		if line, err = f.peekLine(); len(line) == 0 {
			break
		}

		if !f.isMidLine {
			f.isOmitting = f.isMesosLine(line)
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

		mayOpenTree := f.isOmitting && bytes.HasPrefix([]byte("[ "), line)
		isUndecided := mayOpenTree || partialHeaderPattern.Compiled().Match(line)
		if err != nil || f.isMidLine || !isUndecided {
			return line, err
		}
	}
}
