package search

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/marathonapi/status/reach"
	"stadion/offers"
)

// maxNamed limits the routes and the agents in a reason.
const maxNamed = 5

// The ranks of the ways in which a word can match, best first.
const (
	rankExact = iota
	rankPrefix
	rankID
	rankContent
)

// Match describes why an app, pod or job is in a result.
type Match struct {
	Rank int // a lower rank is a better match
	// Reason names the route, image or secret that has matched, such as "image node:18". It is empty if there is none.
	Reason string
	// IsRoute is set if a route or the address of an instance has matched at least one term.
	IsRoute bool
}

// subject is an app, pod or job.
type subject struct {
	view   *state.View
	id     core.PathID
	kind   string
	author core.Author
	// definitions has the current definition first. It also has the earlier ones that still run, and those of a workflow's steps.
	definitions []core.RunSpec
	job         core.JobKey // empty for an app or pod
}

func (q *Query) specSubject(spec core.RunSpec) subject {
	view, id := q.scope.View, spec.SpecID()
	s := subject{view: view, id: id, kind: kindApp, author: spec.SpecVersionInfo().By, definitions: []core.RunSpec{spec}}
	if spec.IsPod() {
		s.kind = kindPod
	}
	if view.OutdatedCount(id) == 0 {
		return s
	}

	// An image or secret stays in use until a release has replaced the last instance.
	for i := range view.InstancesOf(id) {
		if old, isStored := view.SpecOf(i); isStored && i.IsLaunched() && !slices.Contains(s.definitions, old) {
			s.definitions = append(s.definitions, old)
		}
	}
	return s
}

// jobSubject returns the subject for a definition of a job, which need not be stored yet.
func (q *Query) jobSubject(job *core.Job) subject {
	s := subject{view: q.scope.View, id: job.Key.ID(), kind: kindJob, job: job.Key}
	if len(job.Edits) > 0 {
		s.author = job.Edits[0].By
	}

	versions := []*core.Job{job}
	if e, exists := s.view.Job(job.Key); exists {
		for _, run := range e.Live {
			if old := e.At(run.Version); !slices.Contains(versions, old) {
				versions = append(versions, old)
			}
		}
	}

	// A workflow also runs the tasks of the jobs that its steps name.
	if job.Workflow != nil {
		for _, key := range job.Prerequisites() {
			if e, exists := s.view.Job(key); exists && q.scope.CanViewJob(key) {
				versions = append(versions, e.Job)
			}
		}
	}

	for _, version := range versions {
		for _, app := range version.Apps() {
			s.definitions = append(s.definitions, app)
		}
	}
	return s
}

// hasSubject reports whether the client may view any app, pod or job that satisfies a condition.
func (q *Query) hasSubject(condition func(subject) bool) bool {
	for spec := range q.scope.View.SpecsBelow(core.Root) {
		if q.scope.CanView(spec.SpecID()) && condition(q.specSubject(spec)) {
			return true
		}
	}
	for e := range q.scope.View.Jobs("") {
		if q.scope.CanViewJob(e.Key) && condition(q.jobSubject(e.Job)) {
			return true
		}
	}
	return false
}

// MatchSpec reports whether an app or pod matches all terms. The caller checks the permissions and the Statuses.
func (q *Query) MatchSpec(spec core.RunSpec) (Match, bool) {
	if len(q.terms) == 0 {
		return Match{}, true
	}
	return q.match(q.specSubject(spec))
}

// MatchJob reports whether a job matches all terms. The caller checks the permissions and the Statuses.
func (q *Query) MatchJob(job *core.Job) (Match, bool) {
	if len(q.terms) == 0 {
		return Match{}, true
	}
	return q.match(q.jobSubject(job))
}

func (q *Query) match(s subject) (Match, bool) {
	var total Match
	var reasons []string
	for _, t := range q.terms {
		m, ok := q.matchTerm(t, s)
		if !ok {
			return Match{}, false
		}

		total.Rank += m.Rank
		total.IsRoute = total.IsRoute || m.IsRoute
		if m.Reason != "" && !slices.Contains(reasons, m.Reason) {
			reasons = append(reasons, m.Reason)
		}
	}

	total.Reason = strings.Join(reasons, "; ")
	return total, true
}

func (q *Query) matchTerm(t term, s subject) (Match, bool) {
	var reason string
	switch t.filter {
	case filterIs:
		return Match{}, t.text == s.kind || (t.text == kindResident && s.definitions[0].IsResident())
	case filterBy:
		return Match{}, contains(s.author.Name(), t.text)
	case filterHost:
		return Match{}, s.runsOn(t.text)
	case filterLabel:
		return Match{}, s.hasLabel(t.label, t.labelValue)
	case filterImage:
		reason = s.findImage(t.text)
	case filterSecret:
		reason = s.findSecret(t.text)
	default:
		return q.matchWord(t, s)
	}
	return Match{Reason: reason}, reason != ""
}

func (q *Query) matchWord(t term, s subject) (Match, bool) {
	if reason := s.findInstance(t); reason != "" {
		return Match{Reason: reason, IsRoute: true}, true
	}
	if destinations := t.destinations[s.id]; len(destinations) > 0 && s.kind != kindJob {
		return Match{Reason: s.describeDestinations(destinations), IsRoute: true}, true
	}

	switch {
	case s.id.Name() == t.text, string(s.id) == t.text, s.hasLabel(t.label, t.labelValue):
		return Match{Rank: rankExact}, true
	case strings.HasPrefix(t.text, "/"):
		// Scripts select a group in this way, and pass the result to commands such as delete.
		return Match{Rank: rankID}, strings.HasPrefix(strings.ToLower(string(s.id))+"/", strings.TrimSuffix(t.text, "/")+"/")
	case strings.HasPrefix(s.id.Name(), t.text):
		return Match{Rank: rankPrefix}, true
	case strings.Contains(string(s.id), t.text), s.kind == kindJob && contains(s.job.Name(), t.text):
		return Match{Rank: rankID}, true
	}

	if reason := s.findContent(t.text); reason != "" {
		return Match{Rank: rankContent, Reason: reason}, true
	}
	if reason := q.findDeclaredRoute(t, s); reason != "" {
		return Match{Rank: rankContent, Reason: reason, IsRoute: true}, true
	}
	return Match{}, false
}

