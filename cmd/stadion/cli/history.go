package cli

import (
	"cmp"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

type historyOptions struct {
	maxRows    int
	since      string
	follow     bool
	eventTypes []string
}

func (o *historyOptions) addFlags(f *pflag.FlagSet) {
	f.IntVar(&o.maxRows, "limit", 0, "Show at most `N` events or runs")
	f.StringVar(&o.since, "since", "", "Show what happened since a `TIME`, such as 12h, 22:00, Tuesday or 2026-01-31T12:00:00Z")
	f.BoolVarP(&o.follow, "follow", "f", false, "Print events as they happen instead of past changes")
	f.StringSliceVar(&o.eventTypes, "type", nil, "Follow only these event `TYPES`, such as deployment_success")
}

// history implements "stadion history".
func (c *invocation) history(o *historyOptions, args []string) error {
	flagErr := c.rejectFlags("without --follow", "type")
	if o.follow {
		flagErr = c.rejectFlags("with --follow", "limit", "since")
	}
	if flagErr != nil {
		return flagErr
	}

	ref := cmp.Or(optionalArg(args, 0), "/")
	key, err := c.resolveJobToRead(ref)
	switch {
	case err != nil:
		return err
	case key != "" && o.follow:
		return c.rejectFlags("with a job", "follow")
	case o.follow:
		return c.followEvents(ref, o.eventTypes)
	}

	since, err := parseSince(o.since, c.now())
	if err != nil {
		return err
	}
	if key != "" {
		return c.jobHistory(key, since, o.maxRows)
	}

	h, err := c.fetchHistory(ref, since, o.maxRows)
	if err != nil {
		return err
	}
	return c.printHistory(h, since)
}

// fetchHistory returns the history of an app, pod or group, which may have been deleted.
func (c *invocation) fetchHistory(ref string, since core.Timestamp, limit int) (*types.History, error) {
	d, resolveErr := c.resolve(ref)
	if resolveErr == nil {
		return c.backend.getHistory(d.ID, since, limit)
	}

	// Only the history knows a group whose members were deleted one by one.
	if id, err := parseID(ref); err == nil {
		if h, err := c.backend.getHistory(id, since, limit); err == nil {
			return h, nil
		}
	}
	return nil, resolveErr
}

func (c *invocation) printHistory(h *types.History, since core.Timestamp) error {
	if c.output == "name" {
		for _, e := range h.Events {
			if e.Stamp != 0 {
				c.out.PrintLine("%s", e.Stamp)
			}
		}
		return nil
	}

	emptyMessage := "The history is empty."
	if since != 0 {
		emptyMessage = "The history has no events since " + formatClock(since) + "."
	}
	if err := c.printList(h, c.historyTable(h.Events), emptyMessage); err != nil || c.output != "" {
		return err
	}

	c.printHistoryReach(h)
	c.suggestLastLog(h.Events)
	return nil
}

// suggestLastLog prints the command that reads the log of the newest task in the events, if there is one.
func (c *invocation) suggestLastLog(events []types.HistoryEvent) {
	for _, e := range events {
		if task := cmp.Or(e.Task, e.FailedTask); task != "" {
			c.suggest("Read the log of the last task that terminated: %s", c.commandf("logs %s", types.ShortTaskID(task)))
			return
		}
	}
}

// printRestarts prints the crashes and interruptions of an app or pod in the last 24 hours, if there were any.
func (c *invocation) printRestarts(id core.PathID) {
	const maxShown = 5

	h, err := c.backend.getHistory(id, c.now().Add(-24*time.Hour), 0)
	if err != nil {
		c.log.PrintLine("Cannot load the earlier restarts: %v", err)
		return
	}

	restarts := slices.DeleteFunc(h.Events, func(e types.HistoryEvent) bool { return e.Task == "" })
	if len(restarts) == 0 {
		return
	}

	c.out.PrintLine("Latest restarts in the last 24 hours:")
	for _, e := range firstN(restarts, maxShown) {
		c.out.PrintLine("  %s  %s", formatClock(e.At), e.Text)
	}
	c.suggestLastLog(restarts)
	c.suggest("Show the whole history: %s", c.commandf("history %s", id))
}

// printHistoryReach says which events a history lacks.
func (c *invocation) printHistoryReach(h *types.History) {
	if more := h.Total - len(h.Events); more > 0 {
		c.suggest("--limit hides %s.", format.Count(more, "older event"))
	}
	for _, note := range h.Notes() {
		c.suggest("%s", note)
	}
	for _, gap := range h.Gaps {
		// A gap among the events that --limit hides does not change the list.
		if isHidden := h.Total > len(h.Events) && len(h.Events) > 0 && gap.Before < h.Events[len(h.Events)-1].At; !isHidden {
			c.suggest("%s before %s may be missing.", gap.Events, formatClock(gap.Before))
		}
	}
}

// formatClock returns the date and the time of day in the user's time zone.
func formatClock(t core.Timestamp) string { return t.Time().Local().Format("2 Jan 15:04:05 MST") }

func (c *invocation) historyTable(events []types.HistoryEvent) *terminal.Table {
	t := &terminal.Table{Header: "WHEN TIME BY VERSION EVENT"}
	hasOutcomes := slices.ContainsFunc(events, func(e types.HistoryEvent) bool { return e.Outcome != "" })
	indent := []any{"", "", "", ""}
	if hasOutcomes {
		t.Header = "WHEN TIME BY VERSION OUTCOME EVENT"
		indent = append(indent, "")
	}
	addDetail := func(cell any) { t.AddRow(append(slices.Clip(indent), cell)...) }

	for _, e := range events {
		text := e.Text
		if len(e.Details) > 0 {
			text += " (deployment " + shortID(e.Deployment) + ")"
		}
		if e.Reason != "" {
			text = joinWords(text, "(reason: "+e.Reason+")")
		}

		cells := []any{c.formatAge(e.At), formatClock(e.At), joinWords(e.By, e.Via()), e.Version}
		if hasOutcomes {
			cells = append(cells, string(e.Outcome))
		}
		t.AddRow(append(cells, text)...)

		for _, detail := range slices.Concat(e.Details, e.Notes()) {
			addDetail("  " + detail)
		}
		if e.FailedTask != "" {
			addDetail("  failed task: " + types.ShortTaskID(e.FailedTask))
		}
		for _, f := range e.Fields {
			// The text of a scaling event already gives the instance counts.
			if f.Name != "instances" || len(e.Fields) > 1 || e.Text == "" {
				addDetail(fieldCell{prefix: "  " + f.Name + " ", field: f})
			}
		}
	}
	return t
}

// jobHistory prints the runs and the changes of a job.
func (c *invocation) jobHistory(key core.JobKey, since core.Timestamp, maxRuns int) error {
	_, d, err := c.findJob(string(key), maxRuns)
	if err != nil {
		return err
	}

	emptyMessage := "The job has not run yet. Run it now: " + c.commandf("run %s", d.ID)
	if len(d.Runs) > 0 {
		emptyMessage = "The job has no stored runs since " + formatClock(since) + "."
	}
	runs := slices.DeleteFunc(d.Runs, func(r types.Run) bool { return r.EndedAt != 0 && r.EndedAt < since })
	edits := slices.DeleteFunc(editEvents(d), func(e types.HistoryEvent) bool { return e.At < since })

	err = c.printList(runs, c.runTable(runs...), emptyMessage)
	if c.output == "" {
		c.out.PrintSection(c.historyTable(firstN(edits, maxRuns)))
	}
	return err
}
