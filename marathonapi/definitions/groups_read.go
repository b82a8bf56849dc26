package definitions

import (
	"fmt"
	"slices"

	"stadion/core"
)

// groupDraft holds the fields that a body specifies for one group.
type groupDraft struct {
	place        *path
	idText       *string
	apps         []*draft      // nil keeps the current apps
	groups       []*groupDraft // nil keeps the current groups
	dependencies []string      // nil keeps the current dependencies
	scaleBy      *core.Num
	version      *core.Timestamp
	enforceRole  *bool
	fields       int // number of groupFields that are present

	id     core.PathID   // absolute
	deps   []core.PathID // absolute
	appIDs []core.PathID // absolute, in the order of apps
	built  []*core.App   // normalized, in the order of apps
}

var groupFields = []string{"id", "apps", "groups", "dependencies", "scaleBy", "version", "enforceRole"}

// decodeGroup reads a group body. It fails if the body violates the schema.
func decodeGroup(body []byte) (*groupDraft, error) {
	r, v, err := newDecoder(body)
	if err != nil {
		return nil, err
	}
	o, ok := r.rootObject(v)
	if !ok {
		return nil, r.err()
	}
	d := readGroup(o, 0)
	return d, r.err()
}

func readGroup(o object, depth int) *groupDraft {
	d := &groupDraft{place: o.path}
	if depth > core.MaxPathDepth {
		o.r.schema.Add(o.path.String(), errMaxLength)
		return d
	}
	for _, f := range groupFields {
		if o.has(f) {
			d.fields++
		}
	}
	d.idText = readID(o)
	d.apps = objects(o, "apps", func(app object) *draft {
		app.require("id", errString)
		return readDraft(app)
	})
	d.groups = objects(o, "groups", func(g object) *groupDraft { return readGroup(g, depth+1) })
	d.dependencies = o.texts("dependencies")
	if o.has("scaleBy") {
		d.scaleBy = new(o.number("scaleBy", 1))
		if *d.scaleBy < 0 {
			o.fail("scaleBy", errMin)
		}
	}
	d.version = o.timestamp("version")
	d.enforceRole = o.optBoolean("enforceRole")
	return d
}

// alone reports whether the body requests scaling or a rollback, which cannot be combined with other fields.
func (d *groupDraft) alone() bool { return d.scaleBy != nil || d.version != nil }

// namesServices reports whether the group or any subgroup has an apps field, even one that changes nothing.
func (d *groupDraft) namesServices() bool {
	return d.apps != nil || slices.ContainsFunc(d.groups, (*groupDraft).namesServices)
}

// resolve makes the IDs of a group and of everything in it absolute, and collects the violations of its structure.
func (d *groupDraft) resolve(id core.PathID, v *violations) {
	d.id = id
	if d.enforceRole != nil && *d.enforceRole && id.Top() != id {
		v.Add(d.place.field("enforceRole").String(),
			fmt.Sprintf("enforceRole can only be set for top-level groups, and %s is not top-level", id))
	}
	const notAlone = "not allowed in conjunction with other properties."
	if d.version != nil && d.fields > 1 && d.place.up == nil {
		v.Add("/version", notAlone)
	}
	if d.scaleBy != nil && d.fields > 1 {
		v.Add(d.place.field("scaleBy").String(), notAlone)
	}
	checkSizes([]size{
		{d.place.field("id").String(), "characters", len(id), maxIDLength},
		{d.place.field("id").String(), "segments", len(id.Segments()), core.MaxPathDepth},
	}, v)
	d.resolveDependencies(v)
	for _, a := range d.apps {
		d.appIDs = append(d.appIDs, childID(a.legacy.ID, id, a.place, v))
	}
	for _, g := range d.groups {
		at := g.place.field("id").String()
		if g.idText == nil {
			v.Add(at, "'id' is undefined on object: a nested group must have an id")
			g.apps, g.groups = nil, nil
			continue
		}
		if CheckPath(*g.idText, at, v); v.Has(at) {
			g.resolve(canonicalPath(*g.idText, id), v)
		} else {
			g.resolve(childID(*g.idText, id, g.place, v), v)
		}
	}
}

// resolveDependencies makes the dependencies of a group absolute. Marathon does not validate them. An invalid ID has no
// effect, like a dependency on an ID that does not exist.
func (d *groupDraft) resolveDependencies(v *violations) {
	if d.dependencies == nil {
		return
	}
	d.deps = make([]core.PathID, len(d.dependencies))
	for i, text := range d.dependencies {
		d.deps[i] = canonicalPath(text, d.id)
		if n := len(d.deps[i]); n > maxIDLength {
			v.Add(d.place.field("dependencies").at(i).String(), tooMany(n, "characters", maxIDLength))
		}
	}
	d.deps = unique(d.deps)
}

func childID(text string, group core.PathID, place *path, v *violations) core.PathID {
	id := canonicalPath(text, group)
	if id == core.Root || id.Parent() != group {
		v.Add(place.field("id").String(), fmt.Sprintf(textNotChild, group))
	}
	return id
}
