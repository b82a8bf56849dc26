package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/client"
	"stadion/marathonapi/specdiff"
	"stadion/marathonapi/types"
)

// marathonBackend is the backend for a server that has only Marathon's API. That API does not provide statuses,
// explanations or the authors of changes, so those fields stay empty.
type marathonBackend struct {
	ctx context.Context
	api *client.Client
}

func notFound(format string, args ...any) error {
	return core.Errorf(core.NotFound, format, args...)
}

func (m marathonBackend) get(path string) (gjson.Result, error) { return getJSON(m.ctx, m.api, path) }

func getJSON(ctx context.Context, api *client.Client, path string) (gjson.Result, error) {
	var data json.RawMessage
	err := api.Get(ctx, path, &data)
	return gjson.ParseBytes(data), err
}

func parseTimestamp(v gjson.Result) core.Timestamp {
	t, _ := core.ParseTimestamp(v.Str) // A missing value yields the zero timestamp.
	return t
}

// marathonSpec is an app or pod together with Marathon's raw JSON response. For an app, the JSON includes task counts
// and tasks. For a pod, it includes the status.
type marathonSpec struct {
	core.RunSpec
	info gjson.Result
}

func decodeSpec(data string, isPod bool) (core.RunSpec, error) {
	spec := core.RunSpec(&core.App{})
	if isPod {
		spec = &core.Pod{}
	}
	return spec, json.Unmarshal([]byte(data), spec)
}

func newMarathonSpec(info gjson.Result) (marathonSpec, error) {
	pod := info.Get("spec")
	spec, err := decodeSpec(cmp.Or(pod.Raw, info.Raw), pod.Exists())
	return marathonSpec{spec, info}, err
}

func (m marathonBackend) getSpec(id core.PathID) (marathonSpec, error) {
	if id == core.Root {
		return marathonSpec{}, notFound("/ is a group.")
	}
	info, err := m.get(urlPath("/v2/apps", id))
	if info = info.Get("app"); isNotFound(err) {
		info, err = m.get(urlPath("/v2/pods", id) + "::status")
	}
	if err != nil {
		return marathonSpec{}, err
	}
	return newMarathonSpec(info)
}

// listSpecs returns all apps and pods, sorted by ID.
func (m marathonBackend) listSpecs(embed string) (all []marathonSpec, err error) {
	apps, err := m.get("/v2/apps?embed=apps." + embed)
	if err != nil {
		return nil, err
	}
	pods, err := m.get("/v2/pods/::status")
	if err != nil && !isNotFound(err) { // Marathon has no pods before 1.4.
		return nil, err
	}
	for _, info := range append(apps.Get("apps").Array(), pods.Array()...) {
		s, err := newMarathonSpec(info)
		if err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b marathonSpec) int { return cmp.Compare(a.SpecID(), b.SpecID()) })
	return all, nil
}

func (s marathonSpec) toRow() types.Row {
	kind, serving := types.KindApp, "tasksRunning"
	if s.IsPod() {
		kind, serving = types.KindPod, `instances.#(status=="STABLE")#|#`
	} else if s.HasHealthChecks() {
		serving = "tasksHealthy"
	}
	n, perInstance := s.InstanceCount(), core.RequestedResources(s.RunSpec)
	return types.Row{ID: s.SpecID(), Kind: kind, Apps: 1, Serving: min(int(s.info.Get(serving).Int()), n), Desired: n,
		Version: format.Version(s.RunSpec), CPUs: perInstance.CPUs * float64(n), Mem: perInstance.Mem * float64(n),
		Changed: types.ChangeInfo{At: s.SpecVersion()}}
}

// matches reports whether the spec matches one search term. It returns an error for terms that need more than the
// definition, such as is:failing, because Marathon does not provide that information.
func (s marathonSpec) matches(term string) (bool, error) {
	switch key, value, isPair := strings.Cut(term, ":"); {
	case !isPair:
		return strings.Contains(string(s.SpecID()), term), nil
	case term == "is:app" || term == "is:pod":
		return s.IsPod() == (value == "pod"), nil
	case key == "is" || key == "by" || key == "host":
		return false, unsupportedError("list " + term)
	case key == "image":
		return strings.Contains(strings.Join(core.Images(s.RunSpec), " "), value), nil
	default:
		label, has := s.SpecLabels()[key]
		return has && (value == "" || strings.EqualFold(label, value)), nil
	}
}

// unsupportedError is the error for an operation that Marathon does not support. Its value names the operation.
type unsupportedError string

func (u unsupportedError) Error() string { return string(u) + " requires Stadion" }

