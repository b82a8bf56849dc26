package minimesos

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"
	mesos "github.com/mesos/mesos-go/api/v1/lib"
	operator "github.com/mesos/mesos-go/api/v1/lib/master"
	"github.com/mesos/mesos-go/api/v1/lib/scheduler"
)

// master is the in-memory state of the leading master. This state is lost when the master restarts. The cluster's lock
// guards it.
type master struct {
	c       *Cluster
	id      string
	info    *mesos.MasterInfo
	started time.Time

	frameworks      map[string]*framework
	completed       []*framework
	completedIDs    map[string]bool
	agents          map[string]*agent
	agentOrder      []*agent
	offers          map[string]*offer
	inverseOffers   map[string]*inverseOffer
	nextFramework   int
	nextOffer       int
	roundTimer      *timer
	nextAllocation  *timer // see allocateSoon
	rounds          uint64
	reregisterTimer *timer // deadline for the agents in the registry to reregister
	recovering      bool   // true during a simulated slow recovery; see delayRecovery
	recoveredAgents map[string]bool
	subscribers     map[*subscriber]bool
	counters        masterCounters
}

// masterCounters holds the counters for /metrics/snapshot.
type masterCounters struct {
	tasks    map[mesos.TaskState]int64
	calls    map[scheduler.Call_Type]int64
	messages int64
}

// agent is the master's view of an admitted agent. The agent's own state is in node.
type agent struct {
	id               string
	node             *node
	connected        bool // the agent is connected to this master
	deactivated      bool
	drain            *drain
	total            resources
	free             resources // neither offered nor used
	offers           map[string]*offer
	tasks            map[taskKey]*task
	executors        map[taskKey]*executor // keyed by framework ID and executor ID
	registeredAt     time.Time
	reregisteredAt   time.Time
	inverseResponses map[string]inverseResponse // responses to inverse offers, by framework ID
}

// executor is a default or custom executor. Its resources stay allocated while it has tasks.
type executor struct {
	info      *mesos.ExecutorInfo
	resources resources
	role      string
	tasks     int
}

// task is the master's view of a task.
type task struct {
	id         string
	fw         *framework
	agent      *agent
	info       *mesos.TaskInfo
	executor   string // "" for a command task
	resources  resources
	role       string
	state      mesos.TaskState
	lastStatus *mesos.TaskStatus
	statuses   []*mesos.TaskStatus
}

// framework is a registered scheduler, which may be disconnected.
type framework struct {
	c              *Cluster
	id             string
	info           *mesos.FrameworkInfo
	roles          []string
	suppressed     map[string]bool
	capabilities   capabilities
	stream         *stream // nil while disconnected
	recovered      bool    // agents reported the framework, but it has not resubscribed yet
	requests       int     // number of REQUEST calls, including rejected ones
	registeredAt   time.Time
	reregisteredAt time.Time
	disconnectedAt time.Time
	failoverTimer  *timer // removes the framework after its failover timeout

	offers         map[string]*offer
	inverseOffers  map[string]*inverseOffer
	tasks          map[string]*task
	unreachable    map[string]*task
	completedTasks []*task
	filters        map[filterKey][]filter
	inverseFilters map[string]time.Time // expiry time of each inverse offer filter, by agent ID
	operations     map[string]*operation
	used           map[string]resources // resources offered or used, by role
}

// capabilities holds the capabilities that determine which offers and updates a framework receives.
type capabilities struct {
	multiRole, reservationRefinement, partitionAware, regionAware, gpuResources, revocableResources,
	sharedResources bool
}

func hasCapability(info *mesos.FrameworkInfo, t mesos.FrameworkInfo_Capability_Type) bool {
	for i := range info.Capabilities {
		if info.Capabilities[i].Type == t {
			return true
		}
	}
	return false
}

func capabilitiesOf(info *mesos.FrameworkInfo) capabilities {
	return capabilities{
		multiRole:             hasCapability(info, mesos.FrameworkInfo_Capability_MULTI_ROLE),
		reservationRefinement: hasCapability(info, mesos.FrameworkInfo_Capability_RESERVATION_REFINEMENT),
		partitionAware:        hasCapability(info, mesos.FrameworkInfo_Capability_PARTITION_AWARE),
		regionAware:           hasCapability(info, mesos.FrameworkInfo_Capability_REGION_AWARE),
		gpuResources:          hasCapability(info, mesos.FrameworkInfo_Capability_GPU_RESOURCES),
		revocableResources:    hasCapability(info, mesos.FrameworkInfo_Capability_REVOCABLE_RESOURCES),
		sharedResources:       hasCapability(info, mesos.FrameworkInfo_Capability_SHARED_RESOURCES),
	}
}

