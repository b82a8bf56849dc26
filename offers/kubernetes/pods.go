package kubernetes

import (
	"cmp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"stadion/core"
	"stadion/offers"
)

const (
	// keptOfApp, keptFor and keptEnded bound the ended pods that stay: of an app, by age, and in all.
	keptOfApp, keptFor, keptEnded = 2, 24 * time.Hour, 1000
	unseen                        = 30 * time.Second // how long a watch may lag behind before somebody looks
)

// pod is a pod of ours, or one that is being made.
type pod struct {
	name  string
	node  string // that we chose
	uid   types.UID
	tasks []core.TaskID

	seen   *packedPod // by the watch, whose list shares it; nil before
	made   time.Time  // when the API server said that it exists, zero before
	asked  time.Time  // when it was last looked for, as it seemed to wait for too long
	holds  holding    // on its node
	ending bool       // it was to be deleted

	stage      startStage
	stageSince time.Time // when this server first saw the pod in that stage

	claims   []string // that it mounts
	mounting bool     // it has not ended

	told []lastWord // of its tasks
}

// lastWord is what was last told of a task.
type lastWord struct {
	task    core.TaskID
	state   string // empty: nothing
	reason  string
	healthy core.Health
	ips     []core.IPAddress
}

func (t *lastWord) note(u *offers.StatusUpdate) {
	t.state, t.reason, t.healthy, t.ips = u.State, u.Reason, u.Healthy, u.IPs
}

// last is what was last told of a task of the pod.
func (p *pod) last(id core.TaskID) *lastWord {
	for i := range p.told {
		if p.told[i].task == id {
			return &p.told[i]
		}
	}
	p.told = append(p.told, lastWord{task: id})
	return &p.told[len(p.told)-1]
}

// holdsRoom: the pod has not ended. It does so from the moment when its node is chosen.
func (p *pod) holdsRoom() bool { return p.seen == nil || !p.seen.ended }

// accept uses an offer: its pods are made.
func (c *cluster) accept(now time.Time, a offers.Accept) {
	var n *node
	for _, id := range a.OfferIDs {
		if found := c.offered[id]; found != nil {
			n = found
			c.refuse(n, now, 0)
		} else {
			n = nil
			break
		}
	}
	if n != nil {
		c.reserve(a.AgentID, a.Operations)
	}
	for i := range a.Operations {
		op := &a.Operations[i]
		ids := launched(op)
		if len(ids) == 0 {
			continue
		}
		if n == nil {
			c.tellOf(ids, a.AgentID, "TASK_DROPPED", "INVALID_OFFERS", "The offer was no longer valid")
			continue
		}
		wanted, err := c.cfg.pod(c.framework, a.AgentID, op)
		if err != nil {
			c.tellOf(ids, a.AgentID, "TASK_ERROR", "TASK_INVALID", err.Error())
			continue
		}
		if other := c.pods[wanted.Name]; other != nil { // of a launch that a restored state does not know
			c.tellOf(ids, a.AgentID, "TASK_DROPPED", "TASK_INVALID", "The pod "+other.name+" exists already")
			c.end(other, nil)
			continue
		}
		p := &pod{name: wanted.Name, node: a.AgentID, tasks: ids, holds: c.cfg.holdingOf(wanted)}
		c.pods[p.name], n.ours[p.name], p.claims = p, p, claimsOf(wanted)
		c.mount(p, true)
		c.writer.create(wanted)
	}
	if n != nil && a.RefuseSeconds > 0 {
		n.refuse(n.lastTo, now, a.RefuseSeconds)
	}
}

// launched are the tasks that an operation launches.
func launched(op *offers.Operation) (ids []core.TaskID) {
	for _, t := range op.Tasks() {
		ids = append(ids, core.TaskID(t.TaskID))
	}
	return ids
}

// tellOf tells the same of tasks that have no pod.
func (c *cluster) tellOf(ids []core.TaskID, agent, state, reason, message string) {
	for _, id := range ids {
		c.emit(offers.StatusUpdate{TaskID: id, AgentID: agent, State: state, Reason: reason, Message: message,
			Source: "MASTER", Timestamp: core.At(time.Now())})
	}
}

// podSeen takes in a pod of ours that is new or has changed. One that we did not make in this term is found here.
func (c *cluster) podSeen(seen *packedPod) {
	o := seen.unpack()
	p := c.pods[o.Name]
	if p == nil || p.uid != "" && p.uid != o.UID {
		p = &pod{name: o.Name}
		for name, value := range o.Annotations {
			if strings.HasPrefix(name, annotationTask) {
				p.tasks = append(p.tasks, core.TaskID(value))
			}
		}
		slices.Sort(p.tasks)
		c.pods[p.name], p.claims = p, claimsOf(o)
	}
	if p.seen != nil && !ended(o) && (p.seen.ended || p.seen.deleted && !seen.deleted) {
		p.told, p.ending = nil, false // a restored cluster has brought it back (K-06)
	}
	if stage := startStageOf(o); p.seen == nil || stage != p.stage {
		p.stage, p.stageSince = stage, time.Now()
	}
	p.uid, p.seen = seen.uid, seen
	if p.node = cmp.Or(o.Spec.NodeName, p.node, chosenNode(o)); p.node != "" {
		n := c.node(p.node)
		n.ours[p.name] = p
		p.holds = c.cfg.holdingOf(o) // admission may have added containers
		c.changed[p.node] = true
	}
	c.mount(p, !ended(o))
	c.tell(p, c.statusesOf(p, o))
	if !p.ending && outlived(o) {
		c.end(p, nil)
	}
}

