package inspect

import (
	"context"
	"io"

	"stadion/core"
)

// Engine answers for one engine; several goroutines may ask at once. Errors that a user can act upon are *core.Error:
// core.NotFound for what is not there, or no longer. All others mean that engine or agent did not answer.
//
// Paths are clean and begin with "/", which is the sandbox. No link leads out of it.
type Engine interface {
	// Agents are all that the engine knows, in no order.
	Agents(ctx context.Context) ([]Agent, error)
	// Log copies what a task wrote. As soon as the log is found it writes to w, be it nothing.
	Log(ctx context.Context, t Task, o LogOptions, w io.Writer) error
	// Files are the entries of a directory, in no order.
	Files(ctx context.Context, t Task, dir string) ([]core.File, error)
	// Download copies a file.
	Download(ctx context.Context, t Task, file string, w io.Writer) error
	// Exec runs a process, which has a command and all three streams, until it or ctx ends. The exit code of one that
	// a signal ended is 128 and its number.
	Exec(ctx context.Context, t Task, p core.Process) (exitCode int, err error)
}

// Namespace is implemented by an Engine on which the objects of all apps share one set of names. It is safe for
// concurrent use.
type Namespace interface {
	// IsServiceNameTaken queries the cluster and reports whether an app cannot have a Service of this name, because an
	// administrator created such a Service or it has the generated name of another app. Names that other definitions
	// request are the caller's concern.
	IsServiceNameTaken(ctx context.Context, name string, app core.PathID) (bool, error)
	// VolumeOwner returns the app or pod whose persistent volume has this name, or "" if there is none. It does not
	// block. It returns an error if the answer is unknown because the engine is not connected.
	VolumeOwner(name string) (core.PathID, error)
}

// Task is a task that was launched, and where.
type Task struct {
	ID      core.TaskID
	AgentID string
}

// Agent is what an engine knows of an agent.
type Agent struct {
	*core.AgentInfo
	Total, Used core.Amount // by everybody
	Unreachable bool
	Closed      bool           // somebody told the engine to place nothing new there
	ClosedSince core.Timestamp // zero where the engine does not tell
}

// AllLines is the Tail of a whole log.
const AllLines = -1

// LogOptions choose a part of a log.
type LogOptions struct {
	Streams []string // stdout, stderr or both
	Tail    int      // lines from the end of each, or AllLines
	// Follow tells whether the task may write more, and the log goes on while it does; nil: the log is not followed.
	Follow func() bool
}

// NoFile is the error for a path that leads nowhere; what is "file" or "directory".
func NoFile(what, path string) error {
	return core.Errorf(core.NotFound, "The sandbox has no %s %s.", what, path)
}
