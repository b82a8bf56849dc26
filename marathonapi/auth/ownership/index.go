package ownership

import (
	"maps"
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
	changes  state.ChangeLog // of the view that the index matches
	holders  map[core.PathID][]*holder
	byKey    buckets     // by routing.Name.Key
	enclosed buckets     // by routing.Name.EnclosingKeys
	reserved map[int]int // the number of holders that reserve each service port
}

// holder is one version of an app or pod with its claims.
type holder struct {
	heldVersion
	id     core.PathID
	claims []routing.Claim
	ports  []int // all service ports in claims
	// labelPorts lists the service ports that the port allocator cannot see in the definition, such as those of labels.
	labelPorts []int
}

// heldVersion is a version of an app or pod whose names are held.
type heldVersion struct {
	spec      core.RunSpec
	isCurrent bool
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
	h := &holder{heldVersion: heldVersion{spec: spec}, id: spec.SpecID(), claims: routing.Claims(spec)}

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

// update makes the index match a view. It reads only the apps and pods that have changed, if the view's log names them. The
// caller holds mu.
func (x *Index) update(view *state.View) {
	if x.holders == nil {
		x.holders = map[core.PathID][]*holder{}
		x.byKey = buckets{}
		x.enclosed = buckets{}
		x.reserved = map[int]int{}
	}

	changed := view.ChangedSince(x.changes, maps.Keys(x.holders))
	x.changes = view.Changes()
	if len(changed) == 0 {
		return
	}

	for id, versions := range findHeldVersions(view, changed) {
		x.replace(id, versions)
	}
}

// replace sets the held versions of an app or pod. It parses only the versions that are new.
func (x *Index) replace(id core.PathID, versions []heldVersion) {
	var kept []*holder
	for _, h := range x.holders[id] {
		x.countPorts(h, -1)
		if slices.ContainsFunc(versions, func(v heldVersion) bool { return v.spec == h.spec }) {
			kept = append(kept, h)
		} else {
			x.removeClaims(h)
		}
	}

	for _, version := range versions {
		h := findHolder(kept, version.spec)
		if h == nil {
			h = newHolder(version.spec)
			x.addClaims(h)
			kept = append(kept, h)
		}
		h.isCurrent = version.isCurrent
		x.countPorts(h, 1)
	}

	if len(kept) == 0 {
		delete(x.holders, id)
	} else {
		x.holders[id] = kept
	}
}

// findHolder returns the holder of a version, or nil.
func findHolder(holders []*holder, spec core.RunSpec) *holder {
	if n := slices.IndexFunc(holders, func(h *holder) bool { return h.spec == spec }); n >= 0 {
		return holders[n]
	}
	return nil
}

func (x *Index) addClaims(h *holder) {
	for n := range h.claims {
		claim := &h.claims[n]
		x.byKey.add(claim.Key(), h, claim)
		for _, key := range claim.EnclosingKeys() {
			x.enclosed.add(key, h, claim)
		}
	}
}

func (x *Index) removeClaims(h *holder) {
	for _, claim := range h.claims {
		x.byKey.remove(claim.Key(), h)
		for _, key := range claim.EnclosingKeys() {
			x.enclosed.remove(key, h)
		}
	}
}

// countPorts adds delta to the count of each service port that a holder reserves.
func (x *Index) countPorts(h *holder, delta int) {
	ports := h.ports
	if h.isCurrent {
		ports = h.labelPorts
	}

	for _, port := range ports {
		x.reserved[port] += delta
		if x.reserved[port] == 0 {
			delete(x.reserved, port)
		}
	}
}

// findHeldVersions returns the distinct versions whose names are held, with an entry for each of the IDs. Besides the current
// definition, these are the versions that a rollback can choose: the version before a running deployment, the stable version, and
// the versions of instances that a deployment has not replaced. It must read only facts that state.ChangeLog covers.
func findHeldVersions(view *state.View, ids []core.PathID) map[core.PathID][]heldVersion {
	held := make(map[core.PathID][]heldVersion)
	addVersion := func(id core.PathID, version core.Timestamp) {
		spec, isStored := view.SpecAt(id, version)
		if isStored && !slices.ContainsFunc(held[id], func(v heldVersion) bool { return v.spec == spec }) {
			held[id] = append(held[id], heldVersion{spec: spec})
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

	for _, id := range ids {
		if _, isDuplicate := held[id]; isDuplicate {
			continue
		}
		spec, exists := view.Spec(id)
		if !exists {
			held[id] = nil
			continue
		}

		held[id] = []heldVersion{{spec: spec, isCurrent: true}}
		if versions := view.Stable(id); versions.Stable != 0 && !versions.Covers(spec) {
			addVersion(id, versions.Stable)
		}
		if release := view.Release(id); release.NeedsPromotion() { // Its fallback may never have become stable.
			addVersion(id, release.Fallback)
		}
		if view.OutdatedCount(id) > 0 {
			addVersionsOfInstances(id)
		}
	}

	for d := range view.Deployments() {
		for _, change := range d.Specs {
			if _, isRequested := held[change.ID]; !isRequested || change.From == 0 {
				continue
			}
			if _, isStored := view.SpecAt(change.ID, change.From); !isStored {
				continue
			}

			addVersion(change.ID, change.From)
			if change.Undo != nil {
				addVersion(change.ID, change.Undo.Fallback)
			}
			addVersionsOfInstances(change.ID)
		}
	}
	return held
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

			// Many apps can share a host without competing, and isOwn is the more expensive test.
			if slices.ContainsFunc(claims, func(c *routing.Claim) bool { return claim.TakesFrom(c, own) }) && !isOwn(h.id) {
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

// LabelPorts returns the service ports that specs claim outside of their port definitions and port mappings.
func LabelPorts(specs []core.RunSpec) (ports []int) {
	for _, spec := range specs {
		ports = append(ports, newHolder(spec).labelPorts...)
	}
	return ports
}

// ReservedPorts returns the service ports that are held although no current app has them in a port definition or port
// mapping. They must not be assigned automatically. The result includes the added ports.
func (x *Index) ReservedPorts(view *state.View, added []int) map[int]bool {
	reserved := map[int]bool{}
	for _, port := range added {
		reserved[port] = true
	}

	x.mu.Lock()
	defer x.mu.Unlock()
	x.update(view)
	for port := range x.reserved {
		reserved[port] = true
	}
	return reserved
}
