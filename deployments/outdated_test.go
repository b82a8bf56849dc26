package deployments

import (
	"slices"
	"testing"

	"stadion/core"
)

// runs returns a copy of the tree in which the spec has one running instance of each given version.
func (t *memTree) runs(id core.PathID, versions ...core.Timestamp) *memTree {
	n := *t
	n.running = nil
	for k, v := range versions {
		n.running = append(n.running, &core.Instance{ID: core.NewInstanceID(id, string(rune('a'+k))), Spec: id,
			Version: v, Condition: core.Running})
	}
	return &n
}

// Every change that names a spec examines its running instances, even if it repeats the definition (D-58). An instance
// with the wanted configuration is kept regardless of its version, unless a restart was requested since.
func TestChangeExaminesRunningInstances(t *testing.T) {
	restart := core.Change{Restart: []core.PathID{"/a"}}
	repeat := core.Change{Unchanged: []core.PathID{"/a"}}
	back := func(to core.RunSpec) core.Change {
		return core.Change{Put: []core.RunSpec{to}, Kind: core.ChangeRevert}
	}
	x, y := app("/a", "x", 3), app("/a", "y", 3)
	first := *x
	first.Version = 1
	for _, c := range []struct {
		name    string
		changes []core.Change    // applied as versions 1, 2, …
		running []core.Timestamp // the version of each instance before the last change
		last    core.Change
		held    bool             // a deployment locks the spec
		steps   string           // the plan of the last change
		same    []core.Timestamp // the earlier versions whose instances count as up to date
	}{
		{name: "repeating the definition deploys nothing if all instances run it",
			changes: []core.Change{put(x)}, running: []core.Timestamp{1, 1, 1},
			last: put(x)},
		{name: "repeating the definition replaces an instance of an older version",
			changes: []core.Change{put(x), put(y)},
			running: []core.Timestamp{1, 2, 2}, last: put(y), steps: "Restart /a"},
		{name: "repeating the group replaces an instance of an older version",
			changes: []core.Change{put(x), put(y)}, running: []core.Timestamp{1, 2, 2},
			last: repeat, steps: "Restart /a"},
		{name: "repeating the definition leaves its running rollout alone",
			changes: []core.Change{put(x), put(y)}, running: []core.Timestamp{1, 2, 2},
			last: put(y), held: true},
		{name: "a new count only scales, although an instance is outdated",
			changes: []core.Change{put(x), put(y)}, running: []core.Timestamp{1, 2, 2},
			last: put(app("/a", "y", 4)), steps: "Scale /a"},
		{name: "deploying the earlier definition keeps its instances",
			changes: []core.Change{put(x), put(y)}, running: []core.Timestamp{1, 1, 2},
			last: put(x), steps: "Restart /a", same: []core.Timestamp{1}},
		{name: "a rollback keeps the instances of the earlier version",
			changes: []core.Change{put(x), put(y)}, running: []core.Timestamp{1, 1, 2},
			last: back(&first), steps: "Restart /a", same: []core.Timestamp{1}},
		{name: "deploying the earlier definition keeps only the instances since its restart",
			changes: []core.Change{put(x), restart, put(y)}, running: []core.Timestamp{1, 2, 3},
			last: put(x), steps: "Restart /a", same: []core.Timestamp{2}},
		{name: "the rollback of a restart keeps the instances of both versions",
			changes: []core.Change{put(x), restart}, running: []core.Timestamp{1, 1, 2},
			last: back(&first), steps: "Restart /a", same: []core.Timestamp{1, 2}},
		{name: "the rollback of a removal keeps the instances that still run",
			changes: []core.Change{put(x), {Remove: []core.PathID{"/a"}}},
			running: []core.Timestamp{1, 1, 1}, last: back(&first),
			steps: "Start /a | Scale /a", same: []core.Timestamp{1}},
		{name: "scaling to zero replaces no outdated instance",
			changes: []core.Change{put(x), put(y)}, running: []core.Timestamp{1, 2},
			last: put(app("/a", "y", 0)), steps: "Scale /a"},
	} {
		tree := newTree()
		for n, ch := range c.changes {
			tree, _ = change(t, tree, ch, core.Timestamp(n+1))
		}
		tree = tree.runs("/a", c.running...)
		if c.held {
			tree.holders = map[core.PathID]*core.Deployment{"/a": {ID: "d"}}
		}
		next, u := change(t, tree, c.last, 9)
		if got := steps(u); got != c.steps {
			t.Errorf("%s: %q, want %q", c.name, got, c.steps)
		}
		info := next.specs["/a"].SpecVersionInfo()
		if !slices.Equal(info.SameConfigAs, c.same) {
			t.Errorf("%s: the same as %v, want %v", c.name, info.SameConfigAs, c.same)
		}
		if u.Version != 9 || c.steps == "" && len(u.Changes) != 0 || c.steps != "" && len(u.Changes) != 1 {
			t.Errorf("%s: version %v, %d changes", c.name, u.Version, len(u.Changes))
		}
	}
}
