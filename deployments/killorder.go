package deployments

import (
	"cmp"
	"math"
	"slices"

	"github.com/google/uuid"

	"stadion/core"
)

const (
	// KilledForUpgrade is the kill reason of an instance that a rolling upgrade replaces.
	KilledForUpgrade = "Upgrading"
	// KilledAsSurplus is the kill reason of an instance that exceeds the instance count of its app or pod.
	KilledAsSurplus = "OverCapacity"
	// KilledAsOrphan is the kill reason of an instance that no longer belongs to an app or pod, or whose volumes are orphaned.
	KilledAsOrphan = "Orphaned"
	// KilledForDrain is the kill reason of an instance that leaves a drained agent.
	KilledForDrain = "Draining"
	// KilledForDeletion is the kill reason of an instance whose app or pod is deleted.
	KilledForDeletion = "DeletingApp"
	// KilledForRetry is the kill reason of an instance that a release tries again on another agent.
	KilledForRetry = "Retrying"
)

// killRank is an instance's class in the kill order. Lower ranks are killed first.
type killRank int8

const (
	rankKillRequested killRank = iota // named in a kill-and-scale request
	rankWaiting                       // not on an agent, so no kill is needed
	rankProvisioned                   // launched, but no status update has arrived yet
	rankKilling                       // already being killed
	rankUnreachable                   // may already be gone
	rankStaging
	rankStarting
	rankUnhealthy  // has never been available
	rankUnready    // healthy, but not ready yet
	rankExited     // was available, and is waiting for its relaunch
	rankWarmingUp  // not ready yet, but runs the stable version, so it will serve sooner than a relaunch
	rankLapsed     // was available, and may still serve if no other instance is available
	rankSpare      // healthy, but on volumes that the spec gives up
	rankWithdrawn  // a withdrawn canary, which would exceed its weight if another instance stopped first
	rankUnproven   // healthy, but its release is unfinished, so it may be about to crash
	rankConstraint // removing it keeps a GROUP_BY constraint balanced
	rankHealthy
)

// candidate is an instance with its precomputed sort keys for the kill order.
type candidate struct {
	inst *core.Instance
	rank killRank
	at   core.Timestamp // the time that killSelection compares; greater means younger
	// restartedAt is the time of the unproven restart that has launched the instance, or 0. Only a rolling upgrade sets it.
	restartedAt core.Timestamp
}

// candidateOf computes the sort keys of an instance. The healthy argument matters only if the instance is running.
func candidateOf(i *core.Instance, healthy bool) candidate {
	c := candidate{inst: i, at: i.ActiveSince}
	switch i.Condition {
	case core.Provisioned:
		c.rank = rankProvisioned
		c.at = stagedAt(i)
	case core.Killing:
		c.rank = rankKilling
	case core.Unreachable, core.UnreachableInactive:
		c.rank = rankUnreachable
	case core.Staging:
		c.rank = rankStaging
		c.at = stagedAt(i)
	case core.Starting:
		c.rank = rankStarting
		c.at = i.Since
	case core.Running:
		switch {
		case healthy:
			c.rank = rankHealthy
		case i.WasAvailable:
			c.rank = rankLapsed
		default:
			c.rank = rankUnhealthy
		}
	default: // scheduled, or terminated and waiting to be relaunched
		c.rank = rankWaiting
		c.at = i.QueuedAt
		if i.WasAvailable {
			c.rank = rankExited
		}
	}

	return c
}

// stagedAt returns the time at which the most recent task of an instance was launched.
func stagedAt(i *core.Instance) (latest core.Timestamp) {
	for t := range i.Tasks {
		latest = max(latest, i.Tasks[t].StagedAt)
	}
	return latest
}

