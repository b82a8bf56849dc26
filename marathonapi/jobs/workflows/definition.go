package workflows

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/jobrunner"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/jobs/dialect"
	"stadion/marathonapi/jobs/metronome"
)

// definition is the part of a workflow that is stored as the client sent it. The lengths of the workflow and step IDs
// are limited so that they fit in a directory name together with the run, element and task IDs.
type definition struct {
	ID          metronome.ID          `json:"id" need:"value" max:"100"`
	Description string                `json:"description,omitempty" max:"65536"`
	Labels      map[string]string     `json:"labels" max:"100"`
	Parameters  map[string]core.Value `json:"parameters" max:"100"`
	Parallelism int                   `json:"parallelism" default:"100" min:"1" max:"1000"`
	Steps       []step                `json:"steps" need:"value" max:"200"`
}

// workflowRequest is the body of a request that creates or replaces a workflow.
type workflowRequest struct {
	definition
	Schedule *struct {
		metronome.Schedule
		NextRunAt string `json:"nextRunAt"` // ignored; accepted so that a response is a valid request
	} `json:"schedule"`
}

// RequestType is the struct that a workflow is decoded into. The JSON Schema is derived from it.
var RequestType = reflect.TypeFor[workflowRequest]()

type step struct {
	ID          stepID             `json:"id" need:"value" max:"40"`
	After       []string           `json:"after" max:"200"`
	Trigger     string             `json:"trigger" default:"allSucceeded" enum:"allSucceeded|allDone|anyFailed|anySucceeded"`
	When        *condition         `json:"when,omitempty"`
	ForEach     string             `json:"forEach,omitempty"`
	MaxFailures float64            `json:"maxFailures,omitempty" min:"0"`
	Run         *metronome.RunSpec `json:"run,omitempty"`
	Job         metronome.ID       `json:"job,omitempty"`
	Retry       *retry             `json:"retry,omitempty"`
	Timeout     int                `json:"timeoutSeconds,omitempty" min:"0"`
}

type condition struct {
	Output    string     `json:"output,omitempty"`
	Parameter string     `json:"parameter,omitempty"`
	Op        string     `json:"op" need:"value" enum:"==|!=|<|<=|>|>=|in"`
	Value     core.Value `json:"value" need:"value"`
}

type retry struct {
	Attempts int     `json:"attempts" need:"value" min:"1"`
	Pause    float64 `json:"pauseSeconds" default:"1" min:"0.1" max:"86400"`
	Factor   float64 `json:"factor" default:"1" min:"1" max:"10"`
}

const (
	maxBackoffMs           = 86_400_000
	maxDepth               = 100     // maximum nesting of lists and objects in a value
	maxConditionValueBytes = 1 << 10 // limits a condition's value, because it may be compared once per forEach element
)

type stepID string

var (
	stepIDPattern = regexp.MustCompile(`^[a-z0-9]+(-[a-z0-9]+)*$`)
	// namePattern restricts the names of parameters and outputs, because they become environment variables.
	namePattern = regexp.MustCompile(`^\w{1,64}$`)
)

func (stepID) Pattern() *regexp.Regexp { return stepIDPattern }

func (id stepID) Matches() bool { return stepIDPattern.MatchString(string(id)) }

// readWorkflow decodes and validates the workflow in the request body. An ID in the URL path overrides the ID in the
// body.
func readWorkflow(c *dialect.Call) (*core.Job, error) {
	body, err := c.ReadJSON()
	if err != nil {
		return nil, err
	}
	return decodeWorkflow(c, body)
}

// Plan returns the change that creates or replaces the workflow in a definition.
func Plan(c *dialect.Call, definition []byte) (ch jobrunner.JobChange, err error) {
	j, err := decodeWorkflow(c, definition)
	if err != nil {
		return ch, err
	}

	if stored, exists := c.View.Job(j.Key); exists {
		j = replace(stored.Job, *j)
	}
	return jobrunner.JobChange{Put: []*core.Job{j}}, nil
}

// replace returns a submitted workflow with the settings that it keeps from the stored one.
func replace(stored *core.Job, submitted core.Job) *core.Job {
	// Each decoding generates a random secret. Keep the stored one, so that an unchanged definition does not create a new version.
	submitted.Workflow = new(*submitted.Workflow)
	submitted.Workflow.Secret = stored.Workflow.Secret

	// Only a schedule can say whether the workflow is paused.
	submitted.Paused = submitted.Paused || (stored.Paused && submitted.Schedule == nil)
	return &submitted
}

