package offers

import (
	"slices"
	"strings"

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

// SetNameServer makes an address the only name server of a DOCKER container, unless its definition has chosen the name servers.
// Other tasks use those of their agent. There is no second server, because musl accepts the first NXDOMAIN of any server.
func (t *TaskInfo) SetNameServer(address string) {
	if t.Container == nil || t.Container.DockerInfo == nil {
		return
	}

	docker := t.Container.DockerInfo
	if !slices.ContainsFunc(docker.Parameters, func(p Label) bool { return ChoosesNameServer(core.Parameter(p)) }) {
		docker.Parameters = append(docker.Parameters, Label{"dns", address})
	}
}

// ChoosesNameServer reports whether a Docker parameter determines the name servers of its container.
func ChoosesNameServer(parameter core.Parameter) bool {
	p := discovery.NormalizeParameter(parameter)

	// Docker rejects a name server for a container that joins the network of another.
	joinsContainer := (p.Key == "net" || p.Key == "network") && strings.HasPrefix(p.Value, "container:")
	return p.Key == "dns" || joinsContainer
}
