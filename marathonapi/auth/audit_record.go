package auth

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"sync"

	"stadion/core"
	"stadion/core/redact"
	"stadion/marathonapi/definitions/specdiff"
	"stadion/marathonapi/types"
)

// These constants limit the size of one audit record. They are needed because a single change can affect a group with
// 10,000 apps.
const (
	maxEntries        = 100                     // number of specs that are logged in detail
	maxReleaseEntries = 100_000                 // the same for an accepted release, whose record continues on further lines
	maxValueBytes     = specdiff.MaxLoggedBytes // maximum size of one field's value in bytes
)

// DefaultMask matches the names of the labels and options whose values are kept out of audit records. The values of variables
// are always kept out.
const DefaultMask = redact.DefaultNames

// Entry describes a change that a request made, or tried to make, to one app, pod, group or job.
type Entry struct {
	ID        core.PathID            `json:"id"`
	Change    string                 `json:"change"` // create, update, restart, remove, kill, exec, promote, group or remove-group
	Diff      map[string]FieldChange `json:"diff,omitempty"`
	Instances []string               `json:"instances,omitempty"`
	Command   []string               `json:"command,omitempty"`
	Job       core.JobKey            `json:"job,omitempty"`    // set if ID is that of a job
	Run       string                 `json:"run,omitempty"`    // ID of a job run, for changes such as start-run and stop-run
	Token     *types.Token           `json:"token,omitempty"`  // for create-token and revoke-token; never includes the secret
	Secret    string                 `json:"secret,omitempty"` // the path, for create-secret, update-secret and remove-secret
}

// FieldChange holds the old and the new value of one field.
type FieldChange struct {
	From json.RawMessage `json:"from,omitempty"`
	To   json.RawMessage `json:"to,omitempty"`
}

// AuditRecord collects the changes of one request for the audit log. A nil record discards them.
type AuditRecord struct {
	mask *regexp.Regexp

	dryRun    bool   // the request was a dry run
	isRoutine bool   // the request is left out of the audit log
	call      string // API request that was made on behalf of a web UI form
	rejection error  // why authentication failed

	mu        sync.Mutex
	entries   []Entry
	omitted   int
	isRelease bool // see MarkRelease
	deferred  []func()
}

// Defer registers a function that adds the entries to the record. Collect calls it after the response has been sent.
// Building the entries involves comparing definitions, which takes as long as the rest of the request and would
// otherwise delay the response.
//
// Defer discards the entries of any earlier attempt at the same request. The function runs once, in the request's
// goroutine. It must not use anything that becomes invalid when the handler returns.
func (r *AuditRecord) Defer(write func()) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.entries = nil
	r.omitted = 0
	r.deferred = []func(){write}
}

// DeferMore is like Defer, but keeps the earlier entries. It is meant for a request that makes several changes.
func (r *AuditRecord) DeferMore(write func()) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.deferred = append(r.deferred, write)
}

// HasCapacity reports whether the record can hold another entry. When the record is full, Add counts further entries
// but does not store them.
func (r *AuditRecord) HasCapacity() bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.isFull()
}

func (r *AuditRecord) isFull() bool {
	return len(r.entries) >= maxReleaseEntries || (len(r.entries) >= maxEntries && !r.isRelease)
}

// MarkRelease raises the limit on entries, so that the log names every member of an accepted release. A rejected request keeps the
// lower limit, or any user could fill the disk.
func (r *AuditRecord) MarkRelease() {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isRelease = true
}

// Add adds an entry. It hides the values of variables, files and credentials, and truncates long values.
func (r *AuditRecord) Add(e Entry) {
	if r == nil {
		return
	}

	for name, c := range e.Diff {
		e.Diff[name] = FieldChange{r.sanitize(name, c.From, c.To), r.sanitize(name, c.To, c.From)}
	}

	// The command is not truncated, because that could hide its real effect. The limit on HTTP headers already
	// restricts its length.
	e.Command = redact.Args(r.mask, e.Command)
	for n, arg := range e.Command {
		e.Command[n] = MaskTokens(redact.Values(arg))
	}
	if len(e.Instances) > maxEntries {
		e.Instances = append(slices.Clone(e.Instances[:maxEntries]), "…")
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isFull() {
		r.omitted++
		return
	}
	r.entries = append(r.entries, e)
}

// SetRoutine sets whether the request is left out of the audit log. It is meant for periodic reports that change nothing.
func (r *AuditRecord) SetRoutine(isRoutine bool) {
	if r != nil {
		r.isRoutine = isRoutine
	}
}

// MarkDryRun marks the request as a dry run.
func (r *AuditRecord) MarkDryRun() {
	if r != nil {
		r.dryRun = true
	}
}

// SetAPICall records the API request that a page of the web UI made.
func (r *AuditRecord) SetAPICall(method, path string) {
	if r != nil {
		r.call = method + " " + path
	}
}

// Collect runs the deferred functions. It returns the entries and the number of entries that did not fit.
func (r *AuditRecord) Collect() ([]Entry, int) {
	r.mu.Lock()
	deferred := r.deferred
	r.deferred = nil
	r.mu.Unlock()
	for _, write := range deferred {
		write()
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	return r.entries, r.omitted
}

// sanitize returns one side of a changed field without confidential values, truncated to maxValueBytes bytes. Of the variables,
// it lists only those that differ from the other side.
func (r *AuditRecord) sanitize(field string, value, other json.RawMessage) json.RawMessage {
	v := specdiff.Conceal(r.mask, field, value, other)
	if bytes.Contains(v, []byte(TokenPrefix)) {
		v = json.RawMessage(MaskTokens(string(v)))
	}

	if len(v) > maxValueBytes {
		encoded, _ := json.Marshal(string(bytes.ToValidUTF8(v[:maxValueBytes], nil)) + "…")
		return encoded
	}
	return v
}