func decodeWorkflow(c *dialect.Call, body []byte) (*core.Job, error) {
	var in workflowRequest
	if err := dialect.Unmarshal(body, &in); err != nil {
		return nil, err
	}
	in.ID = cmp.Or(metronome.ID(c.Vars["id"]), in.ID)

	var violations core.Violations
	j := &core.Job{
		Key:      core.Workflows.Key(string(in.ID)),
		Workflow: in.compile(c, &violations),
		CatchUp:  metronome.ParseCatchUp(in.Labels, &violations),
	}
	if in.Schedule != nil {
		in.Schedule.Compile(c, j.Key, "", "/schedule", &violations).ApplyTo(j)
	}

	encoded, err := core.EncodeJSON(in.definition)
	if err != nil {
		return nil, err
	}
	j.Definition = encoded
	return j, violations.Err(core.ValidationFailedMessage)
}

func (d *definition) compile(c *dialect.Call, violations *core.Violations) *core.Workflow {
	w := &core.Workflow{Parameters: d.Parameters, Parallelism: d.Parallelism, Secret: rand.Text()}
	if len(d.Steps) == 0 {
		violations.Add("/steps", "must not be empty")
	}
	if len(fmt.Sprint(d.Labels))*len(d.Steps) > dialect.MaxBody {
		violations.Add("/labels", "are too large to be copied to every step")
		return w
	}

	for n := range d.Steps {
		path := fmt.Sprintf("/steps/%d", n)
		if w.Step(string(d.Steps[n].ID)) != nil {
			violations.Add(path+"/id", "another step has the same ID")
		}
		w.Steps = append(w.Steps, d.Steps[n].compile(c, d.Labels, path, violations))
	}

	for n, s := range w.Steps {
		for _, id := range s.After {
			if w.Step(id) == nil {
				violations.Add(fmt.Sprintf("/steps/%d/after", n), "there is no step "+id)
			}
		}
	}
	if len(*violations) > 0 {
		return w
	}

	if cyclic := sortSteps(w); len(cyclic) > 0 {
		violations.Add("/steps", "these steps form a cycle or depend on one: "+strings.Join(cyclic, ", "))
		return w
	}

	for n := range d.Steps {
		checkReferences(w, w.Step(string(d.Steps[n].ID)), fmt.Sprintf("/steps/%d", n), violations)
	}
	checkParameters(w, w.Parameters, violations)
	return w
}

func (s *step) compile(c *dialect.Call, labels map[string]string, path string, violations *core.Violations) core.WorkflowStep {
	out := core.WorkflowStep{
		ID:          string(s.ID),
		After:       slices.Concat(s.After),
		Trigger:     s.Trigger,
		ForEach:     s.ForEach,
		MaxFailures: s.MaxFailures,
		TimeoutMs:   1000 * int64(s.Timeout),
	}

	switch {
	case (s.Run == nil) == (s.Job == ""):
		violations.Add(path, "must have exactly one of run and job")
	case s.Run != nil:
		out.Task = s.Run.ToTask(c.Definitions, labels, path+"/run", violations)
	default:
		out.Job = core.Metronome.Key(string(s.Job))
		if err := checkStepJob(c, out.Job); err != nil && !c.IsOffline {
			violations.Add(path+"/job", "must name a job in /v1/jobs that you have permission to start (update)")
		}
	}

	if len(s.After) == 0 && (s.Trigger == core.AnyFailed || s.Trigger == core.AnySucceeded) {
		violations.Add(path+"/trigger", "requires at least one step in after")
	}
	if r := s.Retry; r != nil {
		out.Retry = &core.Retry{MaxAttempts: r.Attempts, DelayMs: int64(1000 * r.Pause), Factor: r.Factor, MaxDelayMs: maxBackoffMs}
	}

	if w := s.When; w != nil {
		out.When = &core.StepCondition{Reference: cmp.Or(w.Output, w.Parameter), Op: w.Op, Value: w.Value}
		if (w.Output == "") == (w.Parameter == "") {
			violations.Add(path+"/when", "must have exactly one of output and parameter")
		}
		lacksList := w.Op == "in" && w.Value.Items == nil
		if lacksList || len(w.Value.Raw) > maxConditionValueBytes {
			violations.Add(path+"/when/value", fmt.Sprintf("must have at most %d bytes, and must be a list if op is in",
				maxConditionValueBytes))
		}
	}
	return out
}

// checkStepJob returns an error unless the job exists and the client may run it as a step.
func checkStepJob(c *dialect.Call, key core.JobKey) error {
	if err := c.Authorize(auth.Update, key); err != nil {
		return err
	}
	job := c.Prerequisite(c.View, key)
	if job == nil {
		return jobrunner.ErrJobNotFound
	}

	// The workflow's parameters become variables of the job's task.
	return c.Actor.CheckJobReferences(auth.Update, key.Path(), job.Apps()[0])
}