func firstN[T any](all []T, limit int) []T { return all[:min(len(all), cmp.Or(limit, len(all)))] }

func (m marathonBackend) listApps(search, sort string, limit int) (*types.StatusList, error) {
	if sort != "" {
		return nil, unsupportedError("--sort")
	}
	all, err := m.listSpecs("counts")
	list := &types.StatusList{Rows: []types.Row{}}
	for _, s := range all {
		if !slices.ContainsFunc(strings.Fields(search), func(term string) bool {
			ok, matchErr := s.matches(term)
			err = cmp.Or(err, matchErr)
			return !ok
		}) {
			list.Rows = append(list.Rows, s.toRow())
		}
	}
	list.Total, list.Rows = len(list.Rows), firstN(list.Rows, limit)
	return list, err
}

func (m marathonBackend) getDetail(id core.PathID, version string) (*types.StatusDetail, error) {
	s, err := m.getSpec(id)
	if isNotFound(err) {
		return m.groupDetail(id)
	}
	if err != nil {
		return nil, err
	}
	d := &types.StatusDetail{Row: s.toRow(), Deployment: s.info.Get("deployments.0.id").Str, Resident: s.IsResident()}
	spec := s.RunSpec
	if version != "" {
		if spec, err = m.findVersion(spec, version); err != nil {
			return nil, err
		}
	}
	d.Stamp, d.Definition = spec.SpecVersion(), specdiff.Definition(spec)
	d.Facts = specdiff.Values([]byte(gjson.GetBytes(d.Definition, "{cmd,args,container.docker.image,cpus,mem}").Raw))
	return d, nil
}

func (m marathonBackend) groupDetail(id core.PathID) (*types.StatusDetail, error) {
	d := &types.StatusDetail{Row: types.Row{ID: id, Kind: types.KindGroup}}
	if _, err := m.get(urlPath("/v2/groups", id) + "?embed=group.groups"); isNotFound(err) {
		d.Kind = types.KindNone
	} else if err != nil {
		return nil, err
	}
	all, err := m.listSpecs("counts")
	for _, s := range all {
		if row := s.toRow(); row.ID.IsBelow(id) {
			d.Apps, d.Serving, d.Desired = d.Apps+1, d.Serving+row.Serving, d.Desired+row.Desired
		} else if d.Kind == types.KindNone && row.ID.Name() == id.Name() {
			d.Similar = append(d.Similar, row.ID)
		}
	}
	return d, err
}

// listVersions returns the stored versions of an app or pod, newest first.
func (m marathonBackend) listVersions(current core.RunSpec) (all []core.RunSpec, err error) {
	versionsPath, field := urlPath("/v2/apps", current.SpecID())+"/versions", "versions"
	if current.IsPod() {
		versionsPath, field = urlPath("/v2/pods", current.SpecID())+"::versions", "@this"
	}
	versions, err := m.get(versionsPath)
	for _, version := range versions.Get(field).Array() {
		response, err := m.get(versionsPath + "/" + version.Str)
		if err != nil {
			return nil, err
		}
		spec, err := decodeSpec(response.Raw, current.IsPod())
		if err != nil {
			return nil, err
		}
		all = append(all, spec)
	}
	slices.SortFunc(all, func(a, b core.RunSpec) int { return cmp.Compare(b.SpecVersion(), a.SpecVersion()) })
	return all, err
}

// findVersion returns the newest version whose timestamp or display name equals name.
func (m marathonBackend) findVersion(current core.RunSpec, name string) (core.RunSpec, error) {
	all, err := m.listVersions(current)
	for _, spec := range all {
		if spec.SpecVersion().String() == name || format.Version(spec) == name {
			return spec, nil
		}
	}
	return nil, cmp.Or(err, notFound("%s has no version %s.", current.SpecID(), name))
}

func (m marathonBackend) getHistory(id core.PathID, limit int) (*types.History, error) {
	s, err := m.getSpec(id)
	if isNotFound(err) {
		return nil, unsupportedError("history GROUP")
	} else if err != nil {
		return nil, err
	}
	all, err := m.listVersions(s.RunSpec)
	h := &types.History{Page: types.Page{Total: len(all)}}
	for n, spec := range firstN(all, limit) {
		e := types.HistoryEvent{ChangeInfo: types.ChangeInfo{At: spec.SpecVersion()}, Stamp: spec.SpecVersion(),
			Version: format.Version(spec)}
		if n+1 < len(all) {
			e.Before = all[n+1].SpecVersion()
			e.Fields = maskSecrets(specdiff.DiffFields(specdiff.Definition(all[n+1]), specdiff.Definition(spec)))
		}
		h.Events = append(h.Events, e)
	}
	return h, err
}

