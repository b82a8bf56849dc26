package kubernetes

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/remoteclock"
)

const (
	// settled is how long a node must have been ready before it is offered, so that the pods of DaemonSets start first.
	settled = 30 * time.Second
	// lostAfter is how long Kubernetes must have reported a node as unresponsive before its pods count as unreachable.
	// Kubernetes reports this after 50 s and a Mesos master after 75 s, so this makes up the difference. It also covers
	// an outage of the API server, after which healthy nodes appear unresponsive until their next heartbeat.
	lostAfter = 25 * time.Second
	// leastCPUs and leastMemory are the smallest amounts that are offered, as in Mesos.
	leastCPUs, leastMemory = 10, 32 * mebibyte
	sweepInterval          = time.Minute // interval between checks for finished pods to delete
)

// cluster is the driver's view of the nodes, its own pods and its offers. Only the run goroutine uses it.
type cluster struct {
	cfg    *Config
	emit   func(offers.Event)
	clock  *remoteclock.Clock // clock of the API server
	writer interface {
		create(*corev1.Pod)
		delete(name string, uid types.UID, grace *int64) // grace is in seconds; nil uses the pod's own
		look(name string)                                // reads the current state of a pod
		claim(*corev1.PersistentVolumeClaim)
		unwant(claim string)
		release(pod string)
		deleteClaim(name string)
	}
	framework string
	connected bool

	nodes   map[string]*node
	pods    map[string]*pod // this framework's pods, by name
	changed map[string]bool // nodes whose offers must be recomputed
	offered map[string]*node
	offers  int       // number of offers made so far
	swept   time.Time // time of the last sweep for finished pods
	series  string    // prefix that makes offer IDs unique to a connection

	reservations map[string]*reservation // by reservation ID
	mounted      map[string]int          // number of active pods per claim name
	// claims to delete, with the time of marking on the API server's clock
	unwanted map[string]time.Time
	disks    map[string]*corev1.PersistentVolume // by name

	roles      []string
	suppressed map[string]bool
}

func newCluster(cfg *Config, emit func(offers.Event), framework string, roles, suppressed []string) cluster {
	c := cluster{cfg: cfg, emit: emit, framework: framework, nodes: make(map[string]*node),
		pods: make(map[string]*pod), changed: make(map[string]bool), offered: make(map[string]*node),
		reservations: make(map[string]*reservation), mounted: make(map[string]int),
		unwanted: make(map[string]time.Time),
		disks:    make(map[string]*corev1.PersistentVolume), clock: remoteclock.New(cfg.Log)}
	c.setRoles(roles, suppressed)
	return c
}

// node returns the entry for a node and creates it if necessary, because a pod may be seen before its node.
func (c *cluster) node(name string) *node {
	n := c.nodes[name]
	if n == nil {
		n = &node{others: make(map[types.UID]holding), ours: make(map[string]*pod), refused: make(map[string]refusal),
			lost: true, silentSince: time.Now()}
		c.nodes[name] = n
	}
	return n
}

// nodeSeen records a new or changed node.
func (c *cluster) nodeSeen(o *corev1.Node) {
	n := c.node(o.Name)
	if !maps.Equal(n.labels, o.Labels) { // new labels may change the result of constraints
		c.rescind(n)
		clear(n.refused)
	}
	n.read(c.cfg, o)
	n.readReadiness(o, c.clock, time.Now())
	c.changed[o.Name] = true
	c.checkNodeLost(n, time.Now())
}

// checkNodeLost updates whether a node counts as lost, and reports the resulting status changes of its pods.
func (c *cluster) checkNodeLost(n *node, now time.Time) {
	if lost := !n.known || n.silent && now.Sub(n.silentSince) >= lostAfter; lost != n.lost {
		n.lost = lost
		c.emitNodeChanges(n)
	}
}

// nodeGone handles the deletion of a Node object. Its pods may still be running.
func (c *cluster) nodeGone(name string) {
	n := c.node(name)
	n.readySince = time.Time{}
	if n.known = false; !n.silent {
		n.silentSince = time.Now()
	}
	c.changed[name] = true
	c.checkNodeLost(n, time.Now())
	c.forget(name, n)
}

// forget removes the entry of a node once the node and all its pods are gone.
func (c *cluster) forget(name string, n *node) {
	if !n.known && len(n.others) == 0 && len(n.ours) == 0 {
		c.rescind(n)
		delete(c.nodes, name)
		delete(c.changed, name)
	}
}

// othersSeen records a bound pod that belongs to another owner.
func (c *cluster) othersSeen(p *corev1.Pod) {
	c.node(p.Spec.NodeName).others[p.UID] = c.cfg.holdingOf(p)
	c.changed[p.Spec.NodeName] = true
}

// othersGone handles the termination or deletion of another owner's pod.
func (c *cluster) othersGone(p *corev1.Pod) {
	n := c.node(p.Spec.NodeName)
	delete(n.others, p.UID)
	c.changed[p.Spec.NodeName] = true
	c.forget(p.Spec.NodeName, n)
}

// subscribed starts a connection and emits Subscribed.
func (c *cluster) subscribed(url string) {
	c.series, c.connected = uuid.NewString(), true
	c.emit(offers.Subscribed{FrameworkID: c.framework, MasterURL: url, HomeRegion: c.homeRegion(),
		Principal: principal})
	for name := range c.nodes {
		c.changed[name] = true
	}
}

