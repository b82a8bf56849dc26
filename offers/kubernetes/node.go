package kubernetes

import (
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/remoteclock"
)

const labelHostname = "stadion.io/hostname" // node label that overrides the node's address

// EngineName is the name of this engine in stored rows, attributes and labels.
const EngineName core.Engine = "kubernetes"

// node is the driver's view of a node.
type node struct {
	agent       *core.AgentInfo
	attributes  []offers.Attribute
	labels      map[string]string
	allocatable amounts
	role        string    // role for which the node is reserved, if any
	selected    bool      // matches the operator's node selector
	open        bool      // accepts new pods
	ready       bool      // the Ready condition is True
	readySince  time.Time // when the node was first known to be ready
	silent      bool      // the Ready condition is Unknown, because the kubelet does not report
	silentSince time.Time // when the node became silent or its object was deleted
	lost        bool      // the state of its pods is unknown
	known       bool      // the Node object exists; pods may be seen before it and may outlive it

	// readyStatus is the last seen status of the Ready condition. It is empty until the node has reported one.
	readyStatus corev1.ConditionStatus

	others  map[types.UID]holding // active pods of other owners
	ours    map[string]*pod       // this framework's pods, by name
	offer   *outstanding          // nil if there is no outstanding offer
	refused map[string]refusal    // by role
	lastTo  string                // role of the last offer
}

// holding is the resources and host ports that a pod occupies on its node.
type holding struct {
	amounts
	ports []int32
}

// outstanding is an offer that has been neither accepted nor declined.
type outstanding struct {
	id    string
	role  string
	room  amounts
	shows []*reservation
}

// refusal is an offer filter. The role receives no offer for the node until the filter expires, unless more resources
// are free than it declined.
type refusal struct {
	until time.Time
	room  amounts
}

// refuse records that a role declines the currently free resources for the given number of seconds.
func (n *node) refuse(role string, now time.Time, seconds float64) {
	n.refused[role] = refusal{now.Add(time.Duration(seconds * float64(time.Second))), n.room()}
}

// read updates the node from its object, except for the Ready condition.
func (n *node) read(c *Config, o *corev1.Node) {
	n.known, n.allocatable = true, c.amountsOf(o.Status.Allocatable)
	n.selected = c.selects(o)
	n.open, n.role = !o.Spec.Unschedulable && n.selected, ""
	for i := range o.Spec.Taints {
		t := &o.Spec.Taints[i]
		switch {
		case t.Key == taintRole:
			n.role = t.Value
		case !c.tolerated(t):
			n.open = false
		}
	}
	n.attributes, n.labels = attributes(o.Labels), o.Labels
	n.agent = &core.AgentInfo{Engine: EngineName, ID: o.Name, Host: c.hostname(o),
		Region: o.Labels[corev1.LabelTopologyRegion], Zone: o.Labels[corev1.LabelTopologyZone]}
	for _, a := range n.attributes {
		n.agent.Attributes = append(n.agent.Attributes, core.Attribute{Name: a.Name, Value: *a.Text})
	}
}

// readReadiness updates the node from its Ready condition. A transition that this server observes is timed on the local
// clock. Only the age of the first status seen, as after a failover, is measured on the API server's clock.
func (n *node) readReadiness(o *corev1.Node, clock *remoteclock.Clock, now time.Time) {
	var current corev1.NodeCondition
	for _, x := range o.Status.Conditions {
		if x.Type == corev1.NodeReady {
			current = x
		}
	}
	since := now
	if n.readyStatus == "" {
		since = now.Add(-clock.Age(current.LastTransitionTime.Time, now))
	}
	n.ready, n.silent = current.Status == corev1.ConditionTrue, current.Status == corev1.ConditionUnknown
	if n.ready && n.readySince.IsZero() {
		n.readySince = since
	}
	if n.silent && current.Status != n.readyStatus {
		n.silentSince = since
	}
	n.readyStatus = current.Status
}

// hostname returns the address at which load balancers and health checks reach the node.
func (c *Config) hostname(o *corev1.Node) string {
	if h := o.Labels[labelHostname]; h != "" {
		return h
	}
	for _, a := range o.Status.Addresses {
		if string(a.Type) == c.NodeAddress {
			return a.Address
		}
	}
	return o.Name
}

