package importer

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"

	"stadion/core"
)

// TreeVersion is an earlier version of the root group.
type TreeVersion struct {
	Version core.Timestamp
	Groups  map[core.PathID]*core.Group
	Apps    map[core.PathID]core.Timestamp // version of each app; the definitions are in Source.Versions
	// only the IDs, because Marathon does not show the versions of a group's pods
	Pods []core.PathID
}

// fetchTrees reads the newest versions of the root group. Each response repeats the whole tree, so fetchTrees keeps
// only the app definitions that it has not seen yet.
func (f *Fetcher) fetchTrees(ctx context.Context, src *Source) error {
	var versions []core.Timestamp
	if err := f.getOptional(ctx, "/v2/groups/versions", &versions); err != nil {
		return err
	}

	slices.Sort(versions)
	for _, version := range slices.Compact(versions[max(0, len(versions)-maxVersions):]) {
		var root groupJSON
		if err := f.getOptional(ctx, "/v2/groups/versions/"+version.String(), &root); err != nil {
			return err
		}
		if root.ID == core.Root {
			src.addTree(version, root)
		}
	}
	return nil
}

func (src *Source) addTree(version core.Timestamp, root groupJSON) {
	tree := TreeVersion{Version: version, Groups: map[core.PathID]*core.Group{}, Apps: map[core.PathID]core.Timestamp{}}
	for _, g := range root.flatten() {
		tree.Groups[g.ID] = g.group()
		for _, pod := range g.Pods {
			tree.Pods = append(tree.Pods, pod.ID)
		}

		for _, definition := range g.Apps {
			var app versionFields
			_ = json.Unmarshal(definition, &app) // Build skips a tree with a definition that it cannot read
			tree.Apps[app.ID] = app.Version
			if src.Versions[app.ID] == nil {
				src.Versions[app.ID] = map[core.Timestamp][]byte{}
			}
			if src.Versions[app.ID][app.Version] == nil {
				src.Versions[app.ID][app.Version] = definition
			}
		}
	}
	src.Trees = append(src.Trees, tree)
}

// tree is a version of the root group for which all definitions have been stored in the state.
type tree struct {
	version core.Timestamp
	groups  map[core.PathID]*core.Group
	specs   map[core.PathID]core.RunSpec
}

// storeTrees stores the earlier versions and the current version of the root group. It skips any version that it cannot
// reproduce completely, because a rollback to that version would delete the missing apps and pods.
func (b *builder) storeTrees(current tree) {
	var previous tree
	skipped := 0
	for _, v := range b.src.Trees {
		if v.Version >= current.version {
			break
		}
		next, complete := b.resolveTree(v)
		if !complete {
			skipped++
			continue
		}
		b.state.SetRoot(next.changesSince(previous))
		previous = next
	}

	b.state.SetRoot(current.changesSince(previous))
	if skipped > 0 {
		b.warn("%d earlier versions of the root group are not imported, because Marathon no longer shows all of their "+
			"apps and pods", skipped)
	}
}

// resolveTree looks up the definitions in one version of the root group. It also stores the app versions that are not
// in the state yet, such as those of deleted apps.
func (b *builder) resolveTree(v TreeVersion) (t tree, complete bool) {
	t = tree{version: v.Version, groups: v.Groups, specs: map[core.PathID]core.RunSpec{}}
	for id, version := range v.Apps {
		spec, stored := b.state.SpecAt(id, version)
		if !stored {
			def, err := b.readSpec(false, b.src.Versions[id][version])
			if err != nil || def.Spec.SpecID() != id {
				return t, false
			}
			spec = def.Spec
			b.state.PutVersion(spec)
		}
		t.specs[id] = spec
	}

	for _, id := range v.Pods {
		for _, spec := range b.state.SpecVersions(id) {
			if spec.IsPod() && spec.SpecVersion() <= v.Version {
				t.specs[id] = spec
			}
		}
		if t.specs[id] == nil {
			return t, false
		}
	}
	return t, true
}

// changesSince returns the stored form of a tree, which is the list of its differences from the previous tree.
func (t tree) changesSince(previous tree) *core.RootVersion {
	root := &core.RootVersion{Version: t.version}
	for _, id := range unionOfKeys(previous.specs, t.specs) {
		from, to := previous.specs[id], t.specs[id]
		change := core.SpecChange{ID: id, Pod: cmp.Or(to, from).IsPod(), From: versionOf(from), To: versionOf(to)}
		if change.From != change.To {
			root.Specs = append(root.Specs, change)
		}
	}

	for _, id := range unionOfKeys(previous.groups, t.groups) {
		if from, to := previous.groups[id], t.groups[id]; !isSameGroup(from, to) {
			root.Groups = append(root.Groups, core.GroupChange{ID: id, From: from, To: to})
		}
	}
	return root
}

func unionOfKeys[V any](a, b map[core.PathID]V) []core.PathID {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}

func versionOf(spec core.RunSpec) core.Timestamp {
	if spec == nil {
		return 0
	}
	return spec.SpecVersion()
}

func isSameGroup(a, b *core.Group) bool {
	if a == nil || b == nil {
		return false
	}
	enforcesRole := func(g *core.Group) bool { return g.EnforceRole != nil && *g.EnforceRole }
	return slices.Equal(a.Dependencies, b.Dependencies) && enforcesRole(a) == enforcesRole(b)
}
