package offers

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"

	"stadion/core"
)

// Config holds the settings that matching and task building depend on.
type Config struct {
	FrameworkID          string
	Principal            string             // needed for reservations
	Compat               core.CompatVersion // determines the form of task IDs
	DefaultExecutor      string             // --executor; "//cmd" by default
	EnvPrefix            string             // --env_vars_prefix
	BridgeName           string             // --mesos_bridge_name
	Secrets              *SecretPolicy      // nil if no secret provider is configured
	AcceptedRolesDefault string             // any, reserved, unreserved
	GPUBehavior          string             // restricted, unrestricted
	MaintenanceMode      bool
	IgnoreDrains         bool // match drained agents too, to find out what would fit without the drains
	IgnoreTaints         bool // match tainted agents too, to find out what would fit without the taints
	DrainingSeconds      int
	HomeRegion           string
	MaxInstancesPerOffer int
	ReservationTimeoutMs int64
	Placement            string          // --placement_strategy, one of Strategies or PlaceDefault
	ShortWorkAgents      ShortWorkAgents // --short_work_agents

	Engines       []Engine                    // configured engines; if empty, any engine matches
	DefaultEngine core.Engine                 // for definitions that select no engine
	EngineOfGroup map[core.PathID]core.Engine // default engine of the definitions below a group
	// ExtraHostPorts holds a function per engine. The function returns the fixed host ports that an instance occupies
	// on that engine in addition to the ports that its definition requests.
	ExtraHostPorts map[core.Engine]func(core.RunSpec) []int

	// PolicyOf returns the operator's policy for an app, pod or job run, or nil if no policy applies. The field itself
	// may be nil.
	PolicyOf func(core.PathID) *Policy
}

// Reason is a reason for rejecting an offer. The values are in funnel order, which is the order of the reject summaries
// in /v2/queue.
type Reason uint8

// The reasons, in funnel order.
const (
	UnfulfilledRole Reason = iota
	UnfulfilledConstraint
	NoCorrespondingReservationFound
	AgentMaintenance
	InsufficientCpus
	InsufficientMemory
	InsufficientDisk
	InsufficientGpus
	InsufficientPorts
	DeclinedScarceResources
	ReasonCount
)

// Placed describes an instance that counts when constraints are evaluated. It includes the instance's agent and
// version.
type Placed struct {
	Instance core.InstanceID
	Version  core.Timestamp
	Agent    *core.AgentInfo
}

// Need describes the requirements of one waiting instance.
type Need struct {
	Spec            core.RunSpec   // the version to launch
	Instance        *core.Instance // the waiting instance
	EnforceRole     bool           // enforceRole of the top-level group, for the environment
	Placed          []Placed       // placed instances of the spec, including outdated versions
	TargetInstances int            // instance count for GROUP_BY quotas; 0 means the count of Spec

	// LaunchSpec is optional. It is called once an offer fits, and returns the complete definition to launch. If
	// LaunchSpec is set, Spec is used only for matching, so instances of different definitions may share one Spec. Spec
	// must then have the same resources and placement rules as the complete definition.
	LaunchSpec func() core.RunSpec

	Target     core.PathID // the app to which Spec is bound; empty if there is none
	TargetTask *TargetTask // the task of Target to which the launch is bound

	Compiled *Compiled // compiled form of Spec; TryMatch sets it if nil, so reuse the Need
	Counts   *Counts   // maintained by the caller; if nil, Placed is recounted for every offer
}

// Match is the result of matching one need against one offer.
type Match struct {
	Operations  []Operation      // nil if the offer does not fit
	Reasons     []Reason         // all reject reasons in funnel order; shared and read-only
	Consumed    []Resource       // resources taken from the offer, in their offered form
	Instance    core.InstanceID  // ID of the launched instance; may differ from the waiting instance's ID
	HostPorts   map[string][]int // per container (core.AppContainer for apps), in request order
	TaskIDs     []core.TaskID    // the launched tasks
	Incarnation int
	BoundTo     core.TaskID       // the target task of a bound app's launch
	Reservation *core.Reservation // set if the operations reserve instead of launching
	Problem     string            // a message for the operator, such as a panic or a missing principal
}

// TryMatch decides whether a Need fits the remaining resources of an offer, and builds the operations if it does. The
// now argument is compared with maintenance windows, and rnd is used to choose ports. TryMatch does not modify the
// remaining resources, so the caller must remove Match.Consumed from them with Subtract.
//
// TryMatch recovers from a panic, so that one spec cannot crash the scheduler. It then rejects the offer with
// UnfulfilledConstraint and describes the panic in Match.Problem.
func TryMatch(cfg *Config, now core.Timestamp, rnd *rand.Rand, offer *Offer, remaining []Resource, need *Need) (m Match) {
	defer func() {
		if p := recover(); p != nil {
			m = Match{Reasons: reasonSet(1 << UnfulfilledConstraint).list(),
				Problem: fmt.Sprintf("panic while matching: %v", p)}
		}
	}()
	if need.Compiled == nil || need.Compiled.spec != need.Spec {
		need.Compiled = Compile(cfg, need.Spec)
	}
	t := attempt{cfg: cfg, now: now, rnd: rnd, offer: offer, remaining: remaining, need: need, c: need.Compiled,
		inst: need.Instance}
	t.prepare()
	switch {
	case offer.Role != "" && offer.Role != t.role:
		return Match{Reasons: reasonSet(1 << UnfulfilledRole).list()}
	case t.inst.Reservation != nil:
		return t.launchReserved()
	case len(t.c.volumes) > 0:
		return t.reserve()
	}
	return t.launchUnreserved()
}

