package nameserver

import (
	"net/netip"
	"slices"
	"sync"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/marathonapi/routing"
)

// addrKind selects one of a task's sets of addresses.
type addrKind int

const (
	callerAddrs addrKind = iota // the addresses at which callers reach the task
	agentAddrs
	containerAddrs
	addrKinds
)

// addrSets holds the addresses of each kind, without duplicates.
type addrSets [addrKinds][]netip.Addr

// appRecords holds everything that the server derives from one app. It is immutable.
type appRecords struct {
	app   *routing.App
	names []string       // the app's DNS names, such as "web-shop-prod" and "web.shop.prod"; no duplicates
	tasks []*taskRecords // one for each of app.Tasks
	// listed contains the tasks that are returned for a query of the app's name.
	listed node
}

// taskRecords holds the names of one task.
type taskRecords struct {
	id, agentID string
	ports       []routing.TaskPort
	addrs       addrSets
	appNames    []string // see appRecords.names
	suffix      string   // turns each of appNames into a name of the task
	portNames   []string // the SRV label of each entry of ports, such as "_http"; empty for an unnamed port
}

// node holds the addresses and tasks that the name of an app resolves to.
type node struct {
	addrs func() *addrSets // computed at the first query, because a large app changes more often than it is queried
	tasks []*taskRecords   // the targets of SRV records
}

// endpoint is the data of one SRV record.
type endpoint struct {
	task *taskRecords
	port uint16
}

// newAppRecords returns the records of an app. It reuses the unchanged tasks of previous, which may be nil.
func newAppRecords(app *routing.App, previous *appRecords) *appRecords {
	records := &appRecords{app: app, tasks: make([]*taskRecords, 0, len(app.Tasks))}

	var old []*taskRecords
	if previous != nil {
		records.names, old = previous.names, previous.tasks
	} else {
		records.names = discovery.Spellings(app.ID.Hostname())
	}

	for i := range app.Tasks {
		task := &app.Tasks[i]
		for len(old) > 0 && old[0].id < task.ID {
			old = old[1:]
		}
		if len(old) > 0 && old[0].isCurrent(task) {
			records.tasks = append(records.tasks, old[0])
			old = old[1:]
		} else {
			records.tasks = append(records.tasks, newTaskRecords(task, records.names))
		}
	}

	records.listed.tasks = records.selectTasks()
	records.listed.addrs = sync.OnceValue(func() *addrSets {
		var sets addrSets
		for kind := range addrKinds {
			for _, task := range records.listed.tasks {
				sets[kind] = append(sets[kind], task.addrs[kind]...)
			}
			sets[kind] = uniqueAddrs(sets[kind])
		}
		return &sets
	})
	return records
}

// isCurrent reports whether the records still apply to a task. Its health decides only whether the app lists it.
func (t *taskRecords) isCurrent(task *routing.Task) bool {
	hasSameID := t.id == task.ID && t.agentID == task.AgentID
	addrs := addrsOf(task)
	return hasSameID && slices.Equal(t.ports, task.Ports) && slices.EqualFunc(t.addrs[:], addrs[:], slices.Equal)
}

func addrsOf(task *routing.Task) addrSets {
	return addrSets{
		callerAddrs:    uniqueAddrs(task.Addrs),
		agentAddrs:     uniqueAddrs(task.AgentAddrs),
		containerAddrs: uniqueAddrs(task.ContainerAddrs),
	}
}

func newTaskRecords(task *routing.Task, appNames []string) *taskRecords {
	records := &taskRecords{
		id:        task.ID,
		agentID:   task.AgentID,
		ports:     task.Ports,
		addrs:     addrsOf(task),
		appNames:  appNames,
		suffix:    taskSuffix(task.ID, task.AgentID),
		portNames: make([]string, len(task.Ports)),
	}

	for i, port := range task.Ports {
		if label := discovery.ToDNSLabel(port.Name); label != "" {
			records.portNames[i] = addUnderscore(label)
		}
	}
	return records
}

