package offers

import "stadion/core"

// ResourceType identifies which field of a Resource holds its value.
type ResourceType int8

// The types of resources.
const (
	Scalar ResourceType = iota
	Ranges
	Set
)

// Range is an inclusive range of ports.
type Range struct{ Begin, End uint64 }

// Label is a Mesos label; an absent value is empty.
type Label struct{ Key, Value string }

// ReservationInfo is one level of a resource's reservation.
type ReservationInfo struct {
	Dynamic   bool
	Role      string
	Principal string
	Labels    []Label
}

// DiskSource is where a disk resource comes from.
type DiskSource struct {
	Type    string // PATH, MOUNT, BLOCK, RAW, or CLAIM for dynamically provisioned disks
	Root    string // path of a PATH or MOUNT disk
	ID      string
	Profile string

	// Vendor and Metadata are set by storage resource providers (Mesos 1.8+). A framework must send them back to Mesos
	// unchanged, because they are part of the disk's identity (operator== of DiskInfo::Source in
	// src/common/resources.cpp).
	Vendor   string
	Metadata []Label // nil means absent, which differs from an empty list
}

// DiskInfo describes the source of a disk resource. For a persistent volume, it also holds the volume's ID and mount
// settings.
type DiskInfo struct {
	Source        *DiskSource
	PersistenceID string
	Principal     string
	ContainerPath string
	Mode          string // RW, RO
}

// Resource is a resource of an offer or a task. The unit is CPUs for "cpus", and MiB for "mem" and "disk".
type Resource struct {
	Name           string // cpus, mem, disk, gpus or ports
	Type           ResourceType
	Value          float64
	Ranges         []Range
	Items          []string
	Reservations   []ReservationInfo // outermost first; empty if unreserved
	AllocationRole string
	Disk           *DiskInfo
	ProviderID     string
	Revocable      bool
	Shared         bool
	ByNumber       bool // these ports are assigned only to requests for a specific number
}

// Role returns the role for which the resource is reserved, or "*" if it is unreserved.
func (r *Resource) Role() string {
	if n := len(r.Reservations); n > 0 {
		return r.Reservations[n-1].Role
	}
	return "*"
}

// isPorts reports whether the resource holds ranges of host ports.
func (r *Resource) isPorts() bool { return r.Name == "ports" && r.Type == Ranges }

// isDisk reports whether the resource is an amount of disk space.
func (r *Resource) isDisk() bool { return r.Name == "disk" && r.Type == Scalar }

// isVolume reports whether the resource is a persistent volume.
func (r *Resource) isVolume() bool { return r.Disk != nil && r.Disk.PersistenceID != "" }

// Unavailability is a maintenance window. A zero Duration means that it has no end.
type Unavailability = core.MaintenanceWindow

// Offer holds the free resources of one agent for one role.
type Offer struct {
	ID             string
	FrameworkID    string
	Agent          *core.AgentInfo // host, ID, fault domain, and attributes as strings
	Role           string          // allocation role
	Resources      []Resource
	Unavailability *Unavailability
	Drained        bool    // the agent is drained and accepts no new instances
	Taints         []Taint // a spec may use the offer only if its Policy tolerates all of these taints
	ReceivedAt     core.Timestamp
	ExecutorIDs    []string
	// Preemptible lists the parts of Resources that other workloads still occupy.
	Preemptible []Preemptible `json:"-"`
	// Attributes holds the agent's attributes with their types, for display. It is shared and read-only.
	Attributes []Attribute
}

// Attribute is an agent attribute as the master reports it. Exactly one of the value fields is set, unless the
// attribute's type is unrecognized.
type Attribute struct {
	Name   string
	Text   *string
	Scalar *float64
	Ranges []Range
	Items  []string
}
