package cli

import (
	"encoding/json"
	"net/http"
	"slices"

	"stadion/core"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/editable"
	"stadion/marathonapi/specdiff"
	"stadion/marathonapi/types"
)

// buildRequest returns the Marathon API request that applies a change. It rejects a change that would need several
// requests, because the change would be only partly applied if one of them failed.
func (m marathonBackend) buildRequest(ch types.Change) (request, error) {
	switch ch.Verb {
	case "deploy":
		return m.deployRequest(ch.Definitions)
	case "kill", "kill-scale", "wipe":
		return m.killRequest(ch)
	}
	if len(ch.IDs) > 1 {
		return request{}, unsupportedError(ch.Verb + " ID ID…")
	}
	id := core.PathID(ch.IDs[0])
	d, err := m.getDetail(id, "")
	if err != nil {
		return request{}, err
	}
	switch specPath := urlPath("/v2/"+string(d.Kind)+"s", id); {
	case ch.Verb == "delete":
		return request{method: http.MethodDelete, path: specPath}, nil
	case ch.Verb == "scale":
		return m.scaleRequest(id, ch.Value)
	case ch.Verb == "restart" && d.Kind == types.KindApp:
		return request{method: http.MethodPost, path: specPath + "/restart"}, nil
	case ch.Verb == "rollback" && ch.Value == "":
		return request{}, exitErrorf(exitUsage, "Specify a version, because Marathon does not record healthy versions.").
			withHint("List its versions: stadion history %s", id)
	case ch.Verb == "rollback" && d.Kind != types.KindGroup:
		return m.rollbackRequest(id, ch.Value)
	}
	return request{}, unsupportedError(ch.Verb + " of a " + string(d.Kind))
}

func (m marathonBackend) deployRequest(encoded []json.RawMessage) (request, error) {
	var defs []definition
	for _, data := range encoded {
		d, err := editable.Parse(data)
		if err != nil {
			return request{}, err
		}
		defs = append(defs, d)
	}
	if err := keepInstanceCounts(m, defs); err != nil {
		return request{}, err
	}
	switch {
	case !slices.ContainsFunc(defs, func(d definition) bool { return kindOf(d) == types.KindPod }):
		return request{http.MethodPut, "/v2/apps", defs, "partialUpdate=false"}, nil
	case len(defs) == 1:
		return request{method: http.MethodPut, path: urlPath("/v2/pods", defs[0].ID(core.Root)), body: defs[0]}, nil
	}
	return request{}, unsupportedError("deploy of a pod together with other definitions")
}

func (m marathonBackend) scaleRequest(id core.PathID, value string) (request, error) {
	specs, err := Find(m.ctx, m.api, id)
	apps := []map[string]any{}
	for _, s := range specs {
		n, err := definitions.ScaledCount(s.InstanceCount(), value)
		switch {
		case err != nil:
			return request{}, err
		case s.IsPod() && len(specs) > 1:
			return request{}, unsupportedError("scale of a group with pods")
		case s.IsPod():
			return m.deployRequest([]json.RawMessage{specdiff.Definition(s.WithInstances(n))})
		}
		apps = append(apps, map[string]any{"id": s.SpecID(), "instances": n})
	}
	return request{method: http.MethodPut, path: "/v2/apps", body: apps}, err
}

func (m marathonBackend) rollbackRequest(id core.PathID, version string) (request, error) {
	current, err := m.getSpec(id)
	if err != nil {
		return request{}, err
	}
	old, err := m.findVersion(current.RunSpec, version)
	if err != nil {
		return request{}, err
	}
	return m.deployRequest([]json.RawMessage{specdiff.Definition(old.WithInstances(current.InstanceCount()))})
}

func (m marathonBackend) killRequest(ch types.Change) (request, error) {
	all, err := m.listInstances("", "", 0)
	if err != nil {
		return request{}, err
	}
	var ids []core.InstanceID
	specs, pod := map[core.PathID]bool{}, core.PathID("")
	for _, id := range ch.IDs {
		i, err := findInstance(all.Rows, id)
		if err != nil {
			return request{}, err
		}
		// listInstances returns task IDs for apps and instance IDs for pods. An ID that parses as an instance ID
		// therefore belongs to a pod.
		if _, isPod := core.ParseInstanceID(string(i.ID)); isPod {
			pod = i.Spec
		}
		ids, specs[i.Spec] = append(ids, i.ID), true
	}
	query := map[string]string{"kill-scale": "scale=true", "wipe": "wipe=true"}[ch.Verb]
	switch {
	case pod == "":
		return request{http.MethodPost, "/v2/tasks/delete", map[string]any{"ids": ids}, query}, nil
	case len(specs) > 1 || ch.Verb == "kill-scale":
		return request{}, unsupportedError("task kill of a pod with --scale or together with other apps or pods")
	}
	return request{http.MethodDelete, urlPath("/v2/pods", pod) + "::instances", ids, query}, nil
}
