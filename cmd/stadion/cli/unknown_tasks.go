package cli

import (
	"cmp"
	"net/http"
	"net/url"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
)

const unknownTasksPath = "/v2/unknowntasks"

// listUnknownTasks implements stadion task unknown.
func (c *invocation) listUnknownTasks([]string) error {
	var list struct {
		Tasks []core.UnknownTask `json:"tasks"`
	}
	if err := c.api.Get(c.ctx, unknownTasksPath, &list); err != nil {
		return err
	}

	t := &terminal.Table{Header: "TASK APP AGENT STATUS"}
	for _, task := range list.Tasks {
		status := "left running"
		if task.KillRequested {
			status = "being killed"
		}
		t.AddRow(string(task.ID), task.Spec, cmp.Or(task.Host, task.AgentID), status)
	}
	return c.printList(list, t, "There are no unknown tasks.")
}

// killUnknownTasks implements stadion task kill-unknown. It checks every ID before it kills any task.
func (c *invocation) killUnknownTasks(o *confirmation, ids []string) error {
	kill := func(query string) error {
		for _, id := range ids {
			path := unknownTasksPath + "/" + url.PathEscape(id) + query
			if err := c.api.Do(c.ctx, http.MethodDelete, path, nil, nil); err != nil {
				return err
			}
		}
		return nil
	}

	if err := kill("?dryRun=true"); err != nil {
		return err
	}
	if err := o.confirm(c, "Kill", ""); err != nil {
		return err
	}

	if err := kill(""); err != nil {
		return err
	}
	c.log.PrintLine(`Kill requested. "%s" lists each task until it has terminated.`, c.commandf("task unknown"))
	return nil
}
