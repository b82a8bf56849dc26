package kubernetes

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/google/uuid"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/translate"
	"stadion/offers/remoteclock"
)

const (
	// nodeLostTimeout is how long Kubernetes must have reported a node as unresponsive before its pods count as
	// unreachable. Kubernetes marks a node as unresponsive after 50 s without a heartbeat. Another 25 s gives a total
	// of 75 s, which is the agent timeout of a Mesos master. The delay also prevents false alarms after an API server
	// outage, when healthy nodes appear unresponsive until their next heartbeat.
	nodeLostTimeout = 25 * time.Second
	// minOfferCPUs and minOfferMemory are the smallest amounts that are offered, as in Mesos.
	minOfferCPUs, minOfferMemory = 10, 32 * mebibyte
	sweepInterval                = time.Minute // interval between checks for finished pods to delete
)

// cluster is the driver's view of the nodes, the framework's pods and the outstanding offers. Only the goroutine of
// Driver.run uses it.
type cluster struct {
	cfg    *Config
	emit   func(offers.Event)
	clock  *remoteclock.Clock // clock of the API server
	writer interface {
		create(p *corev1.Pod, config core.Timestamp) // config is the time of the pod's configuration
		finishCreate(name string)
		delete(name string, uid types.UID, grace *int64) // grace is in seconds; nil uses the pod's own
		fetchPod(name string)                            // reads the current state of a pod
		createClaim(*corev1.PersistentVolumeClaim)
		updateClaimRecord(name string, record claimRecord)
		labelClaim(*corev1.PersistentVolumeClaim)
		nameClaim(name string, app core.PathID, labels map[string]string)
		unmarkClaim(name string)
		removeFinalizer(pod string)
		deleteClaim(name string)
	}
	writeEvent func(app core.PathID, kind writeKind, message string)
	framework  string
	connected  bool

	nodes         map[string]*node
	pods          map[string]*pod // this framework's pods, by name
	startingPods  map[string]*pod // those that are pending or have not appeared in the watch; only they can be stuck
	dirtyNodes    map[string]bool // nodes whose offers must be recomputed
	nodeByOffer   map[string]*node
	cordons       map[string]bool // names of the cordoned nodes
	offerCount    int             // number of offers made so far
	lastSweep     time.Time       // time of the last sweep for finished pods
	home          string          // the home region that the scheduler has been told
	offerIDPrefix string          // prefix that makes offer IDs unique to a connection

	reservations map[string]*reservation // by reservation ID
	claimUsers   map[string]int          // number of active pods per claim name
	// namespaceClaims holds all claims of the namespace by name, including those of other owners.
	namespaceClaims   map[string]*corev1.PersistentVolumeClaim
	claimReport       offers.Claims                       // the last report to the scheduler
	persistentVolumes map[string]*corev1.PersistentVolume // by name

	nodePorts  nodePorts
	gatewayDNS gatewayDNS

	roles      []string
	suppressed map[string]bool

	patches      *translate.PatchSet // the pod patches at the time of the last PoliciesChanged event
	hasNewHints  bool                // a hint has changed since that event
	preemptBelow int32               // offers include the resources of the pods with a lower priority
	needsQuota   bool                // a quota that also counts finished pods has rejected a pod since the last sweep
}

func newCluster(cfg *Config, emit func(offers.Event), framework string, roles, suppressed []string) cluster {
	c := cluster{
		cfg:               cfg,
		emit:              emit,
		clock:             remoteclock.New(cfg.Log),
		writeEvent:        func(core.PathID, writeKind, string) {},
		framework:         framework,
		nodes:             make(map[string]*node),
		pods:              make(map[string]*pod),
		startingPods:      make(map[string]*pod),
		dirtyNodes:        make(map[string]bool),
		nodeByOffer:       make(map[string]*node),
		cordons:           make(map[string]bool),
		reservations:      make(map[string]*reservation),
		claimUsers:        make(map[string]int),
		namespaceClaims:   make(map[string]*corev1.PersistentVolumeClaim),
		persistentVolumes: make(map[string]*corev1.PersistentVolume),
		preemptBelow:      math.MinInt32,
	}

	cfg.Hints = cmp.Or(cfg.Hints, &PlacementHints{})
	cfg.Hints.reset()
	c.setRoles(roles, suppressed)
	return c
}

// ensureNode returns the entry for a node and creates it if necessary, because a pod may be seen before its node.
func (c *cluster) ensureNode(name string) *node {
	n := c.nodes[name]
	if n == nil {
		n = &node{
			foreignPods:       make(map[types.UID]podUsage),
			ownPods:           make(map[string]*pod),
			filters:           make(map[string]offerFilter),
			lost:              true,
			unresponsiveSince: time.Now(),
		}
		c.nodes[name] = n
	}
	return n
}

