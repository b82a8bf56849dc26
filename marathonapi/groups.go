package marathonapi

import (
	"encoding/json"
	"errors"
	"net/http"
	"slices"

	"stadion/core"
	"stadion/marathonapi/auth"
)

// groupEmbeds returns the parts to embed in a group response. Any embed parameter replaces the whole default set.
func (r *request) groupEmbeds() embeds {
	if len(r.QueryParams()["embed"]) == 0 {
		return embeds{groups: true, apps: true, pods: true}
	}
	return r.readGroupEmbeds()
}

func (s *Server) getGroup(r *request) error {
	id, _ := r.id()
	g, ok := r.snap.Group(id)
	if !ok {
		return missing("Group", id)
	}
	m := r.groupEmbeds()
	if !m.stats && r.unchanged() {
		return nil
	}
	return s.groupAnswer(r, r.snap, g, m)
}

func (s *Server) groupAnswer(r *request, tree core.Tree, g core.Group, m embeds) error {
	t := r.nodesBelow(tree, g.ID)
	return r.stream(func(e *encoder) { s.group(e, r, tree, g, m, t) })
}

// nodes indexes a subtree by parent group, so that a group can be encoded in one pass.
type nodes struct {
	apps   map[core.PathID][]shownApp
	pods   map[core.PathID][]*core.Pod
	groups map[core.PathID][]core.Group
}

// nodesBelow returns the apps, pods and groups below a group that the client may view.
func (r *request) nodesBelow(tree core.Tree, id core.PathID) *nodes {
	n := &nodes{apps: map[core.PathID][]shownApp{}, pods: map[core.PathID][]*core.Pod{},
		groups: map[core.PathID][]core.Group{}}
	bound := r.actor.Restricted()
	add := func(spec core.RunSpec, revision uint64) bool {
		if bound && !r.actor.Allowed(auth.View, spec.SpecID()) {
			return true
		}
		p := spec.SpecID().Parent()
		switch v := spec.(type) {
		case *core.App:
			n.apps[p] = append(n.apps[p], shownApp{v, revision})
		case *core.Pod:
			n.pods[p] = append(n.pods[p], v)
		}
		return true
	}
	if tree == core.Tree(r.snap) && !bound {
		r.snap.SpecRevisions(id)(add)
	} else {
		for spec := range tree.SpecsBelow(id) {
			add(spec, 0)
		}
	}
	for g := range tree.GroupsBelow(id) {
		if bound && !r.actor.AllowedBelow(auth.View, g.ID) {
			continue
		}
		p := g.ID.Parent()
		n.groups[p] = append(n.groups[p], g)
	}
	return n
}

// group encodes a group and its embedded parts, with the fields in Marathon's order.
func (s *Server) group(e *encoder, r *request, tree core.Tree, g core.Group, m embeds, n *nodes) {
	e.field(`{"id":`, string(g.ID))
	e.raw(`,"apps":[`)
	first := true
	if m.apps {
		s.apps(e, r.snap, n.apps[g.ID], m, &first)
	}
	e.raw(`],"pods":[`)
	first = true
	if m.pods {
		for _, p := range n.pods[g.ID] {
			e.comma(&first)
			e.json(podInfoOf(r.snap, p))
			e.spill()
		}
	}
	e.raw(`],"groups":[`)
	first = true
	if m.groups {
		for _, child := range n.groups[g.ID] {
			e.comma(&first)
			s.group(e, r, tree, child, m, n)
		}
	}
	e.raw(`],"dependencies":[`)
	for i, d := range g.Dependencies {
		if i > 0 {
			e.raw(",")
		}
		e.text(string(d))
	}
	e.raw(`],"version":`)
	e.stamp(r.snap.ShownVersion(tree.RootStamp())) // every group reports the version of the whole tree
	if g.EnforceRole != nil {
		e.raw(`,"enforceRole":`)
		e.json(*g.EnforceRole)
	}
	e.raw("}")
	e.spill()
}

