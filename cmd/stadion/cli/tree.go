package cli

import (
	"context"
	"slices"

	"stadion/core"
	"stadion/marathonapi/client"
)

// group is a group as GET /v2/groups shows it.
type group struct {
	ID           core.PathID   `json:"id"`
	Dependencies []core.PathID `json:"dependencies"`
	Apps         []*core.App   `json:"apps"`
	Pods         []struct {
		Spec *core.Pod `json:"spec"` // beside its status
	} `json:"pods"`
	Groups []*group `json:"groups"`
}

// spec is an app or pod with all that it depends on, also by its groups.
type spec struct {
	core.RunSpec
	after []core.PathID
}

// Find returns the app or pod of an id, or all of a group, what others depend on first.
func Find(ctx context.Context, c *client.Client, id core.PathID) ([]core.RunSpec, error) {
	all, err := find(ctx, c, id)
	out := make([]core.RunSpec, len(all))
	for i := range all {
		out[i] = all[i].RunSpec
	}
	return out, err
}

// find returns the app or pod of an id, or all of a group, what others depend on first.
func find(ctx context.Context, c *client.Client, id core.PathID) ([]spec, error) {
	var app struct {
		App *core.App `json:"app"`
	}
	pod, g, groups := &core.Pod{}, &group{}, "/v2/groups"
	if id != core.Root {
		groups = path(groups, id)
		err := c.Get(ctx, path("/v2/apps", id), &app)
		if err == nil {
			return []spec{{RunSpec: app.App}}, nil
		}
		if missing(err) {
			err = c.Get(ctx, path("/v2/pods", id), pod)
		}
		if err == nil {
			return []spec{{RunSpec: pod}}, nil
		}
		if !missing(err) {
			return nil, failed(err)
		}
	}
	if err := c.Get(ctx, groups, g); missing(err) {
		return nil, fail(exitUsage, "there is no app, pod or group %s", id)
	} else if err != nil {
		return nil, failed(err)
	}
	return inOrder(g.below(nil)), nil
}

func (g *group) below(after []core.PathID) (all []spec) {
	after = slices.Concat(after, g.Dependencies)
	for _, a := range g.Apps {
		all = append(all, spec{a, slices.Concat(after, a.DependsOn())})
	}
	for _, p := range g.Pods {
		all = append(all, spec{RunSpec: p.Spec}) // pods have no dependencies
	}
	for _, sub := range g.Groups {
		all = append(all, sub.below(after)...)
	}
	return all
}

// dependsOn reports whether the other one has to be there first.
func (s *spec) dependsOn(other core.PathID) bool {
	return slices.ContainsFunc(s.after, other.Within) && other != s.SpecID()
}

// inOrder puts each spec behind those it depends on. The server lets no circle of them exist.
func inOrder(all []spec) (out []spec) {
	placed := make(map[core.PathID]bool)
	var place func(s spec)
	place = func(s spec) {
		if placed[s.SpecID()] {
			return
		}
		placed[s.SpecID()] = true
		for _, other := range all {
			if len(s.after) == 0 { // as mostly: a group of 10,000 apps must not cost their square
				break
			}
			if s.dependsOn(other.SpecID()) {
				place(other)
			}
		}
		out = append(out, s)
	}
	for _, s := range all {
		place(s)
	}
	return out
}
