package handlers

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/leader/jobrunner"
	"stadion/leader/machine"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/changes"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/dryrun"
	"stadion/marathonapi/jobs"
	"stadion/marathonapi/jobs/dialect"
	"stadion/marathonapi/openapi"
	"stadion/marathonapi/types"
)

// maxReleaseAttempts limits how often a request is built again because other requests have changed its jobs.
const maxReleaseAttempts = 5

// releaseDryRun is the response to the dry run of a release.
type releaseDryRun struct {
	dryrun.Response
	Release types.ReleasePreview `json:"release"`
}

var releaseRoutes = []Route{
	{
		Method: "POST", Pattern: types.ReleasesPath, Query: []string{"force", "dryRun", "embed", paramCanary, paramRollback},
		Consumes: typeJSON, Produces: jsonOnly, IsExtension: true,
		Summary:  "deploy apps and pods, and then save jobs and delete obsolete ones",
		Body:     openapi.SchemaOf[types.ReleaseRequest](),
		Response: openapi.AnyOf(openapi.SchemaOf[types.AcceptedRelease](), openapi.SchemaOf[releaseDryRun]()),
		Needs:    needAny, handle: (*Server).postRelease,
	},
	{
		Method: "POST", Pattern: types.PromotePath, Query: []string{"force"}, Consumes: typeJSON, Produces: jsonOnly, IsExtension: true,
		Summary: "promote the canaries of up to 1,000 deployments or apps, either all or none",
		Body:    openapi.SchemaOf[types.PromotionRequest](), Success: []int{204}, Needs: needAny, handle: (*Server).promoteAll,
	},
	{
		Method: "GET", Pattern: types.ReleasesPath, Query: []string{"state", "offset", "limit"}, Produces: jsonOnly, IsExtension: true,
		Summary: "list releases, newest first", Response: openapi.SchemaOf[types.ReleaseRecords](), Needs: needFilter,
		handle: dialectHandler(listReleases),
	},
	{
		Method: "GET", Pattern: types.ReleasesPath + "/{version}", Produces: jsonOnly, IsExtension: true,
		Summary: "get a release with its jobs and deletions", Response: openapi.SchemaOf[types.ReleaseRecord](), Needs: needFilter,
		handle: dialectHandler(getRelease),
	},
}

func listReleases(c *dialect.Call) error {
	page, err := c.Page(dialect.DefaultLimit, dialect.MaxLimit)
	if err != nil {
		return err
	}
	phase := core.ReleasePhase(c.Query("state"))
	if !slices.Contains([]core.ReleasePhase{"", core.PhaseOpen, core.PhaseFinishing, core.PhaseDone, core.PhaseFailed}, phase) {
		return badRequest("The query parameter state must be Open, Finishing, Done or Failed.")
	}

	all := []types.ReleaseRecord{}
	for record := range c.View.ReleaseRecords() {
		isPageFull := len(all)-page.Offset >= page.Limit
		if isPageFull || record.Phase != cmp.Or(phase, record.Phase) {
			continue
		}
		if release, isVisible := c.Release(record); isVisible {
			all = append(all, release)
		}
	}
	return c.JSON(http.StatusOK, types.ReleaseRecords{Releases: jobs.Paginate(all, page)})
}

func getRelease(c *dialect.Call) error {
	version, _ := core.ParseTimestamp(c.Vars["version"]) // No release has an invalid version.
	if record, exists := c.View.ReleaseRecord(version); exists {
		if release, isVisible := c.Release(record); isVisible {
			return c.JSON(http.StatusOK, release)
		}
	}
	return notFound("There is no release with this version.")
}

// postRelease handles POST /v2/releases.
func (s *Server) postRelease(r *request) error {
	body, err := r.readBody()
	if err != nil {
		return err
	}
	var in types.ReleaseRequest
	if err := decodeBody(body, &in); err != nil {
		return err
	}
	if err := checkReleaseFields(body); err != nil {
		return err
	}

	r.isProtected = true
	r.isScaling = len(in.Group) > 0 && definitions.HasScaleBy(in.Group)
	r.hasCounts = !slices.ContainsFunc(in.Definitions, changes.OmitsCount)
	return s.retryIfOutdated(r, func() error { return s.applyRelease(r, &in) })
}

// checkReleaseFields rejects the unknown fields of a release, because a misspelled one would drop a part of it without notice.
func checkReleaseFields(body []byte) error {
	var known struct {
		types.ReleaseRequest
		Delete []types.PlannedDeletion `json:"delete"` // Clients may send the deletions of a dry run unchanged.
	}
	return rejectUnknownFields(body, &known)
}

// rejectUnknownFields decodes a body into known, and returns a validation error if the body has a field that known lacks.
func rejectUnknownFields(body []byte, known any) error {
	strict := json.NewDecoder(bytes.NewReader(body))
	strict.DisallowUnknownFields()
	if err := strict.Decode(known); err != nil && strings.Contains(err.Error(), "unknown field") {
		return core.NewValidationError("/", strings.TrimPrefix(err.Error(), "json: "))
	}
	return nil
}