// attempt holds the state of one call of TryMatch.
type attempt struct {
	cfg       *Config
	now       core.Timestamp
	rnd       *rand.Rand
	offer     *Offer
	remaining []Resource
	need      *Need
	c         *Compiled
	inst      *core.Instance
	role      string
	required  scalars // total resources of all tasks and the executor
}

// prepare computes the required resources and the role.
func (t *attempt) prepare() {
	t.required = t.c.total
	if t.c.app != nil && t.customExecutor(t.c.app) != "" {
		t.required = t.required.plus(t.c.executor)
	}
	t.role = cmp.Or(t.inst.Role, t.need.Spec.SpecRole())
}

// filter returns the filter for the resources that the instance may use.
func (t *attempt) filter() resourceFilter {
	switch {
	case t.inst.Reservation != nil:
		return resourceFilter{role: t.role, reservation: t.inst.Reservation, framework: t.cfg.FrameworkID}
	case len(t.c.volumes) > 0:
		return resourceFilter{unreservedOnly: true}
	}
	return acceptedRolesFilter(t.cfg, t.c, t.role)
}

// launchUnreserved launches an instance that needs no reservation.
func (t *attempt) launchUnreserved() Match {
	f := t.filter()
	reasons := t.rejectReasons(&f, true)
	if reasons != 0 {
		return Match{Reasons: reasons.list()}
	}
	return t.launch(&f, nil)
}

// rejectReasons returns all reasons to reject the offer. As in Marathon, it checks ports only if everything else fits.
func (t *attempt) rejectReasons(f *resourceFilter, protectGPUs bool) (reasons reasonSet) {
	free, usable, hasGPUs := t.sumAccepted(f)
	want := t.requiredWithOverhead()
	if want.cpus > free.cpus {
		reasons.add(InsufficientCpus)
	}
	if want.mem > free.mem {
		reasons.add(InsufficientMemory)
	}
	if want.disk > free.disk {
		reasons.add(InsufficientDisk)
	}
	if want.gpus > free.gpus {
		reasons.add(InsufficientGpus)
	}
	if !usable {
		reasons.add(UnfulfilledRole)
	}
	if !t.regionFits() || !t.c.RunsOn(t.offer.Agent.Engine, t.inst) || t.c.IsSeparatedFrom(t.offer.Agent, t.inst) ||
		t.c.policy.Excludes(t.offer.Agent) ||
		len(t.c.constraints) > 0 && t.c.violatesConstraints(t.offer.Agent, t.counts(), t.targetInstances()) {
		reasons.add(UnfulfilledConstraint)
	}
	if t.inMaintenance() {
		reasons.add(UnfulfilledConstraint)
		reasons.add(AgentMaintenance)
	}
	if len(t.offer.Taints) > 0 && !t.cfg.IgnoreTaints && len(t.c.policy.Untolerated(t.offer.Taints)) > 0 {
		reasons.add(AgentMaintenance)
	}
	if protectGPUs && want.gpus == 0 && hasGPUs && t.restrictsGPUs() {
		reasons.add(DeclinedScarceResources)
	}
	if reasons == 0 && !t.portsFit(f) {
		reasons.add(InsufficientPorts)
	}
	return reasons
}

// sumAccepted adds up the resources that the filter accepts. It also reports whether the filter accepted any resource,
// and whether the offer contains any GPUs.
func (t *attempt) sumAccepted(f *resourceFilter) (free scalars, usable, hasGPUs bool) {
	for i := range t.remaining {
		r := &t.remaining[i]
		hasGPUs = hasGPUs || r.Name == "gpus" && r.Value > 0
		if !f.accepts(r) {
			continue
		}
		usable = true
		free.add(r)
	}
	return free, usable, hasGPUs
}

// regionFits reports whether the agent is in the home region or has no region. A constraint on @region or @zone lifts
// this restriction.
func (t *attempt) regionFits() bool {
	r := t.offer.Agent.Region
	return t.c.hasDomainConstraint || r == "" || r == t.cfg.HomeRegion
}

// counts returns the tally of placed instances, excluding the instance that is being matched. It returns nil if no
// constraint needs a tally.
func (t *attempt) counts() *Counts {
	if !t.c.dependsOnPlacement {
		return nil
	}
	if t.need.Counts == nil {
		counts := NewCounts(t.c, t.need.Placed)
		counts.Remove(t.inst.ID)
		return counts
	}
	if !t.need.Counts.isValidFor(t.c) {
		panic("Need.Counts was created for a different configuration of the spec")
	}
	return t.need.Counts.without(t.inst.ID)
}