// attributes converts a node's labels to attributes, sorted by name. Each label appears under its full name and, if
// that is unambiguous, also under the part after the slash. No attribute is named "hostname", because constraints use
// that name for the host.
func attributes(labels map[string]string) []offers.Attribute {
	short := make(map[string]int)
	for name := range labels {
		if _, rest, ok := strings.Cut(name, "/"); ok {
			short[rest]++
		}
	}
	var out []offers.Attribute
	add := func(name, value string) { out = append(out, offers.Attribute{Name: name, Text: &value}) }
	for name, value := range labels {
		_, rest, prefixed := strings.Cut(name, "/")
		if _, taken := labels[rest]; prefixed && !taken && short[rest] == 1 && rest != "hostname" {
			add(rest, value)
		}
		if name != "hostname" {
			add(name, value)
		}
	}
	slices.SortFunc(out, func(a, b offers.Attribute) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// room returns the resources that are free for new pods.
func (n *node) room() amounts {
	free := n.allocatable
	for _, h := range n.others {
		free = free.minus(h.amounts)
	}
	for _, t := range n.ours {
		if t.holdsRoom() {
			free = free.minus(t.holds.amounts)
		}
	}
	return free
}

// covers reports whether a has at least as much of every resource as b.
func (a amounts) covers(b amounts) bool {
	return a.cpus >= b.cpus && a.memory >= b.memory && a.disk >= b.disk && a.gpus >= b.gpus && a.pods >= b.pods
}

// resources converts the free amounts to the resources of an offer. Ports outside Config.HostPorts are available only
// to definitions that request them by number.
func (n *node) resources(c *Config, role string, free amounts, taken []int32) []offers.Resource {
	var reserved []offers.ReservationInfo
	if n.role != "" {
		reserved = []offers.ReservationInfo{{Role: n.role}}
	}
	var out []offers.Resource
	scalar := func(name string, v float64) {
		if v > 0 {
			out = append(out, offers.Resource{Name: name, Type: offers.Scalar, Value: v, AllocationRole: role,
				Reservations: reserved})
		}
	}
	scalar("cpus", float64(free.cpus)/1000)
	scalar("mem", float64(free.memory/mebibyte))
	scalar("disk", float64(free.disk/mebibyte))
	scalar("gpus", float64(free.gpus))
	ports := func(fixed bool, in ...offers.Range) {
		if left := without(in, taken); len(left) > 0 {
			out = append(out, offers.Resource{Name: "ports", Type: offers.Ranges, Ranges: left, ByNumber: fixed,
				AllocationRole: role, Reservations: reserved})
		}
	}
	ports(false, c.HostPorts)
	out = append(out, offers.Resource{Name: "disk", Type: offers.Scalar, Value: claimDiskSize, AllocationRole: role,
		Reservations: reserved, Disk: &offers.DiskInfo{Source: &offers.DiskSource{Type: "CLAIM"}}})
	ports(true, offers.Range{Begin: 1, End: c.HostPorts.Begin - 1}, offers.Range{Begin: c.HostPorts.End + 1,
		End: LastHostPort})
	return out
}

// LastHostPort is the highest host port that a definition may request. Higher ports are used as the node ports of
// Services.
const LastHostPort = 29999

// takenPorts returns the sorted host ports that the pods on the node declare.
func (n *node) takenPorts() []int32 {
	var out []int32
	for _, h := range n.others {
		out = append(out, h.ports...)
	}
	for _, t := range n.ours {
		if t.holdsRoom() {
			out = append(out, t.holds.ports...)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// without removes the ports in taken, which must be sorted, from the ranges.
func without(in []offers.Range, taken []int32) []offers.Range {
	var out []offers.Range
	for _, r := range in {
		for _, p := range taken {
			if at := uint64(p); at >= r.Begin && at <= r.End {
				if at > r.Begin {
					out = append(out, offers.Range{Begin: r.Begin, End: at - 1})
				}
				r.Begin = at + 1
			}
		}
		if r.Begin <= r.End {
			out = append(out, r)
		}
	}
	return out
}

// holdingOf returns a pod's resource requests and the host ports of its containers.
func (c *Config) holdingOf(p *corev1.Pod) holding {
	h := holding{amounts: c.requests(p)}
	for _, list := range [][]corev1.Container{p.Spec.InitContainers, p.Spec.Containers} {
		for i := range list {
			for _, x := range list[i].Ports {
				if x.HostPort != 0 {
					h.ports = append(h.ports, x.HostPort)
				}
			}
		}
	}
	return h
}
