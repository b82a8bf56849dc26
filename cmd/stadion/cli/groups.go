package cli

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/definitions/editable"
	"stadion/marathonapi/definitions/specdiff"
	"stadion/marathonapi/types"
)

// appsInGroup returns the apps and pods below a group.
func (c *invocation) appsInGroup(group core.PathID) ([]types.Row, error) {
	list, err := c.backend.listApps(string(group), "", 0)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(list.Rows, func(r types.Row) bool { return !r.ID.IsBelow(group) }), nil
}

// problemFilter is the search term for everything that needs attention.
const problemFilter = "is:problem"

// findProblemsInGroup returns the apps and pods below a group that need attention or lack instances, beginning with the most urgent.
// It sets the group's status and counts to those of the same response, so that the rows explain every instance that is missing.
func (c *invocation) findProblemsInGroup(group *types.StatusDetail) ([]types.Row, error) {
	list, err := c.backend.listGroup(group.ID, problemFilter)
	if err != nil {
		return nil, err
	}

	// An app that is starting has no problem, although it may be between its first two crashes. Only the whole list has such an app.
	unexplained := list.Sum.Desired - list.Sum.Serving
	for _, row := range list.Rows {
		unexplained -= row.Desired - row.Serving
	}
	if unexplained > 0 {
		if list, err = c.backend.listGroup(group.ID, ""); err != nil {
			return nil, err
		}
		list.Rows = slices.DeleteFunc(list.Rows, func(r types.Row) bool { return len(r.Problems) == 0 && r.Serving >= r.Desired })
	}

	group.Status, group.Serving, group.Desired = list.Sum.Status, list.Sum.Serving, list.Sum.Desired
	return list.Rows, nil
}

// specsInGroup returns the definitions of the apps and pods below a group, which may have only jobs. They are those of the version
// in d.Stamp if that is set.
func (c *invocation) specsInGroup(d *types.StatusDetail) ([]core.RunSpec, error) {
	if d.Stamp != 0 {
		return c.specsInGroupVersion(d.ID, d.Stamp)
	}

	if d.Apps == 0 {
		return nil, nil
	}
	return Find(c.ctx, c.api, d.ID)
}

// specsInGroupVersion returns the apps and pods in a version of a group, without those that the release of that version has deleted.
// A release deletes last, so they are still part of the stored version.
func (c *invocation) specsInGroupVersion(id core.PathID, version core.Timestamp) ([]core.RunSpec, error) {
	g := &group{}
	err := c.api.Get(c.ctx, urlPath("/v2/groups", id)+"/versions/"+version.String(), g)
	if isNotFound(err) {
		return nil, exitErrorf(exitUsage, "%s has no version %s.", id, version)
	}
	if err != nil {
		return nil, err
	}

	record := types.ReleaseRecord{Version: version}
	if err := c.refreshRelease(&record); err != nil && !isNotFound(err) { // Marathon's API writes no record.
		return nil, err
	}

	isDeleted := func(s core.RunSpec) bool {
		return slices.Contains(record.Deletions, types.ReleaseMember{Name: string(s.SpecID()), State: types.MemberApplied})
	}
	return slices.DeleteFunc(withInheritedDependencies(sortByDependencies(g.allSpecs(nil))), isDeleted), nil
}

func (c *invocation) listGroups() error {
	var response json.RawMessage
	var root group
	if err := c.api.Get(c.ctx, "/v2/groups", &response); err != nil {
		return err
	}
	if err := json.Unmarshal(response, &root); err != nil {
		return err
	}
	list, err := c.fetchJobs("")
	if err != nil {
		return err
	}

	type counts struct{ apps, jobs int }
	groups := map[core.PathID]counts{}
	var walk func(*group)
	walk = func(g *group) {
		for _, child := range g.Groups {
			groups[child.ID] = counts{apps: len(child.allSpecs(nil))}
			walk(child)
		}
	}
	walk(&root)
	for _, job := range list.Jobs {
		for id := job.Key().Group(); id != core.Root; id = id.Parent() {
			groups[id] = counts{groups[id].apps, groups[id].jobs + 1}
		}
	}

	t := &terminal.Table{Header: "GROUP APPS JOBS"}
	for _, id := range slices.Sorted(maps.Keys(groups)) {
		t.AddRow(id, groups[id].apps, groups[id].jobs)
	}
	return c.printList(response, t, "There are no groups yet. Deploying an app such as /shop/web creates its group.")
}

