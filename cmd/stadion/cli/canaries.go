package cli

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"stadion/core"
	"stadion/core/format"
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
	f.BoolVar(&o.force, "force", false, "Promote even if a canary is not ready or fails most requests")
}

// promotion is a request to promote the canaries of a deployment, or only those of one of its apps.
type promotion struct {
	deployment *types.DeploymentStatus
	app        core.PathID // empty for all canaries
	released   []core.PathID
	steps      []types.DeploymentStep // the steps that the promotion continues
	// hasLaterCanaries is set if a later step of the deployment needs its own promotion.
	hasLaterCanaries bool
}

func newPromotion(d *types.DeploymentStatus, app core.PathID) promotion {
	p := promotion{deployment: d, app: app}
	p.hasLaterCanaries = slices.ContainsFunc(d.Steps, func(s types.DeploymentStep) bool { return s.Canary != nil && s.State == "Next" })
	p.released, p.steps = d.Promotion(app)
	return p
}

// planPromotions returns the promotions that an argument selects. The group is empty unless the argument is a group.
func (c *invocation) planPromotions(name string) (all []promotion, group core.PathID, err error) {
	if target, err := c.resolveExact(name); err == nil && target.Kind == types.KindGroup {
		all, err := c.promotionsInGroup(target.ID)
		return all, target.ID, err
	}

	d, app, err := c.findCanaries(name)
	if err != nil {
		return nil, "", err
	}
	return []promotion{newPromotion(d, app)}, "", nil
}

// promotionsInGroup returns the promotions of all waiting canaries in a group.
func (c *invocation) promotionsInGroup(group core.PathID) (all []promotion, err error) {
	list, err := c.backend.listCanaries(group)
	if err != nil {
		return nil, err
	}

	for _, entry := range list.Deployments {
		if len(entry.Members) == 0 {
			all = append(all, newPromotion(entry.Deployment, ""))
		}
		for _, member := range entry.Members {
			part := *entry.Deployment
			part.WaitsOn, part.Diagnosis, part.Steps = member.Step.Spec, member.Diagnosis, []types.DeploymentStep{member.Step}
			all = append(all, newPromotion(&part, member.Step.Spec))
		}
	}

	if len(all) == 0 {
		return nil, exitErrorf(exitUsage, "No canaries in %s are waiting for a promotion.", group).
			withHint("List active deployments: %s", c.commandf("deployment list"))
	}
	return all, nil
}

// describePromotion returns a sentence that names the apps and pods that a promotion releases, and those that it deletes.
func describePromotion(ids []core.PathID, steps []types.DeploymentStep) string {
	var released, deleted []string
	for _, id := range ids {
		if slices.ContainsFunc(steps, func(s types.DeploymentStep) bool { return s.Spec == id && s.Text == "delete" }) {
			deleted = append(deleted, string(id))
		} else {
			released = append(released, string(id))
		}
	}

	text := "The promotion releases " + strings.Join(released, ", ")
	if len(deleted) > 0 {
		text += ", and then deletes " + strings.Join(deleted, ", ")
	}
	return text + "."
}

// promoteDeployment implements "stadion promote". It promotes nothing unless all selected canaries are ready.
func (c *invocation) promoteDeployment(o *promoteOptions, args []string) error {
	promotions, group, err := c.planPromotions(args[0])
	if err != nil {
		return err
	}

	var released []core.PathID
	var combined types.DeploymentStatus
	for _, p := range promotions {
		if !o.force {
			if err := c.checkCanariesReady(p); err != nil {
				return err
			}
		}
		released = append(released, p.released...)
		combined.Steps = append(combined.Steps, p.steps...)
	}

	c.log.PrintTable(stepTable(&combined))
	if len(released) > 1 {
		c.log.PrintLine("%s", describePromotion(released, combined.Steps))
	}
	if err := o.confirm(c, "Promote", ""); err != nil {
		return err
	}

	waiting := c.findReleasesWaitingFor(released)
	err = c.promoteAll(o, promotions, released)
	err = c.reportPromotedReleases(waiting, &o.waitOptions, err)

	if err != nil && len(promotions) > 1 {
		return c.explainPartialRelease(err, group, "", nil)
	}
	return err
}

