package minimesos

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

// The unversioned operator endpoints, such as /state, use their own JSON format. It differs from the JSON encoding of
// the protobuf messages (recording 33).

type object = map[string]any

// protoJSON returns the protobuf JSON encoding of a message, for embedding in an object.
func protoJSON(msg any) json.RawMessage { return appendJSON(nil, msg) }

func protoJSONList[T any](list []T) []json.RawMessage {
	out := make([]json.RawMessage, len(list))
	for i := range list {
		out[i] = protoJSON(&list[i])
	}
	return out
}

// writeJSON writes v as a JSON response, or as JSONP if the request has a jsonp parameter.
func writeJSON(w http.ResponseWriter, r *http.Request, v any) {
	data, err := json.Marshal(v)
	if err != nil {
		writeText(w, http.StatusInternalServerError, err.Error())
		return
	}

	if callback := r.FormValue("jsonp"); callback != "" {
		w.Header().Set("Content-Type", "text/javascript")
		data = slices.Concat([]byte(callback+"("), data, []byte(");"))
	} else {
		w.Header().Set("Content-Type", typeJSON)
	}
	w.Write(data) //nolint:errcheck // the client is gone
}

// jsonEndpoint returns a handler that calls the given function under the cluster's lock and writes the result as JSON.
func (c *Cluster) jsonEndpoint(build func(m *master, r *http.Request) any) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, isAuthenticated := c.authenticate(r)
		if c.cfg.AuthenticatesReads && !isAuthenticated && !strings.HasSuffix(r.URL.Path, "/version") {
			writeUnauthorized(w, "mesos-master-readonly")
			return
		}

		c.mu.Lock()
		m := c.master
		if m == nil {
			c.mu.Unlock()
			panic(http.ErrAbortHandler)
		}
		v := build(m, r)
		c.mu.Unlock()
		writeJSON(w, r, v)
	}
}

// object returns a JSON object that maps each resource name to its total. Scalars are numbers, and ranges and sets are
// formatted as strings. If full is true, cpus, mem, disk and gpus are present even when they are zero.
func (b resources) object(full bool) object {
	out := object{}
	if full {
		out = object{"cpus": 0.0, "mem": 0.0, "disk": 0.0, "gpus": 0.0}
	}

	spans, items := map[string][]span{}, map[string][]string{}
	for _, q := range b {
		if q.kind.template.Revocable != nil {
			continue
		}
		switch q.kind.valueType {
		case mesos.SCALAR:
			sum, _ := out[q.kind.name].(float64)
			out[q.kind.name] = float64(toMilli(sum)+q.milli) / 1000
		case mesos.RANGES:
			spans[q.kind.name] = mergeSpans(slices.Concat(spans[q.kind.name], q.spans))
		case mesos.SET:
			items[q.kind.name] = append(items[q.kind.name], q.items...)
		}
	}

	for name, s := range spans {
		out[name] = formatSpans(s)
	}
	for name, s := range items {
		out[name] = "{" + strings.Join(s, ", ") + "}"
	}
	return out
}

// byRole returns the reserved resources, grouped by role.
func (b resources) byRole() object {
	out := object{}
	for _, q := range b {
		if role := q.kind.role; role != "" && out[role] == nil {
			out[role] = b.filter(func(id *resourceKind) bool { return id.role == role }).object(true)
		}
	}
	return out
}

func isUnreserved(id *resourceKind) bool { return id.role == "" }

func unixSeconds(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return float64(t.UnixMicro()) / 1e6
}

func attributesObject(attrs []mesos.Attribute) object {
	out := object{}
	for i := range attrs {
		a := &attrs[i]
		switch a.Type {
		case mesos.SCALAR:
			out[a.Name] = a.GetScalar().GetValue()
		case mesos.RANGES:
			var s []span
			for _, x := range a.GetRanges().GetRange() {
				s = append(s, span{x.Begin, x.End})
			}
			out[a.Name] = formatSpans(s)
		case mesos.SET:
			out[a.Name] = "{" + strings.Join(a.GetSet().GetItem(), ", ") + "}"
		default:
			out[a.Name] = a.GetText().GetValue()
		}
	}
	return out
}

func capabilityNames(list []mesos.AgentInfo_Capability) []string {
	out := make([]string, len(list))
	for i := range list {
		out[i] = list[i].Type.String()
	}
	return out
}

