package migrate

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"stadion/core"
	"stadion/offers"
)

// minuteMs makes an incarnation of a time: more than any instance can have had, so that no task id comes twice.
const minuteMs = 60000

// conditions of the Mesos states that a task can show. What is not among them has ended.
var conditions = map[string]core.Condition{"TASK_STAGING": core.Staging, "TASK_STARTING": core.Starting,
	"TASK_RUNNING": core.Running,
	"TASK_KILLING": core.Killing, "TASK_UNREACHABLE": core.Unreachable, "TASK_FINISHED": core.Finished,
	"TASK_FAILED": core.Failed,
	"TASK_ERROR":  core.ErrorCondition}

// conditionOf reads a state. Marathon shows a reservation that waits for its task as staging, without a version.
func conditionOf(state string, version core.Timestamp) core.Condition {
	c, known := conditions[state]
	if !known || c == core.Staging && version == 0 {
		return core.Killed
	}
	return c
}

// volumeText is a persistent volume as the API shows it.
type volumeText struct {
	ContainerPath string `json:"containerPath"`
	PersistenceID string `json:"persistenceId"`
}

// taskText is a task of an app as the API shows it (http-api.md 5.1).
type taskText struct {
	ID          core.TaskID      `json:"id"`
	App         core.PathID      `json:"appId"`
	Host        string           `json:"host"`
	Agent       string           `json:"slaveId"`
	State       string           `json:"state"`
	Ports       []int            `json:"ports"`
	IPs         []core.IPAddress `json:"ipAddresses"`
	StagedAt    core.Timestamp   `json:"stagedAt"`
	StartedAt   core.Timestamp   `json:"startedAt"`
	Version     core.Timestamp   `json:"version"`
	Region      string           `json:"region"`
	Zone        string           `json:"zone"`
	Role        string           `json:"role"`
	Volumes     []volumeText     `json:"localVolumes"`
	HealthCheck []struct {
		Alive bool `json:"alive"`
	} `json:"healthCheckResults"`
}

// agents reads the attributes of agents, which constraints compare and which Marathon does not show.
func (b *importer) agents() error {
	if len(b.src.Agents) == 0 {
		b.r.Warnings = append(b.r.Warnings, "attributes of agents are not known: constraints on them do not count the tasks that run now")
		return nil
	}
	var list struct {
		Slaves []struct {
			ID         string                     `json:"id"`
			Attributes map[string]json.RawMessage `json:"attributes"`
		} `json:"slaves"`
	}
	if err := decode("agents of the Mesos master", b.src.Agents, &list); err != nil {
		return err
	}
	for _, s := range list.Slaves {
		a := &core.AgentInfo{ID: s.ID}
		for _, name := range slices.Sorted(maps.Keys(s.Attributes)) {
			a.Attributes = append(a.Attributes, core.Attribute{Name: name, Value: attributeText(s.Attributes[name])})
		}
		b.r.agents[s.ID] = a
	}
	return nil
}

// attributeText is an attribute of /slaves in the form of behaviour.md 5.5.1.
func attributeText(raw json.RawMessage) string {
	var text string
	if json.Unmarshal(raw, &text) == nil {
		if items, isSet := strings.CutPrefix(text, "{"); isSet {
			sorted := slices.Sorted(strings.SplitSeq(strings.TrimSuffix(items, "}"), ", "))
			return "{" + strings.Join(sorted, ",") + "}"
		}
		if strings.HasPrefix(text, "[") { // ranges, which the master keeps in order
			return strings.ReplaceAll(text, " ", "")
		}
		return text
	}
	var number float64
	if json.Unmarshal(raw, &number) == nil {
		return offers.FormatScalar(number)
	}
	return string(raw)
}

// agent is one value per agent, shared by its instances.
func (b *importer) agent(id, host, region, zone string) *core.AgentInfo {
	a := b.r.agents[id]
	if a == nil {
		a = &core.AgentInfo{ID: id}
		b.r.agents[id] = a
	}
	if a.Host == "" {
		a.Host, a.Region, a.Zone = host, region, zone
	}
	return a
}

func (b *importer) leave(what, why string) {
	b.r.Left = append(b.r.Left, what+": "+why)
}

func (b *importer) tasks() error {
	var list struct {
		Tasks []json.RawMessage `json:"tasks"`
	}
	if err := decode("/v2/tasks", b.src.Tasks, &list); err != nil {
		return err
	}
	for _, text := range list.Tasks {
		var t taskText
		err := json.Unmarshal(text, &t)
		b.shown[t.ID] = true
		if err != nil {
			b.leave("task "+string(t.ID), err.Error())
			continue
		}
		b.task(&t)
	}
	return nil
}

