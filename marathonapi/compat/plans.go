package compat

import (
	"bufio"
	"strings"
	"sync"

	"stadion/core"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/definitions"
)

// planWriter writes a deployment event in the form that was the default before 1.7. In that form, the plan contains the
// whole group tree twice: "original" is the tree before the deployment, and "target" is the tree after it.
type planWriter struct {
	*Translator
	out   *bufio.Writer // keeps the first write error
	actor *auth.Actor
	cache *Cache
}

func (w *planWriter) writeEvent(event object) {
	plan := parseObject(event.get("plan"))
	event.remove("plan")
	version, err := core.ParseTimestamp(plan.str("version"))
	if err != nil {
		version = w.View.TreeVersion()
	}

	w.out.WriteString(`{"plan":` + strings.TrimSuffix(plan.String(), "}") + `,"original":`)
	w.writeTree(w.View.TreeAsOf(version - 1))
	w.out.WriteString(`,"target":`)
	w.writeTree(w.View.TreeAsOf(version))
	w.out.WriteString("}," + strings.TrimPrefix(event.String(), "{"))
}

// children lists the direct members of a group.
type children struct {
	apps, pods []core.RunSpec
	groups     []core.Group
}

// childrenByGroup returns the members of each group in the subtree at top, limited to those that the actor may view. A
// nil actor may view everything.
func childrenByGroup(tree core.Tree, top core.PathID, actor *auth.Actor) map[core.PathID]children {
	all := map[core.PathID]children{}
	for spec := range tree.SpecsBelow(top) {
		if !actor.Allowed(auth.View, spec.SpecID()) {
			continue
		}

		parent := spec.SpecID().Parent()
		c := all[parent]
		if spec.IsPod() {
			c.pods = append(c.pods, spec)
		} else {
			c.apps = append(c.apps, spec)
		}
		all[parent] = c
	}

	for group := range tree.GroupsBelow(top) {
		if actor.AllowedBelow(auth.View, group.ID) {
			c := all[group.ID.Parent()]
			c.groups = append(c.groups, group)
			all[group.ID.Parent()] = c
		}
	}
	return all
}

func (w *planWriter) writeTree(tree core.Tree) {
	root, _ := tree.Group(core.Root)
	root.ID = core.Root
	w.writeGroup(root, childrenByGroup(tree, core.Root, w.actor), encode(tree.TreeVersion().String()))
}

func (w *planWriter) writeGroup(group core.Group, all map[core.PathID]children, version string) {
	c := all[group.ID]
	w.out.WriteString(`{"id":` + encode(group.ID) + `,"apps":[`)
	w.writeSpecs(c.apps)
	w.out.WriteString(`],"pods":[`)
	w.writeSpecs(c.pods)
	w.out.WriteString(`],"groups":[`)
	for n, child := range c.groups {
		if n > 0 {
			w.out.WriteByte(',')
		}
		w.writeGroup(child, all, version)
	}
	w.out.WriteString(`],"dependencies":` + encodeDependencies(group) + `,"version":` + version + "}")
}

func encodeDependencies(group core.Group) string {
	return encode(append([]core.PathID{}, group.Dependencies...))
}

func (w *planWriter) writeSpecs(specs []core.RunSpec) {
	for n, spec := range specs {
		if n > 0 {
			w.out.WriteByte(',')
		}
		w.out.WriteString(w.cache.get(cacheKey{spec, w.Version}, func() string { return w.render(spec).String() }))
	}
}

// render returns a stored definition in the format of the translator's version.
func (t *Translator) render(spec core.RunSpec) object {
	o := parseSpec(spec)
	if spec.IsPod() {
		t.pod(&o)
	} else {
		t.app(&o)
	}
	return o
}

func parseSpec(spec core.RunSpec) object {
	return parseObject(string(definitions.PlainNumbers([]byte(encode(spec)))))
}

// maxCacheBytes limits the JSON that a Cache holds.
const maxCacheBytes = 32 << 20

// Cache holds translated definitions. It saves work because every deployment event repeats all definitions on every
// stream. The cache is cleared when it is full. The zero value is ready to use and safe for concurrent use.
type Cache struct {
	mu      sync.Mutex
	entries map[cacheKey]string
	bytes   int
}

// cacheKey identifies a definition by its pointer. This is safe because stored definitions are immutable.
type cacheKey struct {
	spec    core.RunSpec
	version core.CompatVersion
}

func (c *Cache) get(key cacheKey, render func() string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	encoded, ok := c.entries[key]
	if ok {
		return encoded
	}

	encoded = render()
	if c.entries == nil || c.bytes+len(encoded) > maxCacheBytes {
		c.entries = map[cacheKey]string{}
		c.bytes = 0
	}
	c.entries[key] = encoded
	c.bytes += len(encoded)
	return encoded
}
