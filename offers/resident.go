package offers

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/google/uuid"

	"stadion/core"
)

// msgNoPrincipal is Marathon's message for a reservation that fails because no principal is set.
const msgNoPrincipal = "No principal set. Set --mesos_authentication_principal to enable using local volumes in Marathon."

// maxIDLength is the maximum length of an ID in Mesos, in bytes. If a task ID is longer, Mesos reports an error in a
// status update. If a volume ID is longer, Mesos silently drops the CREATE operation.
const maxIDLength = 255

// launchReserved launches an instance on its reservation. The offer must contain all of the instance's volumes.
func (t *attempt) launchReserved() Match {
	volumes, complete := t.offeredVolumes()
	if !complete {
		return rejected(NoCorrespondingReservationFound)
	}

	// The instance can run only where its volumes are, so it is not kept off an agent with GPUs.
	f := t.filter()
	if reasons := t.rejectReasons(&f, false); reasons != 0 {
		return Match{Reasons: reasons.list()}
	}
	return t.launch(&f, volumes)
}

// launchOnVolumes launches a one-off command on the reservation of another instance.
func (t *attempt) launchOnVolumes() Match {
	if t.inst.Reservation == nil {
		return rejected(NoCorrespondingReservationFound)
	}

	// The command takes the owner's place. With more resources it could never start, and with fewer, Kubernetes would record a
	// smaller reservation.
	f := t.filter()
	reserved, _, _ := t.sumAccepted(&f)
	reserved.gpus = min(reserved.gpus, t.required.gpus)
	t.required = reserved

	return t.launchReserved()
}

// offeredVolumes returns the offered volumes of the instance's reservation, or false if any is missing.
func (t *attempt) offeredVolumes() ([]Resource, bool) {
	want := t.inst.Reservation.Volumes
	var out []Resource
	for i := range want {
		at := slices.IndexFunc(t.remaining, func(r Resource) bool {
			return r.Disk != nil && r.Disk.PersistenceID == want[i].ID
		})
		if at < 0 {
			return nil, false
		}
		out = append(out, t.remaining[at])
	}
	return out, true
}

// reserve creates a reservation for an instance that has none, using only unreserved resources. The instance is
// launched on a later offer that contains the reservation.
func (t *attempt) reserve() Match {
	f := t.filter()
	reasons := t.rejectReasons(&f, true)

	// The volumes are checked even if the offer is already rejected, because the queue reports all reasons.
	taken := t.takeScalars(&f)
	disks, ok := t.takeVolumes(&f, &taken)
	if !ok {
		reasons.add(InsufficientDisk)
	}

	if reasons == 0 && t.cfg.Principal == "" {
		m := rejected(NoCorrespondingReservationFound)
		m.Problem = msgNoPrincipal
		return m
	}
	if reasons != 0 {
		return Match{Reasons: reasons.list()}
	}

	ports, ok := pickPorts(t.remaining, &f, t.c.portsOn(t.offer.Agent.Engine), t.rnd)
	if !ok {
		return rejected(InsufficientPorts)
	}

	m := Match{Reservation: t.newReservation()}
	for _, v := range m.Reservation.Volumes {
		if len(v.ID) > maxIDLength {
			tooLong := rejected(NoCorrespondingReservationFound)
			tooLong.Problem = fmt.Sprintf("the ID of volume %s would have %d characters, but Mesos allows at most %d; "+
				"shorten the app ID or the volume path", v.ContainerPath, len(v.ID), maxIDLength)
			return tooLong
		}
	}

	others := taken.concat(portResources(t.remaining, ports), nil)
	m.Consumed = slices.Concat(others, disks)

	var reserved, created []Resource
	for i := range m.Consumed {
		reserved = append(reserved, t.asReserved(m.Consumed[i], m.Reservation))
	}
	for i := range disks {
		// A volume gets the whole of a mount disk, which may be more than it requested.
		m.Reservation.Volumes[i].Size = disks[i].Value
		created = append(created, t.asVolume(reserved[len(others)+i], i, m.Reservation))
	}

	for _, group := range groupByProvider(mergeScalars(reserved)) {
		m.Operations = append(m.Operations, Operation{Reserve: group})
	}
	for _, group := range groupByProvider(created) {
		m.Operations = append(m.Operations, Operation{Create: group})
	}
	return m
}

