package handlers

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/ordered"
	"stadion/core/state"
	"stadion/marathonapi/status"
	"stadion/marathonapi/types"
	"stadion/offers/inspect"
)

const (
	agentsPerPage, maxAgentsPerPage = 50, 1000
	appsPerListedAgent              = 16
	maxAgentSearchWords             = 16 // maximum number of words in the q parameter
)

var agentRoutes = []Route{
	{
		Method: "GET", Pattern: "/v2/agents", Query: []string{"q", "offset", "limit"}, Produces: jsonOnly, IsExtension: true,
		Summary: "list the agents of all engines with their free resources (extension)", Response: schemaOf[types.AgentList](),
		Needs:  needAny,
		handle: (*Server).listAgents,
	},
	{
		Method: "GET", Pattern: "/v2/agents/{agent}", Produces: jsonOnly, IsExtension: true,
		Summary: "get an agent by ID or host name (extension)", Response: schemaOf[types.Agent](), Needs: needAny,
		handle: (*Server).getAgent,
	},
	{
		Method: "POST", Pattern: "/v2/agents/{agent}/drain", Query: []string{"dryRun"}, Produces: jsonOnly, IsExtension: true,
		Summary: "drain an agent, moving its instances to other agents (extension)", Response: schemaOf[types.DrainResult](),
		Needs: needDrain, handle: (*Server).setDrain,
	},
	{
		Method: "DELETE", Pattern: "/v2/agents/{agent}/drain", Query: []string{"dryRun"}, Produces: jsonOnly,
		IsExtension: true, Summary: "stop draining an agent (extension)", Response: schemaOf[types.DrainResult](),
		Needs: needDrain, handle: (*Server).setDrain,
	},
}

// agentRow combines the engine's description of an agent with the instances and the drain that the scheduler's state
// records for that agent.
type agentRow struct {
	inspect.Agent
	instances       []*core.Instance
	drain           *types.Drain
	outageState     core.OutageState
	hasUnknownTasks bool // set only if there is a drain
}

// agentRows returns the agents that the engines list, plus any unlisted agent that has instances or a drain. Agents
// that are not ready come before ready agents, and each of these two sets is sorted by host. The problems slice holds
// one message for each engine that could not be queried.
func (s *Server) agentRows(snap *state.Snapshot) (rows []*agentRow, problems []string) {
	byID := make(map[string]*agentRow)
	add := func(a inspect.Agent) *agentRow {
		row := byID[a.ID]
		if row == nil {
			row = &agentRow{Agent: a}
			byID[a.ID] = row
			rows = append(rows, row)
		}
		return row
	}

	engines := s.inspectors()
	for _, name := range slices.Sorted(maps.Keys(engines)) {
		list, err := s.cachedAgents(name, engines[name])
		if err != nil {
			problems = append(problems, format.Sentence(fmt.Sprintf("cannot list the agents of %s: %v", name, err)))
		}
		for _, a := range list {
			a.Used = a.Used.Plus(a.IdleReservations())
			add(a).Unreachable = a.Unreachable || err != nil
		}
	}

	for i := range snap.Instances() {
		if i.Agent != nil && i.IsLaunched() {
			row := add(inspect.Agent{AgentInfo: i.Agent, Unreachable: true})
			row.instances = append(row.instances, i)
		}
	}

	for d := range snap.Drains() {
		add(inspect.Agent{AgentInfo: &core.AgentInfo{Engine: d.Engine, ID: d.AgentID, Host: d.Host}, Unreachable: true})
	}

	now := core.NewTimestamp(s.now())
	for _, row := range rows {
		row.outageState = s.cfg.Offers.OutageState(row.Outage, now)
		row.updateDrainProgress(snap, snap.Drain(row.ID))
	}

	slices.SortFunc(rows, func(a, b *agentRow) int {
		return cmp.Or(ordered.TrueFirst(!a.isReady(), !b.isReady()), cmp.Compare(a.Host, b.Host), cmp.Compare(a.ID, b.ID))
	})
	return rows, problems
}

// updateDrainProgress sets a.drain to the progress of the agent's drain. The requested argument is the drain that was
// started through Stadion. If requested is nil, a.drain describes a drain that was started directly in the engine, if
// there is such a drain.
func (a *agentRow) updateDrainProgress(snap *state.Snapshot, requested *core.Drain) {
	switch {
	case requested != nil:
		a.drain = &types.Drain{Since: requested.Since, By: requested.By.Name()}
	case a.Closed && a.outageState != core.OutageDeactivated: // A deactivation moves nothing.
		a.drain = &types.Drain{Since: a.ClosedSince, External: true}
	default:
		a.drain = nil
		return
	}

	for _, i := range a.instances {
		switch {
		case snap.IsMovable(i):
			a.drain.Moving++
		case staysOnAgent(i):
			a.drain.Staying++
		case i.Goal == core.GoalRunning || i.IsTerminating():
			a.drain.Moving++
			a.drain.Finishing++
		}
	}

	for t := range snap.UnknownTasks() {
		if t.AgentID == a.ID {
			a.drain.Moving++
			a.drain.Finishing++
			a.hasUnknownTasks = true
		}
	}
}

