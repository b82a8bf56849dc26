package cli

import (
	"cmp"
	"maps"
	"net/http"
	"regexp"
	"slices"

	"github.com/spf13/pflag"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

func (c *invocation) deploymentTable(rows ...types.DeploymentStatus) *terminal.Table {
	t := &terminal.Table{Header: "DEPLOYMENT TARGET STATUS PROGRESS STARTED DETAILS"}
	for _, d := range rows {
		progress := formatRatio(d.Ready, d.Desired)
		details := d.Text
		if d.Ended != 0 {
			progress = format.Duration(d.Ended.Sub(d.Started.At))
		}
		if d.Diagnosis != nil {
			details += ". " + d.Diagnosis.Sentence
		}
		t.AddRow(shortID(d.ID), d.Title, d.Status, progress, c.formatChanged(d.Started), details)
	}
	return t
}

type listDeploymentsOptions struct {
	ended   bool
	maxRows int
}

func (o *listDeploymentsOptions) addFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.ended, "ended", false, "List finished deployments instead of active ones")
	f.IntVar(&o.maxRows, "limit", 0, "List at most `N` deployments")
}

func (c *invocation) listDeployments(o *listDeploymentsOptions, args []string) error {
	scope, err := c.resolve(cmp.Or(optionalArg(args, 0), "/"))
	if err != nil {
		return err
	}
	list, err := c.backend.listDeployments()
	if err != nil {
		return err
	}

	list.Rows = slices.DeleteFunc(list.Rows, func(d types.DeploymentStatus) bool {
		isInScope := d.Title.IsWithin(scope.ID) || d.ID == scope.Deployment
		hasEnded := d.Ended != 0
		return !isInScope || hasEnded != o.ended
	})
	list.Total = len(list.Rows)
	list.Rows = firstN(list.Rows, o.maxRows)

	emptyMessage := "No deployments are running. List finished deployments: " + c.commandf("deployment list --ended")
	if o.ended {
		emptyMessage = "There are no finished deployments in the history."
	}
	return c.printList(list, c.deploymentTable(list.Rows...), emptyMessage)
}

// deploymentRefPattern matches a deployment ID, or a prefix that is too long to be a mistyped name such as "db".
var deploymentRefPattern = regexp.MustCompile(`^[0-9a-f]{5}[0-9a-f-]*$`)

// addLeadingSlash returns name as an absolute ID if it is the full ID of an existing app, pod or group. Otherwise, it
// returns name unchanged.
//
// Callers treat a name with a leading slash as an app and any other name as the prefix of a deployment ID. An app named
// "db" therefore takes precedence over a deployment whose ID starts with "db".
func (c *invocation) addLeadingSlash(name string) string {
	id, err := parseID(name)
	if err != nil || name[0] == '/' {
		return name
	}
	if d, err := c.backend.getDetail(id, ""); err != nil || d.Kind == types.KindNone {
		return name
	}
	return string(id)
}

// findDeployment looks up a deployment by a prefix of its ID, or by the full ID of an app or pod that it affects.
func (c *invocation) findDeployment(name string) (*types.DeploymentStatus, error) {
	name = c.addLeadingSlash(name)
	if name[0] == '/' {
		target, err := c.resolve(name)
		if err != nil {
			return nil, err
		}
		name = target.Deployment
		if name == "" {
			return nil, exitErrorf(exitUsage, "No active deployment affects %s.", target.ID).
				withHint("List active deployments: %s", c.commandf("deployment list"))
		}
	}

	d, err := c.backend.getDeployment(name, "")
	if isNotFound(err) {
		if target, err := c.resolveExisting(name); err == nil {
			return nil, exitErrorf(exitUsage, "There is no deployment %s. Did you mean %s?", name, target.ID).
				withHint("Use the full ID: %s", c.commandf("%s %s", c.commandName(), target.ID))
		}
		return nil, toError(err).withHint("List active deployments: %s", c.commandf("deployment list"))
	}
	return d, err
}

func (c *invocation) findRunningDeployment(name string) (*types.DeploymentStatus, error) {
	d, err := c.findDeployment(name)
	if err == nil && d.Ended != 0 {
		return nil, exitErrorf(exitFailed, "Deployment %s already finished %s with status %s.",
			shortID(d.ID), c.formatAge(d.Ended), d.Status).withHint("Show later changes: %s", c.commandf("history %s", d.Title))
	}
	return d, err
}

func (c *invocation) showDeployment(args []string) error {
	d, err := c.findDeployment(args[0])
	if err != nil {
		return err
	}

	if c.output != "" {
		return c.printResponse(d, d.ID)
	}

	summary := *d
	summary.Diagnosis = nil
	c.out.PrintTable(c.deploymentTable(summary))
	c.printDiagnosis(d.Diagnosis, nil)
	for _, id := range slices.Sorted(maps.Keys(d.UnconfirmedStops)) {
		c.out.PrintLine("%s", d.UnconfirmedStops[id])
	}
	c.out.PrintSection(stepTable(d))
	c.out.PrintSection(c.eventTable(d.Events))
	return nil
}

