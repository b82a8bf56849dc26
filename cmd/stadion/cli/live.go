package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/client"
)

// These gjson paths select the IDs that an event refers to and the fields to print. They cover all event types, so each
// event has only some of the listed fields.
const (
	eventIDsQuery    = "[appId,runSpecId,groupId,path,appDefinition.id,plan.steps.#.actions.#.app,plan.steps.#.actions.#.pod]"
	eventFieldsQuery = "{taskStatus,condition,alive,healthy,host,message,reason,name,summary}"
)

// followEvents prints the events of an app, pod or group until the user presses Ctrl-C.
func (c *invocation) followEvents(ref string, eventTypes []string) error {
	d, err := c.resolve(ref)
	if err != nil {
		return err
	}

	c.out.Timestamps = c.output == ""
	connected := true
	for e, err := range c.api.Events(c.ctx, eventTypes...) {
		if isKind(err, core.Unauthorized, core.Forbidden, core.BadRequest) {
			return err
		}
		if err != nil && connected {
			c.log.PrintLine("Disconnected from the server, retrying: %v", err)
		}

		connected = err == nil
		if connected {
			if err := c.printEvent(e, d.ID); err != nil {
				return err
			}
		}
	}
	return &Error{Code: exitInterrupt}
}

func (c *invocation) printEvent(e client.Event, scope core.PathID) error {
	event := gjson.ParseBytes(e.Data)
	var ids []string
	for _, id := range event.Get(eventIDsQuery + `.@flatten:{"deep":true}`).Array() {
		if core.PathID(id.Str).IsWithin(scope) {
			ids = append(ids, id.Str)
		}
	}

	switch {
	case len(ids) == 0 && scope != core.Root:
		return nil
	case c.output == "json": // one event per line
		return c.out.CopyUntrusted(strings.NewReader(string(e.Data) + "\n"))
	case c.output != "":
		return c.printVerbatim([]any{e.Data}, e.Type)
	}

	slices.Sort(ids)
	parts := []string{e.Type, format.List(slices.Compact(ids), 3), shortID(event.Get("plan.id").Str),
		format.ShortID(event.Get("[taskId,instanceId].0").Str)}
	for name, value := range event.Get(eventFieldsQuery).ForEach {
		if value.IsBool() {
			value.Str = name.Str + "=" + value.Raw
		}
		parts = append(parts, value.Str)
	}
	c.out.PrintLine("%s", joinWords(parts...))
	return nil
}

// top redraws the list of apps every second, with the worst status first. If the output does not support redrawing, it
// prints the list once.
func (c *invocation) top(o *listOptions, args []string) error {
	if !c.out.ANSI {
		return c.printTop(o, c.out, args, 0)
	}

	for {
		var frame strings.Builder
		size := terminal.NewStream(c.out.Writer)
		c.out.Columns, c.out.Rows = size.Columns, size.Rows
		err := c.printTop(o, &terminal.Stream{Writer: &frame}, args, size.Rows)
		if err != nil {
			if toError(err).Code != exitNoServer {
				return err
			}
			frame.WriteString("Disconnected from the server, retrying: " + err.Error())
		}

		c.out.Redraw(strings.Split(strings.TrimSpace(frame.String()), "\n")...)
		if c.sleep(time.Second) != nil {
			return &Error{Code: exitInterrupt}
		}
	}
}

func (c *invocation) printTop(o *listOptions, out *terminal.Stream, search []string, rows int) error {
	list, err := backend{c.ctx, c.api}.listAppsWithUsage(strings.Join(search, " "), cmp.Or(o.sort, "status"), rows)
	if err != nil {
		return err
	}

	summary := []string{c.clusterName()}
	for _, s := range core.Statuses {
		if n := list.Counts[s]; n > 0 {
			summary = append(summary, fmt.Sprint(n, " ", s))
		}
	}
	out.PrintLine("%s   %s and %s requested", strings.Join(summary, "   "),
		format.Count(list.Sum.CPUs, "CPU"), format.Size(list.Sum.Mem))
	if note := describeMissingUsage(list.Sum.Usage); note != "" {
		out.PrintLine("%s", note)
	}

	for _, note := range c.listNotes(list.Notes, list.Deleted) {
		out.PrintLine("%s", c.relay(note))
	}
	if words := strings.Join(search, " "); words != "" {
		jobs, err := c.matchingJobs(words)
		if err != nil {
			return err
		}
		if note := c.describeOmittedJobs(jobs, words); note != "" {
			out.PrintLine("%s", note)
		}
	}

	t := &terminal.Table{Header: "APP STATUS INSTANCES CPUS MEMORY REQUESTS ERRORS WHY"}
	for _, r := range list.Rows {
		cpus, mem := formatUsage(r.Usage)
		t.AddRow(r.ID, r.Status, joinWords(formatRatio(r.Serving, r.Desired), instanceBar(r.Tally, r.Desired)), cpus, mem,
			cmp.Or(r.Requests.DescribeRate(), "-"), cmp.Or(r.Requests.DescribeFailures(), "-"), r.Sentence)
	}
	out.PrintSection(t)
	return nil
}
