package nameserver

import (
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/marathonapi/routing"
)

const dcosZone = discovery.DCOSZone + "."

// mesosZone is the fully qualified zone of the Mesos-DNS names, such as "mesos.".
type mesosZone string

func (z mesosZone) name() string       { return string(z) }
func (z mesosZone) domain() string     { return strings.TrimSuffix(z.name(), ".") }
func (z mesosZone) nameserver() string { return "ns1." + z.name() }
func (z mesosZone) mailbox() string    { return "root." + z.nameserver() }

// index maps DNS names to records. An update modifies only the names of the apps that changed.
type index struct {
	inCluster bool
	zone      mesosZone

	mu        sync.RWMutex
	table     *routing.Table // nil until the first update
	serial    uint32
	apps      map[core.PathID]*appRecords
	owners    map[string][]core.PathID  // the apps with each name, relative to a domain
	parents   map[string]int            // number of subdomains that each name has in owners
	tasks     map[string][]*taskRecords // by suffix, because an entry for each name of a task would cost several times as much
	domains   []domain                  // the first two are in the zone "mesos"
	vipDomain string
	vips      map[string][]netip.Addr // by name, relative to vipDomain
	hosts     map[string][]netip.Addr // fully qualified names that do not belong to an app
	ownAddrs  []netip.Addr
}

// domain is a suffix below which every app and task has a name.
type domain struct {
	name        string
	kind        addrKind
	hasServices bool
}

// outcome classifies the result of a lookup.
type outcome int

const (
	found     outcome = iota
	unknown           // the name is in one of the gateway's domains and does not exist
	foreign           // the name is in none of the gateway's domains
	notLoaded         // the name is in one of the gateway's zones, but there is no routing table yet
)

// result holds the records of a name. The addresses are sorted, and callers must not modify them.
type result struct {
	outcome   outcome
	isParent  bool // the name is foreign, but one of the gateway's domains is below it
	serial    uint32
	addrs     []netip.Addr
	endpoints []endpoint
	domain    domain // the domain of the endpoints' names
}

func newIndex(zone mesosZone, inCluster bool) *index {
	return &index{
		zone:      zone,
		inCluster: inCluster,
		owners:    map[string][]core.PathID{},
		tasks:     map[string][]*taskRecords{},
		parents:   map[string]int{},
		apps:      map[core.PathID]*appRecords{},
	}
}

// update replaces the routing table. Calls must not overlap.
func (x *index) update(table *routing.Table) {
	// The records are built before the lock is taken, so that queries wait only for the changes to the maps.
	changed, removed := x.findChanges(table)
	added := make([]*appRecords, len(changed))
	for n, app := range changed {
		added[n] = newAppRecords(app, x.apps[app.ID])
	}

	// The address of a VIP depends on its tasks only inside Kubernetes.
	vips := x.vips
	if x.inCluster || !table.HasSameRoutes(x.table) {
		vips = resolveVIPs(table.VIPs, x.inCluster)
	}

	x.mu.Lock()
	defer x.mu.Unlock()
	for _, id := range removed {
		x.apps[id].forEachName(x.removeName)
		x.apps[id].forEachTask(nil, x.removeTask)
		delete(x.apps, id)
	}
	for _, records := range added {
		previous := x.apps[records.app.ID]
		if previous == nil {
			records.forEachName(x.addName)
		} else {
			previous.forEachTask(records, x.removeTask)
		}
		records.forEachTask(previous, x.addTask)
		x.apps[records.app.ID] = records
	}

	x.table = table
	x.vips = vips
	x.serial = uint32(time.Now().Unix())
	x.setCluster(table.Cluster)
}

// findChanges returns the apps of a table that are new or have changed, and the known apps that the table lacks.
func (x *index) findChanges(table *routing.Table) (changed []*routing.App, removed []core.PathID) {
	var known []*routing.App
	if x.table != nil {
		known = x.table.Apps
	}

	// Both lists are sorted by ID. Comparing the pointers first avoids reading the unchanged apps.
	for _, app := range table.Apps {
		for len(known) > 0 && known[0] != app && known[0].ID <= app.ID {
			if known[0].ID != app.ID {
				removed = append(removed, known[0].ID)
			}
			known = known[1:]
		}

		if len(known) > 0 && known[0] == app {
			known = known[1:]
		} else {
			changed = append(changed, app)
		}
	}

	for _, app := range known {
		removed = append(removed, app.ID)
	}
	return changed, removed
}

func (x *index) addName(name string, id core.PathID) {
	x.owners[name] = append(x.owners[name], id)
	for _, parent, ok := strings.Cut(name, "."); ok; _, parent, ok = strings.Cut(parent, ".") {
		x.parents[parent]++
	}
}

func (x *index) removeName(name string, id core.PathID) {
	removeFromList(x.owners, name, id)
	for _, parent, ok := strings.Cut(name, "."); ok; _, parent, ok = strings.Cut(parent, ".") {
		x.parents[parent]--
		if x.parents[parent] == 0 {
			delete(x.parents, parent)
		}
	}
}

