package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/words"
)

// The exit codes (U-34).
const (
	exitFailed     = 1
	exitUsage      = 2 // nothing was changed
	exitTimeout    = 3 // it goes on
	exitNotAllowed = 4
	exitLocked     = 5 // another deployment is in the way
	exitNoServer   = 6
	exitInterrupt  = 130
)

// Error ends a command with an exit code.
type Error struct {
	Code int
	Err  error  // nil where the code is the result, as of diff and exec
	Help string // the command that helps (U-32)
}

func (e *Error) Error() string {
	if e.Err == nil {
		return fmt.Sprint("exit code ", e.Code)
	}
	return strings.TrimSpace(e.Err.Error() + "\n" + e.Help)
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Print tells people of the error.
func (e *Error) Print(w io.Writer) {
	if e.Err != nil {
		fmt.Fprintln(w, "error:", printable(e.Error()))
	}
}

func fail(code int, format string, args ...any) *Error {
	return &Error{Code: code, Err: fmt.Errorf(format, args...)}
}

func (e *Error) help(format string, args ...any) *Error {
	e.Help = fmt.Sprintf(format, args...)
	return e
}

// failed gives an error, which must not be nil, its exit code.
func failed(err error) *Error {
	if own, ok := errors.AsType[*Error](err); ok {
		return own
	}
	if answer, ok := errors.AsType[*core.Error](err); ok {
		return refused(answer)
	}
	_, unanswered := errors.AsType[*url.Error](err)
	_, broken := errors.AsType[*net.OpError](err)
	switch {
	case errors.Is(err, context.Canceled):
		return fail(exitInterrupt, "Interrupted.").help("What goes on: stadion deployment list")
	case unanswered || broken || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, context.DeadlineExceeded):
		return fail(exitNoServer, "No server answers: %w", err).
			help("Start one here: stadion dev   Use another one: stadion login URL")
	}
	return &Error{Code: exitFailed, Err: err}
}

// refused is an answer of the API that is no success.
func refused(answer *core.Error) *Error {
	text := strings.TrimSuffix(answer.Message+": "+answer.DetailText, ": ")
	for _, d := range answer.Details {
		text += "\n  " + d.Path + ": " + words.Violation(strings.Join(d.Errors, "; "))
	}
	switch answer.Kind {
	case core.BadRequest, core.Invalid, core.NotFound, core.TooLarge:
		return fail(exitUsage, "%s", text)
	case core.Unauthorized:
		return fail(exitNotAllowed, "User and password are missing or wrong.").help("Log in: stadion login --user NAME")
	case core.Forbidden:
		if strings.HasPrefix(text, "Max number") { // of deployments, which Marathon's API calls forbidden
			return fail(exitLocked, "%s", text).help("See them: stadion deployment list")
		}
		return fail(exitNotAllowed, "Not allowed: %s", text).help("As somebody else: stadion login --user NAME")
	case core.Locked:
		return fail(exitLocked, "Another deployment is in the way. Nothing was changed.").
			help("Stop it with --force, or wait for it: stadion deployment wait %s", short(answer.Deployments[0]))
	case core.Unavailable:
		return fail(exitNoServer, "%s", text).help("How the cluster is: stadion cluster")
	}
	return fail(exitFailed, "%s", text)
}

// isKind reports whether the server answered with one of these errors.
func isKind(err error, kinds ...core.ErrorKind) bool {
	answer, ok := errors.AsType[*core.Error](err)
	return ok && slices.Contains(kinds, answer.Kind)
}

func missing(err error) bool { return isKind(err, core.NotFound) }