func newMaster(c *Cluster) *master {
	m := &master{
		c:               c,
		id:              uuid.NewString(),
		started:         time.Now(),
		frameworks:      map[string]*framework{},
		completedIDs:    map[string]bool{},
		agents:          map[string]*agent{},
		offers:          map[string]*offer{},
		inverseOffers:   map[string]*inverseOffer{},
		recoveredAgents: map[string]bool{},
		subscribers:     map[*subscriber]bool{},
		counters:        masterCounters{tasks: map[mesos.TaskState]int64{}, calls: map[scheduler.Call_Type]int64{}},
	}
	m.info = masterInfo(m.id, c.leader.addr, c.cfg.Domain)
	for id := range c.registry.admitted {
		m.recoveredAgents[id] = true
	}
	return m
}

// capabilityQuotaV2 is the QUOTA_V2 master capability, which mesos-go does not define.
const capabilityQuotaV2 mesos.MasterInfo_Capability_Type = 3

func masterInfo(id, addr string, domain *mesos.DomainInfo) *mesos.MasterInfo {
	host, portText, _ := net.SplitHostPort(addr)
	port64, _ := strconv.ParseUint(portText, 10, 16)
	port := uint32(port64)

	ip := net.ParseIP(host).To4()
	if ip == nil || ip.IsUnspecified() {
		ip = net.IPv4(127, 0, 0, 1).To4()
		host = ip.String()
	}

	pid := fmt.Sprintf("master@%s:%d", ip, port)
	return &mesos.MasterInfo{
		ID:       id,
		IP:       uint32(ip[0]) | uint32(ip[1])<<8 | uint32(ip[2])<<16 | uint32(ip[3])<<24,
		Port:     &port,
		PID:      &pid,
		Hostname: &host,
		Version:  new(mesosVersion),
		Domain:   domain,
		Address:  &mesos.Address{Hostname: &host, IP: new(ip.String()), Port: int32(port)},
		Capabilities: []mesos.MasterInfo_Capability{
			{Type: mesos.MasterInfo_Capability_AGENT_UPDATE}, {Type: mesos.MasterInfo_Capability_AGENT_DRAINING},
			{Type: capabilityQuotaV2},
		},
	}
}

// start starts the allocation rounds. After a master restart, it also starts the timeout within which the agents must
// reregister.
func (m *master) start() {
	m.scheduleAllocation()
	if len(m.recoveredAgents) > 0 {
		m.reregisterTimer = m.c.timers.after(m.c.cfg.AgentReregisterTimeout, m.markRecoveredUnreachable)
	}
}

func (m *master) scheduleAllocation() {
	m.roundTimer = m.c.timers.after(m.c.cfg.AllocationInterval, func() {
		m.scheduleAllocation()
		m.rounds++
		m.allocate(nil)
		m.sendInverseOffers()
	})
}

// allocateSoon schedules an allocation on the timer goroutine, unless one is already scheduled. If many agents register
// at the same time, they therefore trigger only one allocation.
func (m *master) allocateSoon() {
	if m.nextAllocation == nil {
		m.nextAllocation = m.c.timers.after(0, func() {
			m.nextAllocation = nil
			if m.c.master == m {
				m.allocate(nil)
			}
		})
	}
}

// stop cancels the timers of a killed master and aborts all its streams.
func (m *master) stop() {
	m.c.timers.stop(m.roundTimer)
	m.c.timers.stop(m.reregisterTimer)

	for _, o := range m.offers {
		m.c.timers.stop(o.timeout)
		m.c.callLog.offers.recordRescinded(o.id)
	}
	for _, o := range m.inverseOffers {
		m.c.callLog.inverse.recordRescinded(o.id)
	}

	for _, fw := range m.frameworks {
		m.c.timers.stop(fw.failoverTimer)
		if fw.stream != nil {
			fw.stream.abort()
		}
	}
	for w := range m.subscribers {
		w.stream.abort()
	}
}