func (x *index) addTask(task *taskRecords) { x.tasks[task.suffix] = append(x.tasks[task.suffix], task) }

func (x *index) removeTask(task *taskRecords) { removeFromList(x.tasks, task.suffix, task) }

// removeFromList removes an item from the list under a key, and deletes the key if that list becomes empty.
func removeFromList[T comparable](lists map[string][]T, key string, item T) {
	if others := slices.DeleteFunc(lists[key], func(other T) bool { return other == item }); len(others) > 0 {
		lists[key] = others
	} else {
		delete(lists, key)
	}
}

// findTasks returns the tasks with a name, and reports whether the name of a task is below that name. The caller holds the lock.
func (x *index) findTasks(name string) (tasks []*taskRecords, isParent bool) {
	// A suffix begins with a hyphen in the last label.
	for start := len(name) - 1; start >= 0 && name[start] != '.'; start-- {
		if name[start] != '-' {
			continue
		}

		for _, task := range x.tasks[name[start:]] {
			for _, own := range task.names() {
				if own == name {
					tasks = append(tasks, task)
				} else if isWithin(own, name) {
					isParent = true
				}
			}
		}
	}
	return tasks, isParent
}

// setCluster derives the domains from the framework name, and sets the addresses of the scheduler's leader and the
// leading Mesos master. The caller holds the lock.
func (x *index) setCluster(cluster routing.Cluster) {
	framework := discovery.FrameworkDomain(cluster.Framework)
	inZone := func(zone string) string { return framework + "." + zone + "." }
	x.domains = []domain{
		{inZone(discovery.AgentZone(x.zone.domain())), agentAddrs, true},
		{inZone(x.zone.domain()), callerAddrs, true},
		{inZone(discovery.AutoIPZone), callerAddrs, false},
		{inZone(discovery.AgentIPZone), agentAddrs, false},
		{inZone(discovery.ContainerIPZone), containerAddrs, false},
	}
	x.vipDomain = inZone(discovery.VIPZone)

	leader := uniqueAddrs(cluster.LeaderAddrs)
	mesosLeader := uniqueAddrs(cluster.MesosLeaderAddrs)
	if len(mesosLeader) == 0 {
		mesosLeader = leader
	}
	x.hosts = map[string][]netip.Addr{
		x.zone.name():                   nil,
		framework + "." + x.zone.name(): leader,
		"leader." + x.zone.name():       mesosLeader,
		"master." + x.zone.name():       mesosLeader,
	}
}

// isLeaderName reports whether a lowercase name is that of the leading server or the leading Mesos master.
func (x *index) isLeaderName(name string) bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return len(x.hosts[name]) > 0
}

// setOwnAddrs sets the addresses of the host that the SOA and NS records refer to.
func (x *index) setOwnAddrs(addrs []netip.Addr) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.ownAddrs = uniqueAddrs(addrs)
}

// resolveVIPs returns the addresses of each VIP name. For a name such as "a.b", the result also has an entry without
// addresses for the parent "b", so that a query for the parent does not get NXDOMAIN.
func resolveVIPs(vips []*routing.VIP, inCluster bool) map[string][]netip.Addr {
	byName := map[string][]*routing.VIP{}
	for _, vip := range vips {
		if vip.Name != "" {
			name := strings.ToLower(vip.Name)
			byName[name] = append(byName[name], vip)
		}
	}

	addrs := make(map[string][]netip.Addr, len(byName))
	for name, ports := range byName {
		switch {
		case inCluster && ports[0].Member != 0:
			addrs[name] = findPodAddrs(ports[0])
		case inCluster:
			addrs[name] = findClusterIPs(ports)
		default:
			addrs[name] = uniqueAddrs([]netip.Addr{ports[0].Addr})
		}
		for _, parent, ok := strings.Cut(name, "."); ok; _, parent, ok = strings.Cut(parent, ".") {
			if byName[parent] == nil {
				addrs[parent] = nil
			}
		}
	}
	return addrs
}

// findPodAddrs returns the addresses of the member to which a VIP leads. A member has no Service, so callers connect to its pod.
func findPodAddrs(vip *routing.VIP) []netip.Addr {
	task := vip.Apps[0].Members[vip.Member-1]
	if task == nil {
		return nil
	}
	if len(task.ContainerAddrs) > 0 {
		return uniqueAddrs(task.ContainerAddrs)
	}
	return uniqueAddrs(task.Addrs)
}

// findClusterIPs returns the cluster IPs of the Kubernetes Services for one VIP name. If several apps share the name,
// it skips the apps that have no target in the state Up.
func findClusterIPs(ports []*routing.VIP) []netip.Addr {
	hasTargets := map[*routing.App]bool{}
	for _, vip := range ports {
		for _, app := range vip.Apps {
			hasTargets[app] = hasTargets[app] || slices.ContainsFunc(vip.Backend.Targets, func(t routing.Target) bool {
				return t.App == app.ID && t.State == routing.Up
			})
		}
	}

	var addrs []netip.Addr
	for app, ok := range hasTargets {
		if ok || len(hasTargets) == 1 {
			addrs = append(addrs, app.ClusterIPs...)
		}
	}
	return uniqueAddrs(addrs)
}

