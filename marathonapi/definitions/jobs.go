package definitions

import (
	"cmp"
	"slices"
	"strings"

	"stadion/core"
)

// CheckTask checks the task of a job against the app rules that protect the server and the agents. These rules cover
// size limits, constraints and the cost of their patterns, fetch URIs, and Stadion's control labels. The returned
// violations use the field paths of an app.
func (c *Config) CheckTask(t *core.JobTask) core.Violations {
	var v violations
	a := appUnderCheck{App: t.App(core.JobsRoot)}
	ruleSizes(c, a, &v)

	a.Fetch = slices.Clone(a.Fetch)
	for n, f := range a.Fetch { // Unlike Marathon, Metronome and Chronos accept spaces.
		a.Fetch[n].URI = strings.ReplaceAll(f.URI, " ", "%20")
	}
	ruleFetch(c, a, &v)

	c.checkControlLabels(a.Labels, &v)
	checkNoBinding(a.Labels, &v)

	if v.Has("/constraints") {
		return v
	}
	check := newConstraintChecker()
	for _, constraint := range a.Constraints {
		constraint.HasValue = true
		if text := check(constraint); text != "" {
			v.Add("/constraints", constraint.Field+": "+text)
		}
	}

	if text, err := core.EncodeJSON(t); err == nil && len(text) > c.maxBytes() {
		v.Add("/", limitMessage(len(text), "bytes", c.maxBytes()))
	}
	return v
}

// OneOffRole returns the role of a one-off command of an app, which need not exist yet. The requested role must be one
// that the app may have. If it is empty, the result is the role that the app would get by default.
func (c *Config) OneOffRole(app core.PathID, requested string, tree core.Tree) (string, error) {
	roles := c.rolesFor(app, tree, nil)
	role := cmp.Or(requested, roles.defaultRole)

	var v violations
	checkRole(role, roles, &v)
	return role, v.Err(core.ValidationFailedMessage)
}
