package handlers

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"stadion/core"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/checks/assess"
	"stadion/marathonapi/limits"
	"stadion/marathonapi/openapi"
	"stadion/marathonapi/status/engines"
	"stadion/marathonapi/types"
	"stadion/offers/inspect"
)

// Move holds the information that the server needs to assess whether definitions can move to Kubernetes.
type Move struct {
	Engine      core.Engine
	Environment assess.Environment // has no nodes and no gateways; each request adds the current ones
	// Objects looks up the Kubernetes Secrets and PersistentVolumeClaims that a definition uses.
	Objects func(context.Context, core.RunSpec) []inspect.Object
	// IsBaseline queries the cluster for assess.Environment.IsBaseline. It may be nil.
	IsBaseline   func(context.Context) bool
	IsRestricted bool // --kubernetes_restricted
}

// objectLookupTimeout limits the time that one request spends looking up Kubernetes objects. Objects that have not been
// looked up by then are reported as unknown.
const objectLookupTimeout = 10 * time.Second

// gatewayReportPollInterval is the time between two checks for the first reports of the gateways.
const gatewayReportPollInterval = 100 * time.Millisecond

var assessmentRoutes = []Route{{
	Method: "GET", Pattern: "/v2/assessment", Query: []string{"id"}, Produces: jsonOnly, IsExtension: true,
	Summary:  "check whether apps, pods and jobs can move to Kubernetes (extension)",
	Response: openapi.SchemaOf[types.Assessment](), Needs: needFilter, handle: (*Server).getAssessment,
}}

// getAssessment serves GET /v2/assessment. It assesses the definitions that the id parameters select, provided that the
// client may view them. All other definitions are used only to build the graph of calls between apps.
func (s *Server) getAssessment(r *request) error {
	m := s.cfg.Move
	if m == nil {
		return core.Errorf(core.Conflict,
			`This server has no Kubernetes engine. Start it with --kubeconfig, or run "stadion assess".`)
	}

	ids, err := r.assessedIDs()
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(r.Request().Context(), objectLookupTimeout)
	defer cancel()
	definitions := r.assessedDefinitions(ids, m.Engine)

	resume := limits.Pause(ctx)
	for n := range definitions {
		// A lookup reveals which Kubernetes objects exist, so it requires the same permission as a move.
		d := &definitions[n]
		if d.IsContext || !r.caller().IsAllowed(auth.Update, d.Path) {
			continue
		}
		for _, spec := range d.Specs {
			d.Objects = append(d.Objects, m.Objects(ctx, spec)...)
		}
	}

	env := m.Environment
	env.AddGateways(s.awaitGatewayServices(ctx, r))
	env.IsBaseline = m.IsBaseline != nil && m.IsBaseline(r.Request().Context())
	resume()

	if engine := s.inspectors()[m.Engine]; engine != nil && r.snap.Connection(m.Engine).Connected {
		if nodes, err := s.agentService().Cached(r.ctx, m.Engine, engine); err == nil {
			env.Nodes, env.HasNodes = nodes, true
		}
	}

	return r.respond(http.StatusOK, assess.Assess(definitions, env))
}

// awaitGatewayServices returns the services of the gateways. A new leader waits for their first reports until ctx is done, because
// a move would otherwise skip the apps that need them.
func (s *Server) awaitGatewayServices(ctx context.Context, r *request) []*types.GatewayServices {
	for {
		cluster := s.gatewayService().ReachCluster(r.caller())
		if !cluster.IsIncomplete || ctx.Err() != nil {
			return cluster.Gateways
		}
		time.Sleep(gatewayReportPollInterval)
	}
}

// assessedIDs parses the id parameters. If the request has no id parameter, it returns the ID of the root group.
func (r *request) assessedIDs() ([]core.PathID, error) {
	values := r.Request().URL.Query()["id"]
	if len(values) == 0 {
		return []core.PathID{core.Root}, nil
	}
	if len(values) > types.MaxLimit {
		return nil, badRequest("There are too many id parameters. Assess their group instead.")
	}

	ids := make([]core.PathID, len(values))
	for n, value := range values {
		id, err := core.ParsePath(cmp.Or(value, "/"), core.Root)
		if err != nil {
			return nil, badRequest("id must be a valid ID: " + err.Error())
		}
		ids[n] = id
	}
	return ids, nil
}

// assessedDefinitions returns all apps, pods and jobs. A definition has IsContext set if the IDs do not select it or if
// the client may not view it. Such a definition is not assessed itself.
func (r *request) assessedDefinitions(ids []core.PathID, target core.Engine) (definitions []assess.Definition) {
	add := func(d assess.Definition, isSelected bool) {
		d.IsHidden = !r.caller().MayView(d.Path)
		d.IsContext = d.IsHidden || !isSelected
		definitions = append(definitions, d)
	}

	for spec := range r.snap.SpecsBelow(core.Root) {
		var inherited []core.PathID
		for id := spec.SpecID().Parent(); id != core.Root; id = id.Parent() {
			group, _ := r.snap.Group(id)
			inherited = append(inherited, group.Dependencies...)
		}

		d := assess.FromSpec(spec, inherited)
		if spec.IsResident() {
			d.HasNoData = !r.hasVolumesOutside(spec.SpecID(), target)
		}
		add(d, slices.ContainsFunc(ids, d.Path.IsWithin))
	}

	isSelected := make(map[core.JobKey]bool)
	for _, id := range ids {
		for _, e := range engines.SelectJobs(r.caller(), id) {
			isSelected[e.Key] = true
		}
	}
	for e := range r.snap.Jobs("") {
		add(assess.FromJob(e.Job), isSelected[e.Key])
	}

	return definitions
}

// hasVolumesOutside reports whether an app or pod has persistent volumes outside the target engine.
func (r *request) hasVolumesOutside(id core.PathID, target core.Engine) bool {
	for i := range r.snap.InstancesOf(id) {
		if i.Reservation != nil && i.Agent != nil && i.Agent.Engine != target {
			return true
		}
	}
	return false
}
