package kubernetes

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/offers"
	"stadion/offers/kubernetes/translate"
)

const (
	// hintLifetime is how long the cluster's decisions about a pod apply to later launches of the same app or job.
	hintLifetime = 30 * time.Second
	// previewInterval is the interval between the dry runs for one waiting app or job.
	previewInterval    = hintLifetime / 2
	maxPreviewsPerTick = 5
)

// PlacementHints holds the facts about placement that only Kubernetes knows: the nodes that its scheduler rejects, and the
// priority and tolerations that admission control gives a pod. Stadion must still choose the node, because a task's ports,
// variables and constraints depend on it. The zero value is ready for concurrent use.
type PlacementHints struct {
	mu         sync.Mutex
	exclusions map[core.PathID]exclusion // by workloadOf
	previews   map[core.PathID]preview   // by workloadOf
}

// exclusion lists the nodes that the Kubernetes scheduler does not accept for an app or job.
type exclusion struct {
	nodes   map[string]bool // replaced, never modified
	message string
	at      time.Time
}

// preview holds the settings of a pod after a dry run.
type preview struct {
	priority    int32 // math.MinInt32 if the pod never preempts
	tolerations []offers.Toleration
	at          time.Time
}

// workloadOf returns an ID that all runs of a job share. It returns the ID of an app or pod unchanged.
func workloadOf(id core.PathID) core.PathID {
	if id.IsRun() {
		return jobOfRun(id) + "/" // No app has such an ID.
	}
	return id
}

// PolicyOf returns the placement policy that results from the patches and the hints of an app, pod or job run, or nil if
// there is none. It is safe for concurrent use.
func (c *Config) PolicyOf(id core.PathID) *offers.Policy {
	patched := c.Patches.PolicyOf(id)
	if c.Hints == nil {
		return patched
	}

	c.Hints.mu.Lock()
	defer c.Hints.mu.Unlock()
	excluded, isExcluded := c.Hints.exclusions[workloadOf(id)]
	admitted, isPreviewed := c.Hints.previews[workloadOf(id)]
	if !isExcluded && !isPreviewed {
		return patched
	}

	policy := *cmp.Or(patched, &offers.Policy{Engine: translate.EngineName})
	policy.Excluded = excluded.nodes
	policy.Exclusion = excluded.message
	policy.CanPreempt = isPreviewed
	policy.Priority = admitted.priority
	policy.Tolerations = slices.Concat(policy.Tolerations, admitted.tolerations)
	return &policy
}

// excludeNodes keeps the next launches of an app off the node that the Kubernetes scheduler has rejected for the pod o, and
// off all nodes that a node selector or affinity from admission control rules out.
func (c *cluster) excludeNodes(p *pod, o *corev1.Pod, message string, now time.Time) {
	nodes := map[string]bool{p.node: true}
	if chosen := c.nodes[p.node]; chosen != nil && chosen.exists {
		admitted := withoutOwnRules(o, chosen)
		for name, n := range c.nodes {
			if n.exists && !admitsNode(admitted, n) {
				nodes[name] = true
			}
		}
	}

	h := c.cfg.Hints
	h.mu.Lock()
	maps.Copy(nodes, h.exclusions[workloadOf(p.app())].nodes)
	h.exclusions[workloadOf(p.app())] = exclusion{nodes, message, now}
	h.mu.Unlock()

	c.emit(offers.PoliciesChanged{})
}

// withoutOwnRules returns a copy of a pod that lacks the driver's own node requirements, which apply to this launch only.
// They can be recognized because the chosen node satisfies them.
func withoutOwnRules(o *corev1.Pod, chosen *node) *corev1.Pod {
	out := o.DeepCopy()
	terms := translate.RequiredNodeTerms(&out.Spec)
	for n := range terms {
		terms[n].MatchExpressions = slices.DeleteFunc(terms[n].MatchExpressions, func(r corev1.NodeSelectorRequirement) bool {
			single := &corev1.Pod{}
			translate.RequireAny(&single.Spec, corev1.NodeSelectorTerm{MatchExpressions: []corev1.NodeSelectorRequirement{r}})
			return admitsNode(single, chosen)
		})

		// An empty term would match no node.
		terms[n].MatchFields = []corev1.NodeSelectorRequirement{
			{Key: metav1.ObjectNameField, Operator: corev1.NodeSelectorOpNotIn, Values: []string{chosen.agent.ID}}}
	}
	return out
}