// subscribe handles SUBSCRIBE. If the call is rejected, it closes s with an ERROR event and returns nil.
func (m *master) subscribe(s *stream, call *scheduler.Call, principal string) *framework {
	m.counters.calls[call.Type]++
	info := call.Subscribe.FrameworkInfo
	suppressed := call.Subscribe.SuppressedRoles
	msg := validateFramework(info, suppressed)
	if msg == "" {
		msg = m.authorizeRoles(info)
	}

	info = cloneFramework(info)
	if principal != "" && info.Principal == nil {
		info.Principal = &principal
	}

	var fw *framework
	if info.ID != nil && msg == "" {
		fw = m.frameworks[info.ID.Value]
		if m.completedIDs[info.ID.Value] {
			msg = "Framework has been removed"
		} else if fw != nil && fw.info.GetPrincipal() != info.GetPrincipal() {
			msg = "Changing framework's principal is not allowed."
		}
	}
	if msg != "" {
		s.fail(msg)
		return nil
	}

	known := fw != nil
	hadID := info.ID != nil
	if fw == nil {
		fw = m.addFramework(info)
	} else {
		m.resubscribe(fw, info)
	}

	fw.suppressed = setOf(suppressed)
	fw.stream = s
	interval := m.c.cfg.HeartbeatInterval.Seconds()
	fw.send(&scheduler.Event{Type: scheduler.Event_SUBSCRIBED, Subscribed: &scheduler.Event_Subscribed{
		FrameworkID:              &mesos.FrameworkID{Value: fw.id},
		HeartbeatIntervalSeconds: &interval,
		MasterInfo:               m.info,
	}})
	fw.send(&scheduler.Event{Type: scheduler.Event_HEARTBEAT})

	if known {
		m.notifyFramework(fw, operator.Event_FRAMEWORK_UPDATED)
	} else {
		m.notifyFramework(fw, operator.Event_FRAMEWORK_ADDED)
	}

	// Ask the agents to resend their unacknowledged updates if the framework is resubscribing. Do this even if this
	// master does not know the framework. A new master learns of frameworks only through their live tasks, but agents
	// may still hold updates for terminated tasks.
	if hadID {
		for _, a := range m.agentOrder {
			if a.connected {
				a.node.resendAll(fw.id)
			}
		}
	}
	m.allocate(fw)
	return fw
}

func (m *master) addFramework(info *mesos.FrameworkInfo) *framework {
	if info.ID == nil {
		info.ID = &mesos.FrameworkID{Value: fmt.Sprintf("%s-%04d", m.id, m.nextFramework)}
		m.nextFramework++
	}

	fw := &framework{
		c:              m.c,
		id:             info.ID.Value,
		registeredAt:   time.Now(),
		offers:         map[string]*offer{},
		inverseOffers:  map[string]*inverseOffer{},
		tasks:          map[string]*task{},
		unreachable:    map[string]*task{},
		filters:        map[filterKey][]filter{},
		inverseFilters: map[string]time.Time{},
		operations:     map[string]*operation{},
		used:           map[string]resources{},
	}
	fw.setInfo(info)
	m.frameworks[fw.id] = fw
	return fw
}

func (fw *framework) setInfo(info *mesos.FrameworkInfo) {
	fw.info = info
	fw.capabilities = capabilitiesOf(info)
	fw.roles = rolesOf(info)
}

func rolesOf(info *mesos.FrameworkInfo) []string {
	if hasCapability(info, mesos.FrameworkInfo_Capability_MULTI_ROLE) {
		return slices.Clone(info.Roles)
	}
	if info.Role != nil {
		return []string{*info.Role}
	}
	return []string{"*"}
}

// resubscribe prepares a known framework for a new stream and closes the old stream. As in Mesos, changes to the user
// and checkpoint fields are ignored (recording 02).
func (m *master) resubscribe(fw *framework, info *mesos.FrameworkInfo) {
	if fw.stream != nil {
		fw.stream.fail("Framework failed over")
		fw.stream = nil
	}

	m.c.timers.stop(fw.failoverTimer)
	fw.failoverTimer = nil
	m.discardOffers(fw)
	m.discardInverseOffers(fw)
	clear(fw.filters)
	clear(fw.inverseFilters)

	info.User, info.Checkpoint = fw.info.User, fw.info.Checkpoint
	fw.reregisteredAt = time.Now()
	fw.recovered = false
	fw.setInfo(info)
	m.updateFrameworkOnAgents(fw)
}

