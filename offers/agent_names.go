package offers

import (
	"cmp"
	"slices"

	"stadion/core"
	"stadion/core/discovery"
)

// NameUse says which names of an agent's gateway the tasks of a spec use.
type NameUse int8

// The values of NameUse.
const (
	UsesNoNames    NameUse = iota
	UsesMesosNames         // only names that Mesos-DNS can also provide
	UsesVIPs
)

// AgentNames says where the tasks that use VIPs or .mesos names can run.
type AgentNames interface {
	// UseOf returns the names that the next launch of a spec uses.
	UseOf(spec core.RunSpec) NameUse
	// Allows reports whether a task that uses such names may start on an agent.
	Allows(agent *core.AgentInfo, use NameUse) bool
}

// SetNameServer makes an address the only name server of a DOCKER container. There is no second server, because musl accepts the
// first NXDOMAIN of any server. The task's spec must satisfy TakesNameServer.
func (t *TaskInfo) SetNameServer(address string) {
	docker := t.Container.DockerInfo
	docker.Parameters = append(docker.Parameters, Label{"dns", address})
}

// TakesNameServer reports whether the tasks of a spec can get the gateway of their agent as their name server. A container that might
// not reach the gateway keeps its name servers, because it would otherwise resolve no name at all.
func TakesNameServer(spec core.RunSpec) bool {
	return LeavesNameServerToDocker(spec) && UntestedNetwork(spec) == ""
}

// LeavesNameServerToDocker reports whether a spec is a DOCKER app without the parameter "dns".
func LeavesNameServerToDocker(spec core.RunSpec) bool {
	parameters, isDocker := dockerParametersOf(spec)
	return isDocker && !slices.ContainsFunc(parameters, func(p core.Parameter) bool { return p.Key == "dns" })
}

// UntestedNetwork returns the name of a spec's network unless it is the host's network or the default bridge. Only those two are known
// to reach the gateway of the agent. A name does not reveal whether a network is a local bridge, an overlay or a macvlan.
func UntestedNetwork(spec core.RunSpec) string {
	parameters, _ := dockerParametersOf(spec)
	for _, p := range parameters {
		selectsNetwork := p.Key == "network"
		if selectsNetwork && !slices.Contains([]string{"host", "bridge", "default"}, p.Value) {
			return p.Value
		}
	}

	var networks []core.Network
	switch s := spec.(type) {
	case *core.App:
		networks = s.Networks
	case *core.Pod:
		networks = s.Networks
	}
	for _, n := range networks {
		if n.Mode == core.NetworkContainer {
			return cmp.Or(stringValue(n.Name), n.Mode)
		}
	}
	return ""
}

// dockerParametersOf returns the normalized parameters of a DOCKER app. It returns false for any other spec.
func dockerParametersOf(spec core.RunSpec) (parameters []core.Parameter, isDocker bool) {
	app, isApp := spec.(*core.App)
	if !isApp || app.Container == nil || app.Container.Type != "DOCKER" || app.Container.Docker == nil {
		return nil, false
	}

	for _, p := range app.Container.Docker.Parameters {
		parameters = append(parameters, discovery.NormalizeParameter(p))
	}
	return parameters, true
}
