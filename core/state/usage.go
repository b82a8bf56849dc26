package state

import (
	"cmp"
	"slices"

	"stadion/core"
	"stadion/core/ordered"
)

// These constants estimate the memory, in bytes, of data that core.Footprint does not count.
const (
	rowOverhead = 256     // the key, index entries and accounting of one row
	taskBytes   = 512     // one task of an instance, excluding its ID and ports
	portBytes   = 8       // one host port of an instance
	LiveRunSize = 4 << 10 // the instance and the launch queue entry of a run that has not ended
)

// charge is the number of bytes that one row contributes to the usage of the path that owns the row.
type charge struct {
	owner core.PathID
	bytes int
}

// accounting holds the usage data that only the writer of the state needs. The totals per path are in View.usage.
type accounting struct {
	charges   map[rowKey]charge
	rootBytes int // total size of the rows in TableRoot
	// written and writtenBefore hold the bytes written in the current and in the previous write period, by path. The
	// value for a path includes all paths below it.
	written, writtenBefore map[core.PathID]int
}

// ownerOf returns the path that a row is charged to. It also returns the bytes of memory that the row requires in
// addition to its own size.
//
// The owner is empty for three kinds of rows that are not charged. Small rows of fixed size are negligible. Finished
// deployments and releases have their own limits. Instances are charged in advance through their spec (see InstancesSize).
func ownerOf(value any) (owner core.PathID, reserved int) {
	switch v := value.(type) {
	case core.RunSpec:
		return v.SpecID(), 0
	case *core.Group:
		return v.ID, 0
	case *core.RootVersion:
		return commonOwner(v.Specs, v.Groups), 0
	case *core.Deployment:
		return commonOwner(v.Specs, v.Groups), 0
	case *core.TaskFailure:
		return v.AppID, 0
	case *core.EndedInstance:
		return v.Spec, 0
	case *Secret:
		return SecretDirectory(v.Path), 0
	case *core.Job:
		return v.Key.Path(), jobPatternBytes(v)
	case *core.JobRelease:
		return v.Key.Path(), 0
	case *core.ReleaseRecord:
		if !v.Phase.HasEnded() {
			return v.Group, 0
		}
	case *core.StepRun:
		return core.JobKey(core.PathID(v.Run).Parent()).Path(), 0
	case *core.Run:
		if v.IsLive() {
			reserved = LiveRunSize
		}
		return v.Job.Path(), reserved
	}
	return "", 0
}

// commonOwner returns the deepest path that contains all specs and groups of a change.
func commonOwner(specs []core.SpecChange, groups []core.GroupChange) (owner core.PathID) {
	include := func(id core.PathID) {
		owner = cmp.Or(owner, id)
		for !id.IsWithin(owner) {
			owner = owner.Parent()
		}
	}

	for _, c := range specs {
		include(c.ID)
	}
	for _, c := range groups {
		include(c.ID)
	}
	return cmp.Or(owner, core.Root)
}

func jobPatternBytes(j *core.Job) (n int) {
	if j.Task != nil {
		return core.PatternFootprint(j.Task.Constraints)
	}
	if j.Workflow != nil {
		for _, step := range j.Workflow.Steps {
			if step.Task != nil {
				n += core.PatternFootprint(step.Task.Constraints)
			}
		}
	}
	return n
}

// RowSize returns the bytes that a row with this value counts against the state budget.
func RowSize(value any) int {
	_, reserved := ownerOf(value)
	return rowOverhead + core.Footprint(value) + reserved
}

// InstancesSize returns the number of bytes that the desired instances of a spec count against the state budget,
// whether or not the instances exist yet. It returns 0 for a nil spec.
func InstancesSize(spec core.RunSpec) int {
	if spec == nil || spec.InstanceCount() == 0 {
		return 0
	}

	tasks := 1
	if pod, ok := spec.(*core.Pod); ok {
		tasks = len(pod.Containers)
	}
	perInstance := tasks*(taskBytes+2*len(spec.SpecID())) + portBytes*len(core.HostPorts(spec))
	return spec.InstanceCount()*perInstance + core.PatternFootprint(spec.PlacementConstraints())
}

