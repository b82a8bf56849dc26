package core

// Status is the one-word state of an app, pod, instance or deployment, as shown to users.
type Status string

// The statuses of apps and pods.
const (
	StatusFailing   Status = "Failing"
	StatusUnhealthy Status = "Unhealthy"
	StatusWaiting   Status = "Waiting"
	StatusCanary    Status = "Canary" // the canaries are ready to promote
	StatusDeploying Status = "Deploying"
	StatusRunning   Status = "Running"
	StatusSuspended Status = "Suspended"
)

// Additional statuses of instances and deployments. The status of a finished deployment is its result.
const (
	StatusStarting    Status = "Starting"
	StatusHealthy     Status = "Healthy"
	StatusUnreachable Status = "Unreachable"
	StatusStopping    Status = "Stopping"
	StatusEnded       Status = "Ended"
	StatusPaused      Status = "Paused"
)

// Statuses lists the statuses of apps and pods from worst to best.
var Statuses = []Status{StatusFailing, StatusUnhealthy, StatusWaiting, StatusCanary, StatusDeploying, StatusRunning,
	StatusSuspended}

// NeedsAttention reports whether the status is unlikely to improve without a user's intervention.
func (s Status) NeedsAttention() bool {
	return s == StatusFailing || s == StatusUnhealthy || s == StatusWaiting || s == StatusCanary || s == StatusPaused
}

// IsServing reports whether an instance with this status is healthy, or is running and has no health checks.
func (s Status) IsServing() bool { return s == StatusRunning || s == StatusHealthy }

// Tally counts instances in the categories that the UI shows in an app's status bar. Instances that are stopping are
// not counted.
type Tally struct {
	Serving  int `json:"serving"` // healthy, or running without health checks
	Starting int `json:"starting"`
	Waiting  int `json:"waiting"`
	Bad      int `json:"bad"` // failing, unhealthy or unreachable
}

// Total returns the number of instances in all categories.
func (t Tally) Total() int { return t.Serving + t.Starting + t.Waiting + t.Bad }

// Plus returns the sum of two tallies.
func (t Tally) Plus(o Tally) Tally {
	return Tally{t.Serving + o.Serving, t.Starting + o.Starting, t.Waiting + o.Waiting, t.Bad + o.Bad}
}

// Count adds an instance with status s to the tally.
func (t *Tally) Count(s Status) {
	switch s {
	case StatusRunning, StatusHealthy:
		t.Serving++
	case StatusStarting:
		t.Starting++
	case StatusWaiting:
		t.Waiting++
	case StatusFailing, StatusUnhealthy, StatusUnreachable:
		t.Bad++
	}
}

// Diagnosis explains to users why a spec is not running as desired, and suggests fixes.
type Diagnosis struct {
	Headline string      `json:"headline"`          // the impact
	Sentence string      `json:"sentence"`          // the cause
	Outlook  string      `json:"outlook,omitempty"` // what happens without intervention
	Task     TaskID      `json:"task,omitempty"`    // task whose log should be shown
	Funnel   []AgentFit  `json:"funnel,omitempty"`
	Nearest  []NearAgent `json:"nearest,omitempty"` // at most explain.MaxNearestAgents
	Advice   []Advice    `json:"advice,omitempty"`  // primary suggestion first
	// Reason is the name of the wait reason. It identifies the section of the manual that explains the problem.
	Reason string `json:"reason,omitempty"`
	// HasProblem is set if the status needs attention or a check has failed. Otherwise the diagnosis describes normal
	// progress.
	HasProblem bool `json:"hasProblem,omitempty"`
}

// FindAdvice returns the first advice with the given verb, or nil if there is none. The receiver may be nil.
func (d *Diagnosis) FindAdvice(verb AdviceVerb) *Advice {
	if d == nil {
		return nil
	}
	for n := range d.Advice {
		if d.Advice[n].Verb == verb {
			return &d.Advice[n]
		}
	}
	return nil
}

// AgentFit is one row of a funnel, which applies a spec's requirements one after another. It holds the number of agents
// that meet this requirement and all preceding requirements.
type AgentFit struct {
	What   string `json:"what"` // "all agents", "with 4 GiB of free memory"
	Agents int    `json:"agents"`
}

// NearAgent is an agent that almost meets a spec's requirements. Text explains what the agent lacks.
type NearAgent struct {
	Host string `json:"host"`
	Text string `json:"text"` // "is short by 512 MiB"
}

// Advice is a suggested action that may fix or help to investigate a problem.
type Advice struct {
	Label  string     `json:"label"` // "Roll back to v3"
	Verb   AdviceVerb `json:"verb"`
	Target string     `json:"target,omitempty"` // ID of the object to act on
	Value  string     `json:"value,omitempty"`
	// NeedsForce is set if the action conflicts with a running deployment and will be rejected unless it is forced.
	NeedsForce bool `json:"needsForce,omitempty"`
}

// AdviceVerb is the kind of action in an Advice. The web UI shows it as a button, and the command line shows it as a
// command.
type AdviceVerb string

// The verbs of an Advice. Each comment gives the verb's Target, followed by its Value if it has one.
const (
	AdviceRollback    AdviceVerb = "rollback" // spec, version
	AdviceEdit        AdviceVerb = "edit"     // spec, field
	AdviceSet         AdviceVerb = "set"      // app, "mem=1024"
	AdviceRetry       AdviceVerb = "retry"    // spec (resets its launch delay)
	AdviceRestart     AdviceVerb = "restart"  // spec
	AdviceShow        AdviceVerb = "show"     // spec
	AdviceShowHistory AdviceVerb = "history"  // spec
	AdviceShowLog     AdviceVerb = "logs"     // task
	AdviceShowAgent   AdviceVerb = "agent"    // host, or empty for all agents
	AdviceShowCluster AdviceVerb = "cluster"
	AdviceRevert      AdviceVerb = "revert"  // deployment (rolls back all of its changes)
	AdvicePromote     AdviceVerb = "promote" // deployment
	AdviceResume      AdviceVerb = "resume"  // deployment
	AdviceKill        AdviceVerb = "kill"    // instance
	AdviceWipe        AdviceVerb = "wipe"    // instance (expunges it and destroys its volumes)
)
