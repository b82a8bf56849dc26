package ui

import (
	"stadion/core"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

// serveAgents shows one agent, or the list of agents if name is empty.
func (p *page) serveAgents(name string) error {
	if name == "" {
		query := client.AgentQuery{Search: p.Query.Get("find"), Offset: p.offset(), Limit: types.DefaultLimit}
		list, err := p.api.Agents(p.r.Context(), query)
		if err != nil {
			return err
		}
		report, err := p.api.Capacity(p.r.Context())
		if err != nil {
			return err
		}
		return p.render("agents", "Agents", agentsPage{list, report, assignColors(list.Agents)})
	}

	agent, err := p.api.Agent(p.r.Context(), name)
	if err != nil {
		return err
	}
	a := &agentPage{Agent: agent}
	if err := p.getPage("/v2/status/instances", &a.Running, "host", agent.Host, "embed", "usage"); err != nil {
		return err
	}
	return p.render("agent", agent.Host, a)
}

type agentsPage struct {
	types.AgentList
	Recommendations types.CapacityReport
	Colors          map[core.PathID]int
}

type agentPage struct {
	types.Agent
	Running types.InstanceList
}

// HasUsage reports whether any listed instance has been measured.
func (a *agentPage) HasUsage() bool { return hasUsage(a.Running) }

// Largest returns the ten apps that use the most memory on the agent.
func (a *agentPage) Largest() []types.AgentApp { return a.Apps[:min(len(a.Apps), 10)] }

// serveCluster shows the cluster overview.
func (p *page) serveCluster(string) error {
	var data struct {
		Apps    types.StatusList
		History types.History
		Charts  *chartPanel
	}

	c := &p.Cluster
	if err := p.api.Get(p.r.Context(), "/v2/status?embed=details&embed=installation", c); err != nil {
		return err
	}
	if err := p.get("/v2/status/apps", &data.Apps, "flat", "true", "limit", "1"); err != nil {
		return err
	}
	if err := p.get("/v2/status/history", &data.History, "limit", "10"); err != nil {
		return err
	}

	data.Charts = p.loadClusterCharts()
	return p.render("cluster", "Cluster", data)
}
