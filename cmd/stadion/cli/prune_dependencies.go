package cli

import (
	"encoding/json"
	"fmt"
	"slices"

	"stadion/core"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/checks/schema"
)

// dependency records that one definition needs another. Its fields are IDs, or the keys of jobs.
type dependency struct{ from, to string }

// omitDependencies returns the obsolete IDs or keys without those that a remaining definition needs, directly or indirectly. It
// warns about each one that it omits.
func (c *invocation) omitDependencies(obsolete []string, dependencies []dependency, nameOf func(string) string) []string {
	isPruned := map[string]bool{}
	for _, id := range obsolete {
		isPruned[id] = true
	}

	for {
		n := slices.IndexFunc(dependencies, func(d dependency) bool { return isPruned[d.to] && !isPruned[d.from] })
		if n < 0 {
			return slices.DeleteFunc(obsolete, func(id string) bool { return !isPruned[id] })
		}

		d := dependencies[n]
		delete(isPruned, d.to)
		c.warn("--prune", 0, fmt.Sprintf("%s is not pruned, because %s depends on it; restore its file or remove the dependency",
			nameOf(d.to), nameOf(d.from)))
	}
}

// omitNeededSpecs returns the obsolete apps and pods that nothing will depend on after the documents have been deployed.
func (c *invocation) omitNeededSpecs(p pruning, docs []document) ([]string, error) {
	if len(p.specs) == 0 {
		return nil, nil
	}

	var root json.RawMessage
	if err := c.api.Get(c.ctx, "/v2/groups?embed=group.groups&embed=group.apps", &root); err != nil {
		return nil, err
	}
	members := document{definition: definition(root), schemaKind: schema.Group}.members(core.Root)
	members = slices.DeleteFunc(members, func(m member) bool { return m.schemaKind != schema.Group && p.defined[string(m.id)] })
	for _, d := range docs {
		members = append(members, d.members(core.Root)...)
	}

	// A dependency on a group needs the group's obsolete members only if it has no others.
	keepsMembers := map[core.PathID]bool{}
	for _, m := range members {
		if m.schemaKind == schema.Group || slices.Contains(p.specs, string(m.id)) {
			continue
		}
		for id := m.id; id != core.Root; id = id.Parent() {
			keepsMembers[id.Parent()] = true
		}
	}

	var dependencies []dependency
	for _, m := range members {
		for _, needed := range m.neededIDs() {
			for _, id := range p.specs {
				if core.PathID(id).IsWithin(needed) && !keepsMembers[needed] {
					dependencies = append(dependencies, dependency{string(m.id), id})
				}
			}
		}
	}
	return c.omitDependencies(p.specs, dependencies, func(id string) string { return id }), nil
}

// neededIDs returns the member's dependencies, and the app to which it is bound.
func (m member) neededIDs() (ids []core.PathID) {
	for _, item := range m.List("dependencies") {
		if id, err := core.ParsePath(item.String(), m.base); err == nil {
			ids = append(ids, id)
		}
	}
	if target, isBound := core.ParseTargetID(m.Get("labels." + core.LabelBoundTo).Str); isBound {
		ids = append(ids, target)
	}
	return ids
}

// omitNeededJobs returns the obsolete jobs that no job will depend on after the planned jobs have been saved.
func (c *invocation) omitNeededJobs(p pruning, obsolete []definition, planned []plannedJob) ([]definition, error) {
	if len(obsolete) == 0 {
		return nil, nil
	}

	dependencies, err := c.findJobDependencies(p, planned)
	if err != nil {
		return nil, err
	}

	var keys []string
	for _, d := range obsolete {
		keys = append(keys, string(jobfile.Key(d)))
	}
	keys = c.omitDependencies(keys, dependencies, func(key string) string { return c.jobName(core.JobKey(key)) })
	return slices.DeleteFunc(obsolete, func(d definition) bool { return !slices.Contains(keys, string(jobfile.Key(d))) }), nil
}

// findJobDependencies returns the parents and steps that all jobs will have after the planned jobs have been saved.
func (c *invocation) findJobDependencies(p pruning, planned []plannedJob) (dependencies []dependency, err error) {
	list, err := c.fetchJobs("")
	if err != nil {
		return nil, err
	}

	var defs []definition
	for _, job := range planned {
		defs = append(defs, job.definition)
	}
	for _, job := range list.Jobs {
		mayNeedJobs := len(job.Parents) > 0 || job.Dialect == core.Workflows
		if !mayNeedJobs || p.defined[string(job.Key())] {
			continue
		}
		d, err := c.fetchJobDefinition(job.Key())
		if err != nil {
			return nil, err
		}
		defs = append(defs, d)
	}

	for _, d := range defs {
		for _, parent := range jobfile.Parents(d) {
			dependencies = append(dependencies, dependency{string(jobfile.Key(d)), string(parent)})
		}
	}
	return dependencies, nil
}
