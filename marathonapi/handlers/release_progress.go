package handlers

import (
	"fmt"
	"math"
	"net/http"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/jobs/dialect"
	"stadion/marathonapi/status/reach"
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
	cluster := s.reachCluster(r)
	reader.Reach = listCheck{cluster: cluster, cache: &s.reachCache, now: s.now()}

	progress := reader.Progress(query)
	for id, spec := range progress.Specs {
		if !query.IsBrief && r.mayView(id) {
			s.addAddresses(spec.Detail, r.snap, cluster, reader.Now)
		}
	}

	return dialectHandler(func(c *dialect.Call) error {
		progress.JobReleases = c.ReleasesOf(query.Jobs)
		return r.respond(http.StatusOK, progress)
	})(s, r)
}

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

// addAddresses completes the status of an app or pod with its URLs, and with the routes and reports that it lacks.
func (s *Server) addAddresses(d *types.StatusDetail, snap *state.Snapshot, cluster *reach.Cluster, now core.Timestamp) {
	if spec, exists := snap.Spec(d.ID); exists {
		d.HostURL = cluster.URL(spec)
		d.Unserved = append(d.Unserved, describeUnserved(cluster, spec)...)
	}

	d.Tunnel = s.tunnelTo(s.serviceOf(d.ID))
	d.URL, d.URLs = s.advertisedURLs(snap, d.ID, now)
	d.Unobserved = s.describeUnobserved(snap, d.ID, now)
}
