package cli

import (
	"cmp"
	"slices"
	"strings"
	"time"
	"unicode"

	"stadion/core"
	"stadion/core/format"
)

const (
	pollInterval          = 250 * time.Millisecond
	heartbeatInterval     = 45 * time.Second // ensures that CI logs get a line at least every minute
	nonInteractiveTimeout = 15 * time.Minute
	maxOutage             = 2 * time.Minute // how long a wait tolerates an unreachable server
)

// progress describes the current state of an operation that a command is waiting for.
type progress struct {
	subject  core.PathID // the app or pod that text is about; may be empty
	text     string
	withBars string // the same text with progress bars, for terminals; may be empty
	reason   string // the server's explanation of the wait
	fix      string // suggested command that solves the problem; may be empty
	deadline string // a sentence about the server's deadline; may be empty
	// isSettling is set if all instances are ready and the command is only waiting for the --steady period.
	isSettling bool
}

// progressLog decides which progress is worth a new line in a log.
type progressLog struct {
	headline    string
	hasDeadline bool
	reasons     []string // printed since the other fields have changed, without their digits
}

// add records a progress, and reports whether it says anything new. Clocks and counters in a reason change all the time, so
// a reason is new only if it has new words.
func (l *progressLog) add(p *progress, hasDeadline bool) (isNew bool) {
	if p.headline() != l.headline || hasDeadline != l.hasDeadline {
		*l = progressLog{headline: p.headline(), hasDeadline: hasDeadline}
	}

	reason := strings.Join(strings.FieldsFunc(p.reason, unicode.IsDigit), "")
	if slices.ContainsFunc(l.reasons, func(printed string) bool { return strings.HasPrefix(printed, reason) }) {
		return false
	}
	l.reasons = append(l.reasons, reason)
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
func timeoutError(timeout time.Duration, p *progress, resumeCommand string) *Error {
	return exitErrorf(exitTimeout, "Timed out after %s: %s", format.Duration(timeout), p).
		withHint("The operation continues. %s", strings.TrimSpace(p.fix+"   Follow it: "+resumeCommand)).about(p.subject)
}

// poll calls check repeatedly and prints the progress that it returns. It stops when check returns nil progress or an
// error, or when the timeout expires. It tolerates a server outage of up to maxOutage, for example during a leader
// change. After a timeout or Ctrl-C, it suggests resumeCommand to the user.
//
// On a terminal, poll redraws the progress in place. Otherwise, it prints a line whenever the progress changes, and
// prints each suggested fix only once.
func (c *invocation) poll(timeout time.Duration, resumeCommand string, check func() (*progress, error)) error {
	defer c.log.redraw()

	start := time.Now()
	lastResponse, lastPrinted := start, start
	var printed progressLog
	var lastFix string

	for {
		requestStart := time.Now()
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
			return timeoutError(timeout, p, resumeCommand)
		}

		// Without a reason, the operation is progressing, and its deadline would only distract.
		deadline := p.deadline
		if p.reason == "" {
			deadline = ""
		}

		if c.log.ansi {
			lines := []string{"  " + cmp.Or(p.withBars, p.headline()) + "   " + format.Duration(time.Since(start)), "  " + p.reason}
			if deadline != "" {
				lines = append(lines, "  "+deadline)
			}
			if p.fix != "" {
				lines = append(lines, "  "+c.addServerFlags(p.fix))
			}
			c.log.redraw(append(lines, "Press Ctrl-C to stop waiting. The operation will continue.")...)
		} else if printed.add(p, deadline != "") || time.Since(lastPrinted) >= heartbeatInterval {
			c.log.printLine("%s", joinWords(p.String(), deadline))
			if p.fix != "" && p.fix != lastFix {
				c.suggest("%s", p.fix)
				lastFix = p.fix
			}
			lastPrinted = time.Now()
		}

		// Poll less often if the server responds slowly. Ignore the error from sleep, because the next iteration
		// handles Ctrl-C.
		_ = c.sleep(min(max(pollInterval, 4*time.Since(requestStart)), 5*time.Second))
	}
}