func (t *attempt) newReservation() *core.Reservation {
	r := &core.Reservation{
		ID:        t.inst.ID.ReservationLabel(),
		IsUnused:  true,
		Principal: t.cfg.Principal,
		Framework: t.cfg.FrameworkID,
		Deadline:  t.now + core.Timestamp(t.cfg.ReservationTimeoutMs),
	}

	for i := range t.c.volumes {
		v := &t.c.volumes[i]
		id := t.c.spec.SpecID().SafePath() + "#" + v.name + "#" + timeUUID(t.now, t.rnd)
		r.Volumes = append(r.Volumes, core.Volume{ID: id, ContainerPath: v.name})
	}
	return r
}

// asReserved returns a resource in the form that RESERVE expects.
func (t *attempt) asReserved(r Resource, reservation *core.Reservation) Resource {
	info := InstanceReservation(t.role, t.cfg.Principal, cmp.Or(reservation.Framework, t.cfg.FrameworkID), reservation.ID)
	r.Reservations = append(slices.Clone(r.Reservations), info)
	return r
}

// InstanceReservation returns the level of a reservation that marks resources as those of one instance.
func InstanceReservation(role, principal, framework, id string) ReservationInfo {
	labels := []Label{{labelFramework, framework}, {labelReservation, id}}
	return ReservationInfo{Dynamic: true, Role: role, Principal: principal, Labels: labels}
}

// asVolume returns a reserved disk in the form that CREATE expects for volume i.
func (t *attempt) asVolume(r Resource, i int, reservation *core.Reservation) Resource {
	d := DiskInfo{}
	if r.Disk != nil {
		d = *r.Disk
	}

	d.PersistenceID = reservation.Volumes[i].ID
	d.Principal = t.cfg.Principal
	d.ContainerPath = t.c.volumes[i].name
	d.Mode = t.c.volumes[i].mode
	r.Disk = &d
	return r
}

// mergeScalars adds up scalar resources of the same kind, so that an operation lists each kind once. For example, it
// merges the sandbox space and the volumes that are on the same disk.
func mergeScalars(list []Resource) []Resource {
	var out []Resource
	for i := range list {
		r := list[i]
		at := slices.IndexFunc(out, func(o Resource) bool {
			return r.Type == Scalar && !r.isExclusiveDisk() && sameKind(&o, &r)
		})
		if at < 0 {
			out = append(out, r)
		} else {
			out[at].Value = fromMilli(saturatingAdd(toMilli(out[at].Value), toMilli(r.Value)))
		}
	}
	return out
}

// groupByProvider groups resources by provider, in order of first appearance, because an operation must not mix
// providers.
func groupByProvider(list []Resource) [][]Resource {
	var out [][]Resource
	groupIndex := map[string]int{}
	for i := range list {
		g, ok := groupIndex[list[i].ProviderID]
		if !ok {
			g = len(out)
			groupIndex[list[i].ProviderID] = g
			out = append(out, nil)
		}
		out[g] = append(out[g], list[i])
	}
	return out
}

// takeVolumes chooses a disk for each volume, largest volume first, and returns the disks in the order of the spec's
// volumes. The scratch argument holds the root disk space that was already taken for the sandbox, which is not
// available for volumes. If a volume does not fit, allFit is false, and the volume's entry is the largest disk of a
// suitable type.
func (t *attempt) takeVolumes(f *resourceFilter, scratch *consumedScalars) (out []Resource, allFit bool) {
	free := Subtract(t.remaining, scratch.disk)
	order := make([]int, len(t.c.volumes))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(t.c.volumes[b].size, t.c.volumes[a].size) })

	out = make([]Resource, len(order))
	allFit = true
	for _, i := range order {
		disk, ok := findDisk(free, f, &t.c.volumes[i])
		if !ok {
			disk = largestDisk(free, f, &t.c.volumes[i])
			allFit = false
		}
		out[i] = disk
		free = Subtract(free, out[i:i+1])
	}
	return out, allFit
}

