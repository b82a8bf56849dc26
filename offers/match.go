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
	FrameworkName        string             // --framework_name, which is part of the DNS names of apps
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
	ClaimRetentionMs     int64           // --kubernetes_volume_retention
	Placement            string          // --placement_strategy, one of Strategies or PlaceDefault
	ShortWorkAgents      ShortWorkAgents // --short_work_agents

	// Survey says which Mesos agents can mount files. If it is nil, as in previews, every agent is assumed to.
	Survey *core.MesosSurvey
	// Names says on which agents VIPs and .mesos names work. If it is nil, they are assumed to work everywhere.
	Names AgentNames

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

	// IsOnVolumes is set for a one-off command on the volumes of another instance. To match it, pass an Instance that has the
	// owner's Reservation and Agent.
	IsOnVolumes bool

	// IsTrial is set if the caller needs only Match.Reasons, which is empty if the offer fits. The task is then not built.
	IsTrial bool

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
			m = rejected(UnfulfilledConstraint)
			m.Problem = fmt.Sprintf("panic while matching: %v", p)
		}
	}()

	if need.Compiled == nil || need.Compiled.spec != need.Spec {
		need.Compiled = Compile(cfg, need.Spec)
	}

	t := attempt{
		cfg:       cfg,
		now:       now,
		rnd:       rnd,
		offer:     offer,
		remaining: remaining,
		need:      need,
		c:         need.Compiled,
		inst:      need.Instance,
	}
	t.prepare()

	switch {
	case offer.Role != "" && offer.Role != t.role:
		return rejected(UnfulfilledRole)
	case t.inst.VolumesOf != "":
		return t.launchOnVolumes()
	case t.inst.Reservation != nil:
		return t.launchReserved()
	case len(t.c.volumes) > 0:
		return t.reserve()
	}
	return t.launchUnreserved()
}

// rejected returns the result for an offer that is rejected for a single reason. It does not allocate.
func rejected(reason Reason) Match {
	return Match{Reasons: reasonSet(1 << reason).list()}
}

// attempt holds the state of one call of TryMatch. It must not escape to the heap, because rejecting an offer must not
// allocate.
type attempt struct {
	cfg       *Config
	now       core.Timestamp // compared with maintenance windows, and used in new IDs
	rnd       *rand.Rand     // chooses ports and IDs; may be nil
	offer     *Offer
	remaining []Resource // the resources of the offer that earlier matches have left; read-only
	need      *Need
	c         *Compiled      // of need.Spec, until launch replaces it with that of need.LaunchSpec
	inst      *core.Instance // the waiting instance, or its replacement; see replaceLaunchedInstance

	// These fields are set by prepare.
	role     string  // the role to which the resources are allocated
	required scalars // total resources of all tasks and the executor
}

