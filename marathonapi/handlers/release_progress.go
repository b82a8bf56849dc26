package handlers

import (
	"fmt"
	"math"
	"net/http"

	"stadion/core"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/jobs/dialect"
	"stadion/marathonapi/status"
	"stadion/marathonapi/types"
)

// getProgress handles POST /v2/releases/progress. All parts of the response come from one snapshot.
func (s *Server) getProgress(r *request) error {
	auth.AuditRecordFrom(r.Request().Context()).SetRoutine(true)

	body, err := r.readBody()
	if err != nil {
		return err
	}
	var query types.ProgressQuery
	if err := decodeBody(body, &query); err != nil {
		return err
	}
	if err := r.checkProgressQuery(query); err != nil {
		return err
	}

	reader := s.statusReader(r)
	reader.Limit = math.MaxInt32
	cluster := s.gatewayService().ReachCluster(r.caller())
	if !query.IsBrief { // Unserved routes do not affect a status, and finding them is most of its cost.
		reader.Reach = detailCheck{s.gatewayService().ReachCheck(cluster)}
	}

	progress := reader.Progress(query, r.isCanceled)
	for id, spec := range progress.Specs {
		if !query.IsBrief && r.caller().MayView(id) && !r.isCanceled() {
			s.addAddresses(spec.Detail, r.snap, cluster, reader.Now)
		}
	}
	if err := r.ctx.Err(); err != nil {
		return err
	}

	return dialectHandler(func(c *dialect.Call) error {
		progress.JobReleases = c.ReleasesOf(query.Jobs)
		return r.respond(http.StatusOK, progress)
	})(s, r)
}

// detailCheck is a status.ReachCheck for details, which replace the result of IsUnserved with that of Describe.
type detailCheck struct{ status.ReachCheck }

// IsUnserved implements status.ReachCheck.
func (detailCheck) IsUnserved(core.RunSpec) bool { return false }

// checkProgressQuery returns an error if a query is invalid, or names a job that the client may not view.
func (r *request) checkProgressQuery(query types.ProgressQuery) error {
	size := len(query.Parts) + len(query.Jobs)
	for n, part := range query.Parts {
		size += len(part.IDs)
		for _, id := range part.IDs {
			if parsed, err := core.ParsePath(string(id), core.Root); err != nil || parsed != id {
				return core.NewValidationError(fmt.Sprintf("/parts(%d)/ids", n), "must contain absolute IDs, such as /shop/web")
			}
		}
	}
	if size > types.MaxReleaseIDs {
		return core.NewValidationError("/", fmt.Sprintf("must contain at most %d parts, IDs and jobs", types.MaxReleaseIDs))
	}

	for _, key := range query.Jobs {
		if err := r.actor.CheckOnJob(auth.View, key.Path()); err != nil {
			return err
		}
	}
	return nil
}
