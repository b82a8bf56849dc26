package definitions

import (
	"fmt"
	"slices"

	"stadion/core"
)

// groupDraft holds the fields that a body specifies for one group.
type groupDraft struct {
	path         *path
	rawID        *string
	apps         []*draft      // nil keeps the current apps
	groups       []*groupDraft // nil keeps the current groups
	dependencies []string      // nil keeps the current dependencies
	scaleBy      *core.Num
	version      *core.Timestamp
	enforceRole  *bool
	fieldCount   int // number of groupFields that are present

	id           core.PathID   // absolute ID of the group
	resolvedDeps []core.PathID // dependencies as absolute IDs
	appIDs       []core.PathID // absolute ID of each element of apps
	builtApps    []*core.App   // normalized form of each element of apps
}

var groupFields = []string{"id", "apps", "groups", "dependencies", "scaleBy", "version", "enforceRole"}

// decodeGroup reads a group body. It fails if the body violates the schema.
func decodeGroup(body []byte) (*groupDraft, error) {
	dec, v, err := newDecoder(body)
	if err != nil {
		return nil, err
	}
	o, ok := dec.rootObject(v)
	if !ok {
		return nil, dec.err()
	}

	d := readGroup(o, 0)
	return d, dec.err()
}

func readGroup(o object, depth int) *groupDraft {
	d := &groupDraft{path: o.path}
	if depth > core.MaxPathDepth {
		o.dec.schema.Add(o.path.String(), errMaxLength)
		return d
	}

	for _, f := range groupFields {
		if o.has(f) {
			d.fieldCount++
		}
	}

	d.rawID = readID(o)
	d.apps = readObjects(o, "apps", func(app object) *draft {
		app.require("id", errString)
		return readDraft(app)
	})
	d.groups = readObjects(o, "groups", func(g object) *groupDraft { return readGroup(g, depth+1) })
	d.dependencies = o.stringList("dependencies")

	if o.has("scaleBy") {
		d.scaleBy = new(o.number("scaleBy", 1))
		if *d.scaleBy < 0 {
			o.addError("scaleBy", errMin)
		}
	}
	d.version = o.timestamp("version")
	d.enforceRole = o.optBoolean("enforceRole")
	return d
}

// isScaleOrRollback reports whether the body has a scaleBy or version field. Neither field can be combined with other
// fields.
func (d *groupDraft) isScaleOrRollback() bool { return d.scaleBy != nil || d.version != nil }

// hasAppsField reports whether the group or any subgroup has an apps field, even one that changes nothing.
func (d *groupDraft) hasAppsField() bool {
	return d.apps != nil || slices.ContainsFunc(d.groups, (*groupDraft).hasAppsField)
}

// resolve makes the ID of a group absolute, along with the IDs of all apps, subgroups and dependencies in it. It adds
// any violations in the group's structure to v.
func (d *groupDraft) resolve(id core.PathID, v *violations) {
	d.id = id

	if d.enforceRole != nil && *d.enforceRole && id.TopLevel() != id {
		v.Add(d.path.field("enforceRole").String(),
			fmt.Sprintf("enforceRole can only be set for top-level groups, and %s is not top-level", id))
	}

	const msgExclusive = "not allowed in conjunction with other properties."
	if d.version != nil && d.fieldCount > 1 && d.path.parent == nil {
		v.Add("/version", msgExclusive)
	}
	if d.scaleBy != nil && d.fieldCount > 1 {
		v.Add(d.path.field("scaleBy").String(), msgExclusive)
	}

	checkSizes([]sizeCheck{
		{d.path.field("id").String(), "characters", len(id), maxIDLength},
		{d.path.field("id").String(), "segments", len(id.Segments()), core.MaxPathDepth},
	}, v)
	d.resolveDependencies(v)

	for _, a := range d.apps {
		d.appIDs = append(d.appIDs, childID(a.legacy.ID, id, a.path, v))
	}

	for _, g := range d.groups {
		at := g.path.field("id").String()
		if g.rawID == nil {
			v.Add(at, "'id' is undefined on object: a nested group must have an id")
			g.apps, g.groups = nil, nil
			continue
		}

		CheckPath(*g.rawID, at, v)
		if v.Has(at) {
			g.resolve(canonicalPath(*g.rawID, id), v)
		} else {
			g.resolve(childID(*g.rawID, id, g.path, v), v)
		}
	}
}

// resolveDependencies makes the dependencies of a group absolute. As in Marathon, their syntax is not validated. A
// dependency on an invalid or nonexistent ID has no effect.
func (d *groupDraft) resolveDependencies(v *violations) {
	if d.dependencies == nil {
		return
	}

	d.resolvedDeps = make([]core.PathID, len(d.dependencies))
	for i, raw := range d.dependencies {
		d.resolvedDeps[i] = canonicalPath(raw, d.id)
		if n := len(d.resolvedDeps[i]); n > maxIDLength {
			v.Add(d.path.field("dependencies").at(i).String(), limitMessage(n, "characters", maxIDLength))
		}
	}
	d.resolvedDeps = unique(d.resolvedDeps)
}

func childID(raw string, group core.PathID, at *path, v *violations) core.PathID {
	id := canonicalPath(raw, group)
	if id == core.Root || id.Parent() != group {
		v.Add(at.field("id").String(), fmt.Sprintf(msgNotChild, group))
	}
	return id
}