// findInstance describes the instance whose address is the HOST:PORT of a word, or returns "". Logs and load balancers often name
// only that address.
func (s subject) findInstance(t term) string {
	// A host without a dot has the form of a label.
	host := t.label
	port, _ := strconv.Atoi(t.labelValue)
	if t.address != nil {
		host, port = t.address.Host, int(t.address.Port)
	}
	if port == 0 || s.kind == kindJob {
		return ""
	}

	survey := s.view.Connection(core.Mesos).Survey
	hasPort := func(task core.Task) bool { return slices.Contains(task.HostPorts, port) }
	for i := range s.view.InstancesOf(s.id) {
		if i.Agent == nil || !i.IsLaunched() || !slices.ContainsFunc(i.Tasks, hasPort) {
			continue
		}
		if agent := survey.Agent(i.Agent.ID); strings.EqualFold(i.Address(), host) || (agent != nil && agent.Address == host) {
			return "instance " + format.ShortID(i.ID) + " on " + i.Agent.Host
		}
	}
	return ""
}

// describeDestinations returns the routes of an app, and the agents whose instances receive their requests.
func (s subject) describeDestinations(destinations []reach.Destination) string {
	var routes, agents []string
	for _, d := range destinations {
		routes = append(routes, d.Route)
		for _, id := range d.Instances {
			if i, exists := s.view.Instance(id); exists && i.Agent != nil {
				agents = append(agents, i.Agent.Host)
			}
		}
	}

	list := func(names []string) string {
		slices.Sort(names)
		return format.List(slices.Compact(names), maxNamed)
	}
	if len(agents) == 0 {
		return "route " + list(routes) + ", served by no instance"
	}
	return "route " + list(routes) + " on " + list(agents)
}

// findDeclaredRoute describes a route in an app's labels that matches a word, or returns "". The site of a suspended app has no
// destination, for example, and that is when users search for it.
func (q *Query) findDeclaredRoute(t term, s subject) string {
	if s.kind == kindJob {
		return ""
	}

	// Parsing the labels of all apps would be slow, and a route's host is always part of a label.
	spec := s.definitions[0]
	if !hasLabelWith(spec, t.text) && (t.address == nil || !hasLabelWith(spec, t.address.Host)) {
		return ""
	}

	// The routes of other apps take precedence by design, so they hide this app only from a search for a path that they serve.
	isPathServed := t.address != nil && t.address.Path != "" && len(t.destinations) > 0 && spec.InstanceCount() > 0
	for _, route := range q.scope.DeclaredRoutes(spec) {
		switch {
		case route.Host == "" || isPathServed:
		case t.address != nil && t.address.IsMatchedBy(route):
			return "route " + route.String() + ", which receives none of these requests"
		case strings.Contains(route.Host, t.text):
			return "route " + route.String()
		}
	}
	return ""
}

func hasLabelWith(spec core.RunSpec, text string) bool {
	for _, value := range spec.SpecLabels() {
		if contains(value, text) {
			return true
		}
	}
	return false
}

// findContent describes an image or secret that contains a text, or returns "".
func (s subject) findContent(text string) string {
	return cmp.Or(s.findImage(text), s.findSecret(text))
}

func (s subject) findImage(text string) string {
	for n, definition := range s.definitions {
		for _, image := range core.Images(definition) {
			if contains(image, text) {
				return "image " + image + s.describeAge(n)
			}
		}
	}
	return ""
}

// findSecret describes a secret whose source contains a text, or returns "". Definitions never hold the values of secrets.
func (s subject) findSecret(text string) string {
	for n, definition := range s.definitions {
		var first string
		for name, secret := range offers.SecretsOf(definition) {
			// The leading slash of a source is optional.
			if contains("/"+secret.Source, text) || strings.EqualFold(name, text) {
				first = min(cmp.Or(first, secret.Source), secret.Source)
			}
		}
		if first != "" {
			return "secret " + first + s.describeAge(n)
		}
	}
	return ""
}

// describeAge returns the suffix of a reason that refers to s.definitions[n].
func (s subject) describeAge(n int) string {
	if n == 0 || s.kind == kindJob {
		return ""
	}
	return " in outdated instances"
}

func (s subject) hasLabel(name, value string) bool {
	if name == "" {
		return false
	}

	for key, text := range s.definitions[0].SpecLabels() {
		if strings.EqualFold(key, name) && (value == "" || strings.EqualFold(text, value)) {
			return true
		}
	}
	return false
}

// runsOn reports whether an instance or a run is on an agent whose name contains a text.
func (s subject) runsOn(text string) bool {
	isOnAgent := func(i *core.Instance) bool {
		return i != nil && i.Agent != nil && i.IsLaunched() && contains(i.Agent.Host, text)
	}

	if s.kind == kindJob {
		for run := range s.view.LiveRunsBelow(s.id) {
			if run.Job == s.job && isOnAgent(s.view.InstanceOfRun(run)) {
				return true
			}
		}
		return false
	}

	for i := range s.view.InstancesOf(s.id) {
		if isOnAgent(i) {
			return true
		}
	}
	return false
}

// contains reports whether text contains a lower-case part, without regard to case.
func contains(text, part string) bool { return strings.Contains(strings.ToLower(text), part) }
