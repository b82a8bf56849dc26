package handlers

import (
	"net/http"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/leader/observed"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/render"
	"stadion/marathonapi/status/volumes"
)

// listVolumes handles GET /v2/volumes, an extension that lists the persistent volumes of all specs that the client may
// view.
func (s *Server) listVolumes(r *request) error {
	if r.respondIfNotModified() {
		return nil
	}

	return r.stream(func(e *render.Encoder) {
		e.Raw(`{"volumes":[`)
		first := true
		for i := range r.snap.Instances() {
			if i.Reservation == nil || !r.actor.Allowed(auth.View, i.Spec) {
				continue
			}
			volumes.Each(r.snap, s.cfg.OrphanRetention, i, func(v volumes.Info) bool {
				e.Comma(&first)
				e.JSON(v)
				e.FlushIfFull()
				return true
			})
		}
		e.Raw("]}")
	})
}

// freeVolume handles DELETE /v2/volumes/{id}, an extension that destroys an orphaned volume. It requires the delete
// permission on the volume's app.
func (s *Server) freeVolume(r *request) error {
	i, v := volumes.Find(r.snap, r.vars["id"])
	if i == nil {
		return notFoundDirect("Volume '" + r.vars["id"] + "' does not exist. Use GET /v2/volumes to list volume IDs.")
	}
	if err := access.CheckPermission(r.actor, auth.Delete, i.Spec); err != nil {
		return err
	}

	i, err := s.deleteVolume(r, i, v)
	if err != nil {
		return err
	}

	var out volumes.Info
	volumes.Each(r.snap, s.cfg.OrphanRetention, i, func(info volumes.Info) bool {
		out = info
		return info.PersistenceID != v.ID
	})
	return r.respond(http.StatusOK, struct {
		Volume volumes.Info `json:"volume"`
	}{out})
}

// deleteVolume requests the deletion of an orphaned volume, and returns its instance as it is afterwards. A dry run
// returns a copy of the instance that has only this volume.
func (s *Server) deleteVolume(r *request, i *core.Instance, v *core.Volume) (*core.Instance, error) {
	if i.Goal == core.GoalDecommissioned {
		return i, nil // The volume is already being freed.
	}
	if !i.IsOrphaned() {
		return nil, machine.VolumeInUse(i, v.ID)
	}

	if r.dryRun {
		if err := machine.CheckNoUnknownUser(&r.snap.View, i); err != nil {
			return nil, err
		}
		instanceCopy, reservation, volume := *i, *i.Reservation, *v
		volume.DeleteRequested = !observed.IsDestructionDelayed(&r.snap.View, &s.cfg.Offers, i)
		if !volume.DeleteRequested {
			reservation.IsRetained = true
			reservation.ExpiresAt = core.NewTimestamp(s.now()) + core.Timestamp(s.cfg.Offers.ClaimRetentionMs)
		}
		reservation.Volumes = []core.Volume{volume}
		instanceCopy.Reservation = &reservation
		return &instanceCopy, nil
	}

	if rec := auth.AuditRecordFrom(r.Request().Context()); rec != nil {
		rec.Add(auth.Entry{ID: i.Spec, Change: "free-volume", Instances: []string{string(i.ID)}})
	}
	return submit[*core.Instance](s, r, machine.DeleteVolume{Instance: i.ID, Volume: v.ID})
}
