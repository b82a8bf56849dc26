package handlers

import (
	"bytes"
	"fmt"
	"net/http"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/render"
	"stadion/marathonapi/types"
)

// podID returns the ID in the path of a pod route. Unlike app routes, pod routes reject an invalid ID with 422.
func (r *request) podID() (core.PathID, error) {
	id, _ := r.id()
	var v core.Violations
	definitions.CheckPath(string(id), "/", &v)
	return id, v.Err(core.ValidationFailedMessage)
}

// lookupPod returns the pod whose ID is in the URL path, or a 404 error.
func (r *request) lookupPod() (*core.Pod, error) {
	return r.findPod(func(id core.PathID) error { return doesNotExist("Pod", id) })
}

// findPod returns the pod whose ID is in the URL path. If the pod does not exist, findPod returns the error from
// whenMissing. The caller supplies that error because it differs between Marathon's routes.
func (r *request) findPod(whenMissing func(core.PathID) error) (*core.Pod, error) {
	id, err := r.podID()
	if err != nil {
		return nil, err
	}
	if p, ok := core.Lookup[*core.Pod](r.snap, id); ok {
		return p, nil
	}
	return nil, whenMissing(id)
}

func (s *Server) listPods(r *request) error {
	if r.respondIfNotModified() {
		return nil
	}

	return r.stream(func(e *render.Encoder) {
		e.Raw("[")
		first := true
		for p := range r.visiblePods {
			e.Comma(&first)
			e.JSON(p)
			e.FlushIfFull()
		}
		e.Raw("]")
	})
}

// getPod handles GET /v2/pods/{id}. As in Marathon, the message of its 404 response is itself a JSON document.
func (s *Server) getPod(r *request) error {
	p, err := r.findPod(func(id core.PathID) error {
		return notFoundDirect(fmt.Sprintf(`{"message": "pod with %s does not exist"}`, id))
	})
	if err != nil {
		return err
	}
	return r.respond(http.StatusOK, p)
}

func (s *Server) createPod(r *request) error {
	body, err := r.readBody()
	if err != nil {
		return err
	}

	pod, res, err := putSpec(s, r, "pod_created_event", func(tree core.Tree) (*core.Pod, error) {
		return r.definitions.CreatePod(body, tree)
	})
	if err != nil {
		if pod == nil {
			s.reportFailedChange(r, bodyGroupID(core.Root, body).Parent(), err)
		}
		return err
	}

	s.setLocation(r, string(pod.ID))
	return s.respondStoredPod(r, http.StatusCreated, pod, res)
}

// respondStoredPod responds with the pod that the request stored. As in Marathon, it has a new version even if nothing changed.
func (s *Server) respondStoredPod(r *request, status int, sent *core.Pod, res machine.UpdateResult) error {
	r.Response().Header().Set(deploymentHeader, res.Deployment)

	spec, ok := r.snap.SpecAt(sent.ID, res.Version)
	if !ok {
		spec, ok = r.snap.Spec(sent.ID)
	}
	if p, isPod := spec.(*core.Pod); ok && isPod {
		sent = p
	}

	response := *sent
	response.Version = res.Version
	return r.respond(status, &response)
}

func (s *Server) putPod(r *request) error {
	id, body, err := r.idAndBody(invalidSpecID)
	if err != nil {
		return err
	}

	pod, res, err := putSpec(s, r, "pod_updated_event", func(tree core.Tree) (*core.Pod, error) {
		return r.definitions.PutPod(id, body, tree)
	})
	if err != nil {
		return err
	}
	return s.respondStoredPod(r, http.StatusOK, pod, res)
}

func (s *Server) deletePod(r *request) error {
	id, err := r.podID()
	if err != nil {
		return err
	}

	res, err := s.update(r, r.boolParam("force"), r.origin("pod_deleted_event", id),
		func(tree core.Tree) (core.Change, error) {
			if spec, ok := tree.Spec(id); !ok || !spec.IsPod() {
				return core.Change{}, doesNotExist("Pod", id)
			}
			return core.Change{Remove: []core.PathID{id}, GroupID: id.Parent(), DestroyRequest: core.SpecDeleted}, nil
		})
	if err != nil {
		return err
	}

	r.Response().Header().Set(deploymentHeader, res.Deployment)
	s.setLocation(r, "/"+res.Deployment)
	return r.NoContent(http.StatusAccepted)
}

func (s *Server) listPodStatuses(r *request) error {
	return r.stream(func(e *render.Encoder) {
		e.Raw("[")
		first := true
		for p := range r.visiblePods {
			e.Comma(&first)
			writePodStatus(e, r.podStatus(p))
		}
		e.Raw("]")
	})
}

func (s *Server) getPodStatus(r *request) error {
	p, err := r.lookupPod()
	if err != nil {
		return err
	}
	return r.respondPlainJSON(r.podStatus(p))
}

// podStatus returns the status of a pod. With embed=stopping, it marks the instances that are about to be killed.
func (r *request) podStatus(p *core.Pod) types.PodStatus {
	status := render.PodStatus(r.snap, p)
	if r.hasEmbed("serving") {
		status.Serving = render.Serving(r.snap, p)
	}

	if r.hasEmbed("stopping") {
		render.MarkStopping(r.snap, &status)
	}
	return status
}

func writePodStatus(e *render.Encoder, status types.PodStatus) {
	data, err := core.EncodeJSON(status)
	if err != nil {
		e.Fail(err)
		return
	}
	e.RawBytes(toPlainJSON(data))
	e.FlushIfFull()
}

