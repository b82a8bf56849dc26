package dialect

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"stadion/core"
	"stadion/core/machine"
	"stadion/core/state"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/jobs"
)

// Route is one endpoint.
type Route struct {
	Method, Pattern string   // {x} is one segment
	Query           []string // parameters that a change knows; without dryRun among them a dry run is refused
	Handle          func(*Call) error
}

// DryRun is the Query of routes that change nothing but by Call.Edit.
var DryRun = []string{"dryRun"}

// Refusal is an error with an answer of its own.
type Refusal struct {
	Status int
	Body   any
}

func (r *Refusal) Error() string { return fmt.Sprint(r.Body) }

// ErrForbidden refuses a client that lacks a right.
var ErrForbidden = core.Errorf(core.Forbidden, "Not Authorized to perform this action!")

// Call is one request.
type Call struct {
	jobs.Reader
	Request     *http.Request
	Response    http.ResponseWriter
	Vars        map[string]string // of the pattern
	Actor       *auth.Actor
	Dry         bool
	Definitions *definitions.Config
	VolumeOwner auth.VolumeOwner
	Body        func() ([]byte, error)
	// Reserve waits until there is memory to encode a response.
	Reserve func(response any) error
	// Submit waits until the result of a command is durable; from then on View shows it.
	Submit func(machine.Command) (any, error)
}

// Query is the value of a parameter.
func (c *Call) Query(name string) string { return c.Request.URL.Query().Get(name) }

// The sizes of pages.
const (
	DefaultLimit = 50
	MaxLimit     = 1000
)

// Page reads the parameters offset and limit; the latter has a default and is cut to a bound.
func (c *Call) Page(limit, most int) (jobs.Page, error) {
	p := jobs.Page{Limit: limit}
	for name, to := range map[string]*int{"offset": &p.Offset, "limit": &p.Limit} {
		if text := c.Query(name); text != "" {
			n, err := strconv.Atoi(text)
			if err != nil || n < 0 {
				return p, core.Errorf(core.BadRequest,
					"The query parameter %s must be a number from 0 on, not %q.", name, text)
			}
			*to = n
		}
	}
	p.Limit = min(p.Limit, most)
	return p, nil
}

// JSON responds with a value encoded on one line.
func (c *Call) JSON(status int, v any) error {
	if err := c.Reserve(v); err != nil {
		return err
	}
	text, err := core.EncodeJSON(v)
	if err != nil {
		return err
	}
	return c.Text(status, "application/json", text)
}

// Text answers with bytes, and tells their length: go-metronome reads no body without.
func (c *Call) Text(status int, contentType string, text []byte) error {
	c.Response.Header().Set("Content-Type", contentType)
	c.Response.Header().Set("Content-Length", strconv.Itoa(len(text)))
	c.Response.WriteHeader(status)
	_, err := c.Response.Write(text)
	return err
}

// Empty answers without a body, unless there is an error.
func (c *Call) Empty(status int, err error) error {
	if err == nil {
		c.Response.WriteHeader(status)
	}
	return err
}

// Extended is a stored definition with more fields, so that lists need not decode it.
type Extended struct {
	Definition json.RawMessage
	More       any // a struct
}

// MarshalJSON joins the two objects.
func (x Extended) MarshalJSON() ([]byte, error) {
	more, err := core.EncodeJSON(x.More)
	if err != nil || string(more) == "{}" {
		return x.Definition, err
	}
	return slices.Concat(bytes.TrimSuffix(x.Definition, []byte("}")), []byte(","), more[1:]), nil
}

// May reports whether the client has one of the rights on a job.
func (c *Call) May(right auth.Right, key core.JobKey) bool {
	return !c.Actor.Restricted() || c.Actor.Allowed(right, key.Path())
}

// Job is a job on which the client has a right. The errors are ErrForbidden and machine.ErrNoJob.
func (c *Call) Job(right auth.Right, key core.JobKey) (*state.JobEntry, error) {
	if !c.May(right, key) {
		return nil, ErrForbidden
	}
	if e, ok := c.View.Job(key); ok {
		return e, nil
	}
	return nil, machine.ErrNoJob
}

// Jobs are those of a dialect that the client may view.
func (c *Call) Jobs(d core.Dialect) (list []*state.JobEntry) {
	for e := range c.View.Jobs(d) {
		if c.May(auth.View, e.Key) {
			list = append(list, e)
		}
	}
	return list
}

// Do submits a command about the runs of a job, which needs the right to update it, and writes it into the audit log
// under a word. The run is the command's result, if it has one.
func (c *Call) Do(word string, key core.JobKey, cmd machine.Command) (*core.Run, error) {
	if !c.May(auth.Update, key) {
		return nil, ErrForbidden
	}
	result, err := c.Submit(cmd)
	entry := auth.Entry{ID: key.Path(), Change: word}
	run, _ := result.(*core.Run)
	if run != nil {
		entry.Run = run.ID
	}
	auth.AuditRecordOf(c.Request.Context()).Add(entry)
	return run, err
}
