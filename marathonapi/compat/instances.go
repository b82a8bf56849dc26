package compat

import (
	"slices"
	"strings"

	mesos "github.com/mesos/mesos-go/api/v1/lib"

	"stadion/core"
)

// killedTask translates a task in the response to a kill request for one app. Marathon 1.4 and 1.5 return their
// internal record of the instance instead of the task.
func (t *Translator) killedTask(task *object) {
	if t.Version.Before(core.Compat1_6) {
		if instance := t.instanceOf(core.TaskID(task.str("id"))); instance != nil {
			*task = t.internalInstance(instance)
			return
		}
	}
	t.task(task)
}

// killedPodInstance translates the response to a kill request for a pod instance. Releases up to 1.7 return their
// internal record of the instance.
func (t *Translator) killedPodInstance(killed *object) {
	instance, ok := t.View.Instance(core.InstanceID(killed.str("instanceId")))
	if ok && instance.Agent != nil && t.Version.Before(core.Compat1_8) {
		*killed = t.internalInstance(instance)
	}
}

// instanceOf returns the instance that the task belongs to, or nil if that instance is unknown or has no agent.
func (t *Translator) instanceOf(id core.TaskID) *core.Instance {
	name, err := core.ParseTaskID(id)
	if err != nil {
		return nil
	}
	instance, ok := t.View.Instance(name.Instance)
	if !ok || instance.Agent == nil {
		return nil
	}
	return instance
}

func (t *Translator) internalInstance(instance *core.Instance) object {
	tasks := map[core.TaskID]any{}
	for n := range instance.Tasks {
		tasks[instance.Tasks[n].ID] = t.internalTask(instance, &instance.Tasks[n])
	}

	state := map[string]any{"condition": t.internalCondition(instance.Condition), "since": instance.Since}
	if instance.ActiveSince != 0 {
		state["activeSince"] = instance.ActiveSince
	}
	if instance.Healthy != core.HealthUnknown {
		state["healthy"] = instance.Healthy == core.Healthy
	}

	attributes := make([][]byte, len(instance.Agent.Attributes))
	for n, a := range instance.Agent.Attributes {
		attributes[n] = marshalProto(&mesos.Attribute{
			Name: a.Name,
			Type: mesos.TEXT,
			Text: &mesos.Value_Text{Value: a.Value},
		})
	}

	var unreachable core.UnreachableStrategy
	if spec, ok := t.View.SpecOf(instance); ok {
		unreachable = spec.UnreachablePolicy()
	}

	agent := map[string]any{"host": instance.Agent.Host, "agentId": instance.Agent.ID, "attributes": attributes}
	return object{
		{"instanceId", object{{"idString", encode(instance.ID)}}.String()},
		{"agentInfo", encode(agent)},
		{"tasksMap", encode(tasks)},
		{"runSpecVersion", encode(instance.Version)},
		{"state", encode(state)},
		{"unreachableStrategy", encode(unreachable)},
	}
}

func (t *Translator) internalTask(instance *core.Instance, task *core.Task) map[string]any {
	hostPorts := slices.DeleteFunc(append([]int{}, task.HostPorts...), func(port int) bool { return port == 0 })
	status := map[string]any{
		"stagedAt":  task.StagedAt,
		"condition": t.internalCondition(task.Condition),
		"networkInfo": map[string]any{
			"hostName":    instance.Address(),
			"hostPorts":   hostPorts,
			"ipAddresses": append([]core.IPAddress{}, task.IPs...),
		},
	}
	if task.StartedAt != 0 {
		status["startedAt"] = task.StartedAt
	}
	if task.Status != nil {
		status["mesosStatus"] = marshalProto(&mesos.TaskStatus{
			TaskID:  mesos.TaskID{Value: string(task.ID)},
			State:   mesos.TaskState(mesos.TaskState_value[string(task.Status.State)]).Enum(),
			AgentID: &mesos.AgentID{Value: instance.Agent.ID},
		})
	}

	return map[string]any{"taskId": task.ID, "runSpecVersion": instance.Version, "status": status}
}

func (t *Translator) internalCondition(condition core.Condition) any {
	name := conditionBefore18(condition.String())
	if t.Version.Before(core.Compat1_6) {
		return map[string]string{"str": strings.ToLower(name)}
	}
	return name
}

// conditionBefore18 returns the name that a condition had before 1.8.
func conditionBefore18(name string) string {
	switch name {
	case core.Scheduled.String():
		return "Reserved"
	case core.Provisioned.String():
		return "Created"
	}
	return name
}

// marshalProto encodes a Mesos message as protobuf. The bytes appear as base64 in the JSON response.
func marshalProto(message interface{ Marshal() ([]byte, error) }) []byte {
	encoded, err := message.Marshal()
	if err != nil {
		panic(err) // The callers set all required fields.
	}
	return encoded
}
