package definitions

import (
	"maps"
	"slices"
	"strings"

	"stadion/core"
)

// SpecChange returns the change that stores the given apps or pods. If the change implicitly creates a top-level group,
// that group gets the configured default for enforceRole.
func (c *Config) SpecChange(tree core.Tree, specs ...core.RunSpec) core.Change {
	ch := core.Change{Put: specs, GroupID: core.Root}
	if len(specs) == 1 {
		ch.GroupID = specs[0].SpecID().Parent()
	}

	newTopGroups := map[core.PathID]bool{}
	for _, s := range specs {
		top := s.SpecID().TopLevel()
		if _, ok := tree.Group(top); !ok && top != s.SpecID() {
			newTopGroups[top] = true
		}
	}

	for _, top := range slices.Sorted(maps.Keys(newTopGroups)) {
		ch.PutGroups = append(ch.PutGroups, core.Group{
			ID:           top,
			Dependencies: []core.PathID{},
			EnforceRole:  new(c.NewGroupEnforceRole),
		})
	}
	return ch
}

// CheckChange validates every app and pod in ch.Put against all rules that apply to a single definition. The API calls
// it for every change, so that scaling a group or rolling back cannot store a definition that POST would reject.
//
// A stored definition may violate rules because it was imported or because the server's flags have changed. Such a
// definition can always be scaled down. Other changes to it are rejected only if they introduce new violations.
func (c *Config) CheckChange(tree core.Tree, ch core.Change) error {
	var v violations
	for _, spec := range ch.Put {
		old, exists := tree.Spec(spec.SpecID())
		keepsOrScalesDown := exists && spec.InstanceCount() <= old.InstanceCount() && old.SameConfig(spec)
		if keepsOrScalesDown {
			continue
		}

		var inherited [][]core.Detail
		for stage, found := range c.checkStages(spec) {
			if len(found) > 0 && exists && old.IsPod() == spec.IsPod() {
				if inherited == nil {
					// Violations that the old definition already has are accepted. Check the old definition with zero
					// instances, so that a violation caused by the instance count is never accepted in this way.
					inherited = c.checkStages(old.WithInstances(0))
				}
				found = subtractViolations(found, inherited[stage])
			}

			for _, d := range found {
				v.Add(treePath(spec, d.Path), d.Errors...)
			}
			if len(found) > 0 {
				break
			}
		}
	}

	if len(v) > 0 {
		return v.Err(core.ValidationFailedMessage)
	}
	return checkTotal(ch.Put)
}

// checkStages returns the violations of a normalized app or pod, with one entry for each stage of rules. Unlike in a
// request, modelRules come before requestRules here. The reason is that Marathon checks the model rules when the tree
// changes, so their violations must be reported first.
func (c *Config) checkStages(spec core.RunSpec) (found [][]core.Detail) {
	switch s := spec.(type) {
	case *core.App:
		// Treat the app's role as allowed. A role is validated only in the request that sets it.
		a := appUnderCheck{App: s, roles: roleSet{allowed: []string{s.Role}}}
		for _, stage := range [][]appRule{limitRules, modelRules, requestRules, stadionRules} {
			found = append(found, c.checkApp(a, stage))
		}
	case *core.Pod:
		for _, stage := range [][]podRule{podLimitRules, podModelRules, podRequestRules, podStadionRules} {
			found = append(found, c.checkPod(s, stage))
		}
	}
	return found
}

// subtractViolations returns the violations in found that are not in known.
func subtractViolations(found, known []core.Detail) (rest []core.Detail) {
	for _, d := range found {
		if n := slices.IndexFunc(known, func(k core.Detail) bool { return k.Path == d.Path }); n >= 0 {
			d.Errors = slices.DeleteFunc(d.Errors,
				func(text string) bool { return slices.Contains(known[n].Errors, text) })
		}
		if len(d.Errors) > 0 {
			rest = append(rest, d)
		}
	}
	return rest
}

// treePath returns the path under which Marathon reports a violation in the given field when it validates the whole
// tree. For most fields, that path identifies only the app or pod and omits the field.
func treePath(spec core.RunSpec, field string) string {
	prefix := "/apps/" + string(spec.SpecID())
	if spec.IsPod() {
		prefix = "/pods/" + string(spec.SpecID())
	}

	switch {
	case field == pathSingleInstance, field == pathOverCapacity, field == pathHealthCapacity,
		strings.HasPrefix(field, "/labels/"):
		return prefix + field
	case strings.HasPrefix(field, "/unreachableStrategy/"):
		return prefix + strings.TrimPrefix(field, "/unreachableStrategy")
	}
	return prefix
}
