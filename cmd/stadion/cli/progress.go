package cli

import (
	"errors"
	"strings"
	"time"

	"stadion/cmd/stadion/cli/waiting"
	"stadion/core/format"
)

// nonInteractiveTimeout is the default timeout of a wait without a terminal.
const nonInteractiveTimeout = 15 * time.Minute

// waitTimeout returns how long the command waits, given the value of --timeout. It returns 0 for no limit.
func (c *invocation) waitTimeout(timeout time.Duration) time.Duration {
	if !c.command.Flags().Changed("timeout") && !c.isInteractive() {
		return nonInteractiveTimeout
	}
	return timeout
}

// timeoutError returns the error for a wait that timed out with the progress p.
func (c *invocation) timeoutError(timeout time.Duration, p *waiting.Progress, resumeCommand string) *Error {
	return exitErrorf(exitTimeout, "Timed out after %s: %s", format.Duration(timeout), strings.TrimSpace(p.String()+" "+p.Outlook)).
		withHint("The operation continues. %s", strings.TrimSpace(c.suggestionOf(p.Fix)+"   Follow it: "+resumeCommand)).about(p.Subject)
}

// poll waits as waiting.Waiter.Poll does. After a timeout or Ctrl-C, it suggests resumeCommand to the user.
func (c *invocation) poll(timeout time.Duration, resumeCommand string, check func() (*waiting.Progress, error)) error {
	if c.printed == nil {
		c.printed = waiting.ProgressLog{}
	}

	waiter := waiting.Waiter{
		Log:           c.log,
		Printed:       c.printed,
		SentRequests:  c.sentRequests,
		IsOutage:      func(err error) bool { return toError(err).Code == exitNoServer },
		FormatMessage: c.relay,
		FormatAdvice:  c.suggestionOf,
	}
	err := waiter.Poll(c.ctx, timeout, check)
	if timedOut, ok := errors.AsType[*waiting.TimeoutError](err); ok {
		return c.timeoutError(timeout, timedOut.Last, resumeCommand)
	}
	if errors.Is(err, waiting.ErrInterrupted) {
		return exitErrorf(exitInterrupt, "Interrupted.").withHint("The operation continues. Follow it: %s", resumeCommand)
	}
	return err
}

// sentRequests returns the number of requests that the command has sent.
func (c *invocation) sentRequests() int64 {
	if c.api == nil {
		return 0
	}
	return c.api.SentRequests()
}