// staysOnAgent reports whether an instance must stay on a drained agent because the agent holds its persistent volumes.
func staysOnAgent(i *core.Instance) bool { return i.Reservation != nil && i.Goal == core.GoalRunning }

func (a *agentRow) isReady() bool { return !a.Unreachable && a.drain == nil && a.outageState == "" }

func (a *agentRow) state() string {
	switch {
	case a.isReady():
		return types.AgentReady
	case a.Unreachable:
		return types.AgentUnreachable
	case a.drain == nil, a.drain.External && a.outageState != "":
		return string(a.outageState)
	case a.drain.Moving > 0:
		return types.AgentDraining
	}
	return types.AgentDrained
}

func (a *agentRow) free() core.Resources {
	return subtractResources(a.Total, a.Used)
}

// subtractResources returns total minus amount. No resource in the result is negative.
func subtractResources(total, amount core.Resources) core.Resources {
	return core.Resources{
		CPUs: max(0, total.CPUs-amount.CPUs),
		Mem:  max(0, total.Mem-amount.Mem),
		Disk: max(0, total.Disk-amount.Disk),
		GPUs: max(0, total.GPUs-amount.GPUs),
	}
}

// addResources adds amount to total and rounds to three decimals, which is the precision of the engines.
func addResources(total *types.Resources, amount core.Resources) {
	sum := func(x, y float64) float64 { return math.Round((x+y)*1000) / 1000 }
	*total = types.Resources{
		CPUs: sum(total.CPUs, amount.CPUs),
		Mem:  sum(total.Mem, amount.Mem),
		Disk: sum(total.Disk, amount.Disk),
		GPUs: sum(total.GPUs, amount.GPUs),
	}
}

func (a *agentRow) matches(word string) bool {
	name, value, hasName := strings.Cut(word, ":")
	switch {
	case !hasName:
		return strings.Contains(strings.ToLower(a.Host+" "+a.ID), strings.ToLower(word))
	case name == "is":
		return strings.EqualFold(value, a.state())
	case name == "engine":
		return strings.EqualFold(value, a.Engine.String())
	default:
		return slices.Contains(a.Attributes, core.Attribute{Name: name, Value: value})
	}
}

// agentResponse converts an agent to its API form. The result lists only apps that the client may view. It lists at
// most maxApps apps, starting with the app that uses the most memory.
func (s *Server) agentResponse(r *request, reader *status.Reader, a *agentRow, maxApps int) types.Agent {
	out := types.Agent{
		ID:         a.ID,
		Host:       a.Host,
		Engine:     a.Engine.String(),
		State:      a.state(),
		Region:     a.Region,
		Zone:       a.Zone,
		Attributes: map[string]string{},
		Instances:  len(a.instances),
		Unhealthy:  reader.CountUnhealthy(a.instances),
		Apps:       []types.AgentApp{},
		Drain:      a.drain,
	}
	addResources(&out.Total, a.Total)
	addResources(&out.Used, a.Used)
	addResources(&out.Free, a.free())

	for _, attribute := range a.Attributes {
		out.Attributes[attribute.Name] = attribute.Value
	}

	for _, i := range a.instances { // the instances of one app are adjacent
		if !r.mayView(i.Spec) {
			continue
		}
		if len(out.Apps) == 0 || out.Apps[len(out.Apps)-1].ID != i.Spec {
			out.Apps = append(out.Apps, types.AgentApp{ID: i.Spec})
		}

		app := &out.Apps[len(out.Apps)-1]
		app.Instances = append(app.Instances, i.ID)
		out.Measured = s.addMeasuredUsage(out.Measured, i)
		app.Stays = app.Stays || staysOnAgent(i)
		if spec, ok := r.snap.SpecOf(i); ok {
			addResources(&app.Used, core.RequestedResources(spec))
		}
	}

	slices.SortStableFunc(out.Apps, func(a, b types.AgentApp) int { return cmp.Compare(b.Used.Mem, a.Used.Mem) })
	out.Apps = out.Apps[:min(len(out.Apps), maxApps)]
	out.Runs = r.visibleRuns(a.instances, maxApps)
	return out
}

