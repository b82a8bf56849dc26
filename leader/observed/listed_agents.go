package observed

import (
	"cmp"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/state"
)

// ListedAgents matches gateways with the agents that the Mesos master lists. A gateway's reports decide whether callers may start
// on its agent, so a gateway must not be able to claim another machine's agent. Agents are identified by their hosts.
type ListedAgents struct {
	ids         map[string][]string // sorted, by host
	isConnected map[string]bool     // by host
	byName      map[string][]string // the hosts by the name from splitHost
	byAddress   map[string][]string // the hosts of the connected agents
}

// NewListedAgents indexes the agents of a survey.
func NewListedAgents(survey *core.MesosSurvey) *ListedAgents {
	l := &ListedAgents{
		ids:         make(map[string][]string, len(survey.Agents)),
		isConnected: make(map[string]bool, len(survey.Agents)),
		byName:      make(map[string][]string, len(survey.Agents)),
		byAddress:   make(map[string][]string, len(survey.Agents)),
	}

	for _, a := range survey.Agents {
		if name, _ := splitHost(a.Host); !l.Has(a.Host) {
			l.byName[name] = append(l.byName[name], a.Host)
		}
		l.ids[a.Host] = append(l.ids[a.Host], a.ID)

		if a.IsConnected && !l.isConnected[a.Host] {
			l.isConnected[a.Host] = true
			l.byAddress[a.Address] = append(l.byAddress[a.Address], a.Host)
		}
	}

	delete(l.byAddress, "")
	return l
}

// Has reports whether Mesos lists an agent on a host.
func (l *ListedAgents) Has(host string) bool { return len(l.ids[host]) > 0 }

// IsConnected reports whether an agent on a host is connected to the master.
func (l *ListedAgents) IsConnected(host string) bool { return l.isConnected[host] }

// IDs returns the sorted IDs of the agents on a host. The caller must not modify the result.
func (l *ListedAgents) IDs(host string) []string { return l.ids[host] }

// Find returns the hosts of the agents that may run on a gateway's machine, beginning with those that have its name.
func (l *ListedAgents) Find(g *core.AgentGateway) (hosts []string) {
	for _, host := range g.Hosts {
		own := HostSet{}
		own.Add(host)

		name, _ := splitHost(host)
		for _, candidate := range l.byName[name] {
			if own.Contains(candidate) && !l.IsOnAnotherAgent(g, candidate) {
				hosts = append(hosts, candidate)
			}
		}
	}
	return append(hosts, l.findByAddress(g)...)
}

func (l *ListedAgents) findByAddress(g *core.AgentGateway) (hosts []string) {
	for _, address := range g.Addresses {
		if l.Has(address) {
			hosts = append(hosts, address)
		}

		// An address that several hosts share identifies none of them.
		if sharing := l.byAddress[address]; len(sharing) == 1 {
			hosts = append(hosts, sharing[0])
		}
	}
	return hosts
}

// isAt reports whether a gateway has the address of an agent. The address is better evidence than the name, because anyone with the
// join token for agents can choose a name.
func (l *ListedAgents) isAt(g *core.AgentGateway, host string) bool {
	return slices.Contains(l.findByAddress(g), host)
}

// IsOnAnotherAgent reports whether a gateway has the address of a listed agent, but not of the one on a host. Such a gateway may be a
// task that has read the token for agents, so its name proves nothing.
func (l *ListedAgents) IsOnAnotherAgent(g *core.AgentGateway, host string) bool {
	hosts := l.findByAddress(g)
	return len(hosts) > 0 && !slices.Contains(hosts, host)
}

// mayBeGone reports whether a gateway's machine may have been replaced, because an agent has registered on the same host since the
// gateway's last report.
func (l *ListedAgents) mayBeGone(g *core.AgentGateway) bool {
	return slices.ContainsFunc(l.ids[g.AgentHost], g.Predates)
}

// MayReplace reports whether g may replace holder as the gateway of holder's agent. That agent must be in the result of Find for g.
func (l *ListedAgents) MayReplace(g, holder *core.AgentGateway) bool {
	host := holder.AgentHost
	switch {
	case holder.IsOutdated && l.mayBeGone(holder):
		return true
	case !l.isAt(g, host):
		return false
	case !l.isAt(holder, host):
		return true
	}

	// Both gateways have the agent's address. Either the machine has joined again under another name, or g is a task on that agent
	// that poses as its gateway. Only an outdated holder is therefore replaced, and never one that has the agent's own name.
	return holder.IsOutdated && !strings.EqualFold(holder.ID, host)
}

// Join describes a machine that has received the credentials of an agent.
type Join struct {
	Name      string
	Addresses []string // see core.AgentGateway
	Serial    int64    // higher for a later join
}

// NamesInUse returns the names of the joined machines whose credentials must not be revoked, because a listed agent needs them. It
// selects at most one name for each host. If no gateway is known to serve an agent, it selects the latest join from the agent's
// address, or else the latest one with its name. It sorts the joins.
func (l *ListedAgents) NamesInUse(cluster *state.View, joins []Join) map[string]bool {
	slices.SortFunc(joins, func(a, b Join) int { return cmp.Compare(a.Serial, b.Serial) })

	likeliest := map[string]*core.AgentGateway{}
	hasJoined := make(map[string]bool, len(joins))
	for _, j := range joins {
		hasJoined[j.Name] = true
		g := &core.AgentGateway{ID: j.Name, AgentNames: core.AgentNames{Hosts: []string{j.Name}}, Addresses: j.Addresses}
		for _, host := range l.Find(g) {
			if older := likeliest[host]; older == nil || l.isAt(g, host) || !l.isAt(older, host) {
				likeliest[host] = g
			}
		}
	}

	names := make(map[string]bool, len(l.ids))
	for host := range l.ids {
		holder, isHeld := cluster.GatewayOnAgent(host)
		switch likely := likeliest[host]; {
		case isHeld && (likely == nil || !l.mayBeGone(holder)):
			names[holder.ID] = true
		case likely != nil:
			names[likely.ID] = true
		case !hasJoined[strings.ToLower(host)]:
			// The agent may have joined after the backup from which the cluster was recovered.
			names[strings.ToLower(host)] = true
		}
	}
	return names
}