// account updates the usage after a row was stored or deleted. The value is nil for a deleted row. The results are the
// row's owner and the approximate size of its value.
func (s *State) account(k rowKey, value any) (owner core.PathID, size int) {
	if k.table == TableInstance || k.table == TableHealth || k.table == TableSpec {
		return "", 0
	}

	owner, reserved := ownerOf(value)
	if owner == "" {
		s.setCharge(k, charge{})
		return "", 0
	}

	size = rowOverhead + core.Footprint(value)
	s.setCharge(k, charge{owner, size + reserved})
	return owner, size
}

// accountInstances updates the usage for the requested instances of a spec. The spec is nil if it has been removed.
func (s *State) accountInstances(id core.PathID, spec core.RunSpec) {
	s.setCharge(rowKey{TableSpec, string(id)}, charge{id, InstancesSize(spec)})
}

func (s *State) setCharge(k rowKey, c charge) {
	old := s.charges[k]
	if c.bytes == 0 {
		delete(s.charges, k)
	} else {
		s.charges[k] = c
	}

	if k.table == TableRoot {
		s.rootBytes += c.bytes - old.bytes
	}

	if old.owner == c.owner {
		s.addUsage(c.owner, c.bytes-old.bytes)
		return
	}
	s.addUsage(old.owner, -old.bytes)
	s.addUsage(c.owner, c.bytes)
}

// addUsage adds bytes to a path and to all its ancestors.
func (s *State) addUsage(path core.PathID, bytes int) {
	for ; bytes != 0; path = path.Parent() {
		if n, _ := ordered.Get(&s.usage, path); n+bytes == 0 {
			ordered.Delete(&s.usage, path)
		} else {
			ordered.Put(&s.usage, path, n+bytes)
		}
		if path == core.Root {
			return
		}
	}
}

// addWritten adds bytes that are about to be written to the write counters of a path and of all its ancestors.
func (s *State) addWritten(path core.PathID, bytes int) {
	for ; bytes != 0; path = path.Parent() {
		s.written[path] += bytes
		if path == core.Root {
			return
		}
	}
}

// Usage returns the bytes that the rows in a scope count against the state budget.
func (v *View) Usage(scope core.Scope) (bytes int) {
	for path := range scope.Paths() {
		n, _ := ordered.Get(&v.usage, path)
		bytes += n
	}
	return bytes
}

// UsageByPath lists the groups, apps, pods and jobs in a scope, largest first. It includes deleted apps and pods whose
// versions are still stored.
func (v *View) UsageByPath(scope core.Scope) (list []core.PathUsage) {
	for top := range scope.Paths() {
		for path, n := range entriesWithPrefix(&v.usage, string(top)) {
			if path.IsWithin(top) {
				list = append(list, core.PathUsage{Path: path, Bytes: n})
			}
		}
	}

	slices.SortStableFunc(list, func(a, b core.PathUsage) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return list
}

// RecentWrites returns the bytes written in a scope during the current and the previous write period.
func (s *State) RecentWrites(scope core.Scope) (bytes int) {
	for path := range scope.Paths() {
		bytes += s.written[path] + s.writtenBefore[path]
	}
	return bytes
}

// StartWritePeriod starts a new period for RecentWrites.
func (s *State) StartWritePeriod() {
	s.writtenBefore = s.written
	s.written = map[core.PathID]int{}
}

// RootsSize returns the bytes that the stored versions of the tree count against the state budget.
func (s *State) RootsSize() int { return s.rootBytes }

// Capacity describes the storage that is available to the leader. All sizes are in bytes, and 0 means unknown or
// unlimited.
type Capacity struct {
	Budget     int // limit of Usage for the whole tree
	UserBudget int // limit of Usage for any other scope
	StoreQuota int // size at which the store rejects all writes
	StoreUsed  int // part of the quota that is in use, including history that has not been compacted
}

// The thresholds at which new work is limited, in percent of the store's quota. The space above the thresholds is
// reserved for status updates and deletions.
const (
	StoreThrottlePercent = 50 // users with heavy recent writes are throttled
	StoreRejectPercent   = 80 // all new work is rejected
)

// Capacity returns the storage that is available to the leader.
func (v *View) Capacity() Capacity { return v.capacity }

// SetCapacity records the available storage. The value is volatile.
func (s *State) SetCapacity(c Capacity) { s.capacity = c }
