package minimesos

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/google/uuid"
)

// Cluster is a running master with its agents. Its methods may be called from
// any goroutine.
type Cluster struct {
	cfg     Config
	log     func(string, ...any)
	handler http.Handler // serves the leading master's API
	servers []*masterServer

	simulatedAgents *http.Server // serves all simulated agents; nil if the agents are real

	mu             sync.Mutex // guards the fields below and all state reachable from them
	timers         *timers
	kinds          *resourceKinds
	nodes          []*node
	registry       registry
	master         *master                  // nil while there is no leader
	previousAgents map[string]previousAgent // agents of the previous cluster in WorkDir, by hostname
	faults         faults
	callLog        callLog
	simulatedUsage map[string]TaskUsage // keyed by task ID prefix; see SetUsage
	leader         *masterServer        // nil while there is no leader
	killed         *masterServer        // stopped by KillMaster and not yet restarted
	closed         bool

	registryChanged chan struct{} // signals that the registry must be written
	registryWriter  sync.WaitGroup
}

// registry records which agents have been admitted, marked unreachable or marked gone. Unlike the state in master, it
// survives a master restart.
type registry struct {
	admitted    map[string]*node // keyed by agent ID
	unreachable map[string]time.Time
	gone        map[string]time.Time
	machines    map[string]*machine // maintenance schedule, keyed by machineKey
	nextAgent   int
}

// Start starts the masters and agents in the background. It returns after the agents have registered.
func Start(cfg Config) (*Cluster, error) {
	cfg = cfg.withDefaults()
	c := &Cluster{cfg: cfg, log: cfg.Log, kinds: newResourceKinds(), registryChanged: make(chan struct{}, 1)}
	c.timers = newTimers(&c.mu)
	c.simulatedUsage = map[string]TaskUsage{}
	c.registry = registry{
		admitted:    map[string]*node{},
		unreachable: map[string]time.Time{},
		gone:        map[string]time.Time{},
		machines:    map[string]*machine{},
	}
	c.handler = c.routes()

	if err := c.listenMasters(); err != nil {
		return nil, c.abortStart(err)
	}
	if err := c.startMaster(); err != nil {
		return nil, c.abortStart(err)
	}

	go c.timers.loop()
	c.registryWriter.Add(1)
	go c.writeRegistryOnChange()
	for _, s := range c.servers {
		s.serve()
	}
	return c, nil
}

// abortStart closes the agents and masters of a cluster that failed to start. It returns err together with the errors of
// closing them.
func (c *Cluster) abortStart(err error) error {
	for _, n := range c.nodes {
		err = errors.Join(err, n.close(false))
	}
	for _, s := range c.servers {
		err = errors.Join(err, s.stop())
	}
	return err
}

// startMaster creates the agents and the leading master, and registers the agents.
func (c *Cluster) startMaster() error {
	if err := c.loadRegistry(); err != nil {
		return fmt.Errorf("minimesos: %w", err)
	}
	if err := c.addNodes(); err != nil {
		return err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.nodes {
		if n.id != "" {
			c.registry.admitted[n.id] = n
		}
	}

	c.master = newMaster(c)
	c.master.start()
	for _, n := range c.nodes {
		n.register()
	}
	return nil
}

// addNodes creates the agents and their directories.
func (c *Cluster) addNodes() error {
	for i, a := range c.cfg.Agents {
		a.Hostname = cmp.Or(a.Hostname, fmt.Sprintf("agent%d", i+1))
		name := a.Hostname
		if c.nodeByHost(name) != nil {
			name = fmt.Sprintf("%s-%d", a.Hostname, i+1)
		}
		if err := c.addNode(name, a); err != nil {
			return err
		}
	}

	if c.cfg.KeepsVolumes {
		for _, name := range c.missingAgentsWithVolumes() {
			if err := c.addNode(name, c.previousAgents[name].cfg); err != nil {
				return err
			}
		}
	}

	if c.cfg.Simulated != nil {
		return c.listenForSimulatedAgents()
	}
	return nil
}

// addNode creates an agent and recovers the state of the previous agent with the same name.
func (c *Cluster) addNode(name string, cfg AgentConfig) error {
	cfg.IP = cmp.Or(cfg.IP, "127.0.0.1")
	n := newNode(c, name, cfg)
	if c.cfg.KeepsVolumes {
		n.total = n.total.minus(c.previouslyReservedPorts())
	}
	n.restore()

	if c.cfg.Simulated != nil {
		n.runner = newSimRunner(n, *c.cfg.Simulated, uint64(len(c.nodes)))
	} else if err := n.startProcessRunner(); err != nil {
		return err
	}
	c.nodes = append(c.nodes, n)

	if r, ok := n.runner.(*processRunner); ok {
		if err := r.recover(); err != nil {
			return fmt.Errorf("minimesos: agent %s: %w", cfg.Hostname, err)
		}
		n.killInheritedTasks()
	}
	return nil
}

// startProcessRunner creates the directory, the runner and the HTTP API of an agent that runs real processes.
func (n *node) startProcessRunner() error {
	n.dir = filepath.Join(n.c.cfg.WorkDir, "agents", n.name)
	if err := os.MkdirAll(n.dir, 0o755); err != nil {
		return fmt.Errorf("minimesos: create work directory of agent %s: %w", n.cfg.Hostname, err)
	}

	r, err := newProcessRunner(n)
	if err != nil {
		return fmt.Errorf("minimesos: agent %s: %w", n.cfg.Hostname, err)
	}
	n.runner = r

	if err := n.listen(); err != nil {
		return errors.Join(err, r.close(false))
	}
	return nil
}

// killInheritedTasks kills the tasks that the node has recovered from its directory if the previous agent in that
// directory was marked gone. Mesos shuts down such an agent, so its tasks must not keep running.
func (n *node) killInheritedTasks() {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	if n.replacesGone {
		n.removeAllTasks()
	}
}

// Addr returns the host:port of the first master.
func (c *Cluster) Addr() string { return c.servers[0].addr }

// Close stops the masters and agents. If killTasks is true, it kills all tasks. Otherwise task processes keep running,
// provided that Config.Helper is set, and the next Cluster with the same WorkDir recovers them.
func (c *Cluster) Close(killTasks bool) error {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return nil
	}

	c.closed = true
	if c.master != nil {
		c.master.stop()
		c.master = nil
	}
	c.timers.close()
	dead := c.killed
	c.mu.Unlock()

	var err error
	for _, s := range c.servers {
		if s != dead {
			err = errors.Join(err, s.stop())
		}
	}
	if c.simulatedAgents != nil {
		err = errors.Join(err, c.simulatedAgents.Close())
	}

	close(c.registryChanged)
	c.registryWriter.Wait()
	err = errors.Join(err, c.writeRegistry())
	for _, n := range c.nodes {
		err = errors.Join(err, n.close(killTasks))
	}
	return err
}

// newUUID returns the 16 bytes of a random UUID.
func newUUID() []byte {
	id := uuid.New()
	return id[:]
}

// nodeByHost returns the agent with the given hostname, or nil. If several agents share a hostname, the plain hostname
// selects the first of them. To select another, append its position in Config.Agents, counted from 1, as in hostname-2.
func (c *Cluster) nodeByHost(hostname string) *node {
	for _, n := range c.nodes {
		if n.name == hostname {
			return n
		}
	}
	return nil
}