// retryNode removes a node that has changed from all exclusions.
func (c *cluster) retryNode(name string) {
	h := c.cfg.Hints
	h.mu.Lock()
	defer h.mu.Unlock()
	for id, e := range h.exclusions {
		if e.nodes[name] {
			e.nodes = maps.Clone(e.nodes)
			delete(e.nodes, name)
			h.exclusions[id] = e
			c.hasNewHints = true
		}
	}
}

// onPreview records the pod that admission control would create for a waiting app or job.
func (c *cluster) onPreview(id core.PathID, admitted *corev1.Pod, now time.Time) {
	current := preview{priority: math.MinInt32, at: now}
	policy := admitted.Spec.PreemptionPolicy
	neverPreempts := policy != nil && *policy == corev1.PreemptNever
	if admitted.Spec.Priority != nil && !c.cfg.DirectBinding && !neverPreempts {
		current.priority = *admitted.Spec.Priority
	}

	for _, t := range admitted.Spec.Tolerations {
		if t.TolerationSeconds == nil && !c.cfg.IsPatchToleration(id, t) {
			current.tolerations = append(current.tolerations, offers.Toleration{
				Key:        t.Key,
				Value:      t.Value,
				Effect:     string(t.Effect),
				IsWildcard: t.Operator == corev1.TolerationOpExists,
			})
		}
	}

	h := c.cfg.Hints
	h.mu.Lock()
	defer h.mu.Unlock()
	last, exists := h.previews[workloadOf(id)]
	h.previews[workloadOf(id)] = current
	if !exists || last.priority != current.priority || !slices.Equal(last.tolerations, current.tolerations) {
		c.hasNewHints = true
	}
}

// updateHints discards the expired hints, and notifies the scheduler of all changes.
func (c *cluster) updateHints(now time.Time) {
	h := c.cfg.Hints
	h.mu.Lock()
	before := len(h.exclusions) + len(h.previews)
	maps.DeleteFunc(h.exclusions, func(_ core.PathID, e exclusion) bool { return now.Sub(e.at) >= hintLifetime })
	maps.DeleteFunc(h.previews, func(_ core.PathID, p preview) bool { return now.Sub(p.at) >= hintLifetime })
	hasChanged := c.hasNewHints || before != len(h.exclusions)+len(h.previews)

	c.preemptBelow = math.MinInt32
	for _, p := range h.previews {
		c.preemptBelow = max(c.preemptBelow, p.priority)
	}
	h.mu.Unlock()

	c.hasNewHints = false
	if hasChanged {
		c.emit(offers.PoliciesChanged{})
	}
}

// offerable returns the free resources of a node together with those that a waiting app or job may preempt. It also lists
// the latter.
func (c *cluster) offerable(n *node) (free amounts, preemptible []offers.Preemptible) {
	free = n.available()
	if c.preemptBelow == math.MinInt32 {
		return free, nil
	}

	for usage := range n.usages {
		if usage.priority < c.preemptBelow {
			free = free.plus(usage.amounts)
			preemptible = append(preemptible, offers.Preemptible{Priority: usage.priority, Resources: usage.roundedUp()})
		}
	}
	return free, preemptible
}

// previewWaiting submits dry runs for the apps and jobs that fit on no node, until ctx is done. Other launches need no
// preview, so they never preempt a pod while a node has room.
func (d *Driver) previewWaiting(ctx context.Context) {
	previewedAt := make(map[core.PathID]time.Time)
	for d.cfg.Waiting != nil {
		if !ctxtime.Sleep(ctx, tickInterval) {
			return
		}

		var due []core.RunSpec
		waiting := make(map[core.PathID]time.Time)
		for spec := range d.cfg.Waiting() {
			id := workloadOf(spec.SpecID())
			_, isListed := waiting[id]
			waiting[id] = previewedAt[id]
			if !isListed && time.Since(waiting[id]) >= previewInterval {
				due = append(due, spec)
			}
		}
		previewedAt = waiting

		slices.SortFunc(due, func(a, b core.RunSpec) int {
			return previewedAt[workloadOf(a.SpecID())].Compare(previewedAt[workloadOf(b.SpecID())])
		})
		for _, spec := range due[:min(len(due), maxPreviewsPerTick)] {
			previewedAt[workloadOf(spec.SpecID())] = time.Now()
			admitted, err := d.cfg.dryRunPod(ctx, d.api, spec)
			if err == nil && admitted != nil {
				d.enqueue(func() { d.onPreview(spec.SpecID(), admitted, time.Now()) })
			}
		}
	}
}

// reset discards the hints of an earlier term.
func (h *PlacementHints) reset() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.exclusions = make(map[core.PathID]exclusion)
	h.previews = make(map[core.PathID]preview)
}
