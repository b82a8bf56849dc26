package auth

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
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
	maxEntries    = 100     // number of specs that are logged in detail
	maxValueBytes = 4 << 10 // maximum size of one field's value in bytes
)

// DefaultMask matches the names of variables, labels and options whose values are kept out of audit records.
const DefaultMask = redact.DefaultNames

// Entry describes a change that a request made, or tried to make, to one app, pod, group or job.
type Entry struct {
	ID        core.PathID            `json:"id"`
	Change    string                 `json:"change"` // create, update, restart, remove, kill, exec, group or remove-group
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

	mu       sync.Mutex
	entries  []Entry
	omitted  int
	deferred []func()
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
	return len(r.entries) < maxEntries
}

// Add adds an entry. It masks secrets and truncates long values.
func (r *AuditRecord) Add(e Entry) {
	if r == nil {
		return
	}

	for name, c := range e.Diff {
		e.Diff[name] = FieldChange{r.sanitize(c.From), r.sanitize(c.To)}
	}

	// The command is not truncated, because that could hide its real effect. The limit on HTTP headers already
	// restricts its length.
	e.Command = redact.Args(r.mask, e.Command)
	for n, arg := range e.Command {
		e.Command[n] = MaskTokens(arg)
	}
	if len(e.Instances) > maxEntries {
		e.Instances = append(slices.Clone(e.Instances[:maxEntries]), "…")
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.entries) >= maxEntries {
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

const masked = redact.Placeholder

// sanitize returns a JSON value with secrets masked, truncated to maxValueBytes bytes.
func (r *AuditRecord) sanitize(v json.RawMessage) json.RawMessage {
	if len(v) == 0 {
		return nil
	}

	if r.mask != nil && bytes.ContainsRune(v, '"') {
		var value any
		d := json.NewDecoder(bytes.NewReader(v))
		d.UseNumber()
		if d.Decode(&value) != nil {
			return json.RawMessage(`"` + masked + `"`)
		}
		encoded, err := core.EncodeJSON(r.maskValue(value))
		if err != nil {
			return json.RawMessage(`"` + masked + `"`)
		}
		v = encoded
	}

	if bytes.Contains(v, []byte(TokenPrefix)) {
		v = json.RawMessage(MaskTokens(string(v)))
	}
	if len(v) > maxValueBytes {
		encoded, _ := json.Marshal(string(bytes.ToValidUTF8(v[:maxValueBytes], nil)) + "…")
		return encoded
	}
	return v
}

// maskValue masks the credentials in a decoded JSON value. It replaces each string whose key matches the mask, and it
// masks the passwords inside all other strings. As a side effect, it also masks the name in a reference to a secret,
// such as {"secret": "name"}, although that name is not confidential.
func (r *AuditRecord) maskValue(v any) any {
	switch x := v.(type) {
	case map[string]any:
		summarizeFile(x)
		for k, inner := range x {
			if _, isString := inner.(string); isString && r.mask.MatchString(k) {
				x[k] = masked
				continue
			}
			x[k] = r.maskValue(inner)
		}
		r.maskPair(x)
	case []any:
		r.maskList(x)
	case string:
		// Only the first maxValueBytes are recorded. Scan twice as many, so that a credential that spans the truncation
		// point is still recognized.
		return specdiff.RedactValue(r.mask, x[:min(len(x), 2*maxValueBytes)])
	}
	return v
}

// summarizeFile replaces the content of a configuration file with its size and hash, because no pattern finds the passwords
// in every file format. The volume of an app or job has a containerPath, and that of a pod has a name.
func summarizeFile(object map[string]any) {
	content, hasContent := object["content"].(string)
	isVolume := object["containerPath"] != nil || object["name"] != nil
	if hasContent && isVolume {
		hash := sha256.Sum256([]byte(content))
		object["content"] = fmt.Sprintf("%d bytes, SHA-256 %x", len(content), hash[:4])
	}
}

// maskList hides the credentials in the elements of a list. A list of strings is treated as a program's arguments.
func (r *AuditRecord) maskList(list []any) {
	var args []string
	for n := range list {
		list[n] = r.maskValue(list[n])
		if arg, ok := list[n].(string); ok {
			args = append(args, arg)
		}
	}

	if len(args) == len(list) {
		for n, arg := range redact.Args(r.mask, args) {
			list[n] = arg
		}
	}
}

// maskPair masks the field "value" of an object that represents a key and a value. Docker parameters have the form
// {"key": "env", "value": "PASSWORD=…"}, and Chronos variables have the form {"name": "PASSWORD", "value": "…"}.
func (r *AuditRecord) maskPair(pair map[string]any) {
	value, ok := pair["value"].(string)
	if !ok {
		return
	}

	name, _ := pair["name"].(string)
	hasSecretName := name != "" && r.mask.MatchString(name)
	if hasSecretName || r.mask.MatchString(value) {
		pair["value"] = masked
	}
}
