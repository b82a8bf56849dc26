package core

import (
	"fmt"
	"slices"
)

// Goal is the desired state of an instance. It may change between Running and Stopped, and from either of them to
// Decommissioned, which is final.
type Goal int8

// The goals of an instance.
const (
	GoalRunning        Goal = iota // keep the instance running
	GoalStopped                    // kill the instance, but keep its record and its reservation
	GoalDecommissioned             // kill the instance and delete its record
)

var goalNames = [...]string{"Running", "Stopped", "Decommissioned"}

func (g Goal) String() string { return goalNames[g] }

// ParseGoal returns the goal with the given name and reports whether the name is valid.
func ParseGoal(s string) (Goal, bool) {
	i := slices.Index(goalNames[:], s)
	return Goal(max(i, 0)), i >= 0
}

// CanTransitionTo reports whether an instance with goal g may change to the given goal.
func (g Goal) CanTransitionTo(to Goal) bool { return g == to || g != GoalDecommissioned }

// Condition is the observed state of an instance or a task. The values are the same as in Marathon.
type Condition int8

// The conditions of instances and tasks.
const (
	Scheduled Condition = iota
	Provisioned
	Staging
	Starting
	Running
	Killing
	Unreachable
	UnreachableInactive
	Finished
	Killed
	ErrorCondition
	Failed
	Gone
	Dropped
	Unknown
	conditionCount
)

var conditionNames = [conditionCount]string{"Scheduled", "Provisioned", "Staging", "Starting", "Running", "Killing",
	"Unreachable", "UnreachableInactive", "Finished", "Killed", "Error", "Failed", "Gone", "Dropped", "Unknown"}

func (c Condition) String() string { return conditionNames[c] }

// ParseCondition returns the condition with the given name and reports whether the name is valid.
func ParseCondition(s string) (Condition, bool) {
	i := slices.Index(conditionNames[:], s)
	return Condition(max(i, 0)), i >= 0
}

// MarshalText encodes the condition as its name.
func (c Condition) MarshalText() ([]byte, error) { return []byte(c.String()), nil }

// UnmarshalText decodes the name of a condition.
func (c *Condition) UnmarshalText(text []byte) error {
	var ok bool
	*c, ok = ParseCondition(string(text))
	if !ok {
		return fmt.Errorf("invalid condition %q", text)
	}
	return nil
}

type conditionSet uint32

func newConditionSet(cs ...Condition) (s conditionSet) {
	for _, c := range cs {
		s |= 1 << c
	}
	return s
}

func (s conditionSet) has(c Condition) bool { return s&(1<<c) != 0 }

var (
	launchingSet = newConditionSet(Provisioned, Staging, Starting)
	activeSet    = newConditionSet(Provisioned, Staging, Starting, Running, Killing, Unreachable)
	terminalSet  = newConditionSet(Finished, Killed, ErrorCondition, Failed, Gone, Dropped, Unknown)
	failureSet   = newConditionSet(Finished, ErrorCondition, Failed, Gone, Dropped)
	lostSet      = newConditionSet(Gone, Unreachable, Unknown, Dropped)
)

// IsLaunching reports whether the instance has been launched but is not yet known to be running.
func (c Condition) IsLaunching() bool { return launchingSet.has(c) }

// IsActive reports whether a task in this condition may be alive on an agent.
func (c Condition) IsActive() bool { return activeSet.has(c) }

// IsUnreachable reports whether the condition is Unreachable or UnreachableInactive.
func (c Condition) IsUnreachable() bool { return c == Unreachable || c == UnreachableInactive }

// IsTerminal reports whether a task in this condition has terminated.
func (c Condition) IsTerminal() bool { return terminalSet.has(c) }

// IsTerminalOrUnreachable reports whether the condition is terminal, Unreachable or UnreachableInactive. Deployments do
// not wait for such instances.
func (c Condition) IsTerminalOrUnreachable() bool {
	return c.IsTerminal() || c == Unreachable || c == UnreachableInactive
}