// onNodeUpdate records a new or changed node.
func (c *cluster) onNodeUpdate(o *corev1.Node) {
	n := c.ensureNode(o.Name)
	labels, taints, role := n.labels, n.taints, n.role
	n.update(c.cfg, o)
	if !maps.Equal(labels, n.labels) || !slices.Equal(taints, n.taints) || role != n.role { // other specs may fit now
		c.retryNode(o.Name)
		c.rescind(n)
		clear(n.filters)
	}

	n.updateReadiness(o, c.clock, time.Now())
	c.recordCordon(o.Name, o.Spec.Unschedulable)

	c.dirtyNodes[o.Name] = true
	c.checkNodeLost(n, time.Now())
}

// checkNodeLost updates whether a node counts as lost, and reports the resulting status changes of its pods.
func (c *cluster) checkNodeLost(n *node, now time.Time) {
	hasTimedOut := n.unresponsive && now.Sub(n.unresponsiveSince) >= nodeLostTimeout
	lost := !n.exists || hasTimedOut
	if lost != n.lost {
		n.lost = lost
		c.emitNodeChanges(n)
	}
}

// onNodeDelete handles the deletion of a Node object. Its pods may still be running.
func (c *cluster) onNodeDelete(name string) {
	n := c.ensureNode(name)
	c.recordCordon(name, false)
	n.exists = false
	if !n.unresponsive {
		n.unresponsiveSince = time.Now()
	}

	c.dirtyNodes[name] = true
	c.checkNodeLost(n, time.Now())
	c.removeNodeIfUnused(name, n)
}

// removeNodeIfUnused removes the entry of a node once the node and all its pods are gone.
func (c *cluster) removeNodeIfUnused(name string, n *node) {
	if !n.exists && len(n.foreignPods) == 0 && len(n.ownPods) == 0 {
		c.rescind(n)
		delete(c.nodes, name)
		delete(c.dirtyNodes, name)
	}
}

// onForeignPodUpdate records a pod that is bound to a node and does not belong to this framework.
func (c *cluster) onForeignPodUpdate(p *corev1.Pod) {
	c.ensureNode(p.Spec.NodeName).foreignPods[p.UID] = c.cfg.usageOf(p)
	c.dirtyNodes[p.Spec.NodeName] = true
}

// onForeignPodDelete handles the termination or deletion of a pod that does not belong to this framework.
func (c *cluster) onForeignPodDelete(p *corev1.Pod) {
	n := c.ensureNode(p.Spec.NodeName)
	if n.foreignPods[p.UID].priority < c.preemptBelow { // The offered amounts stay the same, but all specs may use them now.
		clear(n.filters)
	}

	delete(n.foreignPods, p.UID)
	c.dirtyNodes[p.Spec.NodeName] = true
	c.removeNodeIfUnused(p.Spec.NodeName, n)
}

// markConnected starts a connection and emits Subscribed.
func (c *cluster) markConnected(url string) {
	c.offerIDPrefix = uuid.NewString()
	c.connected = true
	c.home = c.homeRegion()
	c.claimReport = c.reviewClaims()
	c.emit(offers.Subscribed{
		FrameworkID: c.framework,
		MasterURL:   url,
		HomeRegion:  c.home,
		Principal:   principal,
		Cordoned:    c.cordonedNodes(),
		Claims:      c.claimReport,
	})

	for name := range c.nodes {
		c.dirtyNodes[name] = true
	}
}

// markDisconnected ends the connection. Outstanding offers become invalid, but pods keep running.
func (c *cluster) markDisconnected(reason string) {
	c.connected = false
	for _, n := range c.nodes {
		c.removeOffer(n)
	}
	c.emit(offers.Disconnected{Reason: reason})
}

// homeRegion returns the region with the most nodes. Specs without a region constraint run only in this region.
func (c *cluster) homeRegion() (home string) {
	count := make(map[string]int)
	for _, n := range c.nodes {
		if n.exists {
			count[n.agent.Region]++
		}
	}

	for region, n := range count {
		winsTie := n == count[home] && region < home
		if n > count[home] || winsTie {
			home = region
		}
	}
	return home
}

// setRoles sets the framework's roles and the subset of roles for which offers are suppressed.
func (c *cluster) setRoles(roles, suppressed []string) {
	c.roles = slices.Clone(roles)
	c.suppressed = make(map[string]bool)
	for _, r := range suppressed {
		c.suppressed[r] = true
	}
	c.markAllNodesDirty()
}

// revive clears the suppression and the filters of the given roles, or of all roles if none is given.
func (c *cluster) revive(roles []string) {
	for _, r := range c.rolesOrAll(roles) {
		delete(c.suppressed, r)
		for _, n := range c.nodes {
			delete(n.filters, r)
		}
	}
	c.markAllNodesDirty()
}

func (c *cluster) suppress(roles []string) {
	for _, r := range c.rolesOrAll(roles) {
		c.suppressed[r] = true
	}
}

func (c *cluster) rolesOrAll(roles []string) []string {
	if len(roles) == 0 {
		return c.roles
	}
	return roles
}

func (c *cluster) markAllNodesDirty() {
	for name := range c.nodes {
		c.dirtyNodes[name] = true
	}
}

