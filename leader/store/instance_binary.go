package store

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
)

// packInstance is the first byte of a packed instance row. The rest of the row is written by a coder. A running task
// takes about 60 bytes in this form and 290 as JSON. The packed form also decodes many times faster, which matters
// because most of the failover time is spent decoding.
const packInstance byte = 3

// isPackable reports whether the packed form can represent the instance completely. An instance that is not packable is
// stored as JSON (see instance.go). So is an instance whose row has fields that this release does not recognize.
// Instances of bound apps use JSON so that a release that does not support bound apps can still read them.
func isPackable(i *core.Instance) bool {
	if i.Reservation != nil || i.BoundTo != "" || i.IsInherited {
		return false
	}
	for n := range i.Tasks {
		if s := i.Tasks[n].Status; s != nil && s.Check != nil {
			return false
		}
	}
	return true
}

// packRow returns the packed form of an instance.
func packRow(i *core.Instance) []byte {
	const typicalSize = 96 // bytes
	c := &coder{buf: append(make([]byte, 0, typicalSize), packInstance)}
	c.instance(i, nil)
	return c.buf
}

// unpackRow is the reverse of packRow. Values shared with earlier rows are taken from cache.
func unpackRow(raw []byte, id core.InstanceID, spec core.PathID, cache *decodeCache) (*core.Instance, error) {
	c := &coder{buf: raw[1:], decoding: true}
	i := &core.Instance{ID: id, Spec: spec}
	c.instance(i, cache)
	switch {
	case c.err != nil:
		return nil, c.err
	case len(c.buf) > 0:
		return nil, fmt.Errorf("%d unexpected bytes after the packed row", len(c.buf))
	}
	return i, nil
}

func (c *coder) instance(i *core.Instance, cache *decodeCache) {
	const usualTasks = 1
	m := c.mask(2)
	c.timestamp(&i.Version, 0)
	c.timestamp(&i.Since, i.Version)
	c.condition(&i.Condition)
	if m.has(i.Pod) && c.decoding {
		i.Pod = true
	}
	if m.has(i.Role != "") {
		codeString(c, &i.Role)
	}
	if m.has(i.Goal != core.GoalRunning) {
		c.goal(&i.Goal)
	}
	if m.has(i.ActiveSince != 0) {
		c.timestamp(&i.ActiveSince, i.Since)
	}
	if m.has(i.QueuedAt != 0) {
		c.timestamp(&i.QueuedAt, i.Since)
	}
	if m.has(i.Healthy != 0) {
		codeInt(c, &i.Healthy)
	}
	if m.has(i.Incarnation != 0) {
		codeInt(c, &i.Incarnation)
	}
	if m.has(i.KillReason != "") {
		codeString(c, &i.KillReason)
	}
	if m.has(i.Agent != nil) {
		c.agent(&i.Agent, cache)
	}
	if m.has(len(i.Tasks) > 0) {
		n := usualTasks
		if m.has(len(i.Tasks) != usualTasks) {
			n = c.length(len(i.Tasks))
		}
		if c.decoding {
			i.Tasks = make([]core.Task, n)
		}
		for n := range i.Tasks {
			c.task(&i.Tasks[n], i)
		}
	} else {
		m.has(false)
	}
	if m.has(i.IsReady) && c.decoding {
		i.IsReady = true
	}
	if m.has(i.WasAvailable) && c.decoding {
		i.WasAvailable = true
	}
	m.end()
}

// goal encodes or decodes a goal. Goals and conditions are stored by name, because their numeric values may change
// between versions.
func (c *coder) goal(v *core.Goal) {
	if !c.decoding {
		c.writeString(v.String())
		return
	}
	name := c.readString()
	goal, ok := core.ParseGoal(name)
	if !ok {
		c.fail(fmt.Errorf("unknown goal %q", name))
	}
	*v = goal
}

func (c *coder) condition(v *core.Condition) {
	if !c.decoding {
		c.writeString(v.String())
		return
	}
	name := c.readString()
	cond, ok := core.ParseCondition(name)
	if !ok {
		c.fail(fmt.Errorf("unknown condition %q", name))
	}
	*v = cond
}

// agent encodes or decodes an agent. The encoding starts with its length, so that the decoder can skip an agent that it
// has already seen.
func (c *coder) agent(p **core.AgentInfo, cache *decodeCache) {
	if !c.decoding {
		start := len(c.buf)
		c.agentFields(*p)
		var length [binary.MaxVarintLen64]byte
		c.buf = slices.Insert(c.buf, start, binary.AppendUvarint(length[:0], uint64(len(c.buf)-start))...)
		return
	}
	var n uint64
	c.uint(&n)
	raw := c.take(n)
	if *p = cache.agent(raw); *p != nil {
		return
	}
	part := coder{buf: raw, decoding: true}
	*p = &core.AgentInfo{}
	part.agentFields(*p)
	switch {
	case part.err != nil:
		c.fail(part.err)
	case len(part.buf) > 0:
		c.fail(fmt.Errorf("%d unexpected bytes after the agent", len(part.buf)))
	default:
		cache.addAgent(raw, *p)
	}
}

