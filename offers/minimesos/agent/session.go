package agent

import (
	"context"
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"github.com/creack/pty"
	mesos "github.com/mesos/mesos-go/api/v1/lib"
	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/client"

	"stadion/core/ctxtime"
)

// lastOutputTimeout is how long to wait for more output after a session's process has exited. The timeout is needed
// because a detached child process may keep the output open indefinitely.
const lastOutputTimeout = 5 * time.Second

// Session is an additional process in a task's container, as started by LAUNCH_NESTED_CONTAINER_SESSION.
type Session struct {
	Stdin      io.Writer
	CloseStdin func() error                   // only for a session without a terminal
	Resize     func(mesos.TTYInfo_WindowSize) // only for a session with a terminal
	// Wait copies the output until the process exits, and returns its raw wait status. It must be called exactly once.
	Wait func(stdout, stderr io.Writer) (int, error)
}

// StartSession runs a command next to the running task with the given container ID. The command has the same user,
// environment and file system as the task. If size is not nil, the command gets a terminal. The command is killed when
// ctx is canceled or the task terminates.
func (a *Agent) StartSession(ctx context.Context, containerID string, cmd *mesos.CommandInfo,
	size *mesos.TTYInfo_WindowSize) (*Session, error) {
	for _, t := range a.liveTasks() {
		if t.containerID != containerID {
			continue
		}

		ctx, cancel := context.WithCancel(ctx)
		go func() {
			defer cancel()
			select {
			case <-t.done:
			case <-ctx.Done():
			}
		}()

		if t.inDocker() {
			return t.dockerSession(ctx, cmd, size)
		}
		return t.processSession(ctx, cmd, size)
	}
	return nil, errors.New("the parent container does not exist")
}

func (t *task) processSession(ctx context.Context, cmd *mesos.CommandInfo, size *mesos.TTYInfo_WindowSize) (
	*Session, error) {
	spec, err := t.nestedSpec(cmd)
	if err != nil {
		return nil, err
	}

	parent, child, err := openStdio(size)
	defer child.close()
	if err != nil {
		parent.close()
		return nil, err
	}

	c := spec.command()
	c.Stdin, c.Stdout, c.Stderr = child[0], child[1], child[2]
	c.SysProcAttr.Setctty = size != nil
	id, err := spec.start(c)
	if err != nil {
		parent.close()
		return nil, err
	}

	wait := func(stdout, stderr io.Writer) (int, error) {
		defer parent.close()
		var copies sync.WaitGroup
		exited := make(chan struct{})
		copies.Go(func() { copyOutput(stdout, parent[1], exited) })
		copies.Go(func() { copyOutput(stderr, parent[2], exited) })

		_ = id.awaitExit(ctx)
		err := errors.Join(id.killSession(), id.awaitExit(context.Background()))
		status, _ := reap(id.PID)
		close(exited)
		copies.Wait()
		return status, err
	}

	return &Session{
		Stdin:      parent[0],
		CloseStdin: parent[0].Close,
		Wait:       wait,
		Resize:     func(s mesos.TTYInfo_WindowSize) { _ = resize(parent[0], s) },
	}, nil
}

// copyOutput copies until EOF, or until the process has exited and no output has arrived for lastOutputTimeout.
func copyOutput(dst io.Writer, src *os.File, exited <-chan struct{}) {
	for {
		_ = src.SetReadDeadline(time.Now().Add(lastOutputTimeout))
		n, err := io.Copy(dst, src)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
		select {
		case <-exited:
			if n == 0 {
				return
			}
		default:
		}
	}
}

// stdio holds the stdin, stdout and stderr files for one side of a session, either the agent's or the process's. With a
// terminal, the agent's side has no stderr file, because all output arrives on stdout.
type stdio [3]*os.File

func (s stdio) close() {
	for _, f := range s {
		_ = f.Close()
	}
}

func openStdio(size *mesos.TTYInfo_WindowSize) (parent, child stdio, err error) {
	if size != nil {
		master, tty, err := pty.Open()
		parent, child = stdio{master, master}, stdio{tty, tty, tty}
		if err != nil {
			return parent, child, err
		}
		return parent, child, resize(master, *size)
	}

	child[0], parent[0], err = os.Pipe()
	for i := 1; i < len(parent) && err == nil; i++ {
		parent[i], child[i], err = os.Pipe()
	}
	return parent, child, err
}

func resize(terminal *os.File, s mesos.TTYInfo_WindowSize) error {
	return pty.Setsize(terminal, &pty.Winsize{Rows: uint16(s.Rows), Cols: uint16(s.Columns)})
}

func (t *task) dockerSession(ctx context.Context, cmd *mesos.CommandInfo, size *mesos.TTYInfo_WindowSize) (
	*Session, error) {
	docker := t.agent.docker
	o, err := execOptions(cmd)
	if err != nil {
		return nil, err
	}
	o.AttachStdin = true
	if size != nil {
		o.TTY = true
		o.ConsoleSize = client.ConsoleSize{Height: uint(size.Rows), Width: uint(size.Columns)}
	}

	exec, err := docker.ExecCreate(ctx, containerName(t.containerID), o)
	if err != nil {
		return nil, err
	}
	conn, err := docker.ExecAttach(ctx, exec.ID, client.ExecAttachOptions{TTY: o.TTY})
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, conn.Close)

	resize := func(s mesos.TTYInfo_WindowSize) {
		_, _ = docker.ExecResize(ctx, exec.ID,
			client.ExecResizeOptions{Height: uint(s.Rows), Width: uint(s.Columns)})
	}
	if o.TTY {
		resize(*size) // Docker versions before 23 ignore the initial size
	}

	wait := func(stdout, stderr io.Writer) (int, error) {
		if o.TTY {
			_, _ = io.Copy(stdout, conn.Reader)
		} else {
			_, _ = stdcopy.StdCopy(stdout, stderr, conn.Reader)
		}
		return t.awaitExec(ctx, exec.ID)
	}
	return &Session{Stdin: conn.Conn, CloseStdin: conn.CloseWrite, Resize: resize, Wait: wait}, nil
}

// awaitExec waits for a "docker exec" process and returns its raw wait status. If ctx is canceled, it kills the process
// with a local signal, because the Docker API cannot kill an exec process.
func (t *task) awaitExec(ctx context.Context, id string) (int, error) {
	pollCtx, cancel := context.WithCancel(t.agent.ctx)
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(dockerTimeout, cancel) })()

	for ; ; ctxtime.Sleep(pollCtx, pollInterval) {
		state, err := t.agent.docker.ExecInspect(pollCtx, id, client.ExecInspectOptions{})
		if err != nil || !state.Running {
			return state.ExitCode << 8, err
		}
		if ctx.Err() == nil || state.PID == 0 { // the daemon may not know the PID until after the first output
			continue
		}

		if st, err := readStat(state.PID); err == nil && isInContainer(state.PID, state.ContainerID) {
			_ = processID{PID: st.pid, Start: st.start, Boot: bootID()}.killSession()
		}
		return 0, ctx.Err()
	}
}
