package status

import (
	"iter"
	"regexp"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/marathonapi/status/charts"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/status/traffic"
	"stadion/marathonapi/types"
	"stadion/offers"
)

// maxOfferMatches limits how many offers are matched against specs for the diagnoses in one response. Each match takes
// about 0.1 ms. Once the limit is reached, further diagnoses omit the agents that come closest to fitting.
const maxOfferMatches = 200

// Reader builds the response to one request.
type Reader struct {
	View          *state.View
	Offers        offers.Config // the scheduler's matcher settings
	Framework     string        // the framework's part of DNS names
	Now           core.Timestamp
	CanView       func(core.PathID) bool // reports whether the client may view an app or pod
	CanViewBelow  func(core.PathID) bool // reports whether the client may view anything in a group
	CanViewJob    func(core.JobKey) bool // reports whether the client may view a job, which need not exist
	SecretPattern *regexp.Regexp         // matches variables and labels to mask; may be nil
	AgentsNeeded  explain.AgentsNeeded   // may be nil
	Reach         ReachCheck             // may be nil
	Offset        int
	Limit         int
	// IsStoreUnavailable is set while etcd accepts no writes. The scheduler does not process offers during that time.
	IsStoreUnavailable bool
	Usage              UsageSource       // nil if usage collection is disabled
	EmbedUsage         bool              // adds the measured usage to rows and instances
	Traffic            *traffic.Evidence // may be nil
	ReadsMarathonLB    bool              // Traffic has a source even without a gateway

	Figures *charts.Store   // required only for charts
	Archive *charts.Archive // nil without --prometheus_file

	// GatewayOutages has an entry for each app and pod whose clients a gateway turns away.
	GatewayOutages map[core.PathID]GatewayOutage
	// AreGatewaysSilent is set if gateways are registered, but none of them reports.
	AreGatewaysSilent bool

	offersMatched int // offers matched so far
	fieldBytes    int // bytes of changed fields returned so far, without their lines
	lineBytes     int // bytes of line-by-line differences returned so far

	describedIncidents int   // at most maxDescribedIncidents
	isAnySecretFailing *bool // nil until it is needed

	alertExplanations map[core.PathID]*explain.Explanation // at most maxExplainedSpecs
	verdicts          map[core.PathID]traffic.Verdict      // at most one for each spec in View
}

// GatewayOutage says why gateways turn the clients of an app or pod away.
type GatewayOutage struct {
	Sentences  string // they mention no other app
	NeedsAlert bool   // false while a new site waits for its first certificate
}

// paginate returns the requested page of all.
func paginate[T any](r *Reader, all []T) ([]T, types.Page) {
	from := min(r.Offset, len(all))
	return append([]T{}, all[from:min(from+r.Limit, len(all))]...), types.Page{Offset: from, Total: len(all)}
}

// visibleSpec returns the current definition of an app or pod, if it exists and the client may view it.
func (r *Reader) visibleSpec(id core.PathID) (core.RunSpec, bool) {
	if !r.CanView(id) {
		return nil, false
	}
	return r.View.Spec(id)
}

// specsBelow returns the apps and pods below a group that the client may view.
func (r *Reader) specsBelow(group core.PathID) (all []core.RunSpec) {
	for spec := range r.View.SpecsBelow(group) {
		if r.CanView(spec.SpecID()) {
			all = append(all, spec)
		}
	}
	return all
}

// jobsBelow iterates over the jobs below a group that the client may view, except for one-off jobs.
func (r *Reader) jobsBelow(group core.PathID) iter.Seq[*state.JobEntry] {
	return func(yield func(*state.JobEntry) bool) {
		for job := range r.View.JobsBelow(group) {
			if job.OneOff == nil && r.CanView(job.Key.Path()) && !yield(job) {
				return
			}
		}
	}
}

// hasGroup reports whether an ID is that of a visible group. A group that has only jobs is not part of the tree.
func (r *Reader) hasGroup(id core.PathID) bool {
	if _, ok := r.View.Group(id); ok && (id == core.Root || r.CanViewBelow(id)) {
		return true
	}
	if _, isSpec := r.visibleSpec(id); isSpec {
		return false
	}

	for range r.jobsBelow(id) {
		return true
	}
	return false
}

// Explain returns the explanation of a spec, including what the gateways have reported and the changes that preceded its problem.
func (r *Reader) Explain(spec core.RunSpec) *explain.Explanation {
	e, _ := r.explainRow(spec, new(r.specRow(spec)), r.CanView)
	e.AddPrecedingChanges()
	return e
}

// explain returns the explanation of the instances of a spec. It mentions only other specs for which canView returns true.
func (r *Reader) explain(spec core.RunSpec, canView func(core.PathID) bool) *explain.Explanation {
	explainFunc := explain.Explain
	if r.offersMatched >= maxOfferMatches {
		explainFunc = explain.Summarize
	}

	e := explainFunc(r.View, r.Offers, spec, r.Now, canView)
	r.offersMatched += e.Agents
	return e
}

// diagnose returns the diagnosis for the instances of a spec, or nil if they are running as desired.
func (r *Reader) diagnose(spec core.RunSpec) *core.Diagnosis {
	return r.diagnosisOf(r.explain(spec, r.CanView))
}

// diagnosisOf completes the diagnosis of an explanation with the facts that are not part of the state.
func (r *Reader) diagnosisOf(e *explain.Explanation) *core.Diagnosis {
	e.AddAgentsNeeded(r.AgentsNeeded)
	if d := e.Diagnosis; d != nil && d.Reason == string(deployments.ForOffers) && r.IsStoreUnavailable {
		return &core.Diagnosis{
			Headline:   d.Headline,
			HasProblem: true,
			Sentence:   "No instances can be launched until etcd accepts writes again.",
			Advice:     []core.Advice{{Label: "Show cluster", Verb: core.AdviceShowCluster}},
		}
	}
	return e.Diagnosis
}

func notFound(message string) error { return &core.Error{Kind: core.NotFound, Message: message} }

func badRequest(message string) error { return &core.Error{Kind: core.BadRequest, Message: message} }