// addMeasuredUsage returns the sum of total and the latest usage of an instance, or total if there is no measurement.
func (s *Server) addMeasuredUsage(total *types.Amount, i *core.Instance) *types.Amount {
	source := s.usage()
	if source == nil || i.Condition != core.Running {
		return total
	}

	used, _, reason := source.Latest(i)
	if reason != "" {
		return total
	}
	return new(cmp.Or(total, &types.Amount{}).Plus(used))
}

// listAgents handles GET /v2/agents.
func (s *Server) listAgents(r *request) error {
	offset, err := r.intParam("offset", 0, math.MaxInt32)
	if err != nil {
		return err
	}
	limit, err := r.intParam("limit", 0, maxAgentsPerPage)
	if err != nil {
		return err
	}

	search := strings.Fields(r.QueryParam("q"))
	if len(search) > maxAgentSearchWords {
		return badRequest(fmt.Sprintf("The query parameter q must have at most %d words.", maxAgentSearchWords))
	}

	rows, problems := s.agentRows(r.snap)
	list := types.AgentList{
		Room:     describeLargestFit(rows),
		States:   map[string]int{},
		Agents:   []types.Agent{},
		Problems: problems,
	}
	reader := s.statusReader(r)
	for _, a := range rows {
		list.States[a.state()]++
		addResources(&list.Total, a.Total)
		addResources(&list.Used, a.Used)
		if a.isReady() {
			addResources(&list.Free, a.free())
		}

		if slices.ContainsFunc(search, func(word string) bool { return !a.matches(word) }) {
			continue
		}
		list.Matches++
		if list.Matches > offset && len(list.Agents) < cmp.Or(limit, agentsPerPage) {
			list.Agents = append(list.Agents, s.agentResponse(r, reader, a, appsPerListedAgent))
		}
	}

	return r.respond(http.StatusOK, list)
}

// describeLargestFit describes the largest instance that still fits on a ready agent. Agents are ranked by the product
// of their free CPUs and memory, because an instance needs both.
func describeLargestFit(rows []*agentRow) string {
	var largest core.Resources
	var host string
	for _, a := range rows {
		free := a.free()
		hasRoom := a.isReady() && free.CPUs >= 0.001
		if hasRoom && free.CPUs*free.Mem > largest.CPUs*largest.Mem {
			largest, host = free, a.Host
		}
	}

	switch {
	case len(rows) == 0:
		return "There are no agents, so nothing can run."
	case host == "":
		return "No agent has room for another instance."
	}

	if largest.Mem > 1024 { // Round down, so that the reported size really fits.
		largest.Mem = math.Floor(largest.Mem/1024*10) / 10 * 1024
	}

	return fmt.Sprintf("The largest instance that fits has %s and %s (%s).", format.Count(largest.CPUs, "CPU"),
		format.Size(largest.Mem), host)
}

// findAgent finds an agent by ID or host name. Several agents can share a host name, because a reinstalled host gets a
// new agent ID. In that case, findAgent prefers the reachable agent. It returns a Conflict error if the name is still
// ambiguous.
func findAgent(rows []*agentRow, name string) (*agentRow, error) {
	var found []*agentRow
	for _, a := range rows {
		if a.ID == name {
			return a, nil
		}
		if a.Host == name {
			found = append(found, a)
		}
	}

	slices.SortStableFunc(found, func(a, b *agentRow) int { return ordered.TrueFirst(!a.Unreachable, !b.Unreachable) })
	switch {
	case len(found) == 0:
		return nil, doesNotExist("Agent", name)
	case len(found) > 1 && found[0].Unreachable == found[1].Unreachable:
		return nil, core.Errorf(core.Conflict,
			"%d agents have the host name %s. Specify an agent ID, such as %s or %s.",
			len(found), name, found[0].ID, found[1].ID)
	}
	return found[0], nil
}

// getAgent handles GET /v2/agents/{id}.
func (s *Server) getAgent(r *request) error {
	rows, _ := s.agentRows(r.snap)
	a, err := findAgent(rows, r.vars["agent"])
	if err != nil {
		return err
	}
	return r.respond(http.StatusOK, s.agentDetail(r, a))
}

// agentDetail is like agentResponse, but lists all apps, and also the stopped instances that keep their volumes on the agent.
func (s *Server) agentDetail(r *request, a *agentRow) types.Agent {
	out := s.agentResponse(r, s.statusReader(r), a, math.MaxInt)
	for i := range r.snap.Instances() {
		isStopped := i.HoldsData() && !i.IsLaunched() && !i.IsExpunged()
		if isStopped && i.Agent != nil && i.Agent.ID == a.ID && r.mayView(i.Spec) {
			out.Stopped = append(out.Stopped, types.StoppedInstance{ID: i.ID, App: i.Spec, Note: status.DescribeKeptVolumes(i)})
		}
	}
	return out
}
