package handlers

import (
	"encoding/json"
	"errors"
	"net/http"
	"slices"

	"stadion/core"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/render"
	"stadion/marathonapi/types"
)

// groupEmbeds returns the parts to embed in a group response. By default, subgroups, apps and pods are embedded. If the
// request has an embed parameter, only the requested parts are embedded.
func (r *request) groupEmbeds() render.Embeds {
	if len(r.QueryParams()["embed"]) == 0 {
		return render.Embeds{Groups: true, Apps: true, Pods: true, Translation: r.translation()}
	}
	return r.parseGroupEmbeds()
}

func (s *Server) getGroup(r *request) error {
	id, _ := r.id()
	g, ok := r.snap.Group(id)
	if !ok {
		return doesNotExist("Group", id)
	}

	relatedTo, err := s.parseRelatedTo(r)
	if err != nil {
		return err
	}

	embed := r.groupEmbeds()
	if !embed.Stats && r.respondIfNotModified() {
		return nil
	}

	var only map[core.PathID]bool
	if relatedTo != "" {
		only = s.related.Tree(r.caller(), relatedTo)
	}
	return s.respondGroup(r, r.snap, g, embed, only)
}

// parseRelatedTo returns the ID in the parameter relatedTo, or "" if the response is not limited by it.
func (s *Server) parseRelatedTo(r *request) (core.PathID, error) {
	value := r.QueryParam(types.ParamRelatedTo)
	if value == "" || s.cfg.ExportKeys == nil {
		return "", nil
	}

	id, err := core.ParsePath(value, core.Root)
	if err != nil {
		return "", badRequest("relatedTo must be a valid ID: " + err.Error())
	}
	return id, nil
}

func (s *Server) respondGroup(r *request, tree core.Tree, g core.Group, embed render.Embeds, only map[core.PathID]bool) error {
	children := r.childrenBelow(tree, g.ID, only)
	return r.stream(func(e *render.Encoder) { s.writeGroup(e, r, tree, g, embed, children) })
}

// groupChildren indexes a subtree by parent group, so that a group can be encoded in one pass.
type groupChildren struct {
	apps   map[core.PathID][]render.ListedApp
	pods   map[core.PathID][]*core.Pod
	groups map[core.PathID][]core.Group
}

// childrenBelow returns the apps, pods and groups below a group that the client may view. Unless only is nil, it omits the IDs
// that are not in that set.
func (r *request) childrenBelow(tree core.Tree, id core.PathID, only map[core.PathID]bool) *groupChildren {
	children := &groupChildren{
		apps:   map[core.PathID][]render.ListedApp{},
		pods:   map[core.PathID][]*core.Pod{},
		groups: map[core.PathID][]core.Group{},
	}
	restricted := r.actor.IsRestricted()
	isOmitted := func(id core.PathID) bool { return only != nil && !only[id] }
	add := func(spec core.RunSpec, revision uint64) bool {
		if isOmitted(spec.SpecID()) || restricted && !r.actor.Allowed(auth.View, spec.SpecID()) {
			return true
		}

		parent := spec.SpecID().Parent()
		switch v := spec.(type) {
		case *core.App:
			children.apps[parent] = append(children.apps[parent], render.ListedApp{App: v, Revision: revision})
		case *core.Pod:
			children.pods[parent] = append(children.pods[parent], v)
		}
		return true
	}

	if tree == core.Tree(r.snap) && !restricted {
		r.snap.SpecRevisions(id)(add)
	} else {
		for spec := range tree.SpecsBelow(id) {
			add(spec, 0)
		}
	}

	for g := range tree.GroupsBelow(id) {
		if isOmitted(g.ID) || restricted && !r.actor.AllowedBelow(auth.View, g.ID) {
			continue
		}
		parent := g.ID.Parent()
		children.groups[parent] = append(children.groups[parent], g)
	}
	return children
}

// writeGroup encodes a group and its embedded parts, with the fields in Marathon's order.
func (s *Server) writeGroup(e *render.Encoder, r *request, tree core.Tree, g core.Group, embed render.Embeds, children *groupChildren) {
	e.StrField(`{"id":`, string(g.ID))

	writeList := func(key string, isEmbedded bool, writeElements func(first *bool)) {
		if !r.release().HasGroupList(key, r.QueryParams()["embed"]) {
			return
		}

		e.Raw(`,"` + key + `":[`)
		if isEmbedded {
			writeElements(new(true))
		}
		e.Raw("]")
	}

	writeList("apps", embed.Apps, func(first *bool) { s.caches.WriteApps(e, r.snap, children.apps[g.ID], embed, first) })
	writeList("pods", embed.Pods, func(first *bool) {
		for _, p := range children.pods[g.ID] {
			e.Comma(first)
			s.caches.WritePodStatus(e, r.snap, p, embed.Translation)
		}
	})
	writeList("groups", embed.Groups, func(first *bool) {
		for _, child := range children.groups[g.ID] {
			e.Comma(first)
			s.writeGroup(e, r, tree, child, embed, children)
		}
	})

	e.Raw(`,"dependencies":[`)
	for i, d := range g.Dependencies {
		if i > 0 {
			e.Raw(",")
		}
		e.Str(string(d))
	}

	e.Raw(`],"version":`)
	e.Timestamp(r.snap.VisibleVersion(tree.TreeVersion())) // every group reports the version of the whole tree
	if isEnforced := r.release().EnforceRole(g.EnforceRole); isEnforced != nil {
		e.Raw(`,"enforceRole":`)
		e.JSON(*isEnforced)
	}
	e.Raw("}")
	e.FlushIfFull()
}

