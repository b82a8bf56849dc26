package ownership

import (
	"iter"
	"slices"
	"sync"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/routing"
)

// Index finds the apps and pods that hold a name. It is a cache that each method first brings up to date with the given
// view, so it never holds more than the definitions of one view. The zero value is ready to use, and its methods are safe
// for concurrent use.
type Index struct {
	mu       sync.Mutex
	holders  map[core.RunSpec]*holder
	byKey    buckets // by routing.Name.Key
	enclosed buckets // by routing.Name.EnclosingKeys
	pass     uint64  // counts the calls of update
}

// holder is one version of an app or pod with its claims.
type holder struct {
	id     core.PathID
	claims []routing.Claim
	ports  []int // all service ports in claims
	// labelPorts lists the service ports that the port allocator cannot see in the definition, such as those of labels.
	labelPorts []int
	pass       uint64 // the last pass in which the view contained the version
	isCurrent  bool
}

// buckets holds the claims with one key by their holder, so that a search can skip all claims of a holder at once.
type buckets map[string]map[*holder][]*routing.Claim

func (b buckets) add(key string, h *holder, claim *routing.Claim) {
	if b[key] == nil {
		b[key] = map[*holder][]*routing.Claim{}
	}
	b[key][h] = append(b[key][h], claim)
}

func (b buckets) remove(key string, h *holder) {
	delete(b[key], h)
	if len(b[key]) == 0 {
		delete(b, key)
	}
}

func newHolder(spec core.RunSpec) *holder {
	h := &holder{id: spec.SpecID(), claims: routing.Claims(spec)}

	var assigned []int
	if app, isApp := spec.(*core.App); isApp {
		assigned = app.ServicePorts()
	}
	for _, claim := range h.claims {
		port := claim.ServicePort()
		if port == 0 {
			continue
		}
		h.ports = append(h.ports, port)
		if !slices.Contains(assigned, port) {
			h.labelPorts = append(h.labelPorts, port)
		}
	}
	return h
}

// update makes the index match a view. It parses only the versions that are new. The caller holds mu.
func (x *Index) update(view *state.View) {
	if x.holders == nil {
		x.holders = map[core.RunSpec]*holder{}
		x.byKey = buckets{}
		x.enclosed = buckets{}
	}

	x.pass++
	count := 0
	for spec, isCurrent := range heldVersions(view) {
		h := x.holders[spec]
		if h == nil {
			h = x.add(spec)
		}
		if h.pass != x.pass {
			h.pass = x.pass
			h.isCurrent = false
			count++
		}
		h.isCurrent = h.isCurrent || isCurrent
	}

	if count == len(x.holders) {
		return
	}
	for spec, h := range x.holders {
		if h.pass != x.pass {
			x.remove(spec, h)
		}
	}
}

func (x *Index) add(spec core.RunSpec) *holder {
	h := newHolder(spec)
	x.holders[spec] = h
	for n := range h.claims {
		claim := &h.claims[n]
		x.byKey.add(claim.Key(), h, claim)
		for _, key := range claim.EnclosingKeys() {
			x.enclosed.add(key, h, claim)
		}
	}
	return h
}

func (x *Index) remove(spec core.RunSpec, h *holder) {
	delete(x.holders, spec)
	for _, claim := range h.claims {
		x.byKey.remove(claim.Key(), h)
		for _, key := range claim.EnclosingKeys() {
			x.enclosed.remove(key, h)
		}
	}
}

