package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/cmd/stadion/polling"
	"stadion/core"
	"stadion/core/format"
)

const (
	heartbeatInterval     = 45 * time.Second // ensures that CI logs get a line at least every minute
	nonInteractiveTimeout = 15 * time.Minute
	maxOutage             = 2 * time.Minute // how long a wait tolerates an unreachable server
)

// reasonIndent precedes the lines that explain a row of progress on a terminal.
const reasonIndent = "    "

// progress describes the current state of an operation that a command is waiting for, or of one of its apps.
type progress struct {
	subject core.PathID // the app or pod that text is about; may be empty
	text    string
	// state identifies the progress in a log, which gets one line for each state of a subject. It defaults to text.
	state    string
	bar      string       // the instances as cells, for terminals; may be empty
	reason   string       // the server's explanation of the wait
	fix      *core.Advice // suggested command that solves the problem; may be empty
	deadline string       // a sentence about the server's deadline; may be empty
	outlook  string       // further advice, which only the error of a timeout includes
	// blocker is an app or pod that holds up a drain and needs attention. It may be empty.
	blocker core.PathID
	// isSettling is set if all instances are ready and the command is only waiting for the --steady period.
	isSettling bool

	rows []*progress // the progress of each app and pod, which is displayed instead of this summary
}

// displayedRows returns at least one row.
func (p *progress) displayedRows() []*progress {
	if len(p.rows) == 0 {
		return []*progress{p}
	}
	return p.rows
}

// progressLog decides which progress is worth a new line in a log. It holds the printed reasons, without their digits.
type progressLog map[progressKey][]string

type progressKey struct {
	subject core.PathID
	state   string
}

// add records a progress, and reports whether it says anything new. Clocks and counters in a reason change all the time, so
// a reason is new only if it has new words.
func (l progressLog) add(p *progress) (isNew bool) {
	key := progressKey{p.subject, cmp.Or(p.state, p.text)}
	reason := strings.Join(strings.FieldsFunc(p.reason, unicode.IsDigit), "")
	if slices.ContainsFunc(l[key], func(printed string) bool { return strings.HasPrefix(printed, reason) }) {
		return false
	}

	l[key] = append(l[key], reason)
	return true
}

func (p *progress) String() string { return strings.TrimSuffix(p.headline()+". "+p.reason, ". ") }

// headline returns the text with its subject.
func (p *progress) headline() string {
	if p.subject == "" {
		return p.text
	}
	return string(p.subject) + ": " + p.text
}

// waitTimeout returns how long the command waits, given the value of --timeout. It returns 0 for no limit.
func (c *invocation) waitTimeout(timeout time.Duration) time.Duration {
	if !c.command.Flags().Changed("timeout") && !c.isInteractive() {
		return nonInteractiveTimeout
	}
	return timeout
}

// timeoutError returns the error for a wait that timed out with the progress p.
func (c *invocation) timeoutError(timeout time.Duration, p *progress, resumeCommand string) *Error {
	return exitErrorf(exitTimeout, "Timed out after %s: %s", format.Duration(timeout), strings.TrimSpace(p.String()+" "+p.outlook)).
		withHint("The operation continues. %s", strings.TrimSpace(c.suggestionOf(p.fix)+"   Follow it: "+resumeCommand)).about(p.subject)
}

// poll calls check repeatedly and prints the progress that it returns. It stops when check returns nil progress or an
// error, or when the timeout expires. It tolerates a server outage of up to maxOutage, for example during a leader
// change. After a timeout or Ctrl-C, it suggests resumeCommand to the user.
func (c *invocation) poll(timeout time.Duration, resumeCommand string, check func() (*progress, error)) error {
	defer c.log.Redraw()

	start := time.Now()
	lastResponse, lastPrinted := start, start

	pacer := polling.NewPacer()
	for {
		sentBefore := c.sentRequests()
		p, err := check()
		switch {
		case c.ctx.Err() != nil:
			return exitErrorf(exitInterrupt, "Interrupted.").withHint("The operation continues. Follow it: %s", resumeCommand)
		case err != nil && toError(err).Code == exitNoServer && time.Since(lastResponse) < maxOutage:
			p = &progress{text: "cannot reach the server, retrying"}
		case err != nil || p == nil:
			return err
		default:
			lastResponse = time.Now()
		}

		if timeout > 0 && time.Since(start) >= timeout {
			return c.timeoutError(timeout, p, resumeCommand)
		}

		rows, elapsed := p.displayedRows(), format.Duration(time.Since(start))
		switch {
		case c.log.ANSI:
			c.drawProgress(rows, elapsed)
		case c.logProgress(rows):
			lastPrinted = time.Now()
		case time.Since(lastPrinted) >= heartbeatInterval:
			row := slices.MinFunc(rows, urgentFirst)
			c.log.PrintLine("%s (still waiting after %s)", row.headline(), elapsed)
			lastPrinted = time.Now()
		}

		pacer.Pause(c.ctx, int(c.sentRequests()-sentBefore)) // The next iteration handles Ctrl-C.
	}
}

// sentRequests returns the number of requests that the command has sent.
func (c *invocation) sentRequests() int64 {
	if c.api == nil {
		return 0
	}
	return c.api.SentRequests()
}

// logProgress prints the rows and fixes that it has not printed before, and reports whether there were such rows.
func (c *invocation) logProgress(rows []*progress) (hasPrinted bool) {
	if c.printed == nil {
		c.printed = progressLog{}
	}

	for _, row := range rows {
		if c.printed.add(row) {
			c.log.PrintLine("%s", c.relay(joinWords(row.String(), row.deadline)))
			hasPrinted = true
		}
		if fix := c.suggestionOf(row.fix); fix != "" && c.printed.add(&progress{text: fix}) {
			c.suggest("%s", fix)
		}
	}
	return hasPrinted
}

// drawProgress updates the rows on a terminal in place.
func (c *invocation) drawProgress(rows []*progress, elapsed string) {
	if len(rows) > c.log.Rows/2 { // The last rows may not fit on the screen.
		rows = slices.SortedStableFunc(slices.Values(rows), urgentFirst)
	}

	var subjectWidth, barWidth int
	for _, row := range rows {
		subjectWidth = max(subjectWidth, len(row.subject))
		barWidth = max(barWidth, utf8.RuneCountInString(row.bar))
	}

	var lines []string
	for _, row := range rows {
		columns := fmt.Sprintf("%-*s  %-*s  %s", subjectWidth, row.subject, barWidth, row.bar, row.text)
		lines = append(lines, "  "+strings.TrimSpace(columns))

		for _, line := range terminal.WrapWords(c.relay(joinWords(row.reason, row.deadline)), c.log.Columns-len(reasonIndent)-1) {
			lines = append(lines, reasonIndent+line)
		}
		if row.fix != nil {
			lines = append(lines, reasonIndent+c.suggestionOf(row.fix))
		}
	}
	c.log.Redraw(append(lines, elapsed+"   Press Ctrl-C to stop waiting. The operation will continue.")...)
}

// urgentFirst orders progress with an explanation first, and progress with only ready instances last.
func urgentFirst(a, b *progress) int {
	rank := func(p *progress) int {
		switch {
		case p.reason != "":
			return 0
		case p.isSettling:
			return 2
		}
		return 1
	}
	return rank(a) - rank(b)
}
