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
)

// The first byte of a binary message of the server says which output the rest is of.
const (
	ExecStdout = 1
	ExecStderr = 2
)

// MaxExecMessage is the most bytes of one message, in either direction.
const MaxExecMessage = 1 << 20

// ExecControl is a text message of the client; its binary messages are input.
type ExecControl struct {
	core.TerminalSize
	EOF bool `json:"eof,omitempty"` // the input ends
}

// ExecResult is the one text message of the server, and its last.
type ExecResult struct {
	ExitCode *int   `json:"exitCode,omitempty"`
	Error    string `json:"error,omitempty"` // why there is no exit code
}

// Exec runs a process in the container of a task and returns its exit code (U-21). Without a command it is a shell. A
// nil Stdin is empty, a nil output is dropped. A read of Stdin may still be under way when it returns.
func (c *Client) Exec(ctx context.Context, task TaskRef, p core.Process) (int, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	path := task.path("exec", url.Values{"command": p.Command, "tty": {strconv.FormatBool(p.TTY)},
		"rows": {fmt.Sprint(p.Size.Rows)}, "columns": {fmt.Sprint(p.Size.Columns)}})
	conn, res, err := websocket.Dial(ctx, c.servers[0]+path,
		&websocket.DialOptions{HTTPClient: &http.Client{Transport: handshake{c, path}}})
	if err != nil {
		if res != nil && res.StatusCode != http.StatusSwitchingProtocols {
			err = refusalOf(res)
		}
		return 0, err
	}
	defer conn.CloseNow()
	conn.SetReadLimit(MaxExecMessage)
	go sendInput(ctx, conn, p.Stdin)
	go sendSizes(ctx, conn, p.Resize)
	return receiveOutput(ctx, conn, map[byte]io.Writer{ExecStdout: p.Stdout, ExecStderr: p.Stderr})
}

// handshake sends the request that opens a WebSocket as all others are sent: with the user, to a server that answers.
type handshake struct {
	c    *Client
	path string
}

func (h handshake) RoundTrip(r *http.Request) (*http.Response, error) {
	return h.c.send(r.Context(), h.c.streams, r.Method, h.path, r.Header, nil)
}

// sendInput leaves it to the reader of the connection to report that it broke.
func sendInput(ctx context.Context, conn *websocket.Conn, in io.Reader) {
	for buf := make([]byte, 32<<10); in != nil; {
		n, err := in.Read(buf)
		if n > 0 && conn.Write(ctx, websocket.MessageBinary, buf[:n]) != nil || err != nil {
			break
		}
	}
	_ = wsjson.Write(ctx, conn, ExecControl{EOF: true})
}

func sendSizes(ctx context.Context, conn *websocket.Conn, sizes <-chan core.TerminalSize) {
	for {
		select {
		case size, open := <-sizes:
			if !open || wsjson.Write(ctx, conn, ExecControl{TerminalSize: size}) != nil {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

func receiveOutput(ctx context.Context, conn *websocket.Conn, to map[byte]io.Writer) (int, error) {
	for {
		kind, data, err := conn.Read(ctx)
		switch {
		case err != nil:
			return 0, fmt.Errorf("the connection ended before the command: %w", err)
		case kind == websocket.MessageText:
			var result ExecResult
			if err := json.Unmarshal(data, &result); err != nil {
				return 0, fmt.Errorf("decode the result of the command: %w", err)
			}
			if result.ExitCode == nil {
				return 0, &core.Error{Message: result.Error}
			}
			return *result.ExitCode, nil
		case len(data) > 1 && to[data[0]] != nil:
			if _, err := to[data[0]].Write(data[1:]); err != nil {
				return 0, err
			}
		}
	}
}
