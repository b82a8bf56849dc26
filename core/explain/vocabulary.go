package explain

import "stadion/core"

// Status is the one word for how an app, a pod, an instance or a deployment is (U-19).
type Status string

// The statuses of apps and pods.
const (
	Failing   Status = "Failing"
	Unhealthy Status = "Unhealthy"
	Waiting   Status = "Waiting"
	Deploying Status = "Deploying"
	Running   Status = "Running"
	Suspended Status = "Suspended"
)

// What instances and deployments can be besides. A deployment that has ended has its result as status.
const (
	Starting    Status = "Starting"
	Healthy     Status = "Healthy"
	Unreachable Status = "Unreachable"
	Stopping    Status = "Stopping"
	Ended       Status = "Ended"
	Paused      Status = "Paused"
)

// Statuses are those of apps and pods, worst first.
var Statuses = []Status{Failing, Unhealthy, Waiting, Deploying, Running, Suspended}

// NeedsAttention: it does not get well by itself, as far as anybody can tell.
func (s Status) NeedsAttention() bool {
	return s == Failing || s == Unhealthy || s == Waiting || s == Paused
}

// Serves: an instance is healthy, or runs where nothing is checked.
func (s Status) Serves() bool { return s == Running || s == Healthy }

// Tally counts instances as cells draw them (U-13). Those that stop are in none of the numbers.
type Tally struct {
	Serving  int `json:"serving"` // healthy, or running where nothing is checked
	Starting int `json:"starting"`
	Waiting  int `json:"waiting"`
	Bad      int `json:"bad"` // failing, unhealthy or unreachable
}

// Total is the number of all.
func (t Tally) Total() int { return t.Serving + t.Starting + t.Waiting + t.Bad }

// Plus is the sum of two.
func (t Tally) Plus(o Tally) Tally {
	return Tally{t.Serving + o.Serving, t.Starting + o.Starting, t.Waiting + o.Waiting, t.Bad + o.Bad}
}

// Count adds an instance.
func (t *Tally) Count(s Status) {
	switch s {
	case Running, Healthy:
		t.Serving++
	case Starting:
		t.Starting++
	case Waiting:
		t.Waiting++
	case Failing, Unhealthy, Unreachable:
		t.Bad++
	}
}

// Answer is what people are told first where something is not as wanted (U-09, U-15).
type Answer struct {
	Headline string      `json:"headline"`          // does anybody notice
	Sentence string      `json:"sentence"`          // why
	Outlook  string      `json:"outlook,omitempty"` // what happens if nobody does anything
	Task     core.TaskID `json:"task,omitempty"`    // whose last lines are the evidence
	Funnel   []Fit       `json:"funnel,omitempty"`
	Nearest  []Near      `json:"nearest,omitempty"` // at most NearestAgents
	Advice   []Advice    `json:"advice,omitempty"`  // the main one first
}

// Fit is how many agents meet a requirement and all before it.
type Fit struct {
	What   string `json:"what"` // "all agents", "with 4 GiB of free memory"
	Agents int    `json:"agents"`
}

// Near is an agent that nearly fits.
type Near struct {
	Host string `json:"host"`
	Text string `json:"text"` // "lacks 512 MiB"
}

// Advice is a way out.
type Advice struct {
	Label  string `json:"label"` // "Roll back to 2.7.4"
	Verb   Verb   `json:"verb"`
	Target string `json:"target,omitempty"` // id of what the verb is about
	Value  string `json:"value,omitempty"`
}

// Verb is something that people do. Pages make a button of it, the command line a command.
type Verb string

// The verbs of advice, with their target and value.
const (
	Rollback    Verb = "rollback" // spec, version
	Edit        Verb = "edit"     // spec, field
	Set         Verb = "set"      // app, "mem=1024"
	Retry       Verb = "retry"    // spec: end its delay
	Restart     Verb = "restart"  // spec
	Show        Verb = "show"     // spec
	ShowHistory Verb = "history"  // spec
	ShowLog     Verb = "logs"     // task
	ShowAgent   Verb = "agent"    // host; none: all agents
	ShowCluster Verb = "cluster"
	Promote     Verb = "promote" // deployment
	Resume      Verb = "resume"  // deployment
	Kill        Verb = "kill"    // instance
	Wipe        Verb = "wipe"    // instance: give it up, with its volumes
)