// prepare computes the required resources and the role.
func (t *attempt) prepare() {
	// The total of a pod includes its executor. An app needs resources for an executor only if it has a custom one.
	t.required = t.c.total
	if t.c.app != nil && customExecutor(t.c.app, t.cfg.DefaultExecutor) != "" {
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
	if reasons := t.rejectReasons(&f, true); reasons != 0 {
		return Match{Reasons: reasons.list()}
	}
	return t.launch(&f, nil)
}

// rejectReasons returns all reasons to reject the offer. If protectGPUs is true, an agent with GPUs may be kept for the
// specs that need them.
func (t *attempt) rejectReasons(f *resourceFilter, protectGPUs bool) reasonSet {
	free, usable, hasGPUs := t.sumAccepted(f)
	want := t.requiredWithOverhead()

	reasons := insufficientScalars(want, free)
	if !usable {
		reasons.add(UnfulfilledRole)
	}

	if !t.allowsAgent() {
		reasons.add(UnfulfilledConstraint)
	}

	// Marathon reports both reasons, so /v2/queue counts such an offer as an unfulfilled constraint.
	if t.inMaintenance() {
		reasons.add(UnfulfilledConstraint)
		reasons.add(AgentMaintenance)
	}
	if t.hasUntoleratedTaint() {
		reasons.add(AgentMaintenance)
	}

	// A task without GPUs could take the CPUs and memory that a task with GPUs needs on this agent.
	leavesGPUsUnused := hasGPUs && want.gpus == 0
	if protectGPUs && leavesGPUsUnused && t.restrictsGPUs() {
		reasons.add(DeclinedScarceResources)
	}

	// As in Marathon, ports are checked only if everything else fits.
	if reasons == 0 && !t.portsFit(f) {
		reasons.add(InsufficientPorts)
	}
	return reasons
}

// insufficientScalars returns a reason for each resource of which more is wanted than is free.
func insufficientScalars(want, free scalars) (reasons reasonSet) {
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
	return reasons
}

// allowsAgent reports whether the placement rules allow the instance on the offer's agent, regardless of its resources.
func (t *attempt) allowsAgent() bool {
	agent := t.offer.Agent
	isPlacedByOwner := t.inst.VolumesOf != "" // A job cannot have every constraint that has let its app leave the home region.
	if (!isPlacedByOwner && !t.regionFits()) || !t.c.RunsOn(agent.Engine, t.inst) {
		return false
	}

	// The operator and the engine can keep a spec off an agent that its definition allows.
	if t.c.IsSeparatedFrom(agent, t.inst) || t.c.policy.Excludes(agent) {
		return false
	}
	if t.c.needsSecretVolumes && t.cfg.MayDropSecretVolumes(agent) {
		return false
	}
	if t.c.nameUse != UsesNoNames && t.cfg.Names != nil && !t.cfg.Names.Allows(agent, t.c.nameUse) {
		return false
	}

	// The constraints come last, because they may count instances and evaluate regular expressions.
	if len(t.c.constraints) == 0 {
		return true
	}
	return !t.c.violatesConstraints(agent, t.counts(), t.targetInstances())
}

// hasUntoleratedTaint reports whether a taint of the offer keeps the spec off the agent.
func (t *attempt) hasUntoleratedTaint() bool {
	if len(t.offer.Taints) == 0 || t.cfg.IgnoreTaints {
		return false
	}
	return len(t.c.policy.Untolerated(t.offer.Taints)) > 0
}

// sumAccepted adds up the resources that the filter accepts. It also reports whether the filter accepted any resource,
// and whether the offer contains any GPUs.
func (t *attempt) sumAccepted(f *resourceFilter) (free scalars, usable, hasGPUs bool) {
	for i := range t.remaining {
		r := &t.remaining[i]
		if !hasGPUs && r.Name == "gpus" && r.Value > 0 {
			hasGPUs = true
		}
		if f.accepts(r) {
			usable = true
			free.add(r)
		}
	}
	return free, usable, hasGPUs
}

// regionFits reports whether the agent is in the home region or has no region. A constraint on @region or @zone lifts
// this restriction.
func (t *attempt) regionFits() bool {
	region := t.offer.Agent.Region
	return t.c.hasDomainConstraint || region == "" || region == t.cfg.HomeRegion
}

// counts returns the tally of placed instances, excluding the instance that is being matched. It returns nil if no
// constraint needs a tally.
func (t *attempt) counts() *Counts {
	if !t.c.dependsOnPlacement {
		return nil
	}

	// The other instances were considered when the volumes were placed. They must not keep an instance from its data now, for
	// example after the user has added a constraint.
	if t.inst.Reservation != nil && t.inst.Agent != nil && t.inst.Agent.ID == t.offer.Agent.ID {
		return NewCounts(t.c, nil)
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

// targetInstances returns the instance count on which the quotas of GROUP_BY are based.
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

	return t.cfg.isInWindow(t.offer.Unavailability, t.now)
}

// isInWindow reports whether a maintenance window keeps new instances off its agent. The window may be nil.
func (c *Config) isInWindow(window *Unavailability, now core.Timestamp) bool {
	if window == nil || !c.MaintenanceMode {
		return false
	}

	drainingStart := window.Start - core.Timestamp(c.DrainingSeconds)*1000
	isOver := window.Duration > 0 && now > window.Start+core.Timestamp(window.Duration)
	return now > drainingStart && !isOver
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

	free := t.countDynamicPorts(f)
	dynamic := uint64(0)
	for i, port := range wanted {
		switch {
		case port == core.AnyHostPort:
			dynamic++
		case port > 0:
			res := t.resourceWithPort(f, uint64(port))
			if res == nil {
				return false
			}

			// A fixed port leaves one port fewer for the dynamic requests, however often the spec lists it.
			if !res.ByNumber && !slices.Contains(wanted[:i], port) {
				free--
			}
		}
	}
	return dynamic <= free
}

// countDynamicPorts returns the number of offered ports that may serve a request for any port.
func (t *attempt) countDynamicPorts(f *resourceFilter) (count uint64) {
	for i := range t.remaining {
		r := &t.remaining[i]
		if !r.isPorts() || r.ByNumber || !f.accepts(r) {
			continue
		}

		for _, ports := range r.Ranges {
			if ports.End >= ports.Begin {
				count += ports.End - ports.Begin + 1
			}
		}
	}
	return count
}

// resourceWithPort returns the resource that offers the port, or nil if there is none.
func (t *attempt) resourceWithPort(f *resourceFilter, port uint64) *Resource {
	for i := range t.remaining {
		r := &t.remaining[i]
		if !r.isPorts() || !f.accepts(r) {
			continue
		}

		for _, ports := range r.Ranges {
			if ports.Begin <= port && port <= ports.End {
				return r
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
		return rejected(InsufficientPorts)
	}
	if t.need.IsTrial {
		return Match{}
	}

	// The Need may be shared by several definitions, so the complete one is compiled only now that the offer fits.
	if t.need.LaunchSpec != nil {
		t.c = Compile(t.cfg, t.need.LaunchSpec())
	}
	*t.need.Compiled.cost += t.c.launchCost

	taken := t.takeScalars(f)
	t.replaceLaunchedInstance()
	m := Match{Instance: t.inst.ID, Incarnation: t.inst.Incarnation + 1}
	portRes := portResources(t.remaining, ports)
	m.Consumed = taken.concat(portRes, volumes)

	// The task does not learn about the extra ports of its engine, which follow the requested ones.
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
	if isNew || t.cfg.Compat.RelaunchesInstances() {
		return
	}

	// Resident instances and job runs keep their IDs under every compatibility version.
	if t.inst.Reservation != nil || t.inst.Spec.IsRun() {
		return
	}

	replacement := *t.inst
	replacement.ID = core.NewInstanceIDFor(t.inst.Spec, t.inst.Pod, timeUUID(t.now, t.rnd), t.cfg.Compat)
	replacement.Tasks = nil
	t.inst = &replacement
}
