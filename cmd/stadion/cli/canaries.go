package cli

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"stadion/core"
	"stadion/marathonapi/types"
)

// findCanaries looks up a running deployment like findRunningDeployment. It also returns the app or pod that name refers
// to, or "" if name is the ID of the deployment.
func (c *invocation) findCanaries(name string) (d *types.DeploymentStatus, app core.PathID, err error) {
	name = c.addLeadingSlash(name)
	d, err = c.findRunningDeployment(name)
	if err != nil || name[0] != '/' {
		return d, "", err
	}

	app, err = parseID(name)
	if err != nil {
		return nil, "", err
	}
	d, err = c.backend.getDeployment(d.ID, app)
	return d, app, err
}

type promoteOptions struct {
	confirmation
	waitOptions
	force bool
}

func (o *promoteOptions) addFlags(f *pflag.FlagSet) {
	o.addWaitFlags(f, "Wait for the deployment and exit with its result")
	o.addSteadyFlag(f)
	f.Lookup("timeout").Usage = changeTimeoutHelp
	f.BoolVar(&o.force, "force", false, "Promote even if a canary is not ready")
}

func (c *invocation) promoteDeployment(o *promoteOptions, args []string) error {
	d, app, err := c.findCanaries(args[0])
	if err != nil {
		return err
	}

	hasLaterCanaries := slices.ContainsFunc(d.Steps, func(s types.DeploymentStep) bool { return s.Canary != nil && s.State == "Next" })
	released, steps := d.Promotion(app)
	d.Steps = steps
	if !o.force {
		if err := c.checkCanariesReady(d); err != nil {
			return err
		}
	}

	c.log.printTable(stepTable(d))
	if len(released) > 1 {
		c.log.printLine("The promotion releases %s.", strings.Join(toStrings(released), ", "))
	}
	if err := o.confirm(c, "Promote", ""); err != nil {
		return err
	}

	err = c.api.Promote(c.ctx, d.ID, app)
	if err != nil {
		return err
	}
	c.log.printLine("%s: deployment %s of %s is promoted.", c.clusterName(), shortID(d.ID), cmp.Or(app, d.Title))

	waiting := slices.DeleteFunc(d.Candidates, func(id core.PathID) bool { return slices.Contains(released, id) })
	if len(waiting) > 0 {
		c.log.printLine("The canaries of %s keep waiting.", strings.Join(toStrings(waiting), ", "))
	}

	if !o.wait {
		return nil
	}

	// While other canaries wait for a promotion, the deployment cannot finish, so wait only for this app.
	isLastPromotion := len(waiting) == 0 && !hasLaterCanaries
	if app == "" || isLastPromotion {
		return c.awaitDeployment(o.waitOptions, d.ID, true)
	}

	w := c.newWatcher(&changeOptions{waitOptions: o.waitOptions}, change{ids: []core.PathID{app}}, &preview{})
	w.deployment = d.ID
	w.onlyApp = app
	return w.await()
}

// getWatchedDeployment returns the watched deployment. If onlyApp is set, the result is reduced to that app's part, and
// counts as finished when that part has finished.
func (w *changeWatcher) getWatchedDeployment() (*types.DeploymentStatus, error) {
	if w.onlyApp == "" {
		return w.backend.getDeployment(w.deployment, "")
	}

	d, err := w.backend.getDeployment(w.deployment, w.onlyApp)
	d.Steps = slices.DeleteFunc(d.Steps, func(s types.DeploymentStep) bool { return s.Spec != w.onlyApp })
	for _, s := range d.Steps {
		d.Ready = min(s.New.Serving, s.Desired)
		d.Desired = s.Desired
		if s.State == "Done" {
			d.Ended = w.now()
			d.Status = core.Status(core.ResultDone)
		}
	}
	return d, err
}

// checkCanariesReady returns an error if a promotion would continue a step whose new instances are not ready.
func (c *invocation) checkCanariesReady(d *types.DeploymentStatus) error {
	for _, s := range d.Steps {
		if s.State != "Now" || s.Desired == 0 {
			continue
		}

		isAdvised := s.Spec == d.WaitsOn && d.Diagnosis.FindAdvice(core.AdvicePromote) != nil
		hasNoRoom := s.Canary != nil && s.Canary.Desired == 0
		// The diagnosis describes one app. Check the instance counts too.
		allServe := s.New.Serving >= max(1, s.New.Total())
		if isAdvised || hasNoRoom || allServe {
			continue
		}

		reason := ""
		if d.Diagnosis != nil && s.Spec == d.WaitsOn {
			reason = d.Diagnosis.Sentence
		}
		return exitErrorf(exitFailed, "%s", joinWords("The new instances of "+string(s.Spec)+" are not ready.", reason,
			"Nothing was changed.")).
			withHint("Details: stadion why %s   Promote anyway: %s --force", s.Spec, c.commandLine())
	}
	return nil
}

func (c *invocation) setCanaryWeight(args []string) error {
	percent, isValid := core.ParsePercent(strings.TrimSuffix(args[1], "%"))
	if !isValid {
		return exitErrorf(exitUsage, "The weight must be a whole percentage from 0 to 100, not %q.", args[1])
	}

	d, app, err := c.findCanaries(args[0])
	if err != nil {
		return err
	}

	err = c.api.SetCanaryWeight(c.ctx, d.ID, app, percent)
	if err != nil {
		return err
	}

	affected := cmp.Or(string(app), strings.Join(toStrings(d.Candidates), ", "))
	c.log.printLine("%s: the canary weight of %s is %d%%.", c.clusterName(), affected, percent)
	return nil
}
