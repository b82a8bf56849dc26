package cli

import (
	"context"
	"slices"

	"stadion/core"
	"stadion/marathonapi/client"
)

// group is a group as returned by GET /v2/groups.
type group struct {
	ID           core.PathID   `json:"id"`
	Dependencies []core.PathID `json:"dependencies"`
	Apps         []*core.App   `json:"apps"`
	Pods         []struct {
		Spec *core.Pod `json:"spec"` // the response wraps the pod in its status
	} `json:"pods"`
	Groups []*group `json:"groups"`
}

// dependentSpec is an app or pod with its dependencies, including those inherited from its groups.
type dependentSpec struct {
	core.RunSpec
	dependencies []core.PathID
}

// Find returns the app or pod with the given ID. For a group, it returns all apps and pods below the group, sorted so
// that each comes after its dependencies. The Dependencies field of each app then also includes the dependencies that
// the app inherits from its groups.
func Find(ctx context.Context, c *client.Client, id core.PathID) ([]core.RunSpec, error) {
	all, err := findWithDependencies(ctx, c, id)
	return withInheritedDependencies(all), err
}

// FindRelated is like Find for the root group, but lets the server omit the definitions that cannot affect the export of an ID.
// If the ID is empty, it returns all definitions.
func FindRelated(ctx context.Context, c *client.Client, id core.PathID) ([]core.RunSpec, error) {
	root := &group{}
	if err := c.Get(ctx, withRelatedTo("/v2/groups", id), root); err != nil {
		return nil, toError(err)
	}
	return withInheritedDependencies(sortByDependencies(root.allSpecs(nil))), nil
}

// withInheritedDependencies returns the definitions, after adding the dependencies of their groups to the apps.
func withInheritedDependencies(all []dependentSpec) []core.RunSpec {
	out := make([]core.RunSpec, len(all))
	for i := range all {
		out[i] = all[i].RunSpec
		if app, ok := out[i].(*core.App); ok && len(all[i].dependencies) > 0 {
			app.Dependencies = all[i].dependencies
		}
	}
	return out
}

// findWithDependencies is like Find, but also returns the dependencies of each spec.
func findWithDependencies(ctx context.Context, c *client.Client, id core.PathID) ([]dependentSpec, error) {
	groups := "/v2/groups"
	if id != core.Root {
		spec, err := fetchAppOrPod(ctx, c, id)
		if err == nil {
			return []dependentSpec{{RunSpec: spec}}, nil
		}
		if !isNotFound(err) {
			return nil, toError(err)
		}
		groups = urlPath(groups, id)
	}

	g := &group{}
	err := c.Get(ctx, groups, g)
	if isNotFound(err) {
		return nil, exitErrorf(exitUsage, "There is no app, pod or group %s.", id)
	}
	if err != nil {
		return nil, toError(err)
	}
	return sortByDependencies(g.allSpecs(nil)), nil
}

// fetchAppOrPod returns the app with the given ID, or else the pod.
func fetchAppOrPod(ctx context.Context, c *client.Client, id core.PathID) (core.RunSpec, error) {
	var response struct {
		App *core.App `json:"app"`
	}
	err := c.Get(ctx, urlPath("/v2/apps", id), &response)
	if !isNotFound(err) {
		return response.App, err
	}

	pod := &core.Pod{}
	return pod, c.Get(ctx, urlPath("/v2/pods", id), pod)
}

func (g *group) allSpecs(inherited []core.PathID) (all []dependentSpec) {
	inherited = slices.Concat(inherited, g.Dependencies)
	for _, a := range g.Apps {
		all = append(all, dependentSpec{a, slices.Concat(inherited, a.DependsOn())})
	}
	for _, p := range g.Pods {
		all = append(all, dependentSpec{RunSpec: p.Spec}) // pods have no dependencies
	}
	for _, sub := range g.Groups {
		all = append(all, sub.allSpecs(inherited)...)
	}
	return all
}

// dependsOn reports whether s depends on the app or pod other. This is the case if s lists other as a dependency, lists
// a group that contains other, or is bound to other with the label STADION_BOUND_TO.
func (s *dependentSpec) dependsOn(other core.PathID) bool {
	isBound := s.SpecLabels()[core.LabelBoundTo] == string(other)
	return (isBound || slices.ContainsFunc(s.dependencies, other.IsWithin)) && other != s.SpecID()
}

// sortByDependencies sorts specs so that each comes after its dependencies. It need not report cycles, because the
// server rejects them.
func sortByDependencies(all []dependentSpec) (sorted []dependentSpec) {
	visited := make(map[core.PathID]bool)
	var visit func(s dependentSpec)
	visit = func(s dependentSpec) {
		if visited[s.SpecID()] {
			return
		}
		visited[s.SpecID()] = true

		for _, other := range all {
			// Most specs have no dependencies. Skipping them avoids quadratic time in a large group.
			if len(s.dependencies) == 0 && s.SpecLabels()[core.LabelBoundTo] == "" {
				break
			}
			if s.dependsOn(other.SpecID()) {
				visit(other)
			}
		}
		sorted = append(sorted, s)
	}

	for _, s := range all {
		visit(s)
	}
	return sorted
}
