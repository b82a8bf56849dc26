package auth

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"sync"

	"stadion/core"
	"stadion/core/redact"
)

// Bounds of one record: a group of 10,000 apps is one change.
const (
	maxEntries = 100     // specs whose changes are spelt out
	maxValue   = 4 << 10 // bytes of one field's value
)

// DefaultMask matches the names of variables, labels and options whose values are kept out of audit records.
const DefaultMask = redact.DefaultNames

// Entry is what a request did, or wanted to do, to one app, pod or group.
type Entry struct {
	ID        core.PathID       `json:"id"`
	Change    string            `json:"change"` // create, update, restart, remove, kill, exec, group or remove-group
	Diff      map[string]Change `json:"diff,omitempty"`
	Instances []string          `json:"instances,omitempty"`
	Command   []string          `json:"command,omitempty"`
	Run       string            `json:"run,omitempty"` // of a job; Change is start-run, stop-run and the like
}

// Change is the values of one field.
type Change struct {
	From json.RawMessage `json:"from,omitempty"`
	To   json.RawMessage `json:"to,omitempty"`
}

// AuditRecord gathers what one request changes, for the audit log (S8). The nil record gathers nothing.
type AuditRecord struct {
	mask *regexp.Regexp

	dry  bool   // nothing was changed
	call string // of the API, that the form of a page stands for

	mu      sync.Mutex
	entries []Entry
	more    int
	later   func()
}

// Later leaves the writing down to when the entries are asked for, after the answer: telling what differs takes as long
// as all the rest. What an earlier attempt of the same request left is forgotten. The function runs once, in the
// request's goroutine; it must hold nothing that ends with the request.
func (r *AuditRecord) Later(write func()) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.entries, r.more, r.later = nil, 0, write
}

// Room reports whether the record takes more entries; one that is full only counts them.
func (r *AuditRecord) Room() bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.entries) < maxEntries
}

// Add writes an entry down, with secrets masked and values cut to a bound.
func (r *AuditRecord) Add(e Entry) {
	if r == nil {
		return
	}
	for name, c := range e.Diff {
		e.Diff[name] = Change{r.shown(c.From), r.shown(c.To)}
	}
	// The command is not truncated, because its end could hide what it does. The header limit bounds its length.
	e.Command = redact.Args(r.mask, e.Command)
	if len(e.Instances) > maxEntries {
		e.Instances = append(slices.Clone(e.Instances[:maxEntries]), "…")
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.entries) >= maxEntries {
		r.more++
		return
	}
	r.entries = append(r.entries, e)
}

// DryRun notes that the request only asks what a change would do.
func (r *AuditRecord) DryRun() {
	if r != nil {
		r.dry = true
	}
}

// Calls notes which request to the API a page has made.
func (r *AuditRecord) Calls(method, path string) {
	if r != nil {
		r.call = method + " " + path
	}
}

// Taken are the entries and how many more there were.
func (r *AuditRecord) Taken() ([]Entry, int) {
	r.mu.Lock()
	write := r.later
	r.later = nil
	r.mu.Unlock()
	if write != nil {
		write()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.entries, r.more
}

const masked = redact.Placeholder

// shown is a value as the record may hold it.
func (r *AuditRecord) shown(v json.RawMessage) json.RawMessage {
	if len(v) == 0 {
		return nil
	}
	if r.mask != nil && bytes.ContainsRune(v, '"') {
		var any any
		d := json.NewDecoder(bytes.NewReader(v))
		d.UseNumber()
		if d.Decode(&any) != nil {
			return json.RawMessage(`"` + masked + `"`)
		}
		t, err := core.EncodeJSON(r.hide(any))
		if err != nil {
			return json.RawMessage(`"` + masked + `"`)
		}
		v = t
	}
	if len(v) > maxValue {
		t, _ := json.Marshal(string(bytes.ToValidUTF8(v[:maxValue], nil)) + "…")
		return t
	}
	return v
}

// hide replaces the credentials in a decoded JSON value: strings under keys that match the mask, and passwords inside
// any other string. The name of a secret (env: {"K": {"secret": "name"}}) is only a reference, but is replaced as well.
func (r *AuditRecord) hide(v any) any {
	switch x := v.(type) {
	case map[string]any:
		for k, inner := range x {
			if _, text := inner.(string); text && r.mask.MatchString(k) {
				x[k] = masked
				continue
			}
			x[k] = r.hide(inner)
		}
		r.hidePair(x)
	case []any:
		r.hideList(x)
	case string:
		// Only the beginning is recorded. The margin keeps a credential whole that straddles the cut.
		return redact.StringWith(r.mask, x[:min(len(x), 2*maxValue)])
	}
	return v
}

// hideList hides the credentials in the elements of a list. A list of strings is treated as a program's arguments.
func (r *AuditRecord) hideList(list []any) {
	var args []string
	for n := range list {
		list[n] = r.hide(list[n])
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

// hidePair masks {"key": "env", "value": "PASSWORD=…"}, the form of docker parameters, and {"name": "PASSWORD",
// "value": "…"}, that of Chronos' variables.
func (r *AuditRecord) hidePair(x map[string]any) {
	name, _ := x["name"].(string)
	if text, ok := x["value"].(string); ok && (r.mask.MatchString(text) || name != "" && r.mask.MatchString(name)) {
		x["value"] = masked
	}
}
