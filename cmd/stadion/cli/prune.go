package cli

import (
	"cmp"
	"encoding/json"
	"net/url"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/core/format"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/checks/schema"
	"stadion/marathonapi/types"
)

// pruning is the plan of "deploy --prune". It is built before the release, so it never includes an app that the user has not seen.
type pruning struct {
	group   core.PathID
	defined map[string]bool // see definedIDs
	specs   []string        // the IDs of the apps and pods to delete
	jobs    []string        // the names of the jobs to delete, children first
}

func (p pruning) names() []string { return slices.Concat(p.specs, p.jobs) }

// planPruning finds the apps, pods and jobs that the files no longer define. The plan is empty without --prune.
func (c *invocation) planPruning(o *deployOptions, apps []document, jobs []plannedJob) (p pruning, err error) {
	if o.prune == "" {
		return p, nil
	}

	p.group, err = parseID(o.prune)
	if err != nil {
		return p, err
	}

	docs := slices.Clone(apps)
	isGroupUsed := slices.ContainsFunc(apps, func(d document) bool { return d.ID(core.Root).IsBelow(p.group) })
	for _, job := range jobs {
		docs = append(docs, job.document)
		isGroupUsed = isGroupUsed || job.jobKey().ID().IsBelow(p.group)
	}
	switch {
	case !o.wait:
		return p, exitErrorf(exitUsage, "--prune cannot be used with --wait=false, because it needs the result of the release.")
	case slices.ContainsFunc(apps, func(d document) bool { return d.schemaKind == schema.Group }):
		return p, exitErrorf(exitUsage, "--prune cannot be used with a group file, which already deletes the apps that it omits.")
	case !isGroupUsed:
		return p, exitErrorf(exitUsage, "The files define nothing in %s, so --prune would empty it. Nothing was changed.", p.group).
			withHint("Check the group and the variables. To delete the whole group: %s", c.commandf("delete %s", p.group))
	}

	p.defined = definedIDs(docs)
	p.specs, err = c.findObsoleteSpecs(p)
	if err != nil {
		return p, err
	}
	p.specs, err = c.omitNeededSpecs(p, apps)
	if err != nil {
		return p, err
	}
	p.jobs, err = c.findObsoleteJobs(p, jobs)
	return p, err
}

func (c *invocation) findObsoleteSpecs(p pruning) (ids []string, err error) {
	rows, err := c.appsInGroup(p.group)
	if err != nil {
		return nil, err
	}

	var undefined []core.PathID
	for _, row := range rows {
		if !p.defined[string(row.ID)] && row.Kind != types.KindGroup {
			undefined = append(undefined, row.ID)
		}
	}
	states, err := c.backend.getBriefStates(undefined)
	if err != nil {
		return nil, err
	}

	for _, id := range undefined {
		switch d := states[id].Detail; {
		case d.Resident:
			c.suggest("%s is not pruned, because it has persistent volumes. Delete it with its data: %s", d.ID,
				c.commandf("delete %s", d.ID))
		case d.Kind != types.KindNone:
			ids = append(ids, string(d.ID))
		}
	}
	return ids, nil
}

func (c *invocation) findObsoleteJobs(p pruning, planned []plannedJob) (names []string, err error) {
	list, err := c.jobsInGroup(p.group)
	if err != nil {
		return nil, err
	}

	var defs []definition
	for _, job := range list.Jobs {
		key := job.Key()
		if p.defined[string(key)] || job.IsOneOff {
			continue
		}
		if job.Active > 0 {
			c.log.printLine("%s is not pruned, because it has %s.", job.ID, format.Count(job.Active, "active run"))
			continue
		}
		d, err := c.fetchJobDefinition(key)
		if err != nil {
			return nil, err
		}
		defs = append(defs, d)
	}

	defs, err = c.omitNeededJobs(p, defs, planned)
	if err != nil {
		return nil, err
	}

	for _, d := range slices.Backward(sortParentsFirst(defs)) {
		key := jobfile.Key(d)
		if p.defined[string(key.ID())] { // The release may create an app with the job's ID.
			names = append(names, string(key))
		} else {
			names = append(names, c.jobName(key))
		}
	}
	return names, nil
}