// respondPlainJSON responds with v in the format that toPlainJSON produces.
func (r *request) respondPlainJSON(v any) error {
	data, err := core.EncodeJSON(v)
	if err != nil {
		return err
	}
	return r.Blob(http.StatusOK, typeJSON, toPlainJSON(data))
}

// toPlainJSON converts JSON to the format that Marathon uses for pod status. In that format, whole numbers have no
// fractional part, and a pod's placement field is omitted if it is empty.
func toPlainJSON(json []byte) []byte {
	return bytes.ReplaceAll(definitions.PlainNumbers(json), []byte(`,"placement":{}`), nil)
}

func (s *Server) listPodVersions(r *request) error {
	p, err := r.lookupPod()
	if err != nil {
		return err
	}
	return r.respond(http.StatusOK, versionsNewestFirst(r.snap.SpecVersions(p.ID)))
}

func (s *Server) getPodVersion(r *request) error {
	version, err := core.ParseTimestamp(r.vars["version"])
	if err != nil {
		return err
	}
	id, err := r.podID()
	if err != nil {
		return err
	}

	spec, ok := r.snap.SpecAt(id, version)
	if p, isPod := spec.(*core.Pod); ok && isPod {
		return r.respond(http.StatusOK, p)
	}
	return doesNotExist("Pod", id)
}

// lookupInstancesPod returns the pod whose ID is in the URL path, or the 404 error that the ::instances routes use.
func (r *request) lookupInstancesPod() (*core.Pod, error) {
	return r.findPod(func(id core.PathID) error { return notFound("Path '" + string(id) + "' does not exist") })
}

func (s *Server) killPodInstances(r *request) error {
	body, err := r.readBody()
	if err != nil {
		return err
	}
	var ids []string
	if err := decodeBody(body, &ids); err != nil {
		return err
	}

	var invalid []core.Detail
	for i, ref := range ids {
		ids[i] = s.expandInstanceID(r, ref)
		if _, ok := core.ParseInstanceID(ids[i]); !ok {
			invalid = append(invalid, core.Detail{Path: fmt.Sprintf("/(%d)", i),
				Errors: []string{"is not a valid instance ID"}})
		}
	}
	if invalid != nil {
		return &core.Error{Kind: core.Invalid, Message: core.ValidationFailedMessage, Details: invalid}
	}

	pod, err := r.lookupInstancesPod()
	if err != nil {
		return err
	}
	instances := []*core.Instance{}
	for _, id := range ids {
		if i, ok := r.snap.Instance(core.InstanceID(id)); ok && i.Spec == pod.ID && !i.IsExpunged() {
			instances = append(instances, i)
		}
	}

	if err := s.kill(r, instances, r.boolParam("wipe")); err != nil {
		return err
	}

	out := make([]instanceInfo, len(instances))
	for n, i := range instances {
		out[n] = newInstanceInfo(i, pod)
	}
	return r.respond(http.StatusOK, out)
}

func (s *Server) killPodInstance(r *request) error {
	pod, err := r.lookupInstancesPod()
	if err != nil {
		return err
	}

	id := r.vars["instance"]
	if _, ok := core.ParseInstanceID(id); !ok {
		return core.NewValidationError("/", "is not a valid instance ID")
	}
	i, ok := r.snap.Instance(core.InstanceID(id))
	if !ok || i.Spec != pod.ID || i.IsExpunged() {
		return doesNotExist("Task", id)
	}

	if err := s.kill(r, []*core.Instance{i}, r.boolParam("wipe")); err != nil {
		return err
	}
	return r.respondPlainJSON(newInstanceInfo(i, pod))
}

// instanceInfo is a pod instance as the ::instances routes return it.
type instanceInfo struct {
	ID    core.InstanceID `json:"instanceId"`
	State struct {
		Condition   string         `json:"condition"`
		Since       core.Timestamp `json:"since"`
		ActiveSince core.Timestamp `json:"activeSince,omitzero"`
		Healthy     *bool          `json:"healthy,omitempty"`
		Goal        string         `json:"goal"`
	} `json:"state"`
	Agent       *agentInfo               `json:"agentInfo,omitempty"`
	Version     core.Timestamp           `json:"runSpecVersion"`
	Unreachable core.UnreachableStrategy `json:"unreachableStrategy"`
}

type agentInfo struct {
	Host       string                 `json:"host"`
	ID         string                 `json:"agentId,omitempty"`
	Region     string                 `json:"region,omitempty"`
	Zone       string                 `json:"zone,omitempty"`
	Attributes []render.AttributeInfo `json:"attributes"`
}

func newInstanceInfo(i *core.Instance, pod *core.Pod) instanceInfo {
	out := instanceInfo{ID: i.ID, Version: i.Version, Unreachable: pod.UnreachablePolicy()}
	out.State.Condition = i.Condition.String()
	out.State.Goal = i.Goal.String()
	out.State.Since = i.Since
	out.State.ActiveSince = i.ActiveSince
	out.State.Healthy = i.Healthy.Ptr()

	if a := i.Agent; a != nil {
		out.Agent = &agentInfo{Host: a.Host, ID: a.ID, Region: a.Region, Zone: a.Zone, Attributes: []render.AttributeInfo{}}
		for _, attribute := range a.Attributes {
			out.Agent.Attributes = append(out.Agent.Attributes, render.AttributeInfo{Name: attribute.Name, Text: &attribute.Value})
		}
	}
	return out
}