func (c *coder) agentFields(a *core.AgentInfo) {
	m := c.mask(1)
	for _, t := range []*string{&a.Host, &a.ID, &a.Region, &a.Zone} {
		if m.has(*t != "") {
			codeString(c, t)
		}
	}
	if m.has(len(a.Attributes) > 0) {
		n := c.length(len(a.Attributes))
		if c.decoding {
			a.Attributes = make([]core.Attribute, n)
		}
		for n := range a.Attributes {
			codeString(c, &a.Attributes[n].Name)
			codeString(c, &a.Attributes[n].Value)
		}
	}
	if m.has(a.Engine != core.Mesos) {
		codeString(c, &a.Engine)
	}
	if m.has(a.HasPrivatePorts) && c.decoding {
		a.HasPrivatePorts = true
	}
	m.end()
}

func (c *coder) task(t *core.Task, i *core.Instance) {
	m := c.mask(1)
	if m.has(t.Container != core.AppContainer) {
		codeString(c, &t.Container)
	} else if c.decoding {
		t.Container = core.AppContainer
	}
	c.taskID(&m, t, i)
	if m.has(t.Condition != i.Condition) {
		c.condition(&t.Condition)
	} else if c.decoding {
		t.Condition = i.Condition
	}
	if m.has(t.StagedAt != 0) {
		c.timestamp(&t.StagedAt, i.Since)
	}
	if m.has(t.StartedAt != 0) {
		c.timestamp(&t.StartedAt, i.Since)
	}
	if m.has(len(t.HostPorts) > 0) {
		n := c.length(len(t.HostPorts))
		if c.decoding {
			t.HostPorts = make([]int, n)
		}
		for n := range t.HostPorts {
			codeInt(c, &t.HostPorts[n])
		}
	}
	if m.has(len(t.IPs) > 0) {
		n := c.length(len(t.IPs))
		if c.decoding {
			t.IPs = make([]core.IPAddress, n)
		}
		for n := range t.IPs {
			codeString(c, &t.IPs[n].Address)
			codeString(c, &t.IPs[n].Protocol)
		}
	}
	if m.has(t.Status != nil) {
		if c.decoding {
			t.Status = &core.TaskStatus{}
		}
		c.status(t.Status, i.Since)
	}
	m.end()
}

// taskID encodes or decodes a task ID. It stores only the launch number, unless the ID has a nonstandard form.
func (c *coder) taskID(m *fieldMask, t *core.Task, i *core.Instance) {
	number := 0
	if !c.decoding {
		number = taskNumber(i.ID, t)
	}
	if m.has(number == 0) {
		codeString(c, &t.ID)
		return
	}
	if codeInt(c, &number); c.decoding {
		t.ID = i.ID.TaskID(t.Container, number)
	}
}

// taskNumber returns the number in a task ID of the form <instance>.<container>.<number>, or 0 for any other ID.
func taskNumber(id core.InstanceID, t *core.Task) int {
	rest, ok := strings.CutPrefix(string(t.ID), string(id))
	if ok && len(rest) > len(t.Container)+2 && rest[0] == '.' && rest[1:1+len(t.Container)] == t.Container &&
		rest[1+len(t.Container)] == '.' {
		digits := rest[len(t.Container)+2:]
		if n, err := strconv.Atoi(digits); err == nil && n > 0 && strconv.Itoa(n) == digits {
			return n
		}
	}
	return 0
}

func (c *coder) status(s *core.TaskStatus, since core.Timestamp) {
	m := c.mask(1)
	codeString(c, &s.State)
	if m.has(s.Reason != "") {
		codeString(c, &s.Reason)
	}
	if m.has(s.Message != "") {
		codeString(c, &s.Message)
	}
	if m.has(s.At != 0) {
		c.timestamp(&s.At, since)
	}
	if m.has(s.Healthy != 0) {
		codeInt(c, &s.Healthy)
	}
	if m.has(s.UnreachableSince != 0) {
		c.timestamp(&s.UnreachableSince, since)
	}
	m.end()
}

// decodeCache caches the values that many rows of one load share, so that each value is decoded and allocated only
// once. It is not safe for concurrent use.
type decodeCache struct {
	agents   map[string]*core.AgentInfo // keyed by their packed form
	safePath string                     // the most recently decoded safe path
	spec     core.PathID                // the ID that corresponds to safePath
}

// agent returns the cached agent with the given packed form, or nil if there is none.
func (s *decodeCache) agent(raw []byte) *core.AgentInfo {
	if s == nil {
		return nil
	}
	return s.agents[string(raw)]
}

func (s *decodeCache) addAgent(raw []byte, a *core.AgentInfo) {
	if s == nil {
		return
	}
	if s.agents == nil {
		s.agents = map[string]*core.AgentInfo{}
	}
	s.agents[string(raw)] = a
}

// specOfKey returns the spec ID in an instance key of the standard form, or "" for any other key.
func (s *decodeCache) specOfKey(name string) core.PathID {
	slash := strings.LastIndexByte(name, '/')
	if slash < 0 || strings.IndexByte(name[slash:], '.') >= 0 || strings.HasPrefix(name[slash+1:], "marathon-") {
		return ""
	}
	if s == nil {
		return core.FromSafePath(name[:slash])
	}
	if s.safePath != name[:slash] {
		s.safePath, s.spec = name[:slash], core.FromSafePath(name[:slash])
	}
	return s.spec
}