// confirmPruning prints the plan and prompts for confirmation. It returns an error if the user may not delete the apps.
func (c *invocation) confirmPruning(o *deployOptions, p pruning) error {
	if len(p.names()) == 0 {
		return nil
	}

	if len(p.specs) > 0 {
		_, err := c.fetchPreview(change{request: changeRequest(types.Change{Verb: "delete", IDs: p.specs})})
		if isKind(err, core.Forbidden) { // The release may resolve other errors, such as a binding that the files remove.
			return err
		}
	}

	c.log.printLine("%s: Deletes %s, which no file defines.", c.clusterName(), strings.Join(p.names(), ", "))
	if o.dryRun {
		return nil
	}
	return o.confirm(c, "Deploy and delete", string(p.group))
}

// divideObsolete returns the obsolete apps and pods that the release deletes, and those that must wait for a result that the
// release does not judge.
func (c *invocation) divideObsolete(o *deployOptions, p pruning, apps []document) (inRelease, postponed []string, err error) {
	if len(p.specs) == 0 || len(apps) == 0 {
		return nil, p.specs, nil
	}

	whole, wholeErr := c.previewDeploy(o, apps, p.specs)
	withoutDeletions, err := c.previewDeploy(o, apps, nil)
	err = cmp.Or(wholeErr, err)
	if isKind(err, core.Invalid, core.BadRequest, core.Conflict) { // The deletions may resolve the error, or else the release reports it.
		return p.specs, nil, nil
	}
	if err != nil {
		return nil, nil, err
	}

	// Any app of the files may be the successor of an obsolete app.
	isJudged := map[core.PathID]bool{}
	var judgesNewApp, mayBeNeeded bool
	for _, s := range whole.Changes {
		isJudged[s.ID] = s.IsProtected
		judgesNewApp = judgesNewApp || (s.IsProtected && s.Change == "create")
		startsNewVersion := s.Start > 0 && (s.Change == "create" || s.Restart)
		mayBeNeeded = mayBeNeeded || (startsNewVersion && !s.IsProtected)
	}

	var unjudged, obsolete []core.PathID
	for _, d := range apps {
		if id := d.ID(core.Root); !isJudged[id] {
			unjudged = append(unjudged, id)
		}
	}
	mayBeNeeded = mayBeNeeded || c.findNotWorking(unjudged) != ""

	for _, id := range p.specs {
		obsolete = append(obsolete, core.PathID(id))
	}
	state, err := c.backend.getProgress(types.ProgressQuery{Parts: []types.ProgressPart{{IDs: obsolete}}})
	if err != nil {
		return nil, nil, err
	}

	for _, id := range p.specs {
		d := state.Specs[core.PathID(id)].Detail

		// Only a release that deletes the old name can judge the responses of the new one.
		mayBeRenamed := judgesNewApp && d.Serving > 0 && requestsRoute(d.Definition)
		isHolder := func(conflict types.Conflict) bool { return conflict.Deployment == d.Deployment }
		isHeld := d.Deployment != "" && !slices.ContainsFunc(withoutDeletions.Plan.Conflicts, isHolder)
		switch {
		case d.AwaitsDeletion && isHeld: // The release of an earlier command deletes it.
		case d.AwaitsDeletion, mayBeRenamed, !isHeld && !mayBeNeeded:
			inRelease = append(inRelease, id)
		default:
			postponed = append(postponed, id)
		}
	}
	return inRelease, postponed, nil
}