// compareVictims defines the kill order. Instances are killed in this order:
//
//   - instances named in a kill request
//   - instances that are not launched and have not served
//   - instances that are not running, in Marathon's order of conditions
//   - instances that have never passed their health checks, and then their readiness check
//   - instances that have served and are waiting for a relaunch
//   - instances of the stable version that are healthy but not ready
//   - instances that have become unhealthy
//   - in an upgrade, spares, the canaries of a withdrawn release, and then other old instances that do not run the stable version
//   - instances whose removal keeps GROUP_BY constraints balanced
//   - all other instances
//
// Within a rank, the instances of an unfinished restart come first. Other ties are broken by killSelection and then by ID. An
// instance whose candidate.at is zero comes first, regardless of killSelection. The age of an instance with persistent volumes is
// that of its volumes, which a restart does not change. See compareSpareCandidates for the surplus of a resident spec.
func compareVictims(a, b candidate, selection core.KillSelection) int {
	if a.rank != b.rank {
		return cmp.Compare(a.rank, b.rank)
	}

	// Instances from an unfinished restart stop first. They may have read a wrong new value of a secret, and only the older
	// instances still have the value that worked.
	if a.restartedAt != b.restartedAt {
		return cmp.Compare(b.restartedAt, a.restartedAt)
	}
	if order := compareVolumeAges(a.inst, b.inst, selection); order != 0 {
		return order
	}

	if a.at != b.at {
		switch {
		case a.at == 0:
			return -1
		case b.at == 0:
			return 1
		case selection == core.OldestFirst:
			return cmp.Compare(a.at, b.at)
		}
		return cmp.Compare(b.at, a.at)
	}

	return cmp.Compare(a.inst.ID, b.inst.ID)
}

// compareVolumeAges orders instances by the creation time of their volumes, beginning with the one that selection stops first.
func compareVolumeAges(a, b *core.Instance, selection core.KillSelection) int {
	if a.Reservation == nil && b.Reservation == nil {
		return 0
	}
	if selection == core.OldestFirst {
		return cmp.Compare(volumeTime(a), volumeTime(b))
	}
	return cmp.Compare(volumeTime(b), volumeTime(a))
}

// volumeTime returns the creation time of an instance's volumes. As in Marathon, a persistence ID ends with a time-based
// UUID. An instance without volumes is younger than all others, and one with another form of ID is older.
func volumeTime(i *core.Instance) uuid.Time {
	if i.Reservation == nil || len(i.Reservation.Volumes) == 0 {
		return math.MaxInt64
	}

	// Volume.CreatedAt rounds to milliseconds, which would leave the volumes of one batch without a fixed order.
	_, rawUUID := i.Reservation.Volumes[0].Owner()
	id, err := uuid.Parse(rawUUID)
	if err != nil || id.Version() != 1 {
		return 0
	}
	return id.Time()
}

// KillOrder returns a copy of the instances, sorted in the order in which they would be stopped. The healthy function
// reports whether a running instance is healthy. If it is nil, all running instances count as healthy.
func KillOrder(live []*core.Instance, selection core.KillSelection, healthy func(*core.Instance) bool) []*core.Instance {
	candidates := make([]candidate, len(live))
	for n, i := range live {
		isHealthy := i.Condition == core.Running && (healthy == nil || healthy(i))
		candidates[n] = candidateOf(i, isHealthy)
	}

	slices.SortFunc(candidates, func(a, b candidate) int { return compareVictims(a, b, selection) })

	out := make([]*core.Instance, len(candidates))
	for n, c := range candidates {
		out[n] = c.inst
	}
	return out
}

// victimSelector selects the first n candidates in kill order. It keeps at most twice that many, so selecting a few
// candidates out of many is cheap.
type victimSelector struct {
	n         int
	selection core.KillSelection
	kept      []candidate
}

func (p *victimSelector) add(c candidate) {
	p.kept = append(p.kept, c)
	if len(p.kept) > 2*p.n {
		p.kept = p.sorted()
	}
}

// sorted returns the selected candidates in kill order.
func (p *victimSelector) sorted() []candidate {
	slices.SortFunc(p.kept, func(a, b candidate) int { return compareVictims(a, b, p.selection) })
	return p.kept[:min(p.n, len(p.kept))]
}

func appendIDs(cs []candidate, out []core.InstanceID) []core.InstanceID {
	out = slices.Grow(out, len(cs))
	for _, c := range cs {
		out = append(out, c.inst.ID)
	}
	return out
}