// showGroup prints the apps, pods and jobs of a group, or only those that need attention, beginning with the most urgent.
func (c *invocation) showGroup(d *types.StatusDetail, onlyProblems bool) error {
	var rows []types.Row
	var err error
	if onlyProblems {
		rows, err = c.findProblemsInGroup(d)
	} else {
		rows, err = c.appsInGroup(d.ID)
	}
	if err != nil {
		return err
	}

	list, err := c.jobsInGroup(d.ID)
	if err != nil {
		return err
	}

	if d.Apps == 0 && len(list.Jobs) > 0 {
		c.out.PrintLine("%s   %s", d.ID, format.Count(len(list.Jobs), "job"))
	} else {
		c.printTitle(d)
	}

	if onlyProblems {
		list.Jobs = list.WithProblems()
	}
	if onlyProblems && d.ID == core.Root {
		c.printClusterProblems()
	}
	c.out.PrintSection(c.appTable(rows))
	c.out.PrintSection(c.jobTable(list.Jobs...))
	for _, job := range list.Pending {
		c.out.PrintLine("%s", job.Text)
	}
	return nil
}

// printClusterProblems prints the problems of the cluster, which are often the cause of those of its apps, and the problems that
// belong to no single row.
func (c *invocation) printClusterProblems() {
	var cluster types.Cluster
	if err := c.api.Get(c.ctx, "/v2/status?embed=details&embed=installation", &cluster); err != nil {
		c.log.PrintLine("Cannot check the cluster: %v", err)
		return
	}

	for _, problem := range slices.Concat(cluster.Problems, cluster.AppProblems) {
		c.out.PrintLine("%s", c.relay(problem))
	}
}

// showGroupVersion prints the apps and pods that a group had in the version in d.Stamp.
func (c *invocation) showGroupVersion(o *showOptions, d *types.StatusDetail) error {
	if err := c.rejectFlags("with a version of a group", "since"); err != nil {
		return err
	}
	specs, err := c.specsInGroup(d)
	if err != nil {
		return err
	}

	if list, err := c.jobsInGroup(d.ID); err != nil || len(list.Jobs) > 0 {
		c.suggest("Jobs are omitted, because the server keeps no versions of them.")
	}

	defs := []json.RawMessage{}
	t := &terminal.Table{Header: "APP INSTANCES NAME TIMESTAMP"}
	for _, s := range specs {
		defs = append(defs, specdiff.Definition(s))
		t.AddRow(s.SpecID(), s.InstanceCount(), cmp.Or(format.VersionName(s), "-"), s.SpecVersion().String())
	}
	if o.definition || c.output != "" {
		return c.printDefinition(defs, string(d.ID))
	}

	c.out.PrintLine("%s   %s as of %s", d.ID, format.Count(len(specs), "app"), d.Stamp)
	c.out.PrintSection(t)
	return nil
}

// printGroupDefinitions prints the definitions of the apps, pods and jobs of a group as one list.
func (c *invocation) printGroupDefinitions(d *types.StatusDetail) error {
	specs, err := c.specsInGroup(d)
	if err != nil {
		return err
	}
	contents, err := c.jobContentsInGroup(d.ID, false)
	if err != nil {
		return err
	}

	defs := []json.RawMessage{}
	for _, s := range specs {
		defs = append(defs, specdiff.Definition(s))
	}
	for _, job := range contents {
		if job.IsOneOff {
			continue
		}

		def, err := editable.Parse(job.Definition)
		if err != nil {
			return err
		}
		defs = append(defs, jobfile.WithIDs(def).JSON())
	}
	return c.printDefinition(defs, string(d.ID))
}

// diffJobsOfGroups adds the differences between the jobs of two groups to d. It matches jobs by their paths within the groups.
func diffJobsOfGroups(d *types.Diff, left, right *invocation, groupA, groupB core.PathID) error {
	a, err := left.jobContentsInGroup(groupA, false)
	if err != nil {
		return err
	}
	b, err := right.jobContentsInGroup(groupB, false)
	if err != nil {
		return err
	}

	relativeName := func(j types.JobContent, group core.PathID) core.JobKey {
		return j.Dialect.Key(strings.Join(j.Key().ID().Segments()[len(group.Segments()):], "/"))
	}
	for _, job := range a {
		n := slices.IndexFunc(b, func(o types.JobContent) bool { return relativeName(o, groupB) == relativeName(job, groupA) })
		if n < 0 {
			d.Rows = append(d.Rows, types.Difference{A: core.PathID(job.ID)})
			continue
		}

		if fields := diffJobFields(job.Definition, b[n].Definition); len(fields) > 0 {
			d.Rows = append(d.Rows, types.Difference{A: core.PathID(job.ID), B: core.PathID(b[n].ID), Fields: fields})
		}
		b = slices.Delete(b, n, n+1)
	}

	for _, job := range b {
		d.Rows = append(d.Rows, types.Difference{B: core.PathID(job.ID)})
	}
	return nil
}