// groupApps responds with a JSON array of all apps below a group. The array is empty if the group does not exist.
func (s *Server) groupApps(r *request) error {
	id, _ := r.id()
	m := r.readGroupEmbeds()
	return r.stream(func(e *encoder) {
		e.raw("[")
		first := true
		s.apps(e, r.snap, r.shownApps(id), m, &first)
		e.raw("]")
	})
}

// groupVersions lists the versions of the tree that contain the group, newest first.
func (s *Server) groupVersions(r *request) error {
	id, _ := r.id()
	if _, ok := r.snap.Group(id); !ok {
		return missing("Group", id)
	}
	out := []core.Timestamp{}
	for root := range r.snap.Roots() {
		if root.Amends != 0 {
			continue
		}
		if id != core.Root {
			tree, _ := r.snap.RootAt(root.Version)
			if _, had := tree.Group(id); !had {
				continue
			}
		}
		out = append(out, root.Version)
	}
	slices.Reverse(out)
	return r.answer(http.StatusOK, out)
}

func (s *Server) groupVersion(r *request) error {
	at, err := core.ParseTimestamp(r.vars["version"])
	if err != nil {
		return err
	}
	id, _ := r.id()
	if tree, ok := r.snap.RootAt(at); ok {
		if g, ok := tree.Group(id); ok {
			m := r.groupEmbeds() // apps in an old version have no runtime state to embed
			return s.groupAnswer(r, tree, g, embeds{groups: m.groups, apps: m.apps, pods: m.pods})
		}
	}
	return missing("Group", id)
}

func (s *Server) createGroup(r *request) error {
	id, body, err := r.target(badGroupID)
	if err != nil {
		return err
	}
	res, err := s.update(r, r.flag("force"), nil, func(tree core.Tree) (core.Change, error) {
		return r.groupChange(id, body, true, tree)
	})
	if err != nil {
		return err
	}
	s.located(r, string(bodyGroupID(id, body)))
	return r.deployed(http.StatusCreated, res)
}

// groupChange reads the body of a POST or PUT to a group. As in Marathon, the events of the change name the parent of
// the group in the URL, whatever ID the body has.
func (r *request) groupChange(path core.PathID, body []byte, create bool, tree core.Tree) (core.Change, error) {
	ch, err := r.definitions.PutGroup(path, body, create, tree)
	if err == nil {
		ch.GroupID = path.Parent()
	}
	return ch, err
}

// bodyGroupID returns the ID in a request body, resolved against path. It returns path if the body has no valid ID.
func bodyGroupID(path core.PathID, body []byte) core.PathID {
	var b struct {
		ID string `json:"id"`
	}
	if json.Unmarshal(body, &b) != nil || b.ID == "" {
		return path
	}
	if id, err := core.ParsePath(b.ID, path); err == nil {
		return id
	}
	return path
}

func (s *Server) putGroup(r *request) error {
	id, body, err := r.target(badGroupID)
	if err != nil {
		return err
	}
	res, err := s.update(r, r.flag("force"), nil, func(tree core.Tree) (core.Change, error) {
		return r.groupChange(id, body, false, tree)
	})
	if err != nil {
		return err
	}
	return r.deployed(http.StatusOK, res)
}

func (s *Server) patchGroup(r *request) error {
	id, _ := r.id()
	body, err := r.body()
	if err != nil {
		return err
	}
	_, err = s.update(r, false, nil, func(tree core.Tree) (core.Change, error) {
		return r.definitions.PatchGroup(id, body, tree)
	})
	var e *core.Error
	if errors.As(err, &e) && e.Kind == core.NotFound {
		return missing("Group", id)
	}
	if err != nil {
		return err
	}
	return r.NoContent(http.StatusOK)
}

func (s *Server) deleteGroup(r *request) error {
	id, _ := r.id()
	_, named := r.vars["id"]
	res, err := s.update(r, r.flag("force"), nil, func(tree core.Tree) (core.Change, error) {
		if !named {
			return r.definitions.ClearRoot(tree), nil
		}
		return r.definitions.RemoveGroup(id, tree)
	})
	if err != nil {
		return err
	}
	return r.deployed(http.StatusOK, res)
}
