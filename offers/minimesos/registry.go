package minimesos

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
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

// registeredAgent is an agent's saved ID and resources. Configured holds the resources from the agent's configuration.
// Total holds the same resources with their reservations and volumes. Total is restored only if the configured
// resources have not changed.
type registeredAgent struct {
	Hostname, ID string // Hostname is the agent's unique name (node.name)
	Configured   []json.RawMessage
	Total        []json.RawMessage
}

func encodeResources(rs []mesos.Resource) []json.RawMessage {
	out := make([]json.RawMessage, len(rs))
	for i := range rs {
		out[i] = appendJSON(nil, &rs[i])
	}
	return out
}

func decodeResources(raw []json.RawMessage) ([]mesos.Resource, error) {
	out := make([]mesos.Resource, len(raw))
	for i := range raw {
		if err := parseJSON(raw[i], &out[i], "Resource"); err != nil {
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

// writeRegistryOnChange writes the registry whenever it has changed, until the cluster closes.
func (c *Cluster) writeRegistryOnChange() {
	defer c.registryWriter.Done()
	for range c.registryChanged {
		if err := c.writeRegistry(); err != nil {
			c.log("minimesos: %v", err)
		}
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
			Configured: encodeResources(n.cfg.Resources),
			Total:      encodeResources(n.total.toProto("")),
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
	c.previousAgents = map[string]registeredAgent{}
	for _, a := range f.Agents {
		c.previousAgents[a.Hostname] = a
	}
	return nil
}

// restore gives the agent the ID and the resources that it had in the previous cluster with the same WorkDir.
func (n *node) restore() error {
	a, ok := n.c.previousAgents[n.name]
	if !ok {
		return nil
	}
	if _, gone := n.c.registry.gone[a.ID]; gone {
		n.replacesGone = true
		return nil
	}
	n.id = a.ID

	configured, err := decodeResources(a.Configured)
	if err != nil {
		return fmt.Errorf("registry: agent %s: %w", n.cfg.Hostname, err)
	}
	previous, current := n.c.kinds.fromProto(configured), n.c.kinds.fromProto(n.cfg.Resources)
	if !previous.contains(current) || !current.contains(previous) {
		return nil
	}

	total, err := decodeResources(a.Total)
	if err != nil {
		return fmt.Errorf("registry: agent %s: %w", n.cfg.Hostname, err)
	}
	n.total = n.c.kinds.fromProto(total)
	return nil
}