func stepTable(d *types.DeploymentStatus) *terminal.Table {
	t := &terminal.Table{Header: "APP STEP NEW OLD DETAILS"}
	for _, s := range d.Steps {
		t.AddRow(s.Spec, s.State, formatRatio(s.New.Serving, s.Desired), s.Old.Serving, s.Text)
		if s.Canary != nil {
			t.AddRow("", "", "", "", "  "+s.Canary.String())
		}
		if s.Responses != nil {
			t.AddRow("", "", "", "", "  "+s.Responses.String())
		}
		for _, f := range s.Fields {
			t.AddRow("", "", "", "", fieldCell{prefix: "  " + f.Name + " ", field: f})
		}
	}
	return t
}

type waitForDeploymentOptions struct{ waitOptions }

func (o *waitForDeploymentOptions) addFlags(f *pflag.FlagSet) {
	o.addTimeoutFlag(f)
	o.addSteadyFlag(f)
}

func (c *invocation) waitForDeployment(o *waitForDeploymentOptions, args []string) error {
	name := c.addLeadingSlash(args[0])
	o.timeout = c.waitTimeout(o.timeout)
	err := c.awaitDeployment(o.waitOptions, name, false)
	if err != nil || name[0] != '/' {
		return err
	}

	target, err := c.backend.getDetail(core.PathID(name), "")
	if err != nil || target.Kind == types.KindGroup || target.Kind == types.KindNone {
		return err
	}
	return c.checkNotRolledBack(target)
}

// awaitDeployment waits until a deployment has finished and its instances are steady. If stopsAtCanaries is set, it also
// returns when canaries are ready to promote.
func (c *invocation) awaitDeployment(wait waitOptions, ref string, stopsAtCanaries bool) error {
	o := &changeOptions{waitOptions: wait}
	c.log.Timestamps = !c.log.ANSI
	name := c.addLeadingSlash(ref)
	if name[0] == '/' { // The app's deployment may have just finished. In that case, wait for the app itself.
		if target, err := c.resolveExisting(name); err == nil && target.Deployment == "" {
			w := c.newWatcher(o, target.ID)
			w.isObserver = !stopsAtCanaries
			if target.Resident || target.Kind == types.KindGroup {
				w.volumesBefore = c.readVolumeBaseline(0)
			}
			return w.await()
		}
	}

	d, err := c.findDeployment(name)
	if err != nil {
		return err
	}
	if d.Ended != 0 {
		if d.Status != core.Status(core.ResultDone) {
			return c.explainIncomplete(d)
		}
		if err := c.checkNotSuperseded(d); err != nil {
			return err
		}
	}

	w := c.watchDeployment(o, d)
	w.stopsAtCanaries = stopsAtCanaries
	w.isObserver = !stopsAtCanaries
	w.volumesBefore = c.readVolumeBaseline(d.Started.At)
	return w.await()
}

// watchDeployment returns a watcher for a deployment and the apps and pods in its steps.
func (c *invocation) watchDeployment(o *changeOptions, d *types.DeploymentStatus) *changeWatcher {
	w := c.newWatcher(o)
	w.title = string(d.Title)
	w.deployment = d.ID
	w.watchSteps(d)
	return w
}

func (c *invocation) rollBackDeployment(o *changeOptions, id string) error {
	d, err := c.findRunningDeployment(id)
	if err != nil {
		return err
	}

	ch := change{verb: "Roll back", cancels: d.ID, request: request{method: http.MethodDelete, path: "/v2/deployments/" + d.ID}}
	for _, s := range d.Steps {
		ch.ids = append(ch.ids, s.Spec)
	}
	return c.applyChange(o, ch)
}

func (c *invocation) stopDeployment(args []string) error {
	d, err := c.findRunningDeployment(args[0])
	if err != nil {
		return err
	}

	err = c.api.Do(c.ctx, http.MethodDelete, "/v2/deployments/"+d.ID+"?force=true", nil, nil)
	if err != nil {
		return err
	}

	c.log.PrintLine("%s: stopped deployment %s of %s (%s).", c.clusterName(), shortID(d.ID), d.Title, progressOf(d).Text)
	for _, s := range d.Steps {
		if s.Canary != nil {
			c.log.PrintLine("The canaries of %s are stopping, and its stable version stays.", s.Spec)
			continue
		}

		// The deployment has stopped in any case, so a failed request only costs the explanation.
		if detail, err := c.backend.getDetail(s.Spec, ""); err == nil && detail.Halt != nil {
			c.log.PrintLine("%s: %s %s", s.Spec, detail.Halt.Cause, detail.Halt.Outlook)
			if a := detail.Diagnosis.FindAdvice(core.AdviceRollback); a != nil {
				c.suggest("%s", c.suggestionOf(a))
			}
		}
	}
	return nil
}