// largestDisk returns the largest disk that would suit the volume apart from its size, or a zero Resource.
func largestDisk(free []Resource, f *resourceFilter, v *volumeRequest) (largest Resource) {
	anySize := *v
	anySize.size = 0

	for i := range free {
		r := &free[i]
		isLarger := r.isDisk() && r.Value > largest.Value
		if isLarger && f.accepts(r) && anySize.fits(r) {
			largest = *r
		}
	}
	return largest
}

// findDisk chooses an offered disk for a volume. Mesos offers the free space of each disk as one resource, and a volume
// cannot span several disks. A path volume gets the largest path disk. A mount volume gets the smallest mount disk that
// is large enough, and takes all of it. A dynamically provisioned (CLAIM) disk is preferred over all others.
func findDisk(free []Resource, f *resourceFilter, v *volumeRequest) (Resource, bool) {
	best := -1
	for i := range free {
		r := &free[i]
		if !r.isDisk() || !f.accepts(r) || !v.fits(r) {
			continue
		}

		better := best < 0 || diskKind(r) == diskClaim
		if !better {
			switch v.kind {
			case "path":
				better = r.Value > free[best].Value
			case "mount":
				better = r.Value < free[best].Value
			}
		}
		if better {
			best = i
		}
	}

	if best < 0 {
		return Resource{}, false
	}

	piece := free[best]
	if v.kind != "mount" || diskKind(&piece) == diskClaim {
		piece.Value = fromMilli(v.size)
	}
	return piece, true
}

// fits reports whether the disk satisfies the volume's type, size, profile and path constraints.
func (v *volumeRequest) fits(r *Resource) bool {
	size := toMilli(r.Value)
	var profile, root string
	if r.Disk != nil && r.Disk.Source != nil {
		profile, root = r.Disk.Source.Profile, r.Disk.Source.Root
	}

	if size < v.size || profile != v.profile {
		return false
	}

	// A claim is provisioned for the volume, so it has no disk type or path to compare.
	if diskKind(r) == diskClaim {
		return true
	}

	switch v.kind {
	case "path":
		if diskKind(r) != diskPath {
			return false
		}
	case "mount":
		if diskKind(r) != diskMount || size > v.maxSize {
			return false
		}
	default:
		if diskKind(r) != diskRoot {
			return false
		}
	}

	for i := range v.constraints {
		c := &v.constraints[i]
		if c.field != "path" || c.regex == nil || !c.op.match(c, root, nil, instanceCounts{}) {
			return false
		}
	}
	return true
}

// gregorianOffset is the time from the epoch of version 1 UUIDs (15 October 1582) to 1970, in units of 100 ns.
const gregorianOffset = 0x01b21dd213814000

// timeUUID returns a version 1 UUID for the given time. It uses rnd for the sub-millisecond part, the clock sequence
// and the node ID.
func timeUUID(now core.Timestamp, rnd *rand.Rand) string {
	var a, b uint64
	if rnd != nil {
		a, b = rnd.Uint64(), rnd.Uint64()
	}

	ticks := uint64(now)*10_000 + a%10_000 + gregorianOffset

	var u uuid.UUID
	binary.BigEndian.PutUint32(u[0:], uint32(ticks))
	binary.BigEndian.PutUint16(u[4:], uint16(ticks>>32))
	binary.BigEndian.PutUint16(u[6:], uint16(ticks>>48)&0x0fff|0x1000)
	binary.BigEndian.PutUint64(u[8:], b&^(3<<62)|1<<63)
	u[10] |= 1 // the multicast bit shows that the node ID is not a MAC address
	return u.String()
}