// lookup returns the records of a lowercase, fully qualified name.
func (x *index) lookup(name string) result {
	if !isWithin(name, x.zone.name()) && !isWithin(name, dcosZone) {
		return result{outcome: foreign}
	}

	x.mu.RLock()
	defer x.mu.RUnlock()
	if x.table == nil {
		return result{outcome: notLoaded}
	}
	r := x.lookupInZones(strings.ReplaceAll(name, ".*", "")) // Mesos-DNS ignores wildcard labels
	r.serial = x.serial
	return r
}

// lookupInZones returns the records of a name in one of the two zones. A name that has subdomains but no records gets
// an empty result instead of NXDOMAIN. Resolvers would take NXDOMAIN to mean that the subdomains do not exist either
// (RFC 8020).
func (x *index) lookupInZones(name string) result {
	if addrs, ok := x.hosts[name]; ok {
		return result{addrs: addrs}
	}
	if name == x.zone.nameserver() {
		return result{addrs: x.ownAddrs}
	}

	for _, d := range x.domains {
		if prefix, ok := cutDomain(name, d.name); ok {
			return x.lookupInDomain(prefix, d)
		}
	}
	if prefix, ok := cutDomain(name, x.vipDomain); ok {
		addrs, exists := x.vips[prefix]
		if !exists && prefix != "" {
			return result{outcome: unknown}
		}
		return result{addrs: addrs}
	}

	isParent := func(d domain) bool { return isWithin(d.name, name) }
	if isWithin(name, dcosZone) && (isWithin(x.vipDomain, name) || slices.ContainsFunc(x.domains, isParent)) {
		return result{}
	}
	return result{outcome: foreign, isParent: slices.ContainsFunc(x.domains, isParent)}
}

// lookupInDomain returns the records of a name relative to d.
func (x *index) lookupInDomain(name string, d domain) result {
	if service, ok := parseServiceName(name); ok && d.hasServices {
		return x.lookupService(service, d)
	}

	if name == "" {
		return result{}
	}
	if d.hasServices && x.isServiceParent(name) {
		return result{}
	}

	if addrs, isMember := x.findMember(name, d.kind); isMember {
		return result{addrs: addrs}
	}

	owners := x.owners[name]
	tasks, isParentOfTask := x.findTasks(name)
	exists := len(owners)+len(tasks) > 0 || x.parents[name] != 0 || isParentOfTask
	switch {
	case strings.HasPrefix(name, "_") || !exists:
		return result{outcome: unknown}
	case len(owners) == 1 && len(tasks) == 0:
		return result{addrs: x.apps[owners[0]].listed.addrs()[d.kind]}
	}

	var addrs []netip.Addr
	for _, id := range owners {
		addrs = append(addrs, x.apps[id].listed.addrs()[d.kind]...)
	}
	for _, task := range tasks {
		addrs = append(addrs, task.addrs[d.kind]...)
	}
	return result{addrs: uniqueAddrs(addrs)}
}

// findMember returns the addresses for a member's name, such as "2.etcd-shop", whatever the member's health is. It returns false if no
// member has the name. The caller holds the lock.
func (x *index) findMember(name string, kind addrKind) (addrs []netip.Addr, isMember bool) {
	member, appName := discovery.CutMember(name)
	if member == 0 || strings.HasPrefix(appName, "_") {
		return nil, false
	}

	for _, id := range x.owners[appName] {
		members := x.apps[id].app.Members
		if member > len(members) {
			continue
		}

		isMember = true
		if task := members[member-1]; task != nil {
			addrs = append(addrs, addrsOf(task)[kind]...)
		}
	}
	return uniqueAddrs(addrs), isMember
}

// isServiceParent reports whether name is a parent domain of SRV names, such as "_tcp" or "shop.prod._tcp".
func (x *index) isServiceParent(name string) bool {
	for _, protocol := range []string{"_tcp", "_udp"} {
		if prefix, ok := cutDomain(name, protocol); ok {
			_, isParentOfTask := x.findTasks(prefix)
			return prefix == "" || x.parents[prefix] > 0 || isParentOfTask
		}
	}
	return false
}

// lookupService returns the endpoints of a service. If the app is known but the port name is not, the result is empty
// instead of NXDOMAIN. The port name may still be valid, because the routing table lists no ports for an app without
// tasks.
func (x *index) lookupService(service serviceName, d domain) result {
	owners := x.owners[service.app]
	if len(owners) == 0 {
		return result{outcome: unknown}
	}

	r := result{domain: d}
	for _, id := range owners {
		for _, task := range x.apps[id].listed.tasks {
			r.endpoints = task.appendEndpoints(r.endpoints, service, d.kind)
		}
	}
	return r
}
