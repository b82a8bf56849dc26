package marathonapi

import (
	"net/http"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/machine"
	"stadion/core/state"
	"stadion/marathonapi/auth"
)

// The states of a volume.
const (
	volumeUsed     = "used"     // by an instance, be it one that rests because its app was scaled down
	volumeOrphaned = "orphaned" // kept although no instance explains it
	volumeFreeing  = "freeing"  // somebody asked for its end; it goes with the next offer of its agent
)

// volumeInfo is a persistent volume (extension). What it shares with localVolumes of tasks has the same names.
type volumeInfo struct {
	ID            string          `json:"id"` // the UUID in its persistence id: that would need escapes in a path
	PersistenceID string          `json:"persistenceId"`
	RunSpec       core.PathID     `json:"runSpecId"`
	Instance      core.InstanceID `json:"instanceId"`
	Agent         string          `json:"agentId"`
	Host          string          `json:"host"`
	ContainerPath string          `json:"containerPath"`
	Size          core.Num        `json:"size"` // MiB
	State         string          `json:"state"`
	Since         core.Timestamp  `json:"since,omitzero"`   // orphaned; any other: made
	FreedAt       core.Timestamp  `json:"freedAt,omitzero"` // when an orphaned one goes unless its app takes it up
}

func volumeID(v *core.Volume) string { return v.ID[strings.LastIndexByte(v.ID, '#')+1:] }

// volumesOf yields the volumes of an instance.
func (s *Server) volumesOf(snap *state.Snapshot, i *core.Instance, yield func(volumeInfo) bool) bool {
	if i.Reservation == nil || i.Agent == nil {
		return true
	}
	for n := range i.Reservation.Volumes {
		v := &i.Reservation.Volumes[n]
		info := volumeInfo{ID: volumeID(v), PersistenceID: v.ID, RunSpec: i.Spec, Instance: i.ID, Agent: i.Agent.ID,
			Host:          i.Agent.Host,
			ContainerPath: v.ContainerPath, Size: core.Num(v.Size), State: volumeUsed, Since: i.Reservation.Orphaned}
		if v.Size == 0 {
			info.Size = definedSize(snap, i, v.ContainerPath)
		}
		if info.Since == 0 {
			info.Since = madeAt(info.ID)
		}
		switch {
		case i.Goal == core.GoalDecommissioned, v.Unwanted:
			info.State = volumeFreeing
		case i.Orphaned():
			info.State, info.FreedAt = volumeOrphaned, i.Reservation.Orphaned.Add(s.cfg.OrphanRetention)
		}
		if !yield(info) {
			return false
		}
	}
	return true
}

// definedSize is the size that the definition asks for; volumes of older versions do not tell theirs.
func definedSize(snap *state.Snapshot, i *core.Instance, path string) core.Num {
	spec, ok := snap.SpecAt(i.Spec, i.Version)
	if !ok {
		spec, _ = snap.Spec(i.Spec)
	}
	for _, v := range core.PersistentVolumes(spec) {
		if v.Name == path {
			return core.Num(v.Size)
		}
	}
	return 0
}

// madeAt is the time in a UUID of version 1, zero in any other text.
func madeAt(uuid string) core.Timestamp {
	const length, ticksPerMs, gregorian = 36, 10_000, 0x01b21dd213814000 // 100 ns from 15 October 1582 to 1970
	if len(uuid) != length || uuid[14] != '1' {
		return 0
	}
	ticks, err := strconv.ParseInt(uuid[15:18]+uuid[9:13]+uuid[:8], 16, 64)
	if err != nil || ticks < gregorian {
		return 0
	}
	return core.Timestamp((ticks - gregorian) / ticksPerMs)
}

// listVolumes is GET /v2/volumes (extension): every persistent volume that belongs to what the client may see.
func (s *Server) listVolumes(r *request) error {
	if r.unchanged() {
		return nil
	}
	return r.stream(func(e *encoder) {
		e.raw(`{"volumes":[`)
		first := true
		for i := range r.snap.Instances() {
			if i.Reservation == nil || !r.actor.Allowed(auth.View, i.Spec) {
				continue
			}
			s.volumesOf(r.snap, i, func(v volumeInfo) bool {
				e.comma(&first)
				e.json(v)
				e.spill()
				return true
			})
		}
		e.raw("]}")
	})
}

// freeVolume is DELETE /v2/volumes/{id} (extension). Whoever may delete an app may delete what is left of it.
func (s *Server) freeVolume(r *request) error {
	i, v := findVolume(r.snap, r.vars["id"])
	if i == nil {
		return missingText("Volume '" + r.vars["id"] + "' does not exist. The ids are those of GET /v2/volumes")
	}
	if err := forbids(r.actor, auth.Delete, i.Spec); err != nil {
		return err
	}
	switch {
	case i.Goal == core.GoalDecommissioned: // is on its way
	case !i.Orphaned():
		return machine.VolumeInUse(i, v.ID)
	case r.dry:
		c, res, asked := *i, *i.Reservation, *v
		asked.Unwanted = true
		res.Volumes = []core.Volume{asked}
		c.Reservation = &res
		i = &c
	default:
		if rec := auth.AuditRecordOf(r.Request().Context()); rec != nil {
			rec.Add(auth.Entry{ID: i.Spec, Change: "free-volume", Instances: []string{string(i.ID)}})
		}
		now, err := submit[*core.Instance](s, r, machine.FreeVolume{Instance: i.ID, Volume: v.ID})
		if err != nil {
			return err
		}
		i = now
	}
	var out volumeInfo
	s.volumesOf(r.snap, i, func(x volumeInfo) bool { out = x; return x.PersistenceID != v.ID })
	return r.answer(http.StatusOK, struct {
		Volume volumeInfo `json:"volume"`
	}{out})
}

// findVolume looks a volume up by its id or its persistence id.
func findVolume(snap *state.Snapshot, id string) (*core.Instance, *core.Volume) {
	for i := range snap.Instances() {
		if i.Reservation == nil || i.Agent == nil {
			continue
		}
		for n := range i.Reservation.Volumes {
			if v := &i.Reservation.Volumes[n]; v.ID == id || volumeID(v) == id {
				return i, v
			}
		}
	}
	return nil, nil
}
