// Package explain tells why something does not run as it is wanted, and what to do about it. All that tells of it says
// the same: GET /v2/apps/{id}/explain, the stalls of deployments and the log. What can be in the way is one table
// (reasons.go), and every row of it is driven through the whole machine (TestReasons in core/machine).
package explain

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"stadion/core"
	"stadion/core/observed"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/offers"
)

// ms turns milliseconds into a duration.
func ms(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

// Explanation tells why a spec does not run as wanted (GET /v2/apps/{id}/explain). It is made from what readers see.
type Explanation struct {
	Spec      core.PathID `json:"id"`
	Status    Status      `json:"status,omitempty"`
	Answer    *Answer     `json:"answer,omitempty"` // for people; none where all is well
	Instances int         `json:"instances"`        // wanted
	Running   int         `json:"running"`
	Waiting   int         `json:"waiting"`
	Connected bool        `json:"connected"` // to the engines that it needs
	Engines   []string    `json:"engines"`   // that new instances may run on
	// RunsOn is how many of the instances are on each engine at present.
	RunsOn map[string]int `json:"runsOn"`
	// the first thing in the way, of the table of reasons; empty when nothing waits
	WaitingFor  WaitingFor         `json:"waitingFor,omitempty"`
	Text        string             `json:"text"` // what that is, and what to do about it
	Blocked     *Blocker           `json:"blockedBy,omitempty"`
	Role        string             `json:"role"`
	RoleRefused string             `json:"roleRefused,omitempty"` // why the master refuses the role (D-49)
	DelayLeftMs int64              `json:"delayLeftMillis,omitempty"`
	WaitsFor    string             `json:"reservedOn,omitempty"` // host of the agent that holds the reservation (D-48)
	Agents      int                `json:"agents"`               // agents whose last offer is remembered
	Fitting     []string           `json:"fittingHosts,omitempty"`
	Funnel      []offers.FunnelRow `json:"funnel"`
	Nearest     *NearMiss          `json:"nearestMiss,omitempty"`
	LastFailure *core.TaskFailure  `json:"lastTaskFailure,omitempty"`
	// persistence ids of volumes that are kept for nobody
	Orphaned []string `json:"orphanedVolumes,omitempty"`

	misses []*NearMiss // the nearest ones, at most NearestAgents
}

// Blocker is the deployment that holds a spec and where it stands.
type Blocker struct {
	Deployment string        `json:"deployment"`
	Step       int           `json:"step"`
	Steps      int           `json:"steps"`
	Specs      []core.PathID `json:"waitsFor"` // of the running step
}

// NearMiss is the agent that a waiting instance fits best of those that it does not fit.
type NearMiss struct {
	Host    string   `json:"host"`
	Reasons []string `json:"reasons"`
	// Change is the one change of the definition or of the cluster with which it would fit, checked by matching again;
	// empty when no single one is enough. All constraints of a definition count as one.
	Change  string  `json:"change,omitempty"`
	Lacks   float64 `json:"lacks,omitempty"`  // of the resource the change names: shares, MiB or pieces
	Agents  int     `json:"agents,omitempty"` // agents on which the same kind of change makes it fit
	Places  int     `json:"places,omitempty"` // waiting instances that this change lets run on those agents
	size    float64 // how large the change is, for the choice of the nearest
	kind    string  // what the change is about: the change itself, or the resource that is lacking
	offer   *offers.Offer
	Changed core.RunSpec `json:"-"` // the definition with the change, or as it is
	cfg     *offers.Config

	allFixes string // all that has to change where no single change is enough
	lasting  bool   // no end of another task will make it fit
}

// Explain looks at a spec as it stands in a view. cfg are the matcher's settings; framework id and home region are
// taken from the view. It matches the first waiting instance against the last offer of each agent, and where it does
// not fit, once more with one requirement relaxed. The log (Watch) and stalls (ExplainStall) say the same. Of other
// specs it names those alone that the reader sees; nil: all.
func Explain(v *state.View, cfg offers.Config, spec core.RunSpec, now core.Timestamp,
	sees func(core.PathID) bool) *Explanation {
	return explain(v, cfg, spec, now, sees, false)
}

func explain(v *state.View, cfg offers.Config, spec core.RunSpec, now core.Timestamp, sees func(core.PathID) bool,
	brief bool) *Explanation {
	if sees == nil {
		sees = func(core.PathID) bool { return true }
	}
	s := look(v, cfg, spec, now, sees, brief)
	s.summarise()
	s.answer()
	return s.Explanation
}

// Briefly is Explain for long lists. It believes that offers rejected earlier still do not fit, which is a thousand times
// cheaper where there are as many agents, and names no nearest miss.
func Briefly(v *state.View, cfg offers.Config, spec core.RunSpec, now core.Timestamp,
	sees func(core.PathID) bool) *Explanation {
	return explain(v, cfg, spec, now, sees, true)
}

// ExplainStall explains the spec that a deployment waits for, also one that is being removed. For brief see Briefly.
func ExplainStall(v *state.View, cfg offers.Config, stall state.Stall, now core.Timestamp, sees func(core.PathID) bool,
	brief bool) *Explanation {
	spec, ok := v.Spec(stall.Spec)
	if !ok {
		versions := v.SpecVersions(stall.Spec)
		if len(versions) == 0 {
			return &Explanation{Spec: stall.Spec, Funnel: (&offers.Funnel{}).Rows(0)}
		}
		spec = versions[len(versions)-1]
	}
	return explain(v, cfg, spec, now, sees, brief)
}

// situation is all that reasons are judged by.
type situation struct {
	*Explanation
	v    *state.View
	cfg  offers.Config
	now  core.Timestamp
	sees func(core.PathID) bool // whether the reader sees another spec
	spec core.RunSpec           // as it is wanted

	brief bool // offers are not matched again

	runsOn func(core.Engine) bool // whether the first waiting instance may
	lost   string                 // an engine that is needed and not connected

	deployment *core.Deployment     // that holds it, nil without
	turn       bool                 // the running step is about the spec, which is not done yet
	next       deployments.Decision // for that

	blocker *situation // of another spec, that the running step waits for

	first     *core.Instance // that waits for an offer
	need      core.RunSpec   // what it is to run
	failing   bool           // launches of that have failed lately, and are delayed for it
	retryAt   core.Timestamp // until then
	reserving bool           // a reservation was asked for and is not used yet
	away      bool           // the agent that holds its reservation has offered nothing
	gone      bool           // or something else
	problem   string         // a defect of the definition that matching has found

	// Instances on their way, and those that are told to end, each in one of these.
	starting, doubted, unreachable, unhealthy, unready, ending group
	stranded                                                   group // told to end and out of reach, with data that nothing can replace
	alive                                                      int   // instances that count towards the wanted number
}

// group is a number of instances of which the first is named.
type group struct {
	n       int
	first   *core.Instance
	engines []core.Engine // on which the instances are placed
}

func (g *group) add(i *core.Instance) {
	if i.Agent != nil && !slices.Contains(g.engines, i.Agent.Engine) {
		g.engines = append(g.engines, i.Agent.Engine)
	}
	if g.n++; g.n == 1 {
		g.first = i
	}
}

// look gathers what is known of a spec.
func look(v *state.View, cfg offers.Config, spec core.RunSpec, now core.Timestamp, sees func(core.PathID) bool,
	brief bool) *situation {
	id := spec.SpecID()
	c := v.Counts(id)
	s := &situation{v: v, cfg: cfg, now: now, sees: sees, brief: brief, spec: spec,
		Explanation: &Explanation{Spec: id, Instances: spec.InstanceCount(),
			Waiting: c.Waiting, RunsOn: map[string]int{}, Role: spec.SpecRole(),
			Funnel: (&offers.Funnel{}).Rows(0)}}
	s.LastFailure, _ = v.Failure(id)
	s.Orphaned = v.OrphanedVolumes(id)
	for i := range v.WaitingOf(id) {
		s.first = i
		break
	}
	s.engines()
	s.blocked()
	s.sort()
	s.findLost()
	s.Connected = s.lost == ""
	if d, ok := v.Delay(core.RefOf(s.need)); ok {
		s.failing, s.retryAt = true, d.Deadline()
	}
	if s.first != nil {
		s.waits()
	}
	return s
}

// engines finds those that the spec may run on, and what keeps it from them.
func (s *situation) engines() {
	i, spec := s.first, s.spec
	if i == nil {
		i = &core.Instance{}
	} else if own, ok := s.v.SpecAt(i.Spec, i.Version); ok {
		spec = own
	}
	c := offers.Compile(&s.cfg, spec)
	s.need, s.runsOn = spec, func(e core.Engine) bool { return c.RunsOn(e, i) }
	s.problem, s.Engines = c.Unsupported(i), c.EngineNames(i)
}

// findLost notes an engine that the spec needs and that is not connected.
func (s *situation) findLost() {
	connected := func(e core.Engine) bool { return s.v.Connection(e).Connected }
	for _, g := range []*group{&s.starting, &s.doubted, &s.unreachable, &s.ending} {
		if g.first != nil && g.first.Agent != nil && !connected(g.first.Agent.Engine) {
			s.lost = g.first.Agent.Engine.String()
			return
		}
	}
	if len(s.Engines) > 0 && !slices.ContainsFunc(s.Engines, func(name string) bool {
		return connected(core.ParseEngine(name))
	}) {
		s.lost = s.Engines[0]
	}
}

// blocked notes the deployment that holds the spec, and what its running step has yet to do with it.
func (s *situation) blocked() {
	d, ok := s.v.DeploymentOf(s.Spec)
	if !ok {
		return
	}
	s.deployment = d
	b := &Blocker{Deployment: d.ID, Step: d.Current, Steps: len(d.Steps)}
	for _, a := range d.CurrentActions() {
		if s.sees(a.Spec) {
			b.Specs = append(b.Specs, a.Spec)
		}
		if a.Spec == s.Spec {
			s.next = deployments.Next(a, observed.ForAction(s.v, s.now, a, d))
			s.turn = !s.next.Done
		}
	}
	s.Blocked = b
}

// sort puts the instances into their groups. While a step of a deployment is about the spec, only those count that it
// brings in, and those that have to end for it.
func (s *situation) sort() {
	relevant := func(*core.Instance) bool { return true }
	if s.turn {
		for _, a := range s.deployment.CurrentActions() {
			if a.Spec == s.Spec && a.Kind != core.ActionStop {
				relevant = func(i *core.Instance) bool { return a.BringsIn(s.spec, i) }
			}
		}
	}
	seen := observed.Spec(s.v, s.Spec, s.spec, nil)
	for _, i := range seen.Instances {
		if i.Goal == core.GoalRunning && i.Condition != core.UnreachableInactive {
			s.alive++
		}
		if i.Condition == core.Running {
			s.Running++
		}
		if i.Agent != nil && i.Condition.Active() {
			s.RunsOn[i.Agent.Engine.String()]++
		}
		switch c := i.Condition; {
		case i.Ending():
			s.ending.add(i)
		case i.Goal != core.GoalRunning && i.Launched() && i.HoldsData() && !i.Orphaned():
			s.stranded.add(i)
		case i.Scheduled(), i.Goal != core.GoalRunning, c == core.UnreachableInactive, !relevant(i):
		case c == core.Unreachable:
			s.unreachable.add(i)
		case c.Launching():
			s.starting.add(i)
		case slices.ContainsFunc(i.Tasks, func(t core.Task) bool { return s.v.Doubted(t.ID) }):
			s.doubted.add(i)
		case !seen.Healthy(i):
			s.unhealthy.add(i)
		case s.turn && !seen.Ready(i):
			s.unready.add(i)
		}
	}
}

// waits looks at what the first waiting instance needs.
func (s *situation) waits() {
	i, spec := s.first, s.need
	s.Role = i.Role
	s.RoleRefused, _ = s.v.Refused(i.Role)
	if s.failing {
		s.DelayLeftMs = max(0, int64(s.retryAt-s.now))
	}
	held := i.Reservation != nil && i.Agent != nil
	if held {
		s.WaitsFor, s.reserving = i.Agent.Host, i.Reservation.New
		s.away = !s.reserving
	}
	stats := s.v.Stats(i.Spec)
	if stats == nil {
		return
	}
	cfg := s.cfg
	cfg.Engines = nil // of the others no offer is looked at
	x := explainer{cfg: &cfg, now: s.now, inst: i, spec: spec, waiting: s.Waiting, view: s.v, sees: s.sees}
	for p := range s.v.InstancesOf(i.Spec) {
		if s.v.Placed(p) && p.ID != i.ID {
			x.placed = append(x.placed, offers.Placed{Instance: p.ID, Version: p.Version, Agent: p.Agent})
		}
	}
	list := slices.DeleteFunc(offersOf(stats), func(o *offers.Offer) bool { return !s.runsOn(o.Agent.Engine) })
	for agent, last := range stats.Last() {
		if s.away && agent == i.Agent.ID {
			s.gone = slices.Equal(last.Reasons, []uint8{uint8(offers.NoCorrespondingReservationFound)})
		}
	}
	if s.away { // no other agent has its volumes
		list = slices.DeleteFunc(list, func(o *offers.Offer) bool { return o.Agent.ID != i.Agent.ID })
		s.away = len(list) == 0
	}
	if s.Agents = len(list); s.brief {
		var funnel offers.Funnel
		for _, last := range stats.Last() {
			if o, ok := last.Offer.(*offers.Offer); ok && !held && s.runsOn(o.Agent.Engine) {
				funnel[last.Reasons[0]]++
			}
		}
		s.Funnel = funnel.Rows(len(list))
		return
	}
	slices.SortFunc(list, func(a, b *offers.Offer) int { return strings.Compare(a.Agent.ID, b.Agent.ID) })
	x.look(list, s.Explanation)
	s.problem = cmp.Or(s.problem, x.problem)
}

// explainer matches one waiting instance against remembered offers.
type explainer struct {
	cfg     *offers.Config
	now     core.Timestamp
	inst    *core.Instance
	spec    core.RunSpec
	placed  []offers.Placed
	waiting int
	view    *state.View
	sees    func(core.PathID) bool
	problem string // a defect of the definition
}

func (x *explainer) try(cfg *offers.Config, spec core.RunSpec, o *offers.Offer, left []offers.Resource,
	placed []offers.Placed) offers.Match {
	need := &offers.Need{Spec: spec, Instance: x.inst, Placed: placed}
	return offers.TryMatch(x.settings(cfg, o), x.now, rand.New(rand.NewPCG(1, 1)), o, left, need)
}

// settings are the matcher's for offers of one engine.
func (x *explainer) settings(cfg *offers.Config, o *offers.Offer) *offers.Config {
	engine, own := x.view.Connection(o.Agent.Engine), *cfg
	own.FrameworkID = engine.FrameworkID
	if own.HomeRegion == "" { // the suggestion to allow another region has set it
		own.HomeRegion = engine.HomeRegion
	}
	return &own
}

// look fills the funnel and finds the nearest miss.
func (x *explainer) look(list []*offers.Offer, e *Explanation) {
	var funnel offers.Funnel
	kinds := map[string]int{}
	for _, o := range list {
		m := x.try(x.cfg, x.spec, o, o.Resources, x.placed)
		if len(m.Operations) > 0 {
			e.Fitting = append(e.Fitting, o.Agent.Host)
			continue
		}
		if m.Problem != "" {
			x.problem = m.Problem
		}
		funnel.Add(m.Reasons)
		miss := x.suggestFix(o, m.Reasons)
		if miss.Change != "" {
			kinds[miss.kind]++
		}
		at := slices.IndexFunc(e.misses, miss.closerThan)
		if at < 0 {
			at = len(e.misses)
		}
		e.misses = slices.Insert(e.misses, at, miss)[:min(len(e.misses)+1, NearestAgents)]
		e.Nearest = e.misses[0]
	}
	e.Funnel = funnel.Rows(len(list))
	if n := e.Nearest; n != nil && n.Change != "" {
		n.Agents, n.Places = kinds[n.kind], x.capacityWith(n, list)
	}
	for _, m := range e.misses {
		if m.Change == "" {
			m.allFixes = x.allFixes(m.offer)
		} else if m.kind == anyPorts {
			m.Change, m.lasting = x.otherPorts(m.offer)
		}
	}
}

// offersOf are the remembered offers, in no order.
func offersOf(stats *state.QueueStats) (out []*offers.Offer) {
	for _, last := range stats.Last() {
		if o, ok := last.Offer.(*offers.Offer); ok {
			out = append(out, o)
		}
	}
	return out
}

// closerThan: fewer reasons first, then a change that suffices, then the smaller one.
func (m *NearMiss) closerThan(than *NearMiss) bool {
	if (m.Change != "") != (than.Change != "") {
		return m.Change != ""
	}
	if m.Change != "" {
		return m.size < than.size
	}
	return len(m.Reasons) < len(than.Reasons)
}

// capacityWith counts the waiting instances that could be launched with the change on the agents whose offers are
// known.
func (x *explainer) capacityWith(m *NearMiss, list []*offers.Offer) (n int) {
	placed := slices.Clone(x.placed)
	for _, o := range list {
		for left := o.Resources; n < x.waiting; n++ {
			res := x.try(m.cfg, m.Changed, o, left, placed)
			if len(res.Operations) == 0 {
				break
			}
			left = offers.Subtract(left, res.Consumed)
			placed = append(placed, offers.Placed{Instance: core.InstanceID(fmt.Sprintf("placed-%d", n)),
				Version: x.inst.Version, Agent: o.Agent})
		}
	}
	return n
}
