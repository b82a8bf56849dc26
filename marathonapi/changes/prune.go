package changes

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/deployments"
	"stadion/leader/jobrunner"
	"stadion/leader/observed"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/types"
)

// configOf returns the version that the deletion of an app or pod names.
func configOf(spec core.RunSpec) core.Timestamp { return spec.SpecVersionInfo().LastConfigChangeAt }

// planDeletions fills in Deletions and Kept, and adds the deletions that are part of the deployment to Delete.
func (c *Release) planDeletions(in *types.ReleaseRequest) error {
	for _, definition := range c.Definitions {
		id, _ := core.ParsePath(gjson.GetBytes(definition, "id").Str, core.Root) // The decoding rejects an invalid ID.
		c.defined[string(id)] = true
	}
	if len(in.Delete) == 0 && in.Prune == "" {
		return nil
	}

	var apps core.Change
	var err error
	if len(c.Definitions) > 0 {
		if apps, err = c.deploy(c.Request.Snap); err != nil {
			return err
		}
	}

	requested := in.Delete
	if in.Prune != "" {
		if requested, err = c.findObsolete(in.Prune, apps.Put); err != nil {
			return err
		}
	}

	if err := c.addRequested(requested); err != nil {
		return err
	}
	c.divideDeletions(apps)
	return nil
}

// findObsolete returns the visible apps, pods and jobs of a group that the request does not define and that may be deleted. It adds the
// others to Kept.
func (c *Release) findObsolete(rawGroup string, put []core.RunSpec) (obsolete []types.ReleaseDeletion, err error) {
	group, err := core.ParsePath(rawGroup, core.Root)
	if err != nil {
		return nil, core.NewValidationError("/prune", "must be the ID of a group")
	}

	var ids []core.PathID
	for spec := range c.Request.Snap.SpecsBelow(group) {
		switch id := spec.SpecID(); {
		case c.defined[string(id)] || !c.Request.MayView(id):
		case spec.IsResident():
			c.Kept = append(c.Kept, types.KeptMember{Name: string(id), HasVolumes: true})
		default:
			ids = append(ids, id)
		}
	}

	neededBy := observed.NeededSpecs(c.Request.Snap, put, ids)
	for _, id := range ids {
		switch other := neededBy[id]; {
		case other == "":
			obsolete = append(obsolete, types.ReleaseDeletion{ID: id})
		case c.Request.MayView(other):
			c.Kept = append(c.Kept, types.KeptMember{Name: string(id), NeededBy: string(other)})
		default:
			c.Kept = append(c.Kept, types.KeptMember{Name: string(id), NeededBy: "an app that you may not view"})
		}
	}
	return append(obsolete, c.findObsoleteJobs(group)...), nil
}

// findObsoleteJobs is the part of findObsolete for jobs. It includes the jobs that an earlier release is going to create.
func (c *Release) findObsoleteJobs(group core.PathID) (obsolete []types.ReleaseDeletion) {
	view := &c.Request.Snap.View
	var keys []core.JobKey
	needs := map[core.JobKey][]core.JobKey{}
	add := func(j *core.Job, activeRuns int) {
		needs[j.Key] = j.Prerequisites()
		switch {
		case !j.Key.ID().IsBelow(group) || c.defined[string(j.Key)] || j.OneOff != nil || !c.Request.MayViewJobKey(j.Key):
		case activeRuns > 0:
			c.Kept = append(c.Kept, types.KeptMember{Name: view.JobName(j.Key), ActiveRuns: activeRuns})
		default:
			keys = append(keys, j.Key)
		}
	}

	for e := range view.Jobs("") {
		add(e.Job, len(e.Active()))
	}
	for r := range view.JobReleases() {
		if r.Staged != nil && r.Staged.Replaces == 0 {
			add(r.Staged.Job, 0)
		} else if r.Staged != nil {
			needs[r.Key] = slices.Concat(needs[r.Key], r.Staged.Job.Prerequisites())
		}
	}
	for key, j := range c.Jobs.Planned {
		needs[key] = j.Prerequisites()
	}

	neededBy := observed.FindNeeded(needs, keys)
	for _, key := range keys {
		switch other := neededBy[key]; {
		case other == "":
			obsolete = append(obsolete, types.ReleaseDeletion{Job: key})
		case c.Request.MayViewJobKey(other):
			c.Kept = append(c.Kept, types.KeptMember{Name: view.JobName(key), NeededBy: view.JobName(other)})
		default:
			c.Kept = append(c.Kept, types.KeptMember{Name: view.JobName(key), NeededBy: "a job that you may not view"})
		}
	}
	return obsolete
}