// sortSteps sorts the steps so that each comes after its dependencies. It removes the steps that are in a cycle or
// depend on a cycle, and returns their IDs.
func sortSteps(w *core.Workflow) (cyclic []string) {
	pending := w.Steps
	placed := map[string]bool{}
	w.Steps = nil

	for {
		n := slices.IndexFunc(pending, func(s core.WorkflowStep) bool {
			return !slices.ContainsFunc(s.After, func(id string) bool { return !placed[id] })
		})
		if n < 0 {
			break
		}
		w.Steps = append(w.Steps, pending[n])
		placed[pending[n].ID] = true
		pending = slices.Delete(pending, n, n+1)
	}

	for _, s := range pending {
		cyclic = append(cyclic, s.ID)
	}
	return cyclic
}

func checkReferences(w *core.Workflow, s *core.WorkflowStep, path string, violations *core.Violations) {
	check := func(field, reference string) {
		_, isParameter := w.Parameters[reference]
		source, name, isOutput := strings.Cut(reference, ".")
		switch {
		case isOutput && !w.Ancestors(s.ID)[source]:
			violations.Add(path+field, "step "+source+" does not run before this step; add it to after")
		case isOutput && !namePattern.MatchString(name), !isOutput && !isParameter:
			violations.Add(path+field, reference+" is neither a parameter nor <step>.<output>")
		}
	}

	if s.ForEach != "" {
		check("/forEach", s.ForEach)
	}
	if s.When != nil {
		check("/when", s.When.Reference)
	}
}

// checkParameters validates values for a workflow's parameters and records invalid values in violations.
func checkParameters(w *core.Workflow, values map[string]core.Value, violations *core.Violations) {
	checkValues(values, "/parameters", violations)

	usedByForEach := map[string]bool{}
	usedByWhen := map[string]bool{}
	for _, s := range w.Steps {
		usedByForEach[s.ForEach] = true
		if s.When != nil {
			usedByWhen[s.When.Reference] = true
		}
	}

	isTooLong := func(raw json.RawMessage) bool { return len(raw) > core.MaxOperandBytes }
	isIterable := func(v core.Value) bool {
		return v.Items != nil && len(v.Items) <= core.MaxElements && !slices.ContainsFunc(v.Items, isTooLong)
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		v := values[name]
		path := "/parameters/" + name
		_, known := w.Parameters[name]
		switch {
		case !known:
			violations.Add(path, "the workflow has no such parameter")
		case usedByForEach[name] && !isIterable(v):
			violations.Add(path, fmt.Sprintf("must be a list of at most %d elements of up to %d bytes for forEach",
				core.MaxElements, core.MaxOperandBytes))
		case usedByWhen[name] && isTooLong(v.Raw):
			violations.Add(path, fmt.Sprintf("must have at most %d bytes because a condition uses it", core.MaxOperandBytes))
		case !usedByForEach[name] && !usedByWhen[name] && len(v.Raw) > state.MaxParameterInEnv:
			violations.Add(path, fmt.Sprintf("must have at most %d bytes as JSON, because tasks receive it as a variable; "+
				"pass a list to forEach, or let the task download the data", state.MaxParameterInEnv))
		}
	}
}

// checkValues validates the names and values of parameters or outputs.
func checkValues(values map[string]core.Value, path string, violations *core.Violations) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if !namePattern.MatchString(name) {
			violations.Add(path+"/"+name, "the name must consist of 1 to 64 letters, digits and underscores")
		} else if !isSafeValue(values[name]) {
			violations.Add(path+"/"+name,
				fmt.Sprintf("must be nested at most %d levels deep and must not contain a NUL character", maxDepth))
		}
	}
}

// isSafeValue reports whether a value is safe to store and to pass in an environment variable. A safe value is nested
// at most maxDepth levels deep and contains no NUL character.
func isSafeValue(v core.Value) bool {
	d := json.NewDecoder(bytes.NewReader(v.Raw))
	d.UseNumber()

	for depth := 0; depth <= maxDepth; {
		token, err := d.Token()
		if err != nil {
			return true // The syntax was checked when the body was decoded, so the error can only be io.EOF.
		}

		text, _ := token.(string)
		switch {
		case strings.ContainsRune(text, 0):
			return false
		case token == json.Delim('['), token == json.Delim('{'):
			depth++
		case token == json.Delim(']'), token == json.Delim('}'):
			depth--
		}
	}
	return false
}
