package mesos

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	agent "github.com/mesos/mesos-go/api/v1/lib/agent"
	operator "github.com/mesos/mesos-go/api/v1/lib/master"
	"golang.org/x/sync/errgroup"

	"stadion/core"
	"stadion/offers"
)

const (
	maxAgentReads     = 64 // agents that are read at the same time
	agentReadTimeout  = 10 * time.Second
	agentReadsTimeout = 20 * time.Second // for all agents together
)

// LaunchFields describes the launch of a task in a form that can be compared. The keys are paths such as env.HOME,
// resources.mem and container.docker.image. A path through a list has one value per element, in no particular order.
// Fields with default values are omitted. The values may be secret.
type LaunchFields map[string][]string

// Launch is the part of a running task's launch that Mesos reveals.
type Launch struct {
	Fields LaunchFields
	// Role is the role to which the resources are allocated, or "" if Mesos does not report it.
	Role string
	// ResourceRoles lists the roles for which the resources are reserved, with "*" for unreserved resources.
	ResourceRoles []string
	// AgentErr is set if the task's executor could not be read. Fields then lacks env, uris and command.
	AgentErr error
}

// dialMaster sends a call to the leading master without subscribing, and returns the master and its response. The caller
// must close the master's client.
func dialMaster(ctx context.Context, cfg Config, call *operator.Call) (endpoint, *operator.Response, error) {
	body, err := call.Marshal()
	if err != nil {
		return endpoint{}, nil, err
	}
	res, response, err := callMaster(ctx, cfg, body)
	if err != nil {
		return endpoint{}, nil, fmt.Errorf("send %s to the Mesos master: %w", call.Type, err)
	}

	cfg.setDefaults()
	return endpoint{client: newClient(&cfg), url: url.URL{Scheme: res.scheme, Host: res.host}}, response, nil
}

// ReadAccess is like Driver.CheckAccess, but does not need a subscription.
func ReadAccess(ctx context.Context, cfg Config) *core.MesosAccess {
	master, _, err := dialMaster(ctx, cfg, &operator.Call{Type: operator.Call_GET_VERSION})
	if err != nil {
		return &core.MesosAccess{Problem: err.Error()}
	}
	defer master.client.close()

	access := new(Driver).checkAccess(ctx, master)
	return &access
}

// ReadLaunches returns the launches of a framework's active tasks, as the master and the agents show them. It does not
// subscribe. It returns an error only if the master cannot be read.
func ReadLaunches(ctx context.Context, cfg Config, frameworkID string) (map[core.TaskID]Launch, error) {
	master, response, err := dialMaster(ctx, cfg, &operator.Call{Type: operator.Call_GET_TASKS})
	if err != nil {
		return nil, err
	}
	defer master.client.close()

	byAgent := map[string][]mesos.Task{}
	for _, t := range tasksOf(response, frameworkID) {
		if isActive(t) {
			byAgent[t.AgentID.Value] = append(byAgent[t.AgentID.Value], t)
		}
	}

	ctx, cancel := context.WithTimeout(ctx, agentReadsTimeout)
	defer cancel()
	launches := map[core.TaskID]Launch{}
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(maxAgentReads)
	for id, tasks := range byAgent {
		group.Go(func() error {
			executors, err := master.readExecutors(ctx, id, frameworkID)

			mu.Lock()
			defer mu.Unlock()
			for _, t := range tasks {
				executor := executors[cmp.Or(t.ExecutorID.GetValue(), t.TaskID.Value)]
				launch := describeLaunch(&t, executor)
				if executor.GetCommand() == nil {
					launch.AgentErr = cmp.Or(err, fmt.Errorf("agent %s does not show the executor; check its view_executors ACL", id))
				}
				launches[core.TaskID(t.TaskID.Value)] = launch
			}
			return nil
		})
	}
	return launches, group.Wait()
}

// readExecutors returns the executors of a framework on an agent, by ID. The receiver is the master.
func (e endpoint) readExecutors(ctx context.Context, agentID, frameworkID string) (map[string]*mesos.ExecutorInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, agentReadTimeout)
	defer cancel()
	host, err := e.agentEndpoint(ctx, agentID)
	if err != nil {
		return nil, err
	}

	var response agent.Response
	call := &agent.Call{Type: agent.Call_GET_EXECUTORS}
	err = host.call(ctx, call, &response)
	if hasStatus(err, http.StatusNotFound) { // Agents that share a port respond only below their process names.
		host.url.Path = "/" + host.process
		err = host.call(ctx, call, &response)
	}
	if err != nil {
		return nil, err
	}

	executors := map[string]*mesos.ExecutorInfo{}
	for _, x := range response.GetExecutors.GetExecutors() {
		if x.ExecutorInfo.FrameworkID.GetValue() == frameworkID {
			executors[x.ExecutorInfo.ExecutorID.Value] = &x.ExecutorInfo
		}
	}
	return executors, nil
}

// DescribeTask returns the fields that ReadLaunches would return after the launch of an app's task. It returns an error if
// the task cannot be sent to Mesos.
func DescribeTask(task *offers.TaskInfo) (LaunchFields, error) {
	info, err := new(encoder).task(task)
	if err != nil {
		return nil, err
	}

	t := &mesos.Task{
		Name:        info.Name,
		Resources:   info.Resources,
		Labels:      info.Labels,
		Discovery:   info.Discovery,
		Container:   info.Container,
		HealthCheck: info.HealthCheck,
		KillPolicy:  info.KillPolicy,
	}
	executor := info.Executor
	if executor == nil {
		executor = &mesos.ExecutorInfo{Command: info.Command, Name: new(commandMarker + abbreviateCommand(info.Command) + ")")}
	} else {
		t.ExecutorID = &executor.ExecutorID
	}
	return describeLaunch(t, executor).Fields, nil
}