// agentObject builds one entry of the "slaves" list. If full is true, it also includes the resources as protobuf
// messages.
func (m *master) agentObject(a *agent, full bool) object {
	n := a.node
	used, offered := a.usedResources(), a.offeredResources()
	out := object{
		"id":                   a.id,
		"hostname":             n.cfg.Hostname,
		"port":                 n.port,
		"attributes":           attributesObject(n.cfg.Attributes),
		"pid":                  n.pid(),
		"registered_time":      unixSeconds(a.registeredAt),
		"resources":            a.total.object(true),
		"used_resources":       used.object(true),
		"offered_resources":    offered.object(true),
		"reserved_resources":   a.total.byRole(),
		"unreserved_resources": a.total.filter(isUnreserved).object(true),
		"active":               a.connected && !a.deactivated,
		"deactivated":          a.deactivated,
		"version":              mesosVersion,
		"capabilities":         capabilityNames(agentCapabilities),
	}

	if !a.reregisteredAt.IsZero() {
		out["reregistered_time"] = unixSeconds(a.reregisteredAt)
	}
	if n.cfg.Domain != nil {
		out["domain"] = protoJSON(n.cfg.Domain)
	}
	if a.drain != nil {
		out["drain_info"] = protoJSON(m.agentMessage(a).DrainInfo)
		out["estimated_drain_start_time_seconds"] = float64(a.drain.since.Unix())
	}

	if full {
		reserved := map[string][]json.RawMessage{}
		for _, q := range a.total {
			if q.kind.role != "" {
				reserved[q.kind.role] = append(reserved[q.kind.role], protoJSONList(resources{q}.toProto(""))...)
			}
		}
		out["reserved_resources_full"] = reserved
		out["unreserved_resources_full"] = protoJSONList(a.total.filter(isUnreserved).toProto(""))
		out["used_resources_full"] = protoJSONList(used.toProto(""))
		out["offered_resources_full"] = protoJSONList(offered.toProto(""))
	}
	return out
}

func (m *master) slaves() []any {
	out := []any{}
	for _, a := range m.agentOrder {
		out = append(out, m.agentObject(a, false))
	}
	return out
}

// object returns the task in the JSON format of the unversioned endpoints.
func (t *task) object() object {
	out := object{
		"id":           t.id,
		"name":         t.info.Name,
		"framework_id": t.fw.id,
		"executor_id":  t.executor,
		"slave_id":     t.agent.id,
		"state":        t.state.String(),
		"resources":    t.resources.object(true),
		"role":         t.role,
	}

	statuses := []object{}
	for _, st := range t.statuses {
		s := object{"state": st.GetState().String(), "timestamp": st.GetTimestamp()}
		if st.ContainerStatus != nil {
			c := *st.ContainerStatus
			c.ExecutorPID = nil
			s["container_status"] = protoJSON(&c)
		}
		if st.Healthy != nil {
			s["healthy"] = *st.Healthy
		}
		statuses = append(statuses, s)
	}
	out["statuses"] = statuses

	if list := t.info.Labels.GetLabels(); len(list) > 0 {
		out["labels"] = protoJSONList(list)
	}
	if t.info.Discovery != nil {
		out["discovery"] = protoJSON(t.info.Discovery)
	}
	if t.info.Container != nil {
		out["container"] = protoJSON(t.info.Container)
	}
	if t.info.HealthCheck != nil {
		out["health_check"] = protoJSON(t.info.HealthCheck)
	}
	return out
}

func taskObjects(tasks []*task) []object {
	out := []object{}
	for _, t := range tasks {
		out = append(out, t.object())
	}
	return out
}