// updateFrameworkOnAgents sends the new FrameworkInfo to the agents that have tasks of fw.
func (m *master) updateFrameworkOnAgents(fw *framework) {
	for _, a := range m.agentOrder {
		if f := a.node.frameworks[fw.id]; f != nil && a.connected {
			f.info = fw.info
		}
	}
}

// onDisconnect is called whenever one of a framework's streams closes. It starts the failover timeout, unless the
// framework has already subscribed on a newer stream.
func (m *master) onDisconnect(fw *framework, s *stream) {
	if m.c.master != m || fw.stream != s {
		return
	}

	fw.stream = nil
	fw.disconnectedAt = time.Now()
	m.discardOffers(fw)
	m.discardInverseOffers(fw)
	clear(fw.filters)
	m.c.log("minimesos: framework %s disconnected", fw.id)
	m.startFailover(fw)
}

// startFailover starts the timer that removes fw if it does not resubscribe within its failover_timeout.
func (m *master) startFailover(fw *framework) {
	d := time.Duration(0)
	if sec := fw.info.GetFailoverTimeout(); sec > 0 {
		d = secondsToDuration(sec)
	}

	if d == 0 {
		m.removeFramework(fw)
		return
	}
	fw.failoverTimer = m.c.timers.after(d, func() {
		if fw.stream == nil {
			m.removeFramework(fw)
		}
	})
}

// secondsToDuration converts s to a duration, capped at one year.
func secondsToDuration(s float64) time.Duration {
	if s > maxFilter.Seconds() {
		return maxFilter
	}
	return time.Duration(s * float64(time.Second))
}

// removeFramework removes a framework and kills its tasks without sending status updates.
func (m *master) removeFramework(fw *framework) {
	m.c.timers.stop(fw.failoverTimer)
	m.discardOffers(fw)
	m.discardInverseOffers(fw)
	if fw.stream != nil {
		fw.stream.end()
		fw.stream = nil
	}

	for _, t := range sortedTasks(fw.tasks) {
		if !isTerminal(t.state) {
			t.state = mesos.TASK_KILLED
		}
		m.completeTask(t)
	}
	for _, t := range sortedTasks(fw.unreachable) {
		fw.addCompleted(t)
	}
	clear(fw.unreachable)

	for _, a := range m.agentOrder {
		if a.connected {
			a.node.shutdownFramework(fw.id)
		}
	}
	for _, op := range fw.operations {
		m.dropOperation(op)
	}

	delete(m.frameworks, fw.id)
	fw.disconnectedAt = time.Now()
	m.completed = append(m.completed, fw)
	m.completedIDs[fw.id] = true
	if len(m.completed) > maxCompletedFrameworks {
		delete(m.completedIDs, m.completed[0].id)
		m.completed = m.completed[1:]
	}
	m.notifyFramework(fw, operator.Event_FRAMEWORK_REMOVED)
}

// send queues an event for the framework, if it is connected.
func (fw *framework) send(ev *scheduler.Event) {
	if fw.stream != nil {
		fw.stream.push(ev)
	}
}

// sendStatus queues an UPDATE event if the framework is connected.
func (fw *framework) sendStatus(st *mesos.TaskStatus) {
	if fw.stream != nil {
		fw.c.callLog.updateSent(fw.id, st)
		fw.stream.push(&scheduler.Event{Type: scheduler.Event_UPDATE, Update: &scheduler.Event_Update{Status: *st}})
	}
}

func (fw *framework) addCompleted(t *task) {
	if len(fw.completedTasks) >= maxCompletedTasks {
		fw.completedTasks = slices.Delete(fw.completedTasks, 0, 1+maxCompletedTasks/8)
	}
	fw.completedTasks = append(fw.completedTasks, t)
}

func (fw *framework) hasRole(role string) bool { return slices.Contains(fw.roles, role) }

func setOf(list []string) map[string]bool {
	set := make(map[string]bool, len(list))
	for _, s := range list {
		set[s] = true
	}
	return set
}

func sortedTasks(tasks map[string]*task) []*task {
	return slices.SortedFunc(maps.Values(tasks), func(a, b *task) int { return strings.Compare(a.id, b.id) })
}

// cloneFramework returns a copy of info that the master can modify.
func cloneFramework(info *mesos.FrameworkInfo) *mesos.FrameworkInfo {
	c := *info
	c.Roles = slices.Clone(info.Roles)
	return &c
}
