package client

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"stadion/core"
	"stadion/marathonapi/types"
)

// Exec runs a process in a task's container and returns its exit code. If p has no command, Exec runs a shell. A nil
// p.Stdin is treated as empty input, and output is discarded if its writer is nil. A read from p.Stdin may still be in
// progress when Exec returns.
func (c *Client) Exec(ctx context.Context, task TaskRef, p core.Process) (int, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	path := task.path("exec", url.Values{
		"command": p.Command,
		"tty":     {strconv.FormatBool(p.TTY)},
		"rows":    {fmt.Sprint(p.Size.Rows)},
		"columns": {fmt.Sprint(p.Size.Columns)},
	})
	conn, err := dialWebSocket(ctx, func(r *http.Request) (*http.Response, error) {
		return c.send(r.Context(), c.streamHTTP, r.Method, path, r.Header, nil)
	})
	if err != nil {
		return 0, err
	}
	defer conn.CloseNow()

	conn.SetReadLimit(types.MaxExecMessage)
	go sendInput(ctx, conn, p.Stdin)
	go sendSizes(ctx, conn, p.Resize)
	return receiveOutput(ctx, conn, map[byte]io.Writer{types.ExecStdout: p.Stdout, types.ExecStderr: p.Stderr})
}

// sendInput copies the process's standard input to the connection and then signals EOF. It ignores errors, because
// receiveOutput reports a broken connection.
func sendInput(ctx context.Context, conn *websocket.Conn, in io.Reader) {
	if in != nil {
		copyInput(ctx, conn, in)
	}
	_ = wsjson.Write(ctx, conn, types.ExecControl{EOF: true})
}

// copyInput sends the data from in as binary messages until a read or a write fails.
func copyInput(ctx context.Context, conn *websocket.Conn, in io.Reader) {
	buf := make([]byte, 32<<10)
	for {
		n, err := in.Read(buf)
		if n > 0 && conn.Write(ctx, websocket.MessageBinary, buf[:n]) != nil {
			return
		}
		if err != nil {
			return
		}
	}
}

func sendSizes(ctx context.Context, conn *websocket.Conn, sizes <-chan core.TerminalSize) {
	for {
		select {
		case size, open := <-sizes:
			if !open || wsjson.Write(ctx, conn, types.ExecControl{TerminalSize: size}) != nil {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

func receiveOutput(ctx context.Context, conn *websocket.Conn, writers map[byte]io.Writer) (int, error) {
	for {
		kind, data, err := conn.Read(ctx)
		if err != nil {
			return 0, fmt.Errorf("connection closed before the command finished: %w", err)
		}

		switch {
		case kind == websocket.MessageText:
			var result types.ExecResult
			if err := json.Unmarshal(data, &result); err != nil {
				return 0, fmt.Errorf("decode the result of the command: %w", err)
			}
			if result.ExitCode == nil {
				return 0, &core.Error{Message: result.Error}
			}
			return *result.ExitCode, nil
		case len(data) > 1 && writers[data[0]] != nil:
			if _, err := writers[data[0]].Write(data[1:]); err != nil {
				return 0, err
			}
		}
	}
}
