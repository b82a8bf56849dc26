package minimesos

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

// registryFile is the form in which the registry is saved in WorkDir for the next cluster.
type registryFile struct {
	NextAgent   int
	Agents      []registeredAgent
	Unreachable map[string]time.Time
	Gone        map[string]time.Time
}

// registeredAgent is an agent's saved identity and resources.
type registeredAgent struct {
	Hostname, ID string // Hostname is the agent's unique name (node.name)
	Host, IP     string // as in AgentConfig
	Attributes   []json.RawMessage
	Total        []json.RawMessage // the resources with their reservations and volumes
}

// previousAgent is an agent of the previous cluster in WorkDir.
type previousAgent struct {
	id       string
	cfg      AgentConfig // has no resources
	reserved resources   // the dynamic reservations and volumes
}

func encodeMessages[T any](messages []T) []json.RawMessage {
	out := make([]json.RawMessage, len(messages))
	for i := range messages {
		out[i] = appendJSON(nil, &messages[i])
	}
	return out
}

func decodeMessages[T any](raw []json.RawMessage, typeName string) ([]T, error) {
	out := make([]T, len(raw))
	for i := range raw {
		if err := parseJSON(raw[i], &out[i], typeName); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// registryPath returns the path of the registry file, or "" if the cluster has no WorkDir and saves nothing.
func (c *Cluster) registryPath() string {
	if c.cfg.WorkDir == "" {
		return ""
	}
	return filepath.Join(c.cfg.WorkDir, "registry.json")
}

// markRegistryDirty signals writeRegistryOnChange to write the registry. Changes in quick succession result in a single
// write.
func (c *Cluster) markRegistryDirty() {
	if c.closed {
		return
	}
	select {
	case c.registryChanged <- struct{}{}:
	default:
	}
}

// registryPausePerAgent determines the minimum time between two writes of the registry.
const registryPausePerAgent = 100 * time.Microsecond

// writeRegistryOnChange writes the registry whenever it has changed, until the cluster closes.
func (c *Cluster) writeRegistryOnChange() {
	defer c.registryWriter.Done()
	for range c.registryChanged {
		if err := c.writeRegistry(); err != nil {
			c.log("minimesos: %v", err)
		}

		// A write blocks the master while it encodes all agents. Without a pause, each call of a burst would wait for another write.
		c.mu.Lock()
		pause := time.Duration(len(c.nodes)) * registryPausePerAgent
		c.mu.Unlock()
		time.Sleep(pause)
	}
}

func (c *Cluster) writeRegistry() error {
	path := c.registryPath()
	if path == "" {
		return nil
	}

	c.mu.Lock()
	f := registryFile{NextAgent: c.registry.nextAgent, Unreachable: c.registry.unreachable, Gone: c.registry.gone}
	for _, n := range c.nodes {
		f.Agents = append(f.Agents, registeredAgent{
			Hostname:   n.name,
			ID:         n.id,
			Host:       n.cfg.Hostname,
			IP:         n.cfg.IP,
			Attributes: encodeMessages(n.cfg.Attributes),
			Total:      encodeMessages(n.total.toProto("")),
		})
	}
	data, err := json.Marshal(f)
	c.mu.Unlock()
	if err != nil {
		return fmt.Errorf("encode registry: %w", err)
	}

	if err := os.WriteFile(path+".new", data, 0o644); err != nil {
		return fmt.Errorf("write registry: %w", err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		return fmt.Errorf("replace registry: %w", err)
	}
	return nil
}

// loadRegistry reads the registry of the previous cluster in the same WorkDir.
func (c *Cluster) loadRegistry() error {
	path := c.registryPath()
	if path == "" {
		return nil
	}

	data, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read registry: %w", err)
	}
	var f registryFile
	if err := json.Unmarshal(data, &f); err != nil {
		return fmt.Errorf("registry %s: %w", path, err)
	}

	c.registry.nextAgent = f.NextAgent
	for id, at := range f.Unreachable {
		c.registry.unreachable[id] = at
	}
	for id, at := range f.Gone {
		c.registry.gone[id] = at
	}

	c.previousAgents = map[string]previousAgent{}
	for _, a := range f.Agents {
		c.previousAgents[a.Hostname], err = c.decodeAgent(a)
		if err != nil {
			return fmt.Errorf("registry %s: agent %s: %w", path, a.Hostname, err)
		}
	}
	return nil
}

func (c *Cluster) decodeAgent(a registeredAgent) (previousAgent, error) {
	attributes, err := decodeMessages[mesos.Attribute](a.Attributes, "Attribute")
	if err != nil {
		return previousAgent{}, err
	}
	total, err := decodeMessages[mesos.Resource](a.Total, "Resource")
	if err != nil {
		return previousAgent{}, err
	}

	isCreatedByFramework := func(k *resourceKind) bool {
		return k.isPersistent() || slices.ContainsFunc(k.template.Reservations, isDynamicReservation)
	}
	return previousAgent{
		id:       a.ID,
		cfg:      AgentConfig{Hostname: cmp.Or(a.Host, a.Hostname), IP: a.IP, Attributes: attributes},
		reserved: c.kinds.fromProto(total).filter(isCreatedByFramework),
	}, nil
}

func isDynamicReservation(r mesos.Resource_ReservationInfo) bool {
	return r.GetType() == mesos.Resource_ReservationInfo_DYNAMIC
}

// asConfigured returns the resources as they were before a framework reserved them and created volumes on them.
func (kinds *resourceKinds) asConfigured(b resources) resources {
	list := b.toProto("")
	for i := range list {
		r := &list[i]
		r.Reservations = slices.DeleteFunc(slices.Clone(r.Reservations), isDynamicReservation)
		r.Shared = nil

		source := r.Disk.GetSource()
		r.Disk = nil
		if source != nil {
			r.Disk = &mesos.Resource_DiskInfo{Source: source}
		}
	}
	return kinds.fromProto(list)
}

// restore gives the agent the ID, the reservations and the volumes that it had in the previous cluster with the same
// WorkDir. It keeps them even if they exceed the configured resources, because a volume would otherwise be lost.
func (n *node) restore() {
	a, ok := n.c.previousAgents[n.name]
	if !ok {
		return
	}
	if _, gone := n.c.registry.gone[a.id]; gone {
		n.replacesGone = true
		return
	}

	n.id = a.id
	n.total = n.total.minus(n.c.kinds.asConfigured(a.reserved)).plus(a.reserved).inOfferOrder()
}

// previouslyReservedPorts returns the ports that were reserved on any agent of the previous cluster.
func (c *Cluster) previouslyReservedPorts() resources {
	var ports resources
	for _, a := range c.previousAgents {
		ports = ports.plus(a.reserved.filter(func(k *resourceKind) bool { return k.name == "ports" }))
	}
	return c.kinds.asConfigured(ports)
}

// missingAgentsWithVolumes returns the sorted names of the previous agents that hold volumes and have no node.
func (c *Cluster) missingAgentsWithVolumes() []string {
	var names []string
	for name, a := range c.previousAgents {
		_, isGone := c.registry.gone[a.id]
		hasVolumes := len(a.reserved.filter((*resourceKind).isPersistent)) > 0
		if hasVolumes && !isGone && c.nodeByHost(name) == nil {
			names = append(names, name)
		}
	}

	slices.Sort(names)
	return names
}
