package handlers

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"math"
	"slices"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/types"
)

const (
	// execKeepAlive is the interval between keep-alive messages, which stop proxies from closing an idle connection.
	execKeepAlive     = 20 * time.Second
	execResultTimeout = 10 * time.Second
	endOfTransmission = "\x04" // Ctrl-D, which signals end of input to a terminal
)

var defaultShell = []string{"sh", "-c", "command -v bash >/dev/null && exec bash; exec sh"}

// taskExec handles GET /v2/tasks/{id}/exec, whose WebSocket protocol the manual describes. auth.Guard treats the
// request as a write and has already rejected it if it is cross-origin. The WebSocket library's own origin check is
// therefore disabled here. auth.Guard also writes the audit entry before the command starts.
func (s *Server) taskExec(ctx context.Context, r *request, box sandbox) error {
	process, parseErr := r.parseProcess()

	// The entry is added before the checks, so that rejected attempts are audited too.
	auth.AuditRecordFrom(ctx).Add(auth.Entry{
		ID:        box.spec,
		Change:    "exec",
		Instances: []string{string(box.ID)},
		Command:   process.Command,
	})

	if parseErr != nil {
		return parseErr
	}
	if err := r.checkExec(box); err != nil {
		return err
	}
	if !s.cfg.Exec {
		return core.Errorf(core.Forbidden, types.ExecDisabledMessage)
	}
	if !auth.IsWebSocket(r.Request()) {
		return badRequest("This endpoint requires a WebSocket. Use stadion exec, and make sure that proxies forward " +
			"the Upgrade header.")
	}
	if condition := s.taskCondition(box); condition != core.Running && condition != core.Killing {
		return core.Errorf(core.Conflict, "Task %s is not running. Check its log for the reason.", box.ID)
	}

	conn, err := websocket.Accept(r.Response(), r.Request(), &websocket.AcceptOptions{InsecureSkipVerify: true})
	if err != nil {
		return errResponseSent
	}

	var result types.ExecResult
	if code, err := runProcess(ctx, conn, box, process); err != nil {
		result.Error = box.clientError(ctx, err).Error()
	} else {
		result.ExitCode = &code
	}

	// Like the output, the result waits for a client that has paused. The timeout begins when the request is canceled.
	resultCtx, cancel := context.WithCancel(context.Background())
	defer cancel()
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(execResultTimeout, cancel) })
	defer stop()

	_ = wsjson.Write(resultCtx, conn, result) // fails only if the client has disconnected
	_ = conn.Close(websocket.StatusNormalClosure, "")
	return nil
}

// parseProcess returns the process that the query describes. Its Command is set even if there is an error.
func (r *request) parseProcess() (core.Process, error) {
	p := core.Process{Command: r.QueryParams()["command"], TTY: r.boolParam("tty")}
	if len(p.Command) == 0 {
		p.Command = defaultShell
	}

	rows, err := r.intParam("rows", 0, math.MaxUint16)
	if err != nil {
		return p, err
	}
	columns, err := r.intParam("columns", 0, math.MaxUint16)
	if err != nil {
		return p, err
	}
	p.Size = core.TerminalSize{Rows: uint16(cmp.Or(rows, 24)), Columns: uint16(cmp.Or(columns, 80))}
	return p, nil
}

// runProcess connects a process to a WebSocket client until the process exits or the client disconnects. It returns the
// exit code.
func runProcess(ctx context.Context, conn *websocket.Conn, box sandbox, p core.Process) (int, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	stdin, input := io.Pipe()
	defer stdin.Close()
	sizes := make(chan core.TerminalSize)
	p.Stdin = stdin
	p.Resize = sizes
	p.Stdout = execOutput{ctx, conn, types.ExecStdout}
	p.Stderr = execOutput{ctx, conn, types.ExecStderr}

	go func() {
		defer cancel()
		receiveInput(ctx, conn, p.TTY, input, sizes)
	}()
	go func() {
		defer cancel()
		keepAlive(ctx, conn)
	}()

	return box.engine.Exec(ctx, box.Task, p)
}

// receiveInput forwards the client's input and terminal size changes to the process until the connection closes. It
// does not pass ctx to conn.Read, because canceling a read would close the connection before the exit code is sent.
func receiveInput(ctx context.Context, conn *websocket.Conn, tty bool, input io.WriteCloser,
	sizes chan<- core.TerminalSize) {
	conn.SetReadLimit(types.MaxExecMessage)
	for {
		kind, data, err := conn.Read(context.Background())
		if err != nil {
			return
		}
		if len(data) == 0 {
			continue
		}

		var control types.ExecControl
		switch {
		case kind == websocket.MessageBinary:
			_, _ = input.Write(data) // input after EOF is discarded
		case json.Unmarshal(data, &control) != nil:
			_ = conn.Close(websocket.StatusUnsupportedData,
				"Text messages must be JSON. Send input as binary messages.")
		case control.EOF && tty:
			_, _ = io.WriteString(input, endOfTransmission)
		case control.EOF:
			_ = input.Close()
		case tty && control.Rows > 0 && control.Columns > 0:
			select {
			case sizes <- control.TerminalSize:
			case <-ctx.Done():
			}
		}
	}
}

// keepAlive periodically sends an empty output message until a write fails or ctx is canceled. A WebSocket ping would
// not work, because the client's pong could be stuck behind input that the process does not read.
func keepAlive(ctx context.Context, conn *websocket.Conn) {
	for {
		if !ctxtime.Sleep(ctx, execKeepAlive) {
			return
		}
		if conn.Write(context.Background(), websocket.MessageBinary, []byte{types.ExecStdout}) != nil {
			return
		}
	}
}

// execOutput sends the stdout or stderr of a process to the client. Writes block while the client is not reading.
type execOutput struct {
	ctx    context.Context
	conn   *websocket.Conn
	stream byte
}

func (o execOutput) Write(data []byte) (int, error) {
	for chunk := range slices.Chunk(data, types.MaxExecMessage-1) {
		if err := o.conn.Write(o.ctx, websocket.MessageBinary, append([]byte{o.stream}, chunk...)); err != nil {
			return 0, err
		}
	}
	return len(data), nil
}

// checkExec checks that the user may run a command in a task. It uses the version of the definition that the task was
// launched with, which may be more privileged than the current version. If the task is a workflow step that refers to a
// job, the task has the secrets and volumes of that job. The user then needs the permissions on that job as well.
func (r *request) checkExec(box sandbox) error {
	i, ok := r.snap.Instance(box.instance)
	if !ok || !r.actor.IsRestricted() {
		return nil
	}

	if i.Spec.IsRun() {
		owner, app := r.snap.SecretOwner(i), r.snap.AppOfRun(i)
		if err := r.actor.CheckJobCommand(auth.Exec, owner, app); err != nil {
			return err
		}
		return r.actor.CheckJobCommand(auth.Exec, box.spec, app)
	}

	spec, ok := r.snap.SpecAt(i.Spec, i.Version)
	if !ok {
		return core.Errorf(core.Conflict, "The definition of task %s is no longer stored.", box.ID)
	}
	return r.actor.CheckCommand(box.spec, spec)
}
