package server

import (
	"errors"
	"fmt"
)

// The exit codes of the process, which match Marathon's.
const (
	ExitStoreUnreachable = 100 // cannot connect to etcd
	ExitStoreLost        = 101
	ExitLeadershipLost   = 103 // also after an abdication
	ExitPrepareFailed    = 104 // the server was elected but failed to start leading
	ExitReverted         = 105 // the server stopped for a revert to Marathon
	ExitMesosError       = 106
	ExitInternal         = 107 // any other error
	ExitNoFrameworkID    = 108
	ExitRemoved          = 110 // Mesos has removed the framework
	ExitBind             = 111
	ExitFlag             = 112
)

// ExitNeedsAttention is the exit code of a revert that has finished, but has named apps, pods or tasks to check.
const ExitNeedsAttention = 3

// ErrRestart means that the stored settings may differ from those that Run has read at its start, such as after a recovery, or
// that the system clock has changed. The caller should call Run again with new listeners and options.
var ErrRestart = errors.New("the server must start again")

// ErrAbdicated means that a user has requested the end of the leadership.
var ErrAbdicated = errors.New("abdicated on request")

// ErrStalled means that the scheduler's loop is blocked. Only the exit of the process stops it.
var ErrStalled = errors.New("scheduler loop stalled")

// Error is an error that stops a server, with the exit code of the process.
type Error struct {
	Code int
	Err  error
}

func (e *Error) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Errorf returns an *Error with the exit code and a message formatted as by fmt.Errorf.
func Errorf(code int, format string, args ...any) error {
	return &Error{code, fmt.Errorf(format, args...)}
}