// disconnected ends the connection. Its offers become invalid, but pods keep running.
func (c *cluster) disconnected(why string) {
	c.connected = false
	for _, n := range c.nodes {
		c.withdraw(n)
	}
	c.emit(offers.Disconnected{Reason: why})
}

// homeRegion returns the region with the most nodes. Specs without a region constraint run only there.
func (c *cluster) homeRegion() (home string) {
	count := make(map[string]int)
	for _, n := range c.nodes {
		if n.known {
			count[n.agent.Region]++
		}
	}
	for region, n := range count {
		if n > count[home] || n == count[home] && region < home {
			home = region
		}
	}
	return home
}

// setRoles sets the framework's roles, and those of them for which offers are suppressed.
func (c *cluster) setRoles(roles, suppressed []string) {
	c.roles, c.suppressed = slices.Clone(roles), make(map[string]bool)
	for _, r := range suppressed {
		c.suppressed[r] = true
	}
	c.lookAgain()
}

// revive clears the suppression and the filters of the given roles, or of all roles if none is given.
func (c *cluster) revive(roles []string) {
	for _, r := range c.named(roles) {
		delete(c.suppressed, r)
		for _, n := range c.nodes {
			delete(n.refused, r)
		}
	}
	c.lookAgain()
}

func (c *cluster) suppress(roles []string) {
	for _, r := range c.named(roles) {
		c.suppressed[r] = true
	}
}

func (c *cluster) named(roles []string) []string {
	if len(roles) == 0 {
		return c.roles
	}
	return roles
}

func (c *cluster) lookAgain() {
	for name := range c.nodes {
		c.changed[name] = true
	}
}

// offer sends offers for the nodes that have changed, and rescinds offers whose resources are no longer available.
func (c *cluster) offer(now time.Time) {
	if !c.connected || len(c.changed) == 0 {
		return
	}
	var made []offers.Offer
	for name := range c.changed {
		n := c.nodes[name]
		free := n.room()
		if n.offer != nil {
			if !n.offerable(now) || !free.covers(n.offer.room) {
				c.rescind(n)
			} else {
				continue
			}
		}
		if role, ok := c.next(n, free, now); ok {
			made = append(made, c.offerOf(n, role, free, now))
		}
	}
	clear(c.changed)
	if len(made) > 0 {
		c.emit(offers.Received{Offers: made})
	}
}

// offerable reports whether new pods may be placed on the node.
func (n *node) offerable(now time.Time) bool {
	return n.known && n.open && n.ready && now.Sub(n.readySince) >= settled
}

// next returns the role that receives the next offer for a node. Roles take turns, and a node is offered to one role at
// a time.
func (c *cluster) next(n *node, free amounts, now time.Time) (string, bool) {
	if !n.offerable(now) || free.pods < 1 || free.cpus < leastCPUs && free.memory < leastMemory {
		return "", false
	}
	after := slices.Index(c.roles, n.lastTo) + 1
	for i := range c.roles {
		role := c.roles[(after+i)%len(c.roles)]
		if c.suppressed[role] || n.role != "" && n.role != role {
			continue
		}
		if f, refused := n.refused[role]; refused && now.Before(f.until) && f.room.covers(free) {
			continue
		}
		return role, true
	}
	return "", false
}

func (c *cluster) offerOf(n *node, role string, free amounts, now time.Time) offers.Offer {
	c.offers++
	id := fmt.Sprintf("%s-O%d", c.series, c.offers)
	n.offer, n.lastTo = &outstanding{id: id, role: role, room: free}, role
	taken := n.takenPorts()
	reserved, shown, taken := c.show(n, role, &free, taken)
	n.offer.shows = shown
	delete(n.refused, role)
	c.offered[id] = n
	return offers.Offer{ID: id, FrameworkID: c.framework, Agent: n.agent, Role: role,
		Resources: append(reserved, n.resources(c.cfg, role, free, taken)...), ReceivedAt: core.At(now),
		Attributes: n.attributes}
}

func (c *cluster) rescind(n *node) {
	if n.offer != nil {
		c.emit(offers.Rescinded{OfferID: n.offer.id})
		c.withdraw(n)
	}
}

// withdraw removes the outstanding offer of a node, so that its reservations can be offered again.
func (c *cluster) withdraw(n *node) {
	if n.offer == nil {
		return
	}
	for _, r := range n.offer.shows {
		r.shown = false
	}
	delete(c.offered, n.offer.id)
	n.offer = nil
}

// decline withdraws offers. The role receives no new offer for these nodes for the given number of seconds, unless
// their free resources grow.
func (c *cluster) decline(now time.Time, ids []string, seconds float64) {
	for _, id := range ids {
		if n := c.offered[id]; n != nil {
			c.refuse(n, now, seconds)
		}
	}
}

func (c *cluster) refuse(n *node, now time.Time, seconds float64) {
	if seconds > 0 {
		n.refuse(n.offer.role, now, seconds)
	}
	c.withdraw(n)
	c.changed[n.agent.ID] = true
}

// tick handles the changes that depend only on the passage of time.
func (c *cluster) tick(now time.Time) {
	wanted := slices.ContainsFunc(c.roles, func(role string) bool { return !c.suppressed[role] })
	for name, n := range c.nodes {
		if wanted && n.offer == nil && n.known {
			c.changed[name] = true
		}
		c.checkNodeLost(n, now)
	}
	for _, p := range c.pods {
		c.checkStuckPod(p, now)
	}
	if now.Sub(c.swept) >= sweepInterval {
		c.swept = now
		c.sweep(now)
		c.sweepClaims(now)
	}
}