// chosenNode is the node that a pod is to run on, though nobody bound it yet.
func chosenNode(o *corev1.Pod) string {
	if o.Spec.Affinity == nil || o.Spec.Affinity.NodeAffinity == nil {
		return ""
	}
	required := o.Spec.Affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution
	if required == nil || len(required.NodeSelectorTerms) != 1 || len(required.NodeSelectorTerms[0].MatchFields) != 1 {
		return ""
	}
	return required.NodeSelectorTerms[0].MatchFields[0].Values[0]
}

func ended(o *corev1.Pod) bool {
	return o.Status.Phase == corev1.PodSucceeded || o.Status.Phase == corev1.PodFailed
}

// podGone: a pod of ours no longer exists.
func (c *cluster) podGone(o *corev1.Pod) {
	p := c.pods[o.Name]
	if p == nil || p.uid != o.UID {
		return
	}
	lost := c.lost(p)
	c.remove(p)
	for _, u := range gone(o) {
		if lost && !ended(o) { // with its node (K-04)
			u.State, u.Reason, u.Message = "TASK_GONE", "AGENT_REMOVED", "The pod is gone with its node"
		}
		c.tellOnce(p, u)
	}
}

// remove forgets a pod.
func (c *cluster) remove(p *pod) {
	c.mount(p, false)
	delete(c.pods, p.name)
	if n := c.nodes[p.node]; n != nil {
		delete(n.ours, p.name)
		c.changed[p.node] = true
		c.forget(p.node, n)
	}
}

// lost: nobody knows how the pod is (K-04).
func (c *cluster) lost(p *pod) bool {
	n := c.nodes[p.node]
	return n != nil && n.lost
}

// tellAll tells of all pods on a node that was lost or is back.
func (c *cluster) tellAll(n *node) {
	for _, p := range n.ours {
		c.tell(p, c.statuses(p))
	}
}

// tell tells of the tasks of a pod what has changed.
func (c *cluster) tell(p *pod, updates []offers.StatusUpdate) {
	for _, u := range updates {
		c.tellOnce(p, u)
	}
}

// statuses are the states of the tasks of a pod as far as they can be known.
func (c *cluster) statuses(p *pod) []offers.StatusUpdate {
	if p.seen == nil {
		out := make([]offers.StatusUpdate, len(p.tasks))
		for i, id := range p.tasks {
			out[i] = offers.StatusUpdate{TaskID: id, AgentID: p.node, State: "TASK_STAGING", Source: "MASTER",
				Timestamp: core.At(time.Now())}
		}
		return out
	}
	return c.statusesOf(p, p.seen.unpack())
}

// statusesOf is statuses for a pod that is unpacked already, as o.
func (c *cluster) statusesOf(p *pod, o *corev1.Pod) []offers.StatusUpdate {
	out := statuses(o)
	if c.lost(p) && !p.seen.ended {
		now := time.Now()
		since := core.At(now.Add(-now.Sub(c.nodes[p.node].silentSince))) // unaffected by a step of the wall clock
		for i := range out {
			out[i] = offers.StatusUpdate{TaskID: out[i].TaskID, AgentID: p.node, State: "TASK_UNREACHABLE",
				Reason: "AGENT_DISCONNECTED", Source: "MASTER", Message: "Kubernetes does not hear from the node",
				Timestamp: core.At(now), UnreachableSince: since}
		}
	}
	return out
}

// tellOnce tells a status unless it says the same as the last one, or the task had ended: the pod changes until it is
// gone.
func (c *cluster) tellOnce(p *pod, u offers.StatusUpdate) {
	last := p.last(u.TaskID)
	if terminal(last.state) || last.state == u.State && last.healthy == u.Healthy && slices.Equal(last.ips, u.IPs) &&
		(last.reason == u.Reason || u.Reason != offers.LaunchFailed) {
		return
	}
	u.AgentID = p.node // also before the pod is bound to it
	last.note(&u)
	if c.connected {
		c.emit(p.toAcknowledge(u))
	}
}

// reconcile answers with the states of tasks, of all that live if none is named (K-06).
func (c *cluster) reconcile(tasks []offers.TaskRef) {
	for _, t := range tasks {
		p := c.pods[podName(t.TaskID)]
		if p == nil {
			c.tellOf([]core.TaskID{t.TaskID}, t.AgentID, withoutPod(t.TaskID), "RECONCILIATION",
				"Reconciliation: there is no such pod")
			continue
		}
		for _, u := range c.statuses(p) {
			if u.TaskID == t.TaskID {
				c.answer(p, u)
			}
		}
	}
	if len(tasks) > 0 {
		return
	}
	for _, p := range c.pods {
		if p.seen != nil && !p.seen.ended || p.unacknowledged() {
			for _, u := range c.statuses(p) {
				c.answer(p, u)
			}
		}
	}
}