func (s *Server) applyRelease(r *request, in *types.ReleaseRequest) (err error) {
	c := s.releaseBuilder(r)
	if c.Precondition, err = types.ReadPrecondition(r.Request().Header); err != nil {
		return err
	}
	deploy, err := c.Plan(in)
	if err != nil {
		return err
	}

	var cmd *machine.UpdateTree
	force := r.boolParam("force")
	if len(in.Group) > 0 {
		cmd, err = s.prepareUpdate(r, force, nil, func(tree core.Tree) (core.Change, error) { return r.releasedGroup(in.Group, tree) })
	} else if len(in.Definitions) > 0 {
		cmd, err = s.prepareUpdate(r, force, originOfChange(r, c.Builder), deploy)
	}
	if err != nil {
		return err
	}

	release := c.Command()
	release.HealthySeconds, release.IgnoresNewApps = in.HealthySeconds, in.IgnoresNewApps
	if r.dryRun {
		return s.previewRelease(r, c, cmd, release)
	}

	res, err := s.submitRelease(r, c.Builder, cmd, release)
	if err != nil {
		return err
	}

	out := types.AcceptedRelease{SeparateDeployments: describeParts(res)}
	if record, exists := r.snap.ReleaseRecord(res.Version); exists {
		accepted, _ := s.newCall(r).Release(record)
		out.Release = &accepted
	}
	if res.Deployment != "" {
		r.Response().Header().Set(deploymentHeader, res.Deployment)
	}
	return r.respond(http.StatusOK, out)
}

func (s *Server) releaseBuilder(r *request) *changes.Release {
	prepare := func(ch core.Change) (*deployments.Update, []string, error) {
		// prepareUpdate reports an invalid parameter.
		ch.Canaries, _ = r.canaryCount()
		ch.RollbackPolicy, _ = r.rollbackPolicy()
		return s.dryRunService(r).PrepareWithLocks(r.caller(), ch)
	}
	return &changes.Release{Builder: s.changeBuilder(r), Chronos: s.cfg.Chronos, Prepare: prepare}
}

// releasedGroup returns the change that replaces the group in a release.
func (r *request) releasedGroup(body []byte, tree core.Tree) (core.Change, error) {
	rawID := gjson.GetBytes(body, "id").Str
	id, err := core.ParsePath(rawID, core.Root)
	if err != nil || string(id) != rawID {
		return core.Change{}, core.NewValidationError("/group/id", "must be an absolute ID, such as /shop")
	}
	if !r.actor.AllowedBelow(auth.Create|auth.Update|auth.Delete, id) {
		return core.Change{}, auth.Denied(auth.Update, rawID)
	}
	return r.groupChange(id, body, false, tree)
}

// previewRelease responds to the dry run of a release. The command is nil if the release has no apps or pods.
func (s *Server) previewRelease(r *request, c *changes.Release, cmd *machine.UpdateTree, release *jobrunner.Release) (err error) {
	out := releaseDryRun{
		Response: dryrun.Response{Steps: []core.WireStep{}},
		Release:  types.ReleasePreview{Deletions: c.Deletions, Kept: c.Kept, IsRedundant: c.IsRedundant()},
	}

	r.releaseMembers = map[string]bool{}
	for _, p := range c.Planned {
		r.releaseMembers[string(p.Key)] = true
	}
	for _, d := range release.Deletions {
		r.releaseMembers[d.Name()] = true
	}

	if cmd != nil {
		if out.Response, err = s.previewChange(r, cmd.Change); err != nil {
			return err
		}
	}
	if err := s.dryRunService(r).AdmitRelease(r.caller(), release); err != nil {
		return err
	}

	out.Release.Jobs = s.planJobs(r, c, nil)
	return r.respond(http.StatusOK, out)
}

// retryIfOutdated calls a handler again with the current snapshot if the scheduler has found its release to be outdated.
func (s *Server) retryIfOutdated(r *request, handle func() error) error {
	for attempt := 1; ; attempt++ {
		err := handle()
		snap := s.loop.Snapshot()
		if !errors.Is(err, jobrunner.ErrOutdated) || attempt == maxReleaseAttempts || snap == nil {
			return err
		}
		r.snap, r.reads = snap, nil
	}
}

// submitRelease submits a change of the tree together with a release, and audits the latter. Either may be nil, but not both.
func (s *Server) submitRelease(r *request, c *changes.Builder, cmd *machine.UpdateTree,
	release *jobrunner.Release) (machine.UpdateResult, error) {
	var command machine.Command = machine.ReleaseJobs{Release: release}
	if cmd != nil {
		cmd.Release = release
		command = *cmd
	}

	res, err := submit[machine.UpdateResult](s, r, command)
	if err == nil && release != nil {
		record, after := auth.AuditRecordFrom(r.ctx), &r.snap.View
		record.MarkRelease()
		record.DeferMore(func() { auditRelease(record, c, after, release, res.Version) })
	}
	return res, err
}

// auditRelease adds the jobs and the postponed deletions of an accepted release to an audit record.
func auditRelease(record *auth.AuditRecord, c *changes.Builder, after *state.View, r *jobrunner.Release, version core.Timestamp) {
	for _, key := range r.Discards {
		record.Add(auth.Entry{ID: key.ID(), Job: key, Change: "discard-pending"})
	}
	for _, change := range r.Jobs {
		if !c.Jobs.IsRedundant(*change.Put[0]) {
			dialect.AddAuditEntries(record, c.Jobs.View, after, change)
		}
	}

	stored, _ := after.ReleaseRecord(version)
	for _, d := range r.Deletions {
		entry := auth.Entry{ID: d.ID, Job: d.Job, Change: "remove"}
		_, remains := after.Spec(d.ID)
		if d.Job != "" {
			entry.ID = d.Job.ID()
			_, remains = after.Job(d.Job)
		}
		if remains {
			entry.Change += "-pending"
		}

		isSkipped := stored != nil && stored.Skipped[d.Name()] != ""
		if isInTreeChange := slices.Contains(c.Delete, d.Name()); !isSkipped && !isInTreeChange {
			record.Add(entry)
		}
	}
}
