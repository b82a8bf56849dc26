package waiting

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/cmd/stadion/polling"
	"stadion/core"
	"stadion/core/format"
)

const (
	heartbeatInterval = 45 * time.Second // ensures that CI logs get a line at least every minute

	// MaxOutage is how long a wait tolerates an unreachable server, for example during a leader change.
	MaxOutage = 2 * time.Minute
)

// reasonIndent precedes the lines that explain a row of progress on a terminal.
const reasonIndent = "    "

// ErrInterrupted is the error of a wait whose context was canceled.
var ErrInterrupted = errors.New("the wait was interrupted")

// TimeoutError is the error of a wait that has timed out. The operation continues.
type TimeoutError struct {
	Last *Progress // the progress at the time of the timeout
}

// Error includes the last progress.
func (e *TimeoutError) Error() string { return "the wait timed out: " + e.Last.String() }

// Waiter waits for the operations of one command. All fields are required.
type Waiter struct {
	Log     *terminal.Stream // receives the progress
	Printed ProgressLog      // the lines in Log so far; waits that share it do not repeat each other

	// SentRequests returns the number of requests so far. A check that sends more requests is repeated less often.
	SentRequests func() int64
	// IsOutage reports whether the error of a check means that the server is unreachable.
	IsOutage func(err error) bool
	// FormatMessage prepares a message of the server for the user.
	FormatMessage func(message string) string
	// FormatAdvice returns a suggested command with its label, or "" for nil.
	FormatAdvice func(advice *core.Advice) string
}

// Poll calls check repeatedly and prints the progress that it returns. It stops when check returns nil progress or an error
// other than an outage of up to MaxOutage. It returns ErrInterrupted if ctx is canceled, and a *TimeoutError after the timeout.
// A timeout of 0 means no limit.
func (w Waiter) Poll(ctx context.Context, timeout time.Duration, check func() (*Progress, error)) error {
	defer w.Log.Redraw()

	start := time.Now()
	lastResponse, lastPrinted := start, start

	pacer := polling.NewPacer()
	for {
		sentBefore := w.SentRequests()
		p, err := check()
		switch {
		case ctx.Err() != nil:
			return ErrInterrupted
		case err != nil && w.IsOutage(err) && time.Since(lastResponse) < MaxOutage:
			p = &Progress{Text: "cannot reach the server, retrying"}
		case err != nil || p == nil:
			return err
		default:
			lastResponse = time.Now()
		}

		if timeout > 0 && time.Since(start) >= timeout {
			return &TimeoutError{Last: p}
		}

		rows, elapsed := p.DisplayedRows(), format.Duration(time.Since(start))
		switch {
		case w.Log.ANSI:
			w.drawProgress(rows, elapsed)
		case w.logProgress(rows):
			lastPrinted = time.Now()
		case time.Since(lastPrinted) >= heartbeatInterval:
			row := slices.MinFunc(rows, urgentFirst)
			w.Log.PrintLine("%s (still waiting after %s)", row.headline(), elapsed)
			lastPrinted = time.Now()
		}

		pacer.Pause(ctx, int(w.SentRequests()-sentBefore)) // The next iteration handles Ctrl-C.
	}
}

// logProgress prints the rows and fixes that it has not printed before, and reports whether there were such rows.
func (w Waiter) logProgress(rows []*Progress) (hasPrinted bool) {
	for _, row := range rows {
		if w.Printed.add(row) {
			w.Log.PrintLine("%s", w.FormatMessage(row.withDeadline(row.String())))
			hasPrinted = true
		}
		if fix := w.FormatAdvice(row.Fix); fix != "" && w.Printed.add(&Progress{Text: fix}) {
			w.Log.PrintLine("%s", fix)
		}
	}
	return hasPrinted
}

// drawProgress updates the rows on a terminal in place.
func (w Waiter) drawProgress(rows []*Progress, elapsed string) {
	if len(rows) > w.Log.Rows/2 { // The last rows may not fit on the screen.
		rows = slices.SortedStableFunc(slices.Values(rows), urgentFirst)
	}

	var subjectWidth, barWidth int
	for _, row := range rows {
		subjectWidth = max(subjectWidth, len(row.Subject))
		barWidth = max(barWidth, utf8.RuneCountInString(row.Bar))
	}

	var lines []string
	for _, row := range rows {
		columns := fmt.Sprintf("%-*s  %-*s  %s", subjectWidth, row.Subject, barWidth, row.Bar, row.Text)
		lines = append(lines, "  "+strings.TrimSpace(columns))

		for _, line := range terminal.WrapWords(w.FormatMessage(row.withDeadline(row.Reason)), w.Log.Columns-len(reasonIndent)-1) {
			lines = append(lines, reasonIndent+line)
		}
		if row.Fix != nil {
			lines = append(lines, reasonIndent+w.FormatAdvice(row.Fix))
		}
	}
	w.Log.Redraw(append(lines, elapsed+"   Press Ctrl-C to stop waiting. The operation will continue.")...)
}