// sendOffers sends offers for the nodes that have changed, and rescinds offers whose resources are no longer available.
func (c *cluster) sendOffers(now time.Time) {
	if !c.connected || len(c.dirtyNodes) == 0 {
		return
	}

	var created []offers.Offer
	for name := range c.dirtyNodes {
		n := c.nodes[name]
		free, preemptible := c.offerable(n)
		if n.offer != nil {
			if n.isOfferable() && free.covers(n.offer.resources) {
				continue
			}
			c.rescind(n)
		}

		if role, ok := c.nextRole(n, free, now); ok {
			offer := c.newOffer(n, role, free, now)
			offer.Preemptible = preemptible
			created = append(created, offer)
		}
	}

	clear(c.dirtyNodes)
	if len(created) > 0 {
		c.emit(offers.ResourceOffers{Offers: created})
	}
}

// nextRole returns the role that receives the next offer for a node. Roles take turns, and a node is offered to one role at
// a time. A tainted node is offered too, because the scheduler decides which specs tolerate it.
func (c *cluster) nextRole(n *node, free amounts, now time.Time) (string, bool) {
	isTooSmall := free.cpus < minOfferCPUs && free.memory < minOfferMemory
	if !n.isOfferable() || free.pods < 1 || isTooSmall {
		return "", false
	}

	start := slices.Index(c.roles, n.lastRole) + 1
	for i := range c.roles {
		role := c.roles[(start+i)%len(c.roles)]
		if c.suppressed[role] {
			continue
		}
		if f, filtered := n.filters[role]; filtered && now.Before(f.until) && f.declined.covers(free) {
			continue
		}
		return role, true
	}
	return "", false
}

func (c *cluster) newOffer(n *node, role string, free amounts, now time.Time) offers.Offer {
	c.offerCount++
	id := fmt.Sprintf("%s-O%d", c.offerIDPrefix, c.offerCount)
	n.offer = &outstandingOffer{id: id, role: role, resources: free}
	n.lastRole = role

	taken := n.takenPorts()
	reserved, offered, taken := c.offerReservations(n, role, &free, taken)
	reserved = append(reserved, c.offerSpares(n, &free)...)
	n.offer.reservations = offered
	delete(n.filters, role)
	c.nodeByOffer[id] = n

	return offers.Offer{
		ID:          id,
		FrameworkID: c.framework,
		Agent:       n.agent,
		Role:        role,
		Resources:   append(reserved, n.offerResources(c.cfg, role, free, taken, c.nodePorts.free)...),
		ReceivedAt:  core.NewTimestamp(now),
		Attributes:  n.attributes,
		Taints:      n.taintsFor(role),
	}
}

func (c *cluster) rescind(n *node) {
	if n.offer != nil {
		c.emit(offers.OfferRescinded{OfferID: n.offer.id})
		c.removeOffer(n)
	}
}

// removeOffer removes the outstanding offer of a node, and allows the reservations in that offer to be offered again.
func (c *cluster) removeOffer(n *node) {
	if n.offer == nil {
		return
	}
	for _, r := range n.offer.reservations {
		r.offered = false
	}
	delete(c.nodeByOffer, n.offer.id)
	n.offer = nil
}

// decline handles declined offers. The node of each offer is not offered to the same role again for the given number of
// seconds, unless the node's free resources grow.
func (c *cluster) decline(now time.Time, ids []string, seconds float64) {
	for _, id := range ids {
		if n := c.nodeByOffer[id]; n != nil {
			c.declineOffer(n, now, seconds)
		}
	}
}

func (c *cluster) declineOffer(n *node, now time.Time, seconds float64) {
	if seconds > 0 {
		// Record the offered amounts and not the currently free amounts, because more resources may have become free
		// since the offer.
		n.addFilter(n.offer.role, now, seconds, n.offer.resources)
	}
	c.removeOffer(n)
	c.dirtyNodes[n.agent.ID] = true
}

// tick handles the changes that depend only on the passage of time.
func (c *cluster) tick(now time.Time) {
	c.checkPatchesChanged()
	c.updateHints(now)
	c.publishClaims()

	wantsOffers := slices.ContainsFunc(c.roles, func(role string) bool { return !c.suppressed[role] })
	for name, n := range c.nodes {
		if wantsOffers && n.offer == nil && n.exists {
			c.dirtyNodes[name] = true
		}
		c.checkNodeLost(n, now)
	}
	if wantsOffers {
		c.reviewReservations()
	}

	for _, p := range c.startingPods {
		c.checkStuckPod(p, now)
	}

	if c.needsQuota || now.Sub(c.lastSweep) >= sweepInterval {
		c.lastSweep = now
		c.sweepPods(now)
		c.needsQuota = false
		c.sweepClaims()
	}
}

// checkPatchesChanged notifies the scheduler after the patch file has been reloaded.
func (c *cluster) checkPatchesChanged() {
	if current := c.cfg.Patches.Current(); current != c.patches {
		c.patches = current
		c.emit(offers.PoliciesChanged{})
	}
}
