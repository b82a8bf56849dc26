package handlers

import (
	"net/http"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/render"
	"stadion/offers"
)

func (s *Server) getQueue(r *request) error {
	withUnused := r.hasEmbed("lastUnusedOffers")
	withEngine := r.hasEmbed(embedEngine)
	now := core.NewTimestamp(s.now())

	return r.stream(func(e *render.Encoder) {
		e.Raw(`{"queue":[`)
		first := true
		for id, counts := range r.snap.AllCounts() {
			spec, ok := r.snap.Spec(id)
			if !ok || counts.Waiting+counts.Provisioned == 0 || !r.actor.Allowed(auth.View, id) {
				continue
			}

			for _, item := range render.QueueItems(r.snap, spec, now, withUnused) {
				if withEngine {
					item.Engine = s.queueEngineOf(spec)
				}
				e.Comma(&first)
				e.JSON(item)
				e.FlushIfFull()
			}
		}
		e.Raw("]}")
	})
}

func (s *Server) queueEngineOf(spec core.RunSpec) *render.QueueEngine {
	compiled := offers.Compile(&s.cfg.Offers, spec)
	instance := &core.Instance{}
	return &render.QueueEngine{Names: compiled.EngineNames(instance), Unsupported: compiled.Unsupported(instance)}
}

func (s *Server) resetDelay(r *request) error {
	id, _ := r.id()
	if _, err := submit[any](s, r, machine.ResetDelay{Spec: id}); err != nil {
		return err
	}
	return r.NoContent(http.StatusNoContent)
}
