package machine

import (
	"maps"
	"slices"

	"stadion/core"
	"stadion/offers"
)

// callerIndex records which apps the tasks on each Mesos agent call. It is empty while no agent has a gateway.
type callerIndex struct {
	domain     string // see observed.AgentNames.Domain
	byInstance map[core.InstanceID]caller
	// byCallee counts the reachable callers, by the callee and then by the host of their agent.
	byCallee map[string]map[string]int

	// The instances of one app usually arrive together, so the result of the last search is kept.
	lastSpec        core.RunSpec
	lastSecretHosts string
	lastCallees     []string
}

// caller is a launched instance that uses VIPs or .mesos names.
type caller struct {
	host    string
	callees []string // empty while the instance is unreachable
}

// isCalledFrom reports whether a task on an agent calls any of the callees.
func (x *callerIndex) isCalledFrom(host string, callees []string) bool {
	return slices.ContainsFunc(callees, func(callee string) bool { return x.byCallee[callee][host] > 0 })
}

// hostsCalling returns the sorted hosts of the agents whose tasks call any of the callees.
func (x *callerIndex) hostsCalling(callees []string) (hosts []string) {
	for _, callee := range callees {
		hosts = slices.AppendSeq(hosts, maps.Keys(x.byCallee[callee]))
	}

	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// rebuildCallers indexes all instances again.
func (t *agentTracker) rebuildCallers(domain string) {
	for id := range t.callers.byInstance {
		t.forgetInstance(id)
	}

	t.callers = callerIndex{
		domain:     domain,
		byInstance: make(map[core.InstanceID]caller),
		byCallee:   make(map[string]map[string]int),
	}
	for i := range t.state.Instances() {
		t.indexInstance(nil, i)
	}
}

// indexInstance updates the index after an instance has changed. old is the previous row, or nil if there was none.
func (t *agentTracker) indexInstance(old, i *core.Instance) {
	if t.callers.domain == "" {
		return
	}

	isSameLaunch := old != nil && old.IsLaunched() && i.IsLaunched() && old.Incarnation == i.Incarnation
	if isSameLaunch && old.Condition.IsUnreachable() == i.Condition.IsUnreachable() {
		return
	}

	t.forgetInstance(i.ID)
	if !i.IsLaunched() || i.Agent == nil || i.Agent.Engine != core.Mesos {
		return
	}

	spec, isKnown := t.machine.specFor(i)
	if !isKnown {
		return
	}
	if callees := t.calleesOf(spec, i.SecretHosts); len(callees) > 0 {
		t.addCaller(i, callees)
	}
}

func (t *agentTracker) calleesOf(spec core.RunSpec, secretHosts string) []string {
	x := &t.callers
	if spec != x.lastSpec || secretHosts != x.lastSecretHosts {
		x.lastSpec = spec
		x.lastSecretHosts = secretHosts
		x.lastCallees = t.names.Callees(spec, secretHosts)
	}
	return x.lastCallees
}

func (t *agentTracker) addCaller(i *core.Instance, callees []string) {
	// No kill waits for a lost agent.
	if i.Condition.IsUnreachable() {
		callees = nil
	}

	host := i.Agent.Host
	t.callers.byInstance[i.ID] = caller{host: host, callees: callees}
	t.state.AddCallersOn(host, 1)

	for _, callee := range callees {
		if t.callers.byCallee[callee] == nil {
			t.callers.byCallee[callee] = make(map[string]int)
		}
		t.callers.byCallee[callee][host]++
	}
}

// forgetInstance removes an instance from the index, if it is a caller.
func (t *agentTracker) forgetInstance(id core.InstanceID) {
	c, isCaller := t.callers.byInstance[id]
	if !isCaller {
		return
	}

	delete(t.callers.byInstance, id)
	t.state.AddCallersOn(c.host, -1)

	for _, callee := range c.callees {
		hosts := t.callers.byCallee[callee]
		hosts[c.host]--
		if hosts[c.host] == 0 {
			delete(hosts, c.host)
		}
		if len(hosts) == 0 {
			delete(t.callers.byCallee, callee)
		}
	}
}

// prepareLaunch records the names in the secrets of a launch, and makes the agent's gateway the name server of a caller. The
// instance must be a clone.
func (t *agentTracker) prepareLaunch(i *core.Instance, op *offers.Operation) {
	if i.Agent.Engine != core.Mesos {
		return
	}

	// The secret may have another value by the time that a kill needs to know.
	i.SecretHosts = t.names.SecretHosts(op.Spec)

	_, hasGateway := t.state.GatewayOnAgent(i.Agent.Host)
	isCaller := hasGateway && len(t.calleesOf(op.Spec, i.SecretHosts)) > 0
	if isCaller && op.Launch != nil && offers.TakesNameServer(op.Spec) {
		op.Launch.SetNameServer(t.state.CommonNameSettings().Resolver)
	}
}