func (m *master) frameworkObject(fw *framework) object {
	names := []string{}
	for i := range fw.info.Capabilities {
		names = append(names, fw.info.Capabilities[i].Type.String())
	}

	used := fw.usedResources()
	var offered resources
	offers := []any{}
	for _, o := range sortedOffers(fw.offers) {
		offered = offered.plus(o.resources)
		offers = append(offers, object{
			"id":              o.id,
			"framework_id":    fw.id,
			"slave_id":        o.agent.id,
			"resources":       o.resources.object(true),
			"allocation_info": object{"role": o.role},
		})
	}

	executors := []any{}
	for _, a := range m.agentOrder {
		for key, ex := range a.executors {
			if key.framework == fw.id {
				executors = append(executors, object{
					"executor_id":  key.task,
					"name":         ex.info.GetName(),
					"framework_id": fw.id,
					"slave_id":     a.id,
					"resources":    ex.resources.object(true),
					"role":         ex.role,
				})
			}
		}
	}

	out := object{
		"id":                fw.id,
		"name":              fw.info.Name,
		"user":              fw.info.User,
		"roles":             fw.roles,
		"capabilities":      names,
		"hostname":          fw.info.GetHostname(),
		"webui_url":         fw.info.GetWebUiURL(),
		"checkpoint":        fw.info.GetCheckpoint(),
		"failover_timeout":  fw.info.GetFailoverTimeout(),
		"active":            fw.stream != nil,
		"connected":         fw.stream != nil,
		"recovered":         fw.recovered,
		"registered_time":   unixSeconds(fw.registeredAt),
		"unregistered_time": unixSeconds(fw.disconnectedAt),
		"used_resources":    used.object(true),
		"offered_resources": offered.object(true),
		"resources":         used.plus(offered).object(true),
		"tasks":             taskObjects(sortedTasks(fw.tasks)),
		"unreachable_tasks": taskObjects(sortedTasks(fw.unreachable)),
		"completed_tasks":   taskObjects(fw.completedTasks),
		"offers":            offers,
		"executors":         executors,
		"offer_constraints": object{},
	}

	if !fw.capabilities.multiRole && len(fw.roles) > 0 {
		out["role"] = fw.roles[0]
	}
	if fw.info.Principal != nil {
		out["principal"] = *fw.info.Principal
	}
	if list := fw.info.Labels.GetLabels(); len(list) > 0 {
		out["labels"] = protoJSONList(list)
	}
	if !fw.reregisteredAt.IsZero() {
		out["reregistered_time"] = unixSeconds(fw.reregisteredAt)
	}
	return out
}

// frameworksObject builds the /frameworks response. If frameworkID is not empty, the response includes only the
// framework with that ID.
func (m *master) frameworksObject(frameworkID string) object {
	live, completed := []any{}, []any{}
	for _, fw := range m.sortedFrameworks() {
		if frameworkID == "" || fw.id == frameworkID {
			live = append(live, m.frameworkObject(fw))
		}
	}
	for _, fw := range m.completed {
		if frameworkID == "" || fw.id == frameworkID {
			completed = append(completed, m.frameworkObject(fw))
		}
	}
	return object{"frameworks": live, "completed_frameworks": completed, "unregistered_frameworks": []any{}}
}

func (m *master) flagsObject() object {
	flags := object{}
	for _, f := range m.flags() {
		flags[f.Name] = f.GetValue()
	}
	return flags
}

func (m *master) state() object {
	out := m.frameworksObject("")
	names := []string{"AGENT_UPDATE", "AGENT_DRAINING", "QUOTA_V2"}
	activated := 0.0
	for _, a := range m.agentOrder {
		if a.connected && !a.deactivated {
			activated++
		}
	}

	recovered := []any{}
	for _, id := range slices.Sorted(maps.Keys(m.recoveredAgents)) {
		if n := m.c.registry.admitted[id]; n != nil {
			recovered = append(recovered, object{"id": id, "hostname": n.cfg.Hostname, "port": n.port})
		}
	}

	at := unixSeconds(m.started)
	fields := object{
		"version":            mesosVersion,
		"start_time":         at,
		"elected_time":       at,
		"id":                 m.id,
		"pid":                m.info.GetPID(),
		"hostname":           m.info.GetHostname(),
		"capabilities":       names,
		"activated_slaves":   activated,
		"deactivated_slaves": float64(len(m.agentOrder)) - activated,
		"unreachable_slaves": float64(len(m.c.registry.unreachable)),
		"leader":             m.info.GetPID(),
		"flags":              m.flagsObject(),
		"slaves":             m.slaves(),
		"recovered_slaves":   recovered,
		"leader_info": object{
			"id":       m.id,
			"pid":      m.info.GetPID(),
			"port":     m.info.GetPort(),
			"hostname": m.info.GetHostname(),
		},
		"orphan_tasks": []any{},
	}
	maps.Copy(out, fields)

	if d := m.c.cfg.Domain; d != nil {
		out["domain"] = protoJSON(d)
	}
	return out
}

