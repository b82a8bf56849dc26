package kubernetes

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/redact"
	"stadion/offers"
)

const (
	// rejectionLifetime is how long a rejection is reported unless the write is repeated. It exceeds all retry intervals.
	rejectionLifetime = 45 * time.Second
	// eventInterval is the minimum time between two Events about the same kind of write for one app or job.
	eventInterval      = 30 * time.Second
	maxRejectionLength = 1000 // characters quoted from a response
)

// writeKind is a kind of write that the driver performs for an app.
type writeKind struct {
	object     string
	isBlocking bool // see core.Rejection
}

var (
	writePod         = writeKind{"the pod", true}
	writeService     = writeKind{"the Service", true}
	writeClaim       = writeKind{"the PersistentVolumeClaim", true}
	writeAdmission   = writeKind{"the label that adds a pod to the Service", true}
	writeSlices      = writeKind{"the EndpointSlices of the instances on Mesos", false}
	writeOwner       = writeKind{"the PodTemplate", false}
	writeBudget      = writeKind{"the PodDisruptionBudget", false}
	writePlaceholder = writeKind{"the placeholder pod for the node autoscaler", false}
	writeDeletion    = writeKind{"the deletion of a pod", false}
)

// describe returns the message for users about a failed write.
func (k writeKind) describe(err error) string {
	message := "Kubernetes has not accepted " + k.object + ": " + quoteError(err)
	if strings.Contains(message, `violates PodSecurity "restricted:`) {
		message += "; this level requires the server flag --kubernetes_restricted"
	}
	return message
}

// quoteError returns a response of the API server in a form that users may see.
func quoteError(err error) string {
	return format.Truncate(redact.String(err.Error()), maxRejectionLength)
}

// rejectionLog holds the latest rejection of each kind of write for each app. The zero value is ready for concurrent use.
type rejectionLog struct {
	mu      sync.Mutex
	entries map[rejectionKey]rejection
	events  map[rejectionKey]time.Time // when the last Event was written

	published offers.Rejections // Only the run goroutine uses this field.
}

type rejectionKey struct {
	app  core.PathID
	kind writeKind
}

type rejection struct {
	message string
	at      time.Time
}

// recordWrite records the result of a write, so that the app's diagnosis and an Event show a rejection.
func (d *Driver) recordWrite(app core.PathID, kind writeKind, err error) {
	isInconclusive := err != nil && !isRejection(err)
	if app == "" || isInconclusive {
		return
	}
	if err != nil {
		d.reportProblem(app, kind, kind.describe(err))
	}

	l := &d.rejections
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil {
		delete(l.entries, rejectionKey{app, kind})
		return
	}

	if l.entries == nil {
		l.entries = make(map[rejectionKey]rejection)
	}
	l.entries[rejectionKey{app, kind}] = rejection{kind.describe(err), time.Now()}
}

// reportProblem writes an Event, unless it has recently written a similar one.
func (d *Driver) reportProblem(app core.PathID, kind writeKind, message string) {
	l := &d.rejections
	l.mu.Lock()
	defer l.mu.Unlock()

	key := rejectionKey{workloadOf(app), kind}
	if !l.events[key].IsZero() {
		return
	}

	if l.events == nil {
		l.events = make(map[rejectionKey]time.Time)
	}
	l.events[key] = time.Now()
	d.ReportWaiting(app, message)
}

// publishRejections discards the expired rejections, and sends the others to the scheduler if they have changed.
func (d *Driver) publishRejections(now time.Time) {
	l := &d.rejections
	current := make(offers.Rejections)

	l.mu.Lock()
	maps.DeleteFunc(l.events, func(_ rejectionKey, at time.Time) bool { return now.Sub(at) >= eventInterval })
	maps.DeleteFunc(l.entries, func(_ rejectionKey, r rejection) bool { return now.Sub(r.at) >= rejectionLifetime })
	for key, r := range l.entries {
		current[key.app] = append(current[key.app], core.Rejection{Message: r.message, IsBlocking: key.kind.isBlocking})
	}
	l.mu.Unlock()

	for _, list := range current {
		slices.SortFunc(list, func(a, b core.Rejection) int { return strings.Compare(a.Message, b.Message) })
	}
	if d.connected && !maps.EqualFunc(current, l.published, slices.Equal) {
		l.published = current
		d.emit(current)
	}
}

// onCreatePostponed reports why a pod has not been created yet. The writer keeps trying.
func (c *cluster) onCreatePostponed(name string, err error) {
	p := c.pods[name]
	if p == nil || p.observed != nil {
		return
	}

	p.postponement = writePod.describe(err)
	c.emitChanges(p, c.statuses(p))
	c.writeEvent(p.app(), writePod, p.postponement)

	if isRejection(err) && !isRetryable(err) {
		// A rejected app must not keep other apps off the node. If they fill it, this pod will be placed again.
		p.usage.amounts = amounts{}
		c.dirtyNodes[p.node] = true
	}
	if exceedsQuota(err) && strings.Contains(err.Error(), "count/") {
		c.needsQuota = true
	}
}

// onCreateAbandoned returns a launch whose pod does not exist to the scheduler.
func (c *cluster) onCreateAbandoned(name string, err error) {
	adapted := c.cfg.adaptToBaseline(err)
	if adapted != nil {
		c.cfg.Log.Warn("the namespace enforces the Pod Security level baseline, so new pods are reachable only at their pod IPs")
		c.cfg = adapted
		for _, n := range c.nodes {
			c.rescind(n)
			clear(n.filters)
			if n.agent != nil {
				n.agent = new(*n.agent)
				n.agent.HasPrivatePorts = true
			}
		}
		c.markAllNodesDirty()
	}

	p := c.pods[name]
	if p != nil && p.observed == nil {
		c.removePod(p)
		c.emitWithoutPod(p.tasks, p.node, core.TaskDropped, offers.LaunchPostponed, writePod.describe(err))
	}
}