// addRequested authorizes deletions and adds them to Deletions as postponed ones, in the order of core.ReleaseRecord. It omits the
// objects that are already gone, so that a request can be repeated.
func (c *Release) addRequested(requested []types.ReleaseDeletion) error {
	view := &c.Request.Snap.View
	var jobs, specs []types.PlannedDeletion
	isListed := map[string]bool{}

	for n, d := range requested {
		name := cmp.Or(string(d.ID), string(d.Job))
		if !isValidDeletion(d) || c.defined[name] || isListed[name] {
			return core.NewValidationError(fmt.Sprintf("/delete(%d)", n),
				"must have either the absolute ID of an app or pod or the key of a job, which must not appear elsewhere in the request")
		}
		isListed[name] = true
		if err := c.authorizeDeletion(d); err != nil {
			return err
		}

		if spec, exists := view.Spec(d.ID); exists {
			d.Version = cmp.Or(d.Version, configOf(spec))
			specs = append(specs, types.PlannedDeletion{ReleaseDeletion: d, Name: name, IsPostponed: true})
		} else if _, isGroup := view.Group(d.ID); isGroup && d.Job == "" {
			return core.NewValidationError(fmt.Sprintf("/delete(%d)", n), name+" is a group; list its apps, pods and jobs instead")
		} else if version := jobrunner.StampOf(view, d.Job).Version(); version != 0 {
			d.Version = cmp.Or(d.Version, version)
			jobs = append(jobs, types.PlannedDeletion{ReleaseDeletion: d, Name: view.JobName(d.Job), IsPostponed: true})
		}
	}

	jobs = jobrunner.SortJobs(jobs,
		func(d types.PlannedDeletion) core.JobKey { return d.Job },
		func(d types.PlannedDeletion) []core.JobKey { return c.Jobs.Prerequisite(view, d.Job).Prerequisites() })
	slices.Reverse(jobs)
	c.Deletions = append(jobs, specs...)
	return nil
}

func isValidDeletion(d types.ReleaseDeletion) bool {
	if d.Job != "" {
		return d.ID == "" && slices.Contains([]core.Dialect{core.Metronome, core.Chronos, core.Workflows}, d.Job.Dialect())
	}
	id, err := core.ParsePath(string(d.ID), core.Root)
	return err == nil && id == d.ID && id != core.Root
}

// authorizeDeletion checks the permissions now, because the server carries out the deletion without the client.
func (c *Release) authorizeDeletion(d types.ReleaseDeletion) error {
	switch actor := c.Request.Actor; {
	case d.Job != "":
		return c.Jobs.Authorize(auth.Delete, d.Job)
	case !actor.Allowed(auth.Delete, d.ID):
		return auth.Denied(auth.Delete, string(d.ID))
	case c.forcesDeletions && !actor.Allowed(auth.Force, d.ID):
		return auth.Denied(auth.Force, string(d.ID))
	}
	return nil
}

// divideDeletions moves the deletions of apps and pods into the deployment, so that its rollback undoes them. Those that must wait for
// a result that the deployment does not judge stay postponed, and so do those that the scheduler is going to skip.
func (c *Release) divideDeletions(apps core.Change) {
	view := &c.Request.Snap.View
	var ids []core.PathID
	for _, d := range c.Deletions {
		if spec, exists := view.Spec(d.ID); exists && configOf(spec) == d.Version && !spec.IsResident() {
			ids = append(ids, d.ID)
		}
	}
	neededBy := observed.NeededSpecs(view, apps.Put, ids)
	ids = slices.DeleteFunc(ids, func(id core.PathID) bool { return neededBy[id] != "" })
	if len(ids) == 0 || len(apps.Put) == 0 {
		return
	}

	isInDeployment := c.selectForDeployment(apps, ids)
	for n, d := range c.Deletions {
		if isInDeployment[d.ID] {
			c.Deletions[n].IsPostponed = false
			c.Delete = append(c.Delete, string(d.ID))
		}
	}
}

// selectForDeployment returns the obsolete apps and pods that the deployment of the given change can delete.
func (c *Release) selectForDeployment(apps core.Change, obsolete []core.PathID) map[core.PathID]bool {
	view := &c.Request.Snap.View
	_, locks, appsErr := c.Prepare(apps)
	apps.Remove, apps.DestroyRequest, apps.Separately = obsolete, core.SpecDeleted, true
	whole, _, err := c.Prepare(apps)

	// The deletions may resolve the error of the apps. Any other error recurs when the request is admitted.
	isSelected := map[core.PathID]bool{}
	if err != nil || appsErr != nil {
		for _, id := range obsolete {
			isSelected[id] = true
		}
		return isSelected
	}

	// Any app of the request may be the successor of an obsolete app.
	var judgesNewApp, mayBeNeeded bool
	actions := deployments.ActionsIn(whole.Steps)
	for _, spec := range apps.Put {
		id := spec.SpecID()
		current, exists := view.Spec(id)
		switch release := whole.Releases[id]; {
		case release != nil && release.Policy.IsEnabled():
			judgesNewApp = judgesNewApp || !exists
		case !exists || actions[id] == core.ActionRestart:
			mayBeNeeded = mayBeNeeded || spec.InstanceCount() > 0
		default:
			mayBeNeeded = mayBeNeeded || !observed.IsWorking(view, current)
		}
	}

	for _, id := range obsolete {
		spec, _ := view.Spec(id)
		d, isLocked := view.DeploymentOf(id)
		isHeld := isLocked && !slices.Contains(locks, d.ID)
		if view.AwaitsRemoval(id) { // The deployment of an earlier request deletes it, unless this request replaces that deployment.
			isSelected[id] = !isHeld
			continue
		}

		// Only a release that deletes the old name can judge the responses of the new one.
		mayBeRenamed := judgesNewApp && view.Counts(id).Running > 0 && discovery.HasRoutingLabel(spec.SpecLabels())
		isSelected[id] = mayBeRenamed || (!isHeld && !mayBeNeeded)
	}
	return isSelected
}
