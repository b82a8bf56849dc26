package client

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"stadion/core"
)

// TrailerError is the trailer of a log or a file that says why it broke off.
const TrailerError = "Stadion-Error"

// maxRefusal is how many bytes are read of an answer that was to be a stream and is none.
const maxRefusal = 64 << 10

// TaskRef names a task, which may have ended.
type TaskRef struct {
	ID        string // of a task, or of an instance, which stands for its last launch
	Container string // in an instance of a pod; empty: the one that failed, else the first
}

func (t TaskRef) path(what string, q url.Values) string {
	if t.Container != "" {
		q.Set("container", t.Container)
	}
	return "/v2/tasks/" + url.PathEscape(t.ID) + "/" + what + "?" + q.Encode()
}

// LogOptions choose a part of a log. The zero value is all that was written so far.
type LogOptions struct {
	Stream string // stdout or stderr; empty: both. Kubernetes has one log for both, whatever is asked for
	Tail   int    // lines from the end of each stream; 0: all; negative: none, for those who follow
	Follow bool   // go on until the task has ended
}

// Logs opens what a task has written (U-20); the caller closes it. Reading fails when the log breaks off, as when the
// leader changes.
func (c *Client) Logs(ctx context.Context, task TaskRef, o LogOptions) (io.ReadCloser, error) {
	q := url.Values{"follow": {strconv.FormatBool(o.Follow)}}
	if o.Stream != "" {
		q.Set("stream", o.Stream)
	}
	if o.Tail != 0 {
		q.Set("tail", strconv.Itoa(max(o.Tail, 0)))
	}
	return c.openBody(ctx, task.path("logs", q))
}

// Directory is a directory of a sandbox.
type Directory struct {
	Task  core.TaskID `json:"taskId"`
	Path  string      `json:"path"`  // "/" is the sandbox
	Files []core.File `json:"files"` // directories first, then by name; the first 10,000
	Total int         `json:"total"`
}

// Files lists a directory in the sandbox of a task; an empty dir is the sandbox itself (U-20).
func (c *Client) Files(ctx context.Context, task TaskRef, dir string) (d Directory, err error) {
	err = c.Get(ctx, task.path("files", url.Values{"path": {dir}}), &d)
	return d, err
}

// FilePath is the path and query of the API under which a browser downloads a file of the task.
func (t TaskRef) FilePath(file string) string {
	return t.path((&url.URL{Path: "files/" + strings.TrimLeft(file, "/")}).EscapedPath(), url.Values{})
}

// Download opens a file in the sandbox of a task; the caller closes it (U-20).
func (c *Client) Download(ctx context.Context, task TaskRef, file string) (io.ReadCloser, error) {
	return c.openBody(ctx, task.FilePath(file))
}

func (c *Client) openBody(ctx context.Context, path string) (io.ReadCloser, error) {
	res, err := c.send(ctx, c.streams, http.MethodGet, path, http.Header{}, nil)
	if err != nil {
		return nil, err
	}
	if res.StatusCode != http.StatusOK {
		return nil, refusalOf(res)
	}
	return checkedBody{res.Body, res}, nil
}

// refusalOf is the error in an answer that is not the stream that was asked for.
func refusalOf(res *http.Response) error {
	defer res.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(res.Body, maxRefusal)) // the status says enough
	if err := (&Response{Status: res.StatusCode, Header: res.Header, Body: text}).Err(); err != nil {
		return err
	}
	return &core.Error{Message: "unexpected answer " + res.Status}
}

// checkedBody ends with the error of its trailer, if there is one.
type checkedBody struct {
	io.ReadCloser
	res *http.Response
}

func (b checkedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err == io.EOF && b.res.Trailer.Get(TrailerError) != "" {
		err = &core.Error{Kind: core.Unavailable, Message: b.res.Trailer.Get(TrailerError)}
	}
	return n, err
}