// IsLost reports whether Mesos has lost track of the task. Lost instances do not count toward constraints.
func (c Condition) IsLost() bool { return lostSet.has(c) }

// IncreasesBackoff reports whether a change to this condition delays the next launch.
func (c Condition) IncreasesBackoff() bool { return failureSet.has(c) }

// TaskState returns the Mesos task state that the API shows for a task in this condition.
func (c Condition) TaskState() TaskState { return taskStates[c] }

var taskStates = [conditionCount]TaskState{TaskStaging, TaskStaging, TaskStaging, TaskStarting, TaskRunning,
	TaskKilling, TaskUnreachable, TaskUnreachable, TaskFinished, TaskKilled, TaskError, TaskFailed, TaskGone,
	TaskDropped, TaskUnknown}

// allowedTransitions holds, for each condition, the conditions that an instance may change to. A launched task may
// report any later state, and an unreachable task may become reachable again. Only a relaunch leads from a terminal
// condition to a non-terminal condition.
var allowedTransitions = func() (t [conditionCount]conditionSet) {
	ends := terminalSet
	t[Scheduled] = newConditionSet(Provisioned)
	t[Provisioned] = newConditionSet(Scheduled, Staging, Starting, Running, Killing, Unreachable, UnreachableInactive) | ends
	t[Staging] = newConditionSet(Starting, Running, Killing, Unreachable, UnreachableInactive) | ends
	t[Starting] = newConditionSet(Staging, Running, Killing, Unreachable, UnreachableInactive) | ends
	t[Running] = newConditionSet(Staging, Starting, Killing, Unreachable, UnreachableInactive) | ends
	t[Killing] = newConditionSet(Running, Unreachable, UnreachableInactive) | ends
	t[Unreachable] = newConditionSet(Staging, Starting, Running, Killing, UnreachableInactive) | ends
	t[UnreachableInactive] = newConditionSet(Staging, Starting, Running, Killing, Unreachable) | ends

	for c := Scheduled; c < conditionCount; c++ {
		if terminalSet.has(c) {
			t[c] = newConditionSet(Provisioned, Scheduled) | ends
		}
		t[c] |= newConditionSet(c)
	}
	return t
}()

// CanTransitionTo reports whether an instance may move from c to next.
func (c Condition) CanTransitionTo(next Condition) bool { return allowedTransitions[c].has(next) }

// conditionPrecedence determines the condition of an instance with several tasks. The instance gets the first condition
// in this list that any of its tasks has.
//
// Unreachable precedes the failure conditions so that the unreachable strategy also applies to a pod with a failed
// container. Otherwise, if the agent never returned, the pod would wait forever for its other containers to terminate.
var conditionPrecedence = []Condition{Unreachable, UnreachableInactive, ErrorCondition, Failed, Gone, Dropped, Killing, Starting,
	Staging, Unknown, Provisioned, Running, Finished, Killed}

// AggregateCondition returns the condition of an instance with the given tasks.
func AggregateCondition(tasks []Task) Condition {
	if len(tasks) == 1 {
		return tasks[0].Condition
	}

	for _, c := range conditionPrecedence {
		for n := range tasks {
			if tasks[n].Condition == c {
				return c
			}
		}
	}
	return Unknown
}

// AggregateHealth returns the health that the engine has reported for an instance with the given tasks. Finished tasks
// are ignored.
func AggregateHealth(tasks []Task) Health {
	health := HealthUnknown
	for _, t := range tasks {
		if t.Condition == Finished {
			continue
		}
		if t.Condition != Running {
			return HealthUnknown
		}
		if t.Status == nil {
			continue
		}

		switch t.Status.Healthy {
		case Unhealthy:
			return Unhealthy
		case Healthy:
			health = Healthy
		}
	}
	return health
}