// tasksObject builds the /tasks response, applying the request's filters. Tasks are sorted newest first unless
// order=asc.
func (m *master) tasksObject(r *http.Request) any {
	var all []*task
	wantedFramework := r.FormValue("framework_id")
	wantedTask := r.FormValue("task_id")
	for _, fw := range slices.Concat(m.sortedFrameworks(), m.completed) {
		if wantedFramework != "" && fw.id != wantedFramework {
			continue
		}
		for _, t := range slices.Concat(sortedTasks(fw.tasks), sortedTasks(fw.unreachable), fw.completedTasks) {
			if wantedTask == "" || t.id == wantedTask {
				all = append(all, t)
			}
		}
	}

	startTime := func(t *task) float64 {
		if len(t.statuses) == 0 {
			return 0
		}
		return t.statuses[0].GetTimestamp()
	}
	slices.SortStableFunc(all, func(a, b *task) int { return cmp.Compare(startTime(b), startTime(a)) })
	if r.FormValue("order") == "asc" {
		slices.Reverse(all)
	}

	limit, offset := 100, 0
	if n, err := strconv.Atoi(r.FormValue("limit")); err == nil && n >= 0 {
		limit = n
	}
	if n, err := strconv.Atoi(r.FormValue("offset")); err == nil && n >= 0 {
		offset = n
	}
	all = all[min(offset, len(all)):]
	return object{"tasks": taskObjects(all[:min(limit, len(all))])}
}

// summary builds the /state-summary response, which lists agents and frameworks with their task counts by state.
func (m *master) summary() object {
	states := []mesos.TaskState{
		mesos.TASK_STAGING, mesos.TASK_STARTING, mesos.TASK_RUNNING, mesos.TASK_KILLING, mesos.TASK_FINISHED,
		mesos.TASK_KILLED, mesos.TASK_FAILED, mesos.TASK_LOST, mesos.TASK_ERROR, mesos.TASK_UNREACHABLE,
	}
	count := func(out object, tasks []*task) {
		for _, s := range states {
			n := 0
			for _, t := range tasks {
				if t.state == s {
					n++
				}
			}
			out[s.String()] = n
		}
	}

	slaves, frameworks := []any{}, []any{}
	byAgent := map[*agent][]*task{}
	for _, fw := range m.sortedFrameworks() {
		f := m.frameworkObject(fw)
		all := slices.Concat(sortedTasks(fw.tasks), sortedTasks(fw.unreachable), fw.completedTasks)
		out := object{}
		for _, k := range []string{"id", "name", "used_resources", "offered_resources", "capabilities", "hostname",
			"webui_url", "active", "connected", "recovered"} {
			out[k] = f[k]
		}
		count(out, all)

		ids := []string{}
		for _, t := range all {
			byAgent[t.agent] = append(byAgent[t.agent], t)
			if !slices.Contains(ids, t.agent.id) {
				ids = append(ids, t.agent.id)
			}
		}
		out["slave_ids"] = ids
		frameworks = append(frameworks, out)
	}

	for _, a := range m.agentOrder {
		out := m.agentObject(a, false)
		count(out, byAgent[a])
		ids := []string{}
		for _, t := range byAgent[a] {
			if !slices.Contains(ids, t.fw.id) {
				ids = append(ids, t.fw.id)
			}
		}
		out["framework_ids"] = ids
		slaves = append(slaves, out)
	}
	return object{"hostname": m.info.GetHostname(), "slaves": slaves, "frameworks": frameworks}
}

func (m *master) rolesObject() object {
	out := []any{}
	for _, r := range m.viewRoles().Roles {
		ids := []string{}
		for _, f := range r.Frameworks {
			ids = append(ids, f.Value)
		}
		out = append(out, object{
			"name":       r.Name,
			"weight":     r.Weight,
			"frameworks": ids,
			"resources":  m.c.kinds.fromProto(r.Resources).object(false),
		})
	}
	return object{"roles": out}
}

func metricsObject(list []mesos.Metric) object {
	out := object{}
	for _, x := range list {
		out[x.Name] = x.GetValue()
	}
	return out
}
