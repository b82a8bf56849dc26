package ui

import (
	"stadion/core"
	"stadion/core/format"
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

// Largest returns the ten apps that use the most memory on the agent.
func (a *agentPage) Largest() []types.AgentApp { return a.Apps[:min(len(a.Apps), 10)] }

// clusterChart returns the chart of a count. A sample applies until the next one, and each minute shows its highest
// value, so that a short peak stays visible.
func clusterChart(name string, samples []types.Sample, now core.Timestamp, value func(types.Sample) int) chart {
	var points []point
	current := 0.0
	extendTo := func(minutesAgo int) {
		for len(points) > 0 && points[len(points)-1].minutesAgo > minutesAgo {
			points = append(points, point{points[len(points)-1].minutesAgo - 1, current})
		}
	}

	for _, s := range samples {
		minutesAgo := min(minutesSince(s.At, now), 59)
		extendTo(minutesAgo + 1)
		current = float64(value(s))
		if last := len(points) - 1; last >= 0 && points[last].minutesAgo <= minutesAgo {
			points[last].value = max(points[last].value, current)
		} else {
			points = append(points, point{minutesAgo, current})
		}
	}
	extendTo(0)

	c := newChart(name, points, 0, countScale)
	c.Current = format.Number(current)
	return c
}

// serveCluster shows the cluster overview.
func (p *page) serveCluster(string) error {
	var data struct {
		Apps          types.StatusList
		History       types.History
		Plots         []chart
		NeedAttention int
	}

	c := &p.Cluster
	if err := p.get("/v2/status", c, "embed", "details"); err != nil {
		return err
	}
	if err := p.get("/v2/status/apps", &data.Apps, "flat", "true", "limit", "1"); err != nil {
		return err
	}
	if err := p.get("/v2/status/history", &data.History, "limit", "10"); err != nil {
		return err
	}

	for state, n := range data.Apps.Counts {
		if state.NeedsAttention() {
			data.NeedAttention += n
		}
	}

	if len(c.Samples) > 0 {
		data.Plots = []chart{
			clusterChart("Running instances", c.Samples, c.Now, func(s types.Sample) int { return s.Running }),
			clusterChart("Waiting instances", c.Samples, c.Now, func(s types.Sample) int { return s.Waiting }),
			clusterChart("Deployments", c.Samples, c.Now, func(s types.Sample) int { return s.Deployments }),
		}
	}
	return p.render("cluster", "Cluster", data)
}
