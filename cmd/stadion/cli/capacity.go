package cli

import (
	"strings"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core/format"
)

var capacityCommand = command{use: "capacity", short: "Show how many agents to add or remove",
	run: (*invocation).showCapacity, hasOutput: true,
	long: `Shows the recommendation for each rule in the server's --capacity_file.
Another system starts and terminates the machines.`}

// showCapacity implements "stadion cluster capacity".
func (c *invocation) showCapacity([]string) error {
	report, err := c.api.Capacity(c.ctx)
	if err != nil {
		return err
	}

	for _, problem := range report.Problems {
		c.log.PrintLine("%s", problem)
	}
	if n := report.Unplaceable; n > 0 {
		c.log.PrintLine("%s would not fit on a new agent of any rule.", format.Count(n, "waiting instance"))
	}

	t := &terminal.Table{Header: "VALUE SIZE IDLE MISSING ACTION REASON"}
	for _, s := range report.Signals {
		action, reason := s.Action, s.Reason
		if s.Count > 0 {
			action += " " + format.Number(float64(s.Count))
		}
		if len(s.Agents) > 0 {
			reason = strings.TrimSuffix(reason, ".") + ": " + format.List(s.Agents, maxListedHosts) + "."
		}
		t.AddRow(s.Value, s.Size, s.Idle, s.Missing, action, reason)
	}

	if report.Enabled {
		return c.printList(report, t, "There are no recommendations at the moment.")
	}
	return c.printList(report, t, "Capacity signals are off. Start the server with --capacity_file to enable them.")
}

// maxListedHosts is the maximum number of agents that one row of "stadion cluster capacity" names.
const maxListedHosts = 5
