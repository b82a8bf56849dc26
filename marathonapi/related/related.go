// Package related selects the definitions that the export of one app, job or group depends on, so that the command need not read
// all definitions. It implements the query parameter relatedTo.
//
// Each definition provides some keys, such as its names, and an exported definition needs some keys. A definition is related if it
// provides a needed key. The selection may include too much, but never too little. It does not depend on the definitions that the
// client may not view.
package related

import (
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/checks/assess"
	"stadion/marathonapi/dryrun"
	"stadion/marathonapi/routing"
)

// NameKeys returns the keys for the names in exported manifests. The API must not depend on the package that builds those.
type NameKeys interface {
	// Provided returns the keys of an app or pod, and ProvidedByJob those of a job.
	Provided(core.RunSpec) []string
	ProvidedByJob(*core.Job) []string
	// Needed returns the keys of the definitions that can affect the manifest of a definition.
	Needed(core.RunSpec) []string
	// ServiceRivals returns the keys of the definitions that can affect the name of an app's Service.
	ServiceRivals(core.RunSpec) []string
}

// Finder finds related definitions. It builds its index on first use, and is safe for concurrent use.
type Finder struct {
	names NameKeys
	index *dryrun.SpecIndex
}

// NewFinder returns a Finder with an empty index.
func NewFinder(names NameKeys) *Finder {
	provided := func(spec core.RunSpec) []string {
		keys := slices.Concat(names.Provided(spec), routing.RestrictionKeys(spec))
		for _, dependency := range spec.DependsOn() {
			keys = append(keys, dependentKey(dependency))
		}
		if target := spec.SpecLabels()[core.LabelBoundTo]; target != "" {
			keys = append(keys, dependentKey(core.PathID(target)))
		}
		return keys
	}
	return &Finder{names: names, index: dryrun.NewSpecIndex(provided)}
}

func dependentKey(dependency core.PathID) string { return "depends " + string(dependency) }

// Jobs returns a function that reports whether a job is exported with an ID or is related to it.
func (f *Finder) Jobs(r access.Request, id core.PathID) func(*core.Job) bool {
	needed := f.neededKeys(r, id)
	isNeeded := func(key string) bool { return needed[key] }

	// An exported job needs its own name, so it is found too.
	return func(job *core.Job) bool { return slices.ContainsFunc(f.names.ProvidedByJob(job), isNeeded) }
}

// IsJobWithin reports whether an ID selects a job. As in stadion move, a group includes the jobs that are named after it.
func IsJobWithin(key core.JobKey, id core.PathID) bool {
	return key.Path().IsWithin(id) || key.Group().IsWithin(id)
}

// FirstTask returns the first task of a job as an app whose ID is the job's path. A workflow may have no task of its own.
func FirstTask(job *core.Job) core.RunSpec {
	if tasks := assess.FromJob(job).Specs; len(tasks) > 0 {
		return tasks[0]
	}
	return &core.App{ID: job.Key.Path()}
}

// Tree returns the IDs of the apps and pods that are exported with an ID or are related to it, and the IDs of their groups.
func (f *Finder) Tree(r access.Request, id core.PathID) map[core.PathID]bool {
	view := &r.Snap.View
	found := map[core.PathID]bool{}
	var specs []core.PathID
	add := func(ids ...core.PathID) {
		for _, id := range ids {
			if !found[id] && r.MayView(id) {
				found[id] = true
				specs = append(specs, id)
			}
		}
	}

	add(specsWithin(view, id)...)
	add(f.index.Find(view, slices.Collect(maps.Keys(f.neededKeys(r, id)))...)...)

	// The export uses the stable version of a candidate, and the index holds only current versions.
	for candidate, release := range view.Releases() {
		if release.NeedsPromotion() {
			add(candidate)
		}
	}

	// The manifests name the Services of the exported apps and of the called ones.
	var rivals []string
	for _, spec := range specs {
		for _, version := range exportedVersions(view, spec) {
			rivals = append(rivals, f.names.ServiceRivals(version)...)
		}
	}
	add(f.index.Find(view, rivals...)...)

	// The export puts each definition before its dependents, so those determine the order. The loop also visits the added specs.
	inheriting := groupsByDependency(view)
	visited := map[core.PathID]bool{}
	for n := 0; n < len(specs); n++ {
		for target := specs[n]; !visited[target]; target = target.Parent() {
			visited[target] = true
			add(f.index.Find(view, dependentKey(target))...)
			for _, group := range inheriting[target] {
				add(specsWithin(view, group)...)
			}
		}
	}
	return visited
}

// neededKeys returns the keys that the visible definitions within an ID need.
func (f *Finder) neededKeys(r access.Request, id core.PathID) map[string]bool {
	view := &r.Snap.View
	needed := map[string]bool{}
	add := func(keys []string) {
		for _, key := range keys {
			needed[key] = true
		}
	}

	for _, spec := range specsWithin(view, id) {
		if !r.MayView(spec) {
			continue
		}
		for _, version := range exportedVersions(view, spec) {
			add(f.names.Needed(version))
			add(routing.KeysOfApplicableRestrictions(version))
		}
	}

	jobs := view.JobsBelow(id)
	if id.IsWithin(core.JobsRoot) { // The ID may also be the path of a job or of a group of jobs.
		jobs = view.Jobs("")
	}
	for e := range jobs {
		if IsJobWithin(e.Key, id) && r.MayViewJobKey(e.Key) {
			add(f.names.Needed(FirstTask(e.Job)))
		}
	}
	return needed
}

// specsWithin returns the ID of an app or pod, or the IDs of all apps and pods below a group.
func specsWithin(view *state.View, id core.PathID) (ids []core.PathID) {
	if _, isSpec := view.Spec(id); isSpec {
		ids = append(ids, id)
	}
	for spec := range view.SpecsBelow(id) {
		ids = append(ids, spec.SpecID())
	}
	return ids
}

// exportedVersions returns the current version of an app or pod, and its stable version if it waits for promotion.
func exportedVersions(view *state.View, id core.PathID) (versions []core.RunSpec) {
	if current, exists := view.Spec(id); exists {
		versions = append(versions, current)
	}
	if release := view.Release(id); release.NeedsPromotion() {
		if stable, exists := view.SpecAt(id, release.Fallback); exists {
			versions = append(versions, stable)
		}
	}
	return versions
}

// groupsByDependency returns the groups that depend on each ID.
func groupsByDependency(view *state.View) map[core.PathID][]core.PathID {
	groups := map[core.PathID][]core.PathID{}
	add := func(g core.Group) {
		for _, dependency := range g.Dependencies {
			groups[dependency] = append(groups[dependency], g.ID)
		}
	}

	root, _ := view.Group(core.Root)
	add(root)
	for g := range view.GroupsBelow(core.Root) {
		add(g)
	}
	return groups
}
