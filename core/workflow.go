package core

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
)

// Workflow is a graph of steps (jobs.md 9).
type Workflow struct {
	Parameters  map[string]Value `json:"parameters,omitempty"`
	Parallelism int              `json:"parallelism"` // tasks of one run at a time
	Steps       []WorkflowStep   `json:"steps"`       // each after those that it waits for
	Secret      string           `json:"secret"`      // signs the tokens of tasks; never shown
}

// Step finds a step; nil when there is none.
func (w *Workflow) Step(id string) *WorkflowStep {
	for n := range w.Steps {
		if w.Steps[n].ID == id {
			return &w.Steps[n]
		}
	}
	return nil
}

// FirstWith is the id of the first step that names a job. In each run its row holds the job's task for all of them.
func (w *Workflow) FirstWith(job JobKey) string {
	for n := range w.Steps {
		if w.Steps[n].Job == job {
			return w.Steps[n].ID
		}
	}
	return ""
}

// Ancestors are the ids of all steps that come before one.
func (w *Workflow) Ancestors(id string) map[string]bool {
	found := map[string]bool{}
	for n := len(w.Steps) - 1; n >= 0; n-- {
		if s := &w.Steps[n]; s.ID == id || found[s.ID] {
			for _, parent := range s.After {
				found[parent] = true
			}
		}
	}
	return found
}

// Token is what a task shows to hand in outputs.
func (w *Workflow) Token(task TaskID) string {
	mac := hmac.New(sha256.New, []byte(w.Secret))
	mac.Write([]byte(task))
	return hex.EncodeToString(mac.Sum(nil))
}

// The triggers of steps.
const (
	AllSucceeded = "allSucceeded"
	AllDone      = "allDone"
	AnyFailed    = "anyFailed"
	AnySucceeded = "anySucceeded"
)

// MaxElements bounds the list of a step with ForEach.
const MaxElements = 100_000

// WorkflowStep is one node of the graph. A reference is the name of a parameter, or "<step>.<output>".
type WorkflowStep struct {
	ID          string   `json:"id"`
	Task        *JobTask `json:"task,omitempty"`
	Job         JobKey   `json:"job,omitempty"` // whose task runs instead
	Retry       *Retry   `json:"retry,omitempty"`
	TimeoutMs   int64    `json:"timeoutMs,omitempty"` // this and Retry override the task's
	After       []string `json:"after,omitempty"`
	Trigger     string   `json:"trigger"`
	When        *When    `json:"when,omitempty"`
	ForEach     string   `json:"forEach,omitempty"`     // reference to a list
	MaxFailures float64  `json:"maxFailures,omitempty"` // elements; below 1 their share
}

// When compares what a reference names with a constant.
type When struct {
	Reference string `json:"reference"`
	Op        string `json:"op"`
	Value     Value  `json:"value"`
}

// MaxOperand bounds the bytes of a value that a condition looks at, and of an element's item.
const MaxOperand = 64 << 10

// Holds reports whether the condition holds for each of the values. Only two numbers or two texts have an order.
func (w *When) Holds(values []json.RawMessage) bool {
	constant, seen := w.Value.decoded(), map[string]bool{}
	for _, v := range values {
		if !seen[string(v)] && !w.compare(Value{Raw: v}.decoded(), constant) {
			return false
		}
		seen[string(v)] = true
	}
	return true
}

func (w *When) compare(a, b any) bool {
	switch w.Op {
	case "==", "!=":
		return reflect.DeepEqual(a, b) == (w.Op == "==")
	case "in":
		list, _ := b.([]any)
		return slices.ContainsFunc(list, func(item any) bool { return reflect.DeepEqual(a, item) })
	}
	return ordered[float64](a, w.Op, b) || ordered[string](a, w.Op, b)
}

func ordered[T cmp.Ordered](a any, op string, b any) bool {
	x, first := a.(T)
	y, second := b.(T)
	return first && second && (op == "<" && x < y || op == "<=" && x <= y || op == ">" && x > y || op == ">=" && x >= y)
}

// Value is any JSON value, kept as text so that large numbers keep their digits.
type Value struct {
	Raw   json.RawMessage
	Items []json.RawMessage // of a list; nil for other values
}

// MarshalJSON writes the text.
func (v Value) MarshalJSON() ([]byte, error) { return v.Raw.MarshalJSON() }

// UnmarshalJSON keeps the text, and takes a list apart.
func (v *Value) UnmarshalJSON(b []byte) error {
	var text bytes.Buffer
	if err := json.Compact(&text, b); err != nil {
		return err
	}
	if *v = (Value{Raw: text.Bytes()}); v.Raw[0] == '[' {
		return json.Unmarshal(v.Raw, &v.Items)
	}
	return nil
}

func (v Value) decoded() (x any) {
	if json.Unmarshal(v.Raw, &x) != nil {
		return nil
	}
	return x
}

// Text is the value in an environment: a string without its quotes, all else as JSON.
func (v Value) Text() string {
	if s := ""; bytes.HasPrefix(v.Raw, []byte(`"`)) && json.Unmarshal(v.Raw, &s) == nil {
		return s
	}
	return string(v.Raw)
}

// ValueBytes is the size of parameters or outputs with their names.
func ValueBytes(values map[string]Value) (n int) {
	for name, v := range values {
		n += len(name) + len(v.Raw)
	}
	return n
}

// StepRun is where one step of one run stands.
type StepRun struct {
	Run     string    `json:"run"` // Key of the run
	ID      string    `json:"id"`
	State   RunState  `json:"state"`
	Task    *JobTask  `json:"task,omitempty"` // of the step's job, as it was when the run began; see FirstWith
	Started Timestamp `json:"started,omitzero"`
	Ended   Timestamp `json:"ended,omitzero"`
	Message string    `json:"message,omitempty"`
	// Generation rises when a user has the step run anew: elements of an earlier one are void.
	Generation int `json:"generation,omitempty"`
	// Of Total elements those before Next were started.
	Total     int              `json:"total,omitempty"`
	Next      int              `json:"next,omitempty"`
	Succeeded int              `json:"succeeded,omitempty"`
	Failed    int              `json:"failed,omitempty"`
	Outputs   map[string]Value `json:"outputs,omitempty"` // with ForEach each is the list of the elements' values
}

// Key names the row of the step.
func (s *StepRun) Key() string { return s.Run + "/" + s.ID }

// Bytes is about the size of the task and the outputs that the row holds.
func (s *StepRun) Bytes() int { return textBytes(reflect.ValueOf(s.Task)) + ValueBytes(s.Outputs) }

// Done reports whether the step has come to an end, whichever.
func (s *StepRun) Done() bool { return s.State != StateWaiting && s.State != StateRunning }

// Underway is how many of its elements were started and have not ended.
func (s *StepRun) Underway() int { return s.Next - s.Succeeded - s.Failed }

// ElementKey names the row of an element of the step with that Key; rows sort by index.
func ElementKey(step string, index int) string { return fmt.Sprintf("%s/%06d", step, index) }

// Element is the place of a run in a workflow. A step without ForEach has one.
type Element struct {
	Run        string           `json:"run"` // id of the workflow's run
	Step       string           `json:"step"`
	Index      int              `json:"index"`
	Generation int              `json:"generation,omitempty"`
	Item       json.RawMessage  `json:"item,omitempty"`
	Outputs    map[string]Value `json:"outputs,omitempty"`
}

// ProgressOutput is the output that tells how far a task is; later steps do not get it.
const ProgressOutput = "progress"