// heldVersions yields the versions whose names are held, and whether each is the current definition. Besides the current
// definitions, these are the versions that a rollback can choose: the version before a running deployment, the
// stable version, and the versions of instances that a deployment has not replaced. A version may be yielded
// more than once.
func heldVersions(view *state.View) iter.Seq2[core.RunSpec, bool] {
	return func(yield func(core.RunSpec, bool) bool) {
		var earlier []core.RunSpec
		addVersion := func(id core.PathID, version core.Timestamp) {
			if spec, isStored := view.SpecAt(id, version); isStored {
				earlier = append(earlier, spec)
			}
		}
		addVersionsOfInstances := func(id core.PathID) {
			var versions []core.Timestamp
			for i := range view.InstancesOf(id) {
				if i.Goal == core.GoalRunning && !slices.Contains(versions, i.Version) {
					versions = append(versions, i.Version)
					addVersion(id, i.Version)
				}
			}
		}

		hasOutdated := view.OutdatedTotal() > 0
		for spec := range view.SpecsBelow(core.Root) {
			if !yield(spec, true) {
				return
			}
			if versions := view.Stable(spec.SpecID()); versions.Stable != 0 && !versions.Covers(spec) {
				addVersion(spec.SpecID(), versions.Stable)
			}
			if release := view.Release(spec.SpecID()); release.NeedsPromotion() { // Its fallback may never have become stable.
				addVersion(spec.SpecID(), release.Fallback)
			}
			if hasOutdated && view.OutdatedCount(spec.SpecID()) > 0 {
				addVersionsOfInstances(spec.SpecID())
			}
		}

		for d := range view.Deployments() {
			for _, change := range d.Specs {
				if from, isStored := view.SpecAt(change.ID, change.From); isStored && change.From != 0 {
					earlier = append(earlier, from)
					if change.Undo != nil {
						addVersion(change.ID, change.Undo.Fallback)
					}
					addVersionsOfInstances(change.ID)
				}
			}
		}

		for _, spec := range earlier {
			if !yield(spec, false) {
				return
			}
		}
	}
}

// relatedBuckets returns the buckets whose claims may compete with a name. The caller holds mu.
func (x *Index) relatedBuckets(name routing.Name) []map[*holder][]*routing.Claim {
	related := []map[*holder][]*routing.Claim{x.byKey[name.Key()], x.enclosed[name.Key()]}
	for _, key := range name.EnclosingKeys() {
		related = append(related, x.byKey[key])
	}
	return related
}

// listOwnClaims returns the claims in the related buckets whose holder isOwn accepts. The caller holds mu.
func (x *Index) listOwnClaims(name routing.Name, isOwn func(core.PathID) bool) []*routing.Claim {
	var own []*routing.Claim
	for _, bucket := range x.relatedBuckets(name) {
		for h, claims := range bucket {
			if isOwn(h.id) {
				own = append(own, claims...)
			}
		}
	}
	return own
}

// findRival returns a holder that isOwn rejects and from which the claim would take more traffic than the claims in own
// do, or nil. If there are several, it prefers a current definition and then the lowest ID. The caller holds mu.
func (x *Index) findRival(claim *routing.Claim, own []*routing.Claim, isOwn func(core.PathID) bool) *holder {
	var rival *holder
	for _, bucket := range x.relatedBuckets(claim.Name) {
		for h, claims := range bucket {
			if rival != nil && !h.precedes(rival) {
				continue
			}
			if isOwn(h.id) {
				continue
			}
			if slices.ContainsFunc(claims, func(c *routing.Claim) bool { return claim.TakesFrom(c, own) }) {
				rival = h
			}
		}
	}
	return rival
}

func (h *holder) precedes(other *holder) bool {
	if h.isCurrent != other.isCurrent {
		return h.isCurrent
	}
	return h.id < other.id
}

// ReservedPorts returns the service ports that are held although no current app has them in a port definition or port
// mapping. They must not be assigned automatically. The result includes the ports that the labels of added claim.
func (x *Index) ReservedPorts(view *state.View, added []core.RunSpec) map[int]bool {
	var ports []int
	for _, spec := range added {
		ports = append(ports, newHolder(spec).labelPorts...)
	}

	x.mu.Lock()
	defer x.mu.Unlock()
	x.update(view)
	for _, h := range x.holders {
		if h.isCurrent {
			ports = append(ports, h.labelPorts...)
		} else {
			ports = append(ports, h.ports...)
		}
	}

	reserved := make(map[int]bool, len(ports))
	for _, port := range ports {
		reserved[port] = true
	}
	return reserved
}