// toInstance converts Marathon's JSON for a task, a last task failure or a pod instance to an InstanceStatus. The
// status string is copied unchanged.
func (s marathonSpec) toInstance(v gjson.Result) types.InstanceStatus {
	either := func(a, b string) gjson.Result { return v.Get("[" + a + "," + b + "].0") }
	id, version := either("id", "taskId").Str, parseTimestamp(v.Get("version"))
	i := types.InstanceStatus{ID: core.InstanceID(id), Spec: s.SpecID(),
		Status: core.Status(either("state", "status").Str),
		Host:   either("host", "agentHostname").Str, Since: parseTimestamp(either("startedAt", "statusSince")), Stamp: version,
		Tasks: []core.TaskID{core.TaskID(id)}, Version: format.Version(s.RunSpec)}
	if i.Outdated = version != 0 && !s.SpecVersionInfo().IsUpToDate(version); i.Outdated {
		i.Version = format.Time(version)
	}
	for _, port := range v.Get("ports").Array() {
		i.Ports = append(i.Ports, int(port.Int()))
	}
	return i
}

func (m marathonBackend) listInstances(id core.PathID, host string, limit int) (_ *types.InstanceList, err error) {
	specs := make([]marathonSpec, 1)
	if id == "" {
		specs, err = m.listSpecs("tasks")
	} else {
		specs[0], err = m.getSpec(id)
	}
	if err != nil {
		return nil, err
	}
	list := &types.InstanceList{Rows: []types.InstanceStatus{}}
	for _, s := range specs {
		for _, v := range s.info.Get(map[bool]string{false: "tasks", true: "instances"}[s.IsPod()]).Array() {
			if i := s.toInstance(v); host == "" || i.Host == host {
				list.Rows = append(list.Rows, i)
			}
		}
		if f := s.info.Get("lastTaskFailure"); f.Exists() {
			i := s.toInstance(f)
			i.Failed, i.Note, i.Since = true, "failed: "+f.Get("message").Str, parseTimestamp(f.Get("timestamp"))
			list.Ended = append(list.Ended, i)
		}
	}
	list.Total, list.Rows = len(list.Rows), firstN(list.Rows, limit)
	return list, nil
}

func (m marathonBackend) getInstance(id string) (*types.InstanceStatus, error) {
	all, err := m.listInstances("", "", 0)
	if err != nil {
		return nil, err
	}
	return findInstance(all.Rows, id)
}

func findInstance(all []types.InstanceStatus, id string) (*types.InstanceStatus, error) {
	return findUnique(all, "instance "+id, func(i types.InstanceStatus) bool {
		return string(i.ID) == id || shortName(i) == id
	})
}

func findUnique[T any](all []T, description string, matches func(T) bool) (*T, error) {
	n := slices.IndexFunc(all, matches)
	if n < 0 || slices.ContainsFunc(all[n+1:], matches) {
		return nil, notFound("The %s was not found or is ambiguous.", description)
	}
	return &all[n], nil
}

func (m marathonBackend) listDeployments() (*types.DeploymentList, error) {
	all, err := m.get("/v2/deployments")
	list := &types.DeploymentList{Rows: []types.DeploymentStatus{}}
	for _, v := range all.Array() {
		d := types.DeploymentStatus{ID: v.Get("id").Str, Started: types.ChangeInfo{At: parseTimestamp(v.Get("version"))},
			Text: fmt.Sprintf("step %s of %s", v.Get("currentStep"), v.Get("totalSteps"))}
		for _, spec := range v.Get("[affectedApps,affectedPods].@flatten").Array() {
			id := core.PathID(spec.Str)
			d.Steps, d.Apps = append(d.Steps, types.DeploymentStep{Spec: id}), d.Apps+1
			for d.Title = cmp.Or(d.Title, id); !id.IsWithin(d.Title); {
				d.Title = d.Title.Parent()
			}
		}
		list.Rows = append(list.Rows, d)
	}
	list.Total, list.Running = len(list.Rows), len(list.Rows)
	return list, err
}

func (m marathonBackend) getDeployment(prefix string) (*types.DeploymentStatus, error) {
	all, err := m.listDeployments()
	if err != nil {
		return nil, err
	}
	return findUnique(all.Rows, "deployment "+prefix, func(d types.DeploymentStatus) bool {
		return strings.HasPrefix(d.ID, prefix)
	})
}
