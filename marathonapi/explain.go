package marathonapi

import (
	"fmt"
	"net/http"

	"stadion/core"
	"stadion/core/explain"
	"stadion/core/state"
)

// explain is GET /v2/apps/{id}/explain (extension): why an app does not run as wanted. An app that is itself named
// explain is shown as ever: clients that know nothing of the extension must not meet it.
func (s *Server) explain(r *request) error {
	id, _ := r.id()
	if own, err := core.ParsePath("explain", id); err == nil {
		if _, err := existing(r.snap, own); err == nil {
			r.vars["id"] += "/explain"
			return s.getApp(r)
		}
	}
	a, err := r.theApp()
	if err != nil {
		return s.left(r, err)
	}
	return s.explainSpec(r, a)
}

// explainPod is GET /v2/pods/{id}::explain (extension).
func (s *Server) explainPod(r *request) error {
	p, err := r.thePod()
	if err != nil {
		return s.left(r, err)
	}
	return s.explainSpec(r, p)
}

// left adds to the answer that there is no such app or pod what is left of it.
func (s *Server) left(r *request, missing error) error {
	id, _ := r.id()
	if n := len(r.snap.OrphanedVolumes(id)); n > 0 {
		return missingText(fmt.Sprintf("'%s' does not exist. %d persistent volumes of it are kept, see GET /v2/volumes: "+
			"made again with the same volumes, it takes them up", id, n))
	}
	if _, exists := r.snap.Spec(id); !exists && r.snap.Counts(id).Instances > 0 {
		why := explain.ExplainStall(&r.snap.View, s.cfg.Offers, state.Stall{Spec: id}, core.At(s.now()), r.mayView,
			true)
		return missingText(fmt.Sprintf("'%s' is being removed: %s", id, why.Text))
	}
	return missing
}

func (s *Server) explainSpec(r *request, spec core.RunSpec) error {
	return r.answer(http.StatusOK, explain.Explain(&r.snap.View, s.cfg.Offers, spec, core.At(s.now()), r.mayView))
}