// listGroupApps responds with a JSON array of all apps below a group. The array is empty if the group does not exist.
func (s *Server) listGroupApps(r *request) error {
	id, _ := r.id()
	embed := r.parseGroupEmbeds()
	return r.stream(func(e *render.Encoder) {
		e.Raw("[")
		first := true
		s.caches.WriteApps(e, r.snap, r.visibleApps(id), embed, &first)
		e.Raw("]")
	})
}

// listGroupVersions lists the versions of the tree that contain the group, newest first.
func (s *Server) listGroupVersions(r *request) error {
	id, _ := r.id()
	if _, ok := r.snap.Group(id); !ok {
		return doesNotExist("Group", id)
	}

	out := []core.Timestamp{}
	for root := range r.snap.Roots() {
		if root.Amends != 0 {
			continue
		}
		if id != core.Root {
			tree, _ := r.snap.RootAt(root.Version)
			if _, existed := tree.Group(id); !existed {
				continue
			}
		}
		out = append(out, root.Version)
	}

	slices.Reverse(out)
	return r.respond(http.StatusOK, out)
}

func (s *Server) getGroupVersion(r *request) error {
	version, err := core.ParseTimestamp(r.vars["version"])
	if err != nil {
		return err
	}

	id, _ := r.id()
	tree, ok := r.snap.RootAt(version)
	if !ok {
		return doesNotExist("Group", id)
	}
	g, ok := tree.Group(id)
	if !ok {
		return doesNotExist("Group", id)
	}

	embed := r.groupEmbeds() // Apps in an old version have no runtime state to embed.
	return s.respondGroup(r, tree, g,
		render.Embeds{Groups: embed.Groups, Apps: embed.Apps, Pods: embed.Pods, Translation: embed.Translation}, nil)
}

func (s *Server) createGroup(r *request) error {
	id, body, err := r.idAndBody(invalidGroupID)
	if err != nil {
		return err
	}

	res, err := s.update(r, r.boolParam("force"), nil, func(tree core.Tree) (core.Change, error) {
		return r.groupChange(id, body, true, tree)
	})
	if err != nil {
		return err
	}

	s.setLocation(r, string(bodyGroupID(id, body)))
	return r.respondDeployment(http.StatusCreated, res)
}

// groupChange converts the body of a POST or PUT request for a group into a change. As in Marathon, the events of the
// change name the parent of the group that the URL addresses, regardless of the ID in the body.
func (r *request) groupChange(path core.PathID, body []byte, create bool, tree core.Tree) (core.Change, error) {
	ch, err := r.definitions.PutGroup(path, body, create, tree)
	if err != nil {
		return ch, err
	}
	ch.GroupID = path.Parent()
	return ch, nil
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
	id, body, err := r.idAndBody(invalidGroupID)
	if err != nil {
		return err
	}

	r.isScaling = definitions.HasScaleBy(body)
	r.hasCounts = true
	res, err := s.update(r, r.boolParam("force"), nil, func(tree core.Tree) (core.Change, error) {
		return r.groupChange(id, body, false, tree)
	})
	if err != nil {
		return err
	}
	return r.respondDeployment(http.StatusOK, res)
}

func (s *Server) patchGroup(r *request) error {
	id, _ := r.id()
	body, err := r.readBody()
	if err != nil {
		return err
	}

	_, err = s.update(r, false, nil, func(tree core.Tree) (core.Change, error) {
		return r.definitions.PatchGroup(id, body, tree)
	})
	var e *core.Error
	if errors.As(err, &e) && e.Kind == core.NotFound {
		return doesNotExist("Group", id)
	}
	if err != nil {
		return err
	}
	return r.NoContent(http.StatusOK)
}

func (s *Server) deleteGroup(r *request) error {
	id, _ := r.id()
	_, hasID := r.vars["id"]
	res, err := s.update(r, r.boolParam("force"), nil, func(tree core.Tree) (core.Change, error) {
		if !hasID {
			return r.definitions.ClearRoot(tree), nil
		}
		return r.definitions.RemoveGroup(id, tree)
	})

	if err != nil {
		return err
	}
	return r.respondDeployment(http.StatusOK, res)
}