// answer tells a status that somebody asked for.
func (c *cluster) answer(p *pod, u offers.StatusUpdate) {
	u.AgentID = p.node // also before the pod is bound to it
	p.last(u.TaskID).note(&u)
	u.Reason = cmp.Or(u.Reason, "RECONCILIATION")
	c.emit(p.toAcknowledge(u))
}

// kill ends the pod of a task (K-05).
func (c *cluster) kill(k offers.Kill) {
	p := c.pods[podName(k.TaskID)]
	if p == nil {
		c.tellOf([]core.TaskID{k.TaskID}, k.AgentID, "TASK_KILLED", "RECONCILIATION", "There is no such pod")
		return
	}
	if p.seen != nil && p.seen.ended {
		c.reconcile([]offers.TaskRef{{TaskID: k.TaskID}})
		return
	}
	if p.unacknowledged() { // why it ends is stored already
		c.writer.release(p.name)
	}
	c.end(p, k.GraceMillis)
}

// lookAtWaiting asks for a pod that seems to wait for too long, and for one that was made and that no watch shows.
func (c *cluster) lookAtWaiting(p *pod, now time.Time) {
	if p.seen == nil && !p.made.IsZero() && now.Sub(p.made) >= unseen {
		p.made = now
		c.writer.look(p.name)
	}
	if p.seen == nil || p.ending || !p.seen.pending {
		return
	}
	if now.Sub(p.asked) >= placeTimeout && len(overdue(p.seen.unpack(), now.Sub(p.stageSince))) > 0 {
		p.asked = now
		c.writer.look(p.name)
	}
}

// found deletes a pod that has been stuck for too long. o was just read from the API server, because the watch may have
// missed the pod's progress during an outage.
func (c *cluster) found(o *corev1.Pod, now time.Time) {
	p := c.pods[o.Name]
	if p == nil || p.seen == nil || p.uid != o.UID || p.ending || startStageOf(o) != p.stage {
		return
	}
	if late := overdue(o, now.Sub(p.stageSince)); len(late) > 0 {
		for _, u := range late {
			c.tellOnce(p, u)
		}
		c.end(p, nil)
	}
}

// end has a pod deleted, with the grace of its definition or with another one.
func (c *cluster) end(p *pod, graceMillis *int64) {
	var seconds *int64
	if graceMillis != nil {
		seconds = new(max((*graceMillis+999)/1000, shortestKill) + c.sleeps(p))
	}
	p.ending = true
	c.writer.delete(p.name, p.uid, seconds)
}

// sleeps is for how many seconds a pod goes on before it hears of its end; its grace begins with them.
func (c *cluster) sleeps(p *pod) int64 {
	if p.seen != nil && slices.ContainsFunc(p.seen.unpack().Spec.Containers, func(x corev1.Container) bool {
		return x.Lifecycle != nil && x.Lifecycle.PreStop != nil
	}) {
		return int64(c.cfg.StopDelay.Seconds())
	}
	return 0
}

// sweep deletes ended pods, but for the last ones of each app, which people may want to see the logs of (K-02).
func (c *cluster) sweep(now time.Time) {
	var all []*pod
	for _, p := range c.pods {
		if p.seen != nil && p.seen.ended && !p.ending {
			all = append(all, p)
		}
	}
	slices.SortFunc(all, func(a, b *pod) int { return b.seen.changed.Time().Compare(a.seen.changed.Time()) })
	kept, ofApp := 0, make(map[string]int)
	for _, p := range all {
		o := p.seen.unpack()
		app, most := o.Labels[labelApp], keptOfApp
		if path := core.PathID(o.Annotations[annotationApp]); path.IsRun() {
			app, most = string(path.Parent()), keptOfJob
		}
		if kept < keptEnded && ofApp[app] < most && c.clock.Age(p.seen.changed.Time(), now) < keptFor {
			kept++
			ofApp[app]++
			continue
		}
		c.end(p, nil)
	}
}

// created ends the making of a pod: o exists, or why tells what the API server has against it (K-18).
func (c *cluster) created(name string, o *corev1.Pod, why error) {
	p := c.pods[name]
	if p == nil {
		return
	}
	if why != nil {
		c.remove(p)
		c.tellOf(p.tasks, p.node, "TASK_FAILED", offers.LaunchFailed, "Kubernetes refuses the pod: "+why.Error())
		return
	}
	p.made = time.Now()
	if p.uid == "" {
		p.uid = o.UID
	}
	if p.seen == nil {
		p.holds = c.cfg.holdingOf(o) // admission may have added containers
	}
}

// missing: a pod that was to be deleted does not exist.
func (c *cluster) missing(name string) {
	if p := c.pods[name]; p != nil && p.seen == nil {
		c.remove(p)
		c.tellOf(p.tasks, p.node, "TASK_KILLED", "RECONCILIATION", "The pod was never made")
	}
}
