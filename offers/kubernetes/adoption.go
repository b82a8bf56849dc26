package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/translate"
)

const (
	annotationLaunch = "stadion.io/launch" // a launchRecord as JSON
	podsPerPage      = 500
)

// launchRecord holds the facts that a server with an older state needs to adopt a pod.
type launchRecord struct {
	Config          string           `json:"config"`                 // see offers.ConfigDigest
	HostPorts       map[string][]int `json:"hostPorts"`              // by task ID
	HasPrivatePorts bool             `json:"privatePorts,omitempty"` // see core.AgentInfo
}

// encodeLaunch returns the value of annotationLaunch.
func encodeLaunch(op *offers.Operation, hasPrivatePorts bool) string {
	record := launchRecord{Config: offers.ConfigDigest(op.Spec), HostPorts: map[string][]int{}, HasPrivatePorts: hasPrivatePorts}
	for _, t := range op.Tasks() {
		for _, p := range t.Ports {
			record.HostPorts[t.TaskID] = append(record.HostPorts[t.TaskID], p.Host)
		}
	}

	encoded, _ := json.Marshal(record) // Plain values cannot fail.
	return string(encoded)
}

// RunningTasks returns the tasks of the framework's pods that have not terminated and are not being deleted. It reads
// the API server, because the cached pods lack annotationLaunch. The driver must be connected.
func (d *Driver) RunningTasks(ctx context.Context) (running []offers.RunningTask, err error) {
	nodes, err := d.api.core.Nodes().List(ctx, metav1.ListOptions{ResourceVersion: "0"})
	if err != nil {
		return nil, fmt.Errorf("list the nodes: %w", err)
	}

	agents := make(map[string]*core.AgentInfo)
	for i := range nodes.Items {
		var n node
		n.update(&d.cfg, &nodes.Items[i])
		agents[n.agent.ID] = n.agent
	}

	running = []offers.RunningTask{}
	options := metav1.ListOptions{LabelSelector: translate.LabelFramework + "=" + d.framework, Limit: podsPerPage}
	for {
		page, err := d.api.core.Pods(d.cfg.Namespace).List(ctx, options)
		if err != nil {
			return nil, fmt.Errorf("list the pods: %w", err)
		}

		for i := range page.Items {
			o := &page.Items[i]
			name := cmp.Or(o.Spec.NodeName, translate.ChosenNode(&o.Spec))
			agent := cmp.Or(agents[name], &core.AgentInfo{ID: name}) // The node may have been deleted.
			if d.owns(o) && !isTerminated(o) && o.DeletionTimestamp == nil {
				running = append(running, runningTasksOf(o, agent)...)
			}
		}

		if page.Continue == "" {
			return running, nil
		}
		options.Continue = page.Continue
	}
}

func launchRecordOf(o metav1.Object) (record launchRecord) {
	_ = json.Unmarshal([]byte(o.GetAnnotations()[annotationLaunch]), &record) // Without a record, no definition matches.
	return record
}

func runningTasksOf(o metav1.Object, agent *core.AgentInfo) (tasks []offers.RunningTask) {
	record := launchRecordOf(o)
	if record.HasPrivatePorts != agent.HasPrivatePorts {
		agent = new(*agent)
		agent.HasPrivatePorts = record.HasPrivatePorts
	}

	for name, id := range o.GetAnnotations() {
		if strings.HasPrefix(name, translate.AnnotationTask) {
			tasks = append(tasks, offers.RunningTask{
				ID:            core.TaskID(id),
				Agent:         agent,
				IsUnreachable: agent.Host == "",
				HostPorts:     append([]int{}, record.HostPorts[id]...),
				DiffersFrom:   func(spec core.RunSpec) bool { return offers.ConfigDigest(spec) != record.Config },
			})
		}
	}
	return tasks
}

// isInherited reports whether an object belongs to an app that the current state has never had. Such an object is kept
// until an operator deletes it or defines the app again, because a missing definition is not a request to delete.
func (d *Driver) isInherited(o metav1.Object) bool {
	return d.cfg.IsUnknownApp != nil && d.cfg.IsUnknownApp(core.PathID(o.GetAnnotations()[translate.AnnotationApp]))
}