func (c *invocation) previewDeploy(o *deployOptions, apps []document, deletes []string) (*preview, error) {
	ch, err := c.buildDeployChange(apps, deletes...)
	if err != nil {
		return nil, err
	}

	ch.query += "&rollback=" + url.QueryEscape(o.rollback)
	return c.fetchPreview(ch)
}

// findNotWorking returns the first app or pod that needs instances but does not serve with a stable version, or "". An available
// instance is not enough, because a crashing version is available part of the time. If the states cannot be read, none is working.
func (c *invocation) findNotWorking(ids []core.PathID) core.PathID {
	states, err := c.backend.getBriefStates(ids)
	if err != nil {
		return ids[0]
	}

	for _, id := range ids {
		if d := states[id].Detail; d.Desired > 0 && (d.Serving == 0 || lacksStability(d)) {
			return id
		}
	}
	return ""
}

func requestsRoute(definition []byte) bool {
	var spec struct{ Labels map[string]string }
	return json.Unmarshal(definition, &spec) == nil && discovery.HasRoutingLabel(spec.Labels)
}

// prune deletes the jobs and the postponed apps after a release, as "stadion delete" does. It deletes nothing before a promotion,
// because the old version may need them.
func (c *invocation) prune(o *deployOptions, p pruning) error {
	if len(p.names()) == 0 {
		return nil
	}

	list, err := c.backend.listApps("", "", 0)
	if err != nil {
		return err
	}

	var defined []core.PathID
	for _, row := range list.Rows {
		if p.defined[string(row.ID)] {
			defined = append(defined, row.ID)
		}
	}
	notWorking := c.findNotWorking(defined)

	names := format.List(p.names(), maxNamedChanges)
	for _, row := range list.Rows {
		if !p.defined[string(row.ID)] {
			continue
		}

		if row.Promote != nil || row.Status == core.StatusCanary {
			c.log.printLine("Did not prune %s, because %s is waiting for a promotion. Repeat the command afterward.", names, row.ID)
			return nil
		}

		// The app may be the successor of an obsolete app.
		if row.ID == notWorking {
			return exitErrorf(exitFailed, "Did not prune %s, because %s is not running a stable version.", names, row.ID).
				withHint("Details: %s", c.commandf("why %s", row.ID))
		}
	}

	if !o.force {
		p.specs, err = c.omitSharedDeployments(p.specs)
		if err != nil {
			return err
		}
	}

	c.output = "" // The output has already described the release.

	// The deployment of an obsolete app may never finish, and its result no longer matters.
	deletion := changeOptions{confirmation: confirmation{yes: true}, waitOptions: o.waitOptions, force: o.force, replacesDeployments: true}
	err = c.delete(&deleteOptions{changeOptions: deletion, isPruning: true}, p.names())
	if err != nil {
		return exitErrorf(exitFailed, "The release succeeded, but pruning failed: %w", toError(err).Err).
			withHint("Try again: %s", c.commandLine())
	}
	return nil
}

// omitSharedDeployments returns the obsolete specs without those whose deployment also changes a spec that stays. Deleting them would
// cancel that change.
func (c *invocation) omitSharedDeployments(obsolete []string) ([]string, error) {
	var running []struct {
		ID                         string
		AffectedApps, AffectedPods []string
	}
	if err := c.api.Get(c.ctx, "/v2/deployments", &running); err != nil {
		return nil, err
	}

	stays := func(id string) bool { return !slices.Contains(obsolete, id) }
	deletable := slices.Clone(obsolete)
	for _, d := range running {
		affected := slices.Concat(d.AffectedApps, d.AffectedPods)
		other := slices.IndexFunc(affected, stays)
		if other < 0 {
			continue
		}

		for _, id := range affected {
			if n := slices.Index(deletable, id); n >= 0 {
				deletable = slices.Delete(deletable, n, n+1)
				c.log.printLine("%s is not pruned, because its deployment %s also changes %s. To cancel that deployment, add --force.",
					id, shortID(d.ID), affected[other])
			}
		}
	}
	return deletable, nil
}