// promoteAll sends the promotions and waits for all of them.
func (c *invocation) promoteAll(o *promoteOptions, promotions []promotion, released []core.PathID) error {
	isReleased := map[core.PathID]bool{}
	for _, id := range released {
		isReleased[id] = true
	}

	isReported := map[string]bool{} // by the ID of the deployment
	for batch := range slices.Chunk(promotions, types.MaxPromotions) {
		if err := c.backend.promote(batch, o.force); err != nil {
			return err
		}

		for _, p := range batch {
			d := p.deployment
			c.log.PrintLine("%s: deployment %s of %s is promoted.", c.clusterName(), shortID(d.ID), cmp.Or(p.app, d.Title))

			// The promotions of one deployment share its list of candidates.
			d.Candidates = slices.DeleteFunc(slices.Clone(d.Candidates), func(id core.PathID) bool { return isReleased[id] })
			if len(d.Candidates) > 0 && !isReported[d.ID] {
				c.log.PrintLine("The canaries of %s keep waiting.", strings.Join(toStrings(d.Candidates), ", "))
			}
			isReported[d.ID] = true
		}
	}

	if !o.wait {
		return nil
	}
	return c.watchPromotions(o, promotions).await()
}

// finishesDeployment reports whether the command can wait for the whole deployment. While other canaries wait for a promotion, the
// deployment cannot finish.
func (p promotion) finishesDeployment() bool {
	return p.app == "" || (len(p.deployment.Candidates) == 0 && !p.hasLaterCanaries)
}

// watchPromotions returns a watcher that follows all promotions at the same time.
func (c *invocation) watchPromotions(o *promoteOptions, promotions []promotion) *changeWatcher {
	options := &changeOptions{waitOptions: o.waitOptions}
	w := c.newWatcher(options)
	for _, p := range promotions {
		part := c.watchPromotion(options, p)
		w.parts = append(w.parts, &watchedPart{changeWatcher: *part})
		for _, step := range p.steps {
			if s, isWatched := part.specs[step.Spec]; isWatched {
				w.specs[step.Spec] = s
			}
		}
	}
	w.title = format.List(toStrings(w.ids()), 3)

	// A single part reports its result without repeating its title.
	if len(w.parts) == 1 {
		w = &w.parts[0].changeWatcher
	}

	// The wait for a single app of a deployment prints neither timestamps nor changes of volumes.
	if w.onlyApp == "" {
		c.log.Timestamps = !c.log.ANSI
		byStart := func(a, b promotion) int { return cmp.Compare(a.deployment.Started.At, b.deployment.Started.At) }
		w.volumesBefore = c.readVolumeBaseline(slices.MinFunc(promotions, byStart).deployment.Started.At)
	}
	return w
}

// watchPromotion returns a watcher for the whole deployment if that can finish, and otherwise for the promoted app.
func (c *invocation) watchPromotion(o *changeOptions, p promotion) *changeWatcher {
	if !p.finishesDeployment() {
		w := c.newWatcher(o, p.app)
		w.deployment, w.onlyApp = p.deployment.ID, p.app
		return w
	}

	w := c.watchDeployment(o, p.deployment)
	w.stopsAtCanaries = true
	return w
}

// watchedPartOf returns a deployment, which may be nil. If onlyApp is set, it is reduced to that app's part, and counts as finished
// when that part has finished.
func (w *changeWatcher) watchedPartOf(d *types.DeploymentStatus) *types.DeploymentStatus {
	if d == nil || w.onlyApp == "" {
		return d
	}

	d = new(*d) // Other parts may watch the same deployment.
	d.Steps = slices.DeleteFunc(slices.Clone(d.Steps), func(s types.DeploymentStep) bool { return s.Spec != w.onlyApp })
	for _, s := range d.Steps {
		d.Ready = min(s.New.Serving, s.Desired)
		d.Desired = s.Desired
		if s.State == "Done" {
			d.Ended = w.now()
			d.Status = core.Status(core.ResultDone)
		}
	}
	return d
}

// checkCanariesReady returns an error if a promotion would continue a step whose new instances are not ready.
func (c *invocation) checkCanariesReady(p promotion) error {
	d := p.deployment
	for _, s := range p.steps {
		if s.State != "Now" || s.Desired == 0 {
			continue
		}

		// The server rejects this too, but only after the user has confirmed the promotion.
		if r := s.Responses; r != nil && r.IsCandidateBroken {
			return exitErrorf(exitFailed, "The new instances of %s do not serve most of their requests. %s Nothing was changed.",
				s.Spec, r).
				withHint("Roll back: %s   Promote anyway: %s --force", c.commandf("rollback %s", s.Spec), c.commandLine())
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
			withHint("Details: %s   Promote anyway: %s --force", c.commandf("why %s", s.Spec), c.commandLine())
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
	c.log.PrintLine("%s: the canary weight of %s is %d%%.", c.clusterName(), affected, percent)
	return nil
}