// commandMarker precedes the command in the name of a command executor. Mesos shows the command nowhere else.
const commandMarker = "(Command: "

// abbreviateCommand returns a command as it appears in the name of its executor.
func abbreviateCommand(c *mesos.CommandInfo) string {
	shorten := func(s string) string {
		if len(s) > 15 {
			return s[:12] + "..."
		}
		return s
	}

	switch {
	case c.Value == nil:
		return "NO EXECUTABLE"
	case c.GetShell():
		return "sh -c '" + shorten(c.GetValue()) + "'"
	}
	return "[" + shorten(c.GetValue()+", "+strings.Join(c.Arguments, ", ")) + "]"
}

// hasCustomExecutor reports whether a task names an executor of its own. ClusterD 1.12 also lists the built-in executor, which has the
// task's ID.
func hasCustomExecutor(t *mesos.Task) bool {
	return t.ExecutorID.GetValue() != "" && t.ExecutorID.Value != t.TaskID.Value
}

// describeLaunch combines a task with its executor, which may be nil.
func describeLaunch(t *mesos.Task, executor *mesos.ExecutorInfo) Launch {
	command := executor.GetCommand()
	_, start, _ := strings.Cut(executor.GetName(), commandMarker)
	parts := map[string]any{
		"name":         t.Name,
		"labels":       t.Labels.GetLabels(),
		"discovery":    t.Discovery,
		"container":    t.Container,
		"health_check": t.HealthCheck,
		"kill_policy":  t.KillPolicy,
		"user":         cmp.Or(t.GetUser(), command.GetUser()),
		"env":          command.GetEnvironment().GetVariables(),
		"uris":         command.GetURIs(),
		"command":      start,
	}

	if hasCustomExecutor(t) {
		parts["container"] = executor.GetContainer()
		parts["command"] = strings.TrimSpace(command.GetValue())
		parts["executor"] = "custom"
	}

	l := Launch{Fields: LaunchFields{}}
	for path, part := range parts {
		l.Fields.add(path, reflect.ValueOf(part))
	}
	delete(l.Fields, "discovery.version") // After a revert, Marathon has tasks with the digest of addDigest.
	l.addResources(t.Resources)
	return l
}

// addResources records the amounts and the roles of a task's resources. It omits ports and persistent volumes.
func (l *Launch) addResources(resources []mesos.Resource) {
	amounts := map[string]float64{}
	for _, r := range resources {
		l.Role = cmp.Or(l.Role, r.AllocationInfo.GetRole())

		isVolume := r.Disk.GetPersistence() != nil
		isZero := r.Scalar != nil && r.Scalar.Value == 0
		if r.Name == "ports" || isVolume || isZero {
			continue
		}

		name := "resources." + r.Name
		if r.Revocable != nil {
			name += ".revocable"
		}
		if r.Scalar == nil {
			amounts[name]++
		} else {
			amounts[name] += r.Scalar.Value
		}

		role := r.GetRole()
		if len(r.Reservations) > 0 {
			role = r.Reservations[len(r.Reservations)-1].GetRole()
		}
		if !slices.Contains(l.ResourceRoles, role) {
			l.ResourceRoles = append(l.ResourceRoles, role)
		}
	}

	for name, amount := range amounts {
		l.Fields[name] = []string{fmt.Sprint(math.Round(amount*1000) / 1000)} // Mesos keeps three decimal places.
	}
}

// add records a value of a Mesos message. It uses reflection so that it also covers the fields that Stadion never sets.
func (f LaunchFields) add(path string, v reflect.Value) {
	v = reflect.Indirect(v)
	if !v.IsValid() {
		return
	}

	switch value := v.Interface().(type) {
	case mesos.Environment_Variable:
		// If a variable is repeated, the last value applies.
		f[path+"."+value.Name] = []string{value.GetValue() + string(value.Secret.GetValue().GetData())}
	case mesos.Labels:
		f.add(path, reflect.ValueOf(value.Labels))
	case mesos.Label:
		f.put(path+"."+value.Key, value.GetValue())
	case mesos.Parameter:
		f.put(path+"."+value.Key, value.Value)
	case mesos.TTYInfo, mesos.Secret:
		f.put(path, "set")
	case mesos.Volume:
		if value.Source.GetType() == csiVolume { // mesos-go cannot decode the details.
			value.Source = &mesos.Volume_Source{Type: csiVolume}
		}
		f.addMessage(path+"."+value.ContainerPath, reflect.ValueOf(value))
	default:
		switch {
		case v.Kind() == reflect.Struct:
			f.addMessage(path, v)
		case v.Kind() == reflect.Slice:
			for n := range v.Len() {
				f.add(path, v.Index(n))
			}
		case !v.IsZero():
			f.put(path, fmt.Sprint(value))
		}
	}
}

func (f LaunchFields) addMessage(path string, message reflect.Value) {
	for field, v := range message.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if !strings.Contains(field.Tag.Get("protobuf"), ",def=") {
			f.add(path+"."+name, v)
			continue
		}

		// The getter of an empty message returns the field's default.
		standard := reflect.New(message.Type()).MethodByName("Get" + field.Name).Call(nil)[0]
		v = reflect.Indirect(v)
		if v.IsValid() && !v.Equal(standard) {
			f.put(path+"."+name, fmt.Sprint(v.Interface()))
		}
	}
}

func (f LaunchFields) put(path, value string) { f[path] = append(f[path], value) }