// names returns the task's name for each of its app's names.
func (t *taskRecords) names() []string {
	names := make([]string, len(t.appNames))
	for n, name := range t.appNames {
		names[n] = addSuffix(name, t.suffix)
	}
	return names
}

// targetName returns the name by which SRV records refer to the task.
func (t *taskRecords) targetName() string { return addSuffix(t.appNames[0], t.suffix) }

// selectTasks returns the tasks that are listed under the app's name, which are those of the first of these classes that
// is not empty. Withheld canaries are never listed.
//
//  1. Healthy tasks on reachable agents.
//  2. Other tasks that have passed their checks at some time.
//  3. Such tasks that are draining. They may still serve, and resolvers would cache the absence of an address.
//  4. Tasks that have never passed, so that the members of a clustered app can find each other in order to become healthy.
func (a *appRecords) selectTasks() (selected []*taskRecords) {
	for _, isInClass := range []func(*routing.Task) bool{
		func(t *routing.Task) bool { return t.Healthy && !t.Unreachable && !t.Draining },
		func(t *routing.Task) bool { return t.Eligible && !t.Draining },
		func(t *routing.Task) bool { return t.Eligible },
		func(t *routing.Task) bool { return !t.Withheld && !t.Draining },
	} {
		for n, task := range a.tasks {
			if isInClass(&a.app.Tasks[n]) {
				selected = append(selected, task)
			}
		}
		if len(selected) > 0 {
			break
		}
	}
	return selected
}

// appendEndpoints appends an endpoint for each port of the task that matches service. For agentAddrs, it appends the
// host ports regardless of their protocol, as Mesos-DNS does.
func (t *taskRecords) appendEndpoints(endpoints []endpoint, service serviceName, kind addrKind) []endpoint {
	if len(t.addrs[kind]) == 0 {
		return endpoints
	}

	start := len(endpoints)
	for i, port := range t.ports {
		found := endpoint{t, port.Port}
		hasProtocol := port.TCP
		if service.udp {
			hasProtocol = port.UDP
		}
		if kind == agentAddrs {
			found.port = port.HostPort
			hasProtocol = true
		}

		hasName := service.port == "" || service.port == t.portNames[i]
		isMatch := hasProtocol && hasName && found.port != 0
		if isMatch && !slices.Contains(endpoints[start:], found) {
			endpoints = append(endpoints, found)
		}
	}
	return endpoints
}

// forEachName calls f with each name of the app, relative to the framework's domain.
func (a *appRecords) forEachName(f func(name string, id core.PathID)) {
	for _, name := range a.names {
		f(name, a.app.ID)
		f(addUnderscore(name), a.app.ID)
	}
}

// forEachTask calls f with each task of the app. It skips the tasks that a shares with other, which may be nil.
func (a *appRecords) forEachTask(other *appRecords, f func(*taskRecords)) {
	var shared []*taskRecords
	if other != nil {
		shared = other.tasks
	}

	for _, task := range a.tasks {
		for len(shared) > 0 && shared[0] != task && shared[0].id < task.id {
			shared = shared[1:]
		}
		if len(shared) > 0 && shared[0] == task {
			shared = shared[1:]
			continue
		}
		f(task)
	}
}

// uniqueAddrs returns addrs in order and without duplicates and invalid addresses. It does not modify addrs, but may return it.
func uniqueAddrs(addrs []netip.Addr) []netip.Addr {
	// Nearly every task has a single address of each kind.
	if len(addrs) == 1 && addrs[0].Is4() {
		return addrs
	}

	unique := make([]netip.Addr, 0, len(addrs))
	for _, addr := range addrs {
		if addr.IsValid() {
			unique = append(unique, addr.Unmap().WithZone(""))
		}
	}
	slices.SortFunc(unique, netip.Addr.Compare)
	return slices.Compact(unique)
}
