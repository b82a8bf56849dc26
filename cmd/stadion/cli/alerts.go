package cli

import (
	"cmp"
	"strings"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/marathonapi/types"
)

var alertsCommand = command{use: "alerts [ID]", short: "List the firing alerts, critical ones first",
	run: (*invocation).listAlerts, hasOutput: true, complete: completeApps,
	long: "ID is the full ID of an app, pod, group or job."}

// listAlerts implements stadion cluster alerts.
func (c *invocation) listAlerts(args []string) error {
	ref := cmp.Or(optionalArg(args, 0), "/")
	if !strings.HasPrefix(ref, "/") {
		key, err := c.resolveJobToRead(ref)
		if err != nil {
			return err
		}
		if key != "" {
			ref = string(key.ID())
		}
	}
	id, err := parseID(ref)
	if err != nil {
		return err
	}

	list := types.AlertList{Alerts: []core.Alert{}}
	for {
		page, err := c.api.Alerts(c.ctx, id, len(list.Alerts), types.MaxLimit)
		if err != nil {
			return err
		}

		list.Enabled = page.Enabled
		list.Total = page.Total
		list.Alerts = append(list.Alerts, page.Alerts...)
		if len(page.Alerts) < types.MaxLimit {
			break
		}
	}

	t := &terminal.Table{Header: "SUBJECT ALERT SEVERITY STARTED SUMMARY"}
	for _, a := range list.Alerts {
		t.AddRow(string(a.Subject()), string(a.Name), string(a.Severity), c.formatAge(a.StartedAt), a.Summary)
	}

	if !list.Enabled {
		return c.printList(list, t, "Alerts are off. To turn them on, use --alertmanager_url or --alerts_file.")
	}
	return c.printList(list, t, "No alerts are firing.")
}