func (b *importer) task(t *taskText) {
	condition := conditionOf(t.State, t.Version)
	spec, known := b.st.Spec(t.App)
	name, err := core.ParseTaskID(t.ID)
	switch {
	case condition.Terminal() && len(t.Volumes) == 0:
		return // nothing is left of it
	case !known:
		b.leave("task "+string(t.ID), "its app "+string(t.App)+" is not there")
		return
	case spec.IsPod():
		return // shown with the pod
	case err != nil:
		b.leave("task "+string(t.ID), err.Error())
		return
	}
	reservation := name.Instance
	if !name.Instance.Of(t.App) {
		const old = "its id is that of a version of Marathon before 1.4, it is replaced"
		if len(t.Volumes) == 0 {
			b.leave("task "+string(t.ID), old)
			return
		}
		if !condition.Terminal() {
			b.leave("task "+string(t.ID), old+" on its volumes")
		}
		name.Instance = core.NewInstanceID(t.App, uuidOf(name.Instance))
		t.ID, condition = name.Instance.Task(core.AppContainer, name.Incarnation), core.Killed
	}
	i := b.instance(name, spec, t.Version, t.Role, condition, max(t.StartedAt, t.StagedAt))
	i.ActiveSince = t.StartedAt
	i.Agent = b.agent(t.Agent, t.Host, t.Region, t.Zone)
	i.Reservation = b.reservation(reservation, t.Volumes)
	status := &core.TaskStatus{State: t.State, At: i.Since}
	if condition == core.Unreachable {
		status.UnreachableSince = i.Since
	}
	i.Tasks = []core.Task{{ID: t.ID, Container: core.AppContainer, Condition: condition, StagedAt: t.StagedAt,
		StartedAt: t.StartedAt,
		Status:    status, HostPorts: t.Ports, IPs: t.IPs}}
	b.adopt(i)
	// so that no load balancer drops it until the first check of ours
	if len(t.HealthCheck) > 0 && !condition.Terminal() {
		alive := true
		for _, h := range t.HealthCheck {
			alive = alive && h.Alive
		}
		b.st.SetLastAlive(i.ID, alive)
	}
}

// uuidOf is the end of an old instance id: <safe path>.<UUID>, <safe path>_<UUID> or <safe path>.marathon-<UUID>.
func uuidOf(id core.InstanceID) string {
	return strings.TrimPrefix(string(id[strings.LastIndexAny(string(id), "._")+1:]), "marathon-")
}

// instance makes one that runs, or, when its tasks have ended, one that rests on its volumes until its app wants it
// again. Marathon gives the version of active tasks only; the others count as up to date.
func (b *importer) instance(name core.TaskName, spec core.RunSpec, version core.Timestamp, role string,
	c core.Condition,
	since core.Timestamp) *core.Instance {
	if role == "" {
		role = b.definitions.MesosRole
	}
	if role == "" {
		role = "*"
	}
	if version == 0 {
		version = spec.SpecVersion()
	}
	i := &core.Instance{ID: name.Instance, Spec: spec.SpecID(), Pod: spec.IsPod(), Version: version, Role: role,
		Condition: c,
		Since:     cmp.Or(since, b.newest), Incarnation: max(1, name.Incarnation)}
	if c.Terminal() {
		i.Goal = core.GoalStopped
	}
	return i
}

func (b *importer) reservation(id core.InstanceID, volumes []volumeText) *core.Reservation {
	if len(volumes) == 0 {
		return nil
	}
	r := &core.Reservation{ID: string(id), Principal: b.src.Principal}
	for _, v := range volumes {
		r.Volumes = append(r.Volumes, core.Volume{ID: v.PersistenceID, ContainerPath: v.ContainerPath})
	}
	return r
}

func (b *importer) adopt(i *core.Instance) {
	b.st.PutInstance(i)
	b.r.Tasks += len(i.Tasks)
	b.r.adopted[i.Spec]++
	if b.r.versions[i.Spec] == nil {
		b.r.versions[i.Spec] = map[core.Timestamp]bool{}
	}
	b.r.versions[i.Spec][i.Version] = true
}

// podText is a pod as /v2/pods/::status shows it (http-api.md 7.7).
type podText struct {
	ID        core.PathID       `json:"id"`
	Instances []podInstanceText `json:"instances"`
}

type podInstanceText struct {
	ID        core.InstanceID `json:"id"`
	Host      string          `json:"agentHostname"`
	Agent     string          `json:"agentId"`
	Region    string          `json:"agentRegion"`
	Zone      string          `json:"agentZone"`
	Since     core.Timestamp  `json:"statusSince"`
	Reference string          `json:"specReference"`
	Role      string          `json:"role"`
	Volumes   []volumeText    `json:"localVolumes"`
	Networks  []struct {
		Addresses []string `json:"addresses"`
	} `json:"networks"`
	Containers []struct {
		Name      string         `json:"name"`
		Status    string         `json:"status"`
		Since     core.Timestamp `json:"statusSince"`
		Task      core.TaskID    `json:"containerId"`
		Endpoints []struct {
			Name string `json:"name"`
			Port int    `json:"allocatedHostPort"`
		} `json:"endpoints"`
	} `json:"containers"`
}

