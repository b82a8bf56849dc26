package cli

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

func agentTable(agents ...types.Agent) *table {
	t := &table{header: "AGENT STATE ENGINE INSTANCES CPUS MEMORY GPUS ATTRIBUTES"}
	for _, a := range agents {
		var attributes []string
		for _, name := range slices.Sorted(maps.Keys(a.Attributes)) {
			attributes = append(attributes, name+":"+a.Attributes[name])
		}

		t.addRow(a.Host, core.Status(a.State), a.Engine, a.Instances,
			format.Number(a.Used.CPUs)+" of "+format.Number(a.Total.CPUs),
			format.Size(a.Used.Mem)+" of "+format.Size(a.Total.Mem),
			formatRatio(int(a.Used.GPUs), int(a.Total.GPUs)), strings.Join(attributes, " "))
	}
	return t
}

// fetchAgents fetches every page of the agents that match search.
func (c *invocation) fetchAgents(search string) (types.AgentList, error) {
	all := []types.Agent{}
	for {
		page, err := c.api.Agents(c.ctx, client.AgentQuery{Search: search, Offset: len(all), Limit: types.MaxLimit})
		all = append(all, page.Agents...)
		if err != nil || len(page.Agents) < types.MaxLimit {
			page.Agents = all
			return page, err
		}
	}
}

func (c *invocation) listAgents(args []string) error {
	list, err := c.fetchAgents(strings.Join(args, " "))
	if err != nil {
		return err
	}

	c.log.printLine("%s", joinWords(append(list.Problems, list.Room)...))
	return c.printList(list, agentTable(list.Agents...), "No agents found. Check the cluster: stadion cluster")
}

func withAgentHint(err error) error {
	if isNotFound(err) {
		return toError(err).withHint("List all agents: stadion agent list")
	}
	return err
}

func (c *invocation) showAgent(args []string) error {
	agent, err := c.api.Agent(c.ctx, args[0])
	if err != nil {
		return withAgentHint(err)
	}

	if c.output != "" {
		return c.printResponse(agent, agent.Host)
	}

	c.out.printTable(agentTable(agent))
	if d := agent.Drain; d != nil {
		t := &table{header: "DRAIN MOVING STAYING"}
		t.addRow(cmp.Or(c.formatChanged(types.ChangeInfo{At: d.Since, By: d.By}), "by "+agent.Engine), d.Moving, d.Staying)
		c.out.printSection(t)
	}

	t := &table{header: "APP INSTANCES CPUS MEMORY"}
	for _, app := range agent.Apps {
		t.addRow(app.ID, len(app.Instances), format.Number(app.Used.CPUs), format.Size(app.Used.Mem))
	}
	c.out.printSection(t)

	return nil
}

type drainOptions struct {
	confirmation
	waitOptions
	endDrain, dryRun bool
}

func (o *drainOptions) addFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.endDrain, "end", false, "Stop draining and allow new instances on the agent")
	o.addWaitFlags(f, "Wait until the instances have moved")
	f.BoolVar(&o.dryRun, "dry-run", false, "Show which instances would move without draining the agent")
}

func (c *invocation) drain(o *drainOptions, args []string) error {
	setDrain := c.api.Drain
	if o.endDrain {
		setDrain = c.api.EndDrain
	}

	plan, err := setDrain(c.ctx, args[0], true)
	if err != nil {
		return withAgentHint(err)
	}

	if o.dryRun {
		c.out.printLine("%s: %s", c.clusterName(), plan.Sentence)
		c.log.printLine("Nothing was changed.")
		return nil
	}

	c.log.timestamps = o.wait && !c.log.ansi
	c.log.printLine("%s: %s", c.clusterName(), plan.Sentence)
	if !o.endDrain && plan.Agent.Instances > 0 {
		if err := o.confirm(c, "Drain", ""); err != nil {
			return err
		}
	}

	if _, err := setDrain(c.ctx, plan.Agent.ID, false); err != nil {
		return err
	}
	if o.endDrain || !o.wait {
		return nil
	}

	err = c.poll(c.waitTimeout(o.timeout), c.commandLine(), func() (*progress, error) {
		return c.drainProgress(plan.Agent.ID)
	})
	if err != nil {
		return err
	}

	c.reportMissingInstances(plan.Agent.Apps)
	return nil
}

// reportMissingInstances names the apps that lack instances after a drain, which happens if they stop first. The drain does not wait
// for them, because a replacement may have no room until the maintenance is over.
func (c *invocation) reportMissingInstances(apps []types.AgentApp) {
	for _, app := range apps {
		if app.Stays || app.ID.IsRun() {
			continue
		}

		d, err := c.backend.getDetail(app.ID, "")
		switch {
		case isKind(err, core.NotFound):
		case err != nil:
			c.log.printLine("Cannot check whether %s is serving: %v", app.ID, err)
		case d.Serving < d.Desired:
			c.log.printLine("%s serves with %d of %s so far. Details: stadion why %[1]s",
				app.ID, d.Serving, format.Count(d.Desired, "instance"))
		}
	}
}

func (c *invocation) drainProgress(id string) (*progress, error) {
	agent, err := c.api.Agent(c.ctx, id)
	switch {
	case err != nil:
		return nil, err
	case agent.Drain == nil:
		return nil, exitErrorf(exitFailed, "The drain of %s was canceled.", agent.Host).
			withHint("Show the agent: stadion agent show %s", agent.Host)
	case agent.Drain.Moving == 0:
		c.log.printLine("%s is %s.", agent.Host, strings.ToLower(agent.State))
		if n := agent.Drain.Staying; n > 0 {
			c.log.printLine("Still running on the agent because of persistent volumes: %s.", format.Count(n, "instance"))
		}
		return nil, nil
	}

	p := &progress{text: "Waiting for " + format.Count(agent.Drain.Moving, "instance") + " to move or finish"}
	if n := slices.IndexFunc(agent.Apps, func(app types.AgentApp) bool { return !app.Stays }); n >= 0 {
		if d, err := c.backend.getDetail(agent.Apps[n].ID, ""); err == nil && d.Status.NeedsAttention() {
			p.reason = string(d.ID) + ": " + d.Sentence
		}
	}
	return p, nil
}