func (t *attempt) targetInstances() int {
	if t.need.TargetInstances > 0 {
		return t.need.TargetInstances
	}
	return t.c.spec.InstanceCount()
}

// inMaintenance reports whether the agent is drained, or is in or near a maintenance window. A drain does not apply to
// an instance with a reservation, because the instance can run only where its volumes are.
func (t *attempt) inMaintenance() bool {
	if t.offer.Drained && !t.cfg.IgnoreDrains && t.inst.Reservation == nil {
		return true
	}
	u := t.offer.Unavailability
	if u == nil || !t.cfg.MaintenanceMode {
		return false
	}
	return t.now > u.Start-core.Timestamp(t.cfg.DrainingSeconds)*1000 &&
		!(u.Duration > 0 && t.now > u.Start+core.Timestamp(u.Duration))
}

// restrictsGPUs reports whether a spec that needs no GPUs must stay off agents that offer GPUs. The spec's label
// overrides the server's flag.
func (t *attempt) restrictsGPUs() bool {
	if t.c.gpuBehavior != "" {
		return t.c.gpuBehavior == "restricted"
	}
	return t.cfg.GPUBehavior != "unrestricted"
}

// portsFit reports whether pickPorts will succeed. Unlike pickPorts, it does not allocate memory.
func (t *attempt) portsFit(f *resourceFilter) bool {
	if t.c.unsatisfiable {
		return false
	}
	wanted := t.c.portsOn(t.offer.Agent.Engine)
	if len(wanted) == 0 {
		return true
	}
	free, random := uint64(0), uint64(0)
	for i := range t.remaining {
		r := &t.remaining[i]
		if r.Name == "ports" && r.Type == Ranges && f.accepts(r) {
			for _, g := range r.Ranges {
				if g.End >= g.Begin && !r.ByNumber {
					free += g.End - g.Begin + 1
				}
			}
		}
	}
	for i, port := range wanted {
		switch {
		case port == core.AnyHostPort:
			random++
		case port > 0:
			res := t.resourceWithPort(f, uint64(port))
			if res == nil {
				return false
			}
			if !res.ByNumber && !slices.Contains(wanted[:i], port) {
				free--
			}
		}
	}
	return random <= free
}

// resourceWithPort returns the resource that offers the port, or nil if there is none.
func (t *attempt) resourceWithPort(f *resourceFilter, port uint64) *Resource {
	for i := range t.remaining {
		r := &t.remaining[i]
		if r.Name == "ports" && r.Type == Ranges && f.accepts(r) {
			for _, g := range r.Ranges {
				if g.Begin <= port && port <= g.End {
					return r
				}
			}
		}
	}
	return nil
}

// launch builds the launch operation after the offer has been found to fit. The volumes argument holds the instance's
// persistent volumes, as they appear in the offer.
func (t *attempt) launch(f *resourceFilter, volumes []Resource) Match {
	ports, ok := pickPorts(t.remaining, f, t.c.portsOn(t.offer.Agent.Engine), t.rnd)
	if !ok {
		return Match{Reasons: reasonSet(1 << InsufficientPorts).list()}
	}
	if t.need.LaunchSpec != nil {
		t.c = Compile(t.cfg, t.need.LaunchSpec())
	}
	*t.need.Compiled.cost += t.c.launchCost
	taken := t.takeScalars(f)
	t.replaceLaunchedInstance()
	m := Match{Instance: t.inst.ID, Incarnation: t.inst.Incarnation + 1}
	portRes := portResources(t.remaining, ports)
	m.Consumed = taken.concat(portRes, volumes)
	assigned := hostPorts(ports[:len(t.c.ports)])
	if t.offer.Agent.HasPrivatePorts {
		assigned = listeningPorts(t.c.spec, assigned)
	}
	if t.c.app != nil {
		t.launchApp(&m, taken, portRes, volumes, assigned)
	} else {
		t.launchPod(&m, taken, portRes, volumes, assigned)
	}
	t.consumeOverhead(&m, f)
	return m
}

// replaceLaunchedInstance gives a new ID to an instance that has been launched before, if the compatibility version
// requires it. Marathon 1.7 and older never relaunch an instance, and would confuse a second task of the same instance
// with the first task.
func (t *attempt) replaceLaunchedInstance() {
	// A restored instance has an incarnation even without tasks, because it may have been launched after the backup.
	isNew := len(t.inst.Tasks) == 0 && t.inst.Incarnation == 0
	if t.cfg.Compat.RelaunchesInstances() || t.inst.Reservation != nil || isNew || t.inst.Spec.IsRun() {
		return
	}
	replacement := *t.inst
	replacement.ID = core.NewInstanceIDFor(t.inst.Spec, t.inst.Pod, timeUUID(t.now, t.rnd), t.cfg.Compat)
	replacement.Tasks = nil
	t.inst = &replacement
}