func (b *importer) podInstances() error {
	if len(b.src.PodStatuses) == 0 {
		return nil
	}
	var list []json.RawMessage
	if err := decode("/v2/pods/::status", b.src.PodStatuses, &list); err != nil {
		return err
	}
	for _, text := range list {
		var p podText
		err := json.Unmarshal(text, &p)
		for _, i := range p.Instances {
			for _, c := range i.Containers {
				b.shown[c.Task] = true
			}
		}
		if err != nil {
			b.leave("instances of pod "+string(p.ID), err.Error())
			continue
		}
		b.podOf(&p)
	}
	return nil
}

func (b *importer) podOf(p *podText) {
	spec, known := b.st.Spec(p.ID)
	if !known || !spec.IsPod() {
		if len(p.Instances) > 0 {
			b.leave("instances of pod "+string(p.ID), "the pod is not there")
		}
		return
	}
	for n := range p.Instances {
		t := &p.Instances[n]
		_, reference, _ := strings.Cut(t.Reference, "::versions/")
		version, err := core.ParseTimestamp(reference)
		if err != nil || len(t.Containers) == 0 {
			continue // it waits for an offer
		}
		b.podInstance(t, spec, version)
	}
}

func (b *importer) podInstance(t *podInstanceText, spec core.RunSpec, version core.Timestamp) {
	i := b.instance(core.TaskName{Instance: t.ID}, spec, version, t.Role, core.Running, t.Since)
	i.Agent = b.agent(t.Agent, t.Host, t.Region, t.Zone)
	i.Reservation = b.reservation(t.ID, t.Volumes)
	ips := t.addresses()
	ended, ports := 0, map[string]int{}
	for _, c := range t.Containers {
		condition := conditionOf(c.Status, version)
		if c.Task == "" { // not shown of what has ended
			c.Task, condition = t.ID.Task(c.Name, int(b.newest/minuteMs)), core.Killed
		}
		name, err := core.ParseTaskID(c.Task)
		if err != nil || name.Instance != t.ID {
			b.leave("task "+string(c.Task), "its id is not that of a container of "+string(t.ID))
			condition = core.Killed
		}
		if condition.Terminal() {
			ended++
		}
		i.Incarnation = max(i.Incarnation, name.Incarnation)
		task := core.Task{ID: c.Task, Container: c.Name, Condition: condition, StagedAt: c.Since, IPs: ips,
			Status: &core.TaskStatus{State: c.Status, At: c.Since}}
		if condition != core.Staging && condition != core.Starting {
			task.StartedAt = c.Since
		}
		if i.ActiveSince == 0 || task.StartedAt < i.ActiveSince {
			i.ActiveSince = task.StartedAt
		}
		// One container that does not run yet, or no more, makes the whole pod so.
		if condition != core.Running && !i.Condition.Terminal() {
			i.Condition = condition
		}
		for _, e := range c.Endpoints {
			task.HostPorts, ports[e.Name] = append(task.HostPorts, e.Port), e.Port
		}
		i.Tasks = append(i.Tasks, task)
	}
	switch {
	case ended == 0:
	case i.Reservation == nil:
		for _, task := range i.Tasks {
			if !task.Condition.Terminal() {
				b.leave("task "+string(task.ID), "another container of its pod has ended")
			}
		}
		return
	case ended == len(i.Tasks):
		i.Goal = core.GoalStopped
	}
	b.adopt(i)
	b.endpoints[i.ID] = ports
}

// orderPorts puts the host ports of pods into the order of the definitions that they run. Marathon shows endpoints
// without a host port, and the one that a health check asks, after the others.
func (b *importer) orderPorts() error {
	for id, ports := range b.endpoints {
		i, ok := b.st.Instance(id)
		if !ok {
			continue
		}
		spec, _ := b.st.SpecAt(i.Spec, i.Version)
		pod, known := spec.(*core.Pod)
		if !known {
			continue
		}
		i = i.Clone()
		for _, c := range pod.Containers {
			k := slices.IndexFunc(i.Tasks, func(t core.Task) bool { return t.Container == c.Name })
			if k < 0 || len(i.Tasks[k].HostPorts) == 0 { // none are shown of what has ended
				continue
			}
			i.Tasks[k].HostPorts = nil
			for _, e := range c.Endpoints {
				i.Tasks[k].HostPorts = append(i.Tasks[k].HostPorts, ports[e.Name])
			}
		}
		b.st.PutInstance(i)
	}
	return nil
}

// addresses are those of all networks.
func (t *podInstanceText) addresses() (ips []core.IPAddress) {
	for _, w := range t.Networks {
		for _, a := range w.Addresses {
			kind := "IPv4"
			if strings.Contains(a, ":") {
				kind = "IPv6"
			}
			ips = append(ips, core.IPAddress{Address: a, Protocol: kind})
		}
	}
	return ips
}
