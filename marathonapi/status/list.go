package status

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/leader/observed"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/status/search"
	"stadion/marathonapi/types"
)

// MaxListedProblems is the maximum number of apps with problems that are highlighted above a list.
const MaxListedProblems = 10

// Query selects and orders the rows of a list.
type Query struct {
	Group  core.PathID
	Search *search.Query // may be nil
	Sort   string        // column name; a leading "-" reverses the order
	Flat   bool          // list all descendants instead of the children; implied by Search
	// Dependencies requests the graph of the dependencies within the group.
	Dependencies bool
	// Members requests that each subgroup is followed by its apps and pods, if all rows then fit on the first page.
	Members bool
}

// ReachCheck finds the routes, ports and names of a definition that nothing serves.
type ReachCheck interface {
	// Describe returns a sentence for each of them.
	Describe(spec core.RunSpec) []string
	// IsUnserved reports whether there are any. It is called for every app, so it may notice a problem late.
	IsUnserved(spec core.RunSpec) bool
}

// listEntry is a row whose text fields are not filled in yet. completeRow computes these fields only for the rows that
// are returned.
type listEntry struct {
	types.Row
	spec    core.RunSpec // nil for a group
	rank    int
	members []*listEntry // for a group, all apps and pods below it
	// firstProblem is nil if the entry has no problem. For a group, it is the most urgent problem of its members.
	firstProblem *types.Problem
}

func severity(s core.Status) int {
	if n := slices.Index(core.Statuses, s); n >= 0 {
		return n
	}
	return len(core.Statuses)
}

// sortOrders holds the comparison function for each sortable column. Names sort in ascending order. In all other
// columns, the worst, largest or newest rows come first.
var sortOrders = map[string]func(a, b *listEntry) int{
	"name":      func(a, b *listEntry) int { return cmp.Or(a.rank-b.rank, cmp.Compare(a.ID, b.ID)) },
	"status":    compareUrgency,
	"instances": func(a, b *listEntry) int { return b.Desired - a.Desired },
	"cpus":      func(a, b *listEntry) int { return cmp.Compare(b.CPUs, a.CPUs) },
	"mem":       func(a, b *listEntry) int { return cmp.Compare(b.Mem, a.Mem) },
	"used-cpus": func(a, b *listEntry) int { return cmp.Compare(usedAmount(b).CPUs, usedAmount(a).CPUs) },
	"used-mem":  func(a, b *listEntry) int { return cmp.Compare(usedAmount(b).Mem, usedAmount(a).Mem) },
	"changed":   func(a, b *listEntry) int { return cmp.Compare(b.Changed.At, a.Changed.At) },
}

// List returns a page of the contents of a group, or of the search results within that group. It returns a BadRequest
// error for an invalid sort column.
func (r *Reader) List(q Query) (*types.StatusList, error) {
	q.Search = cmp.Or(q.Search, &search.Query{})
	column, reverse := strings.CutPrefix(cmp.Or(q.Sort, "name"), "-")
	order := sortOrders[column]
	if order == nil {
		return nil, badRequest("sort must be one of " + strings.Join(slices.Sorted(maps.Keys(sortOrders)), ", ") + ".")
	}
	r.EmbedUsage = r.EmbedUsage || strings.HasPrefix(column, "used-")

	list := &types.StatusList{
		Sum:     types.Row{ID: q.Group, Kind: types.KindGroup},
		Counts:  map[core.Status]int{},
		Harmful: map[core.Status]int{},
		Rows:    []types.Row{},
		Notes:   q.Search.Notes,
	}
	list.IsPartial = !r.CanView(q.Group)

	var found []*listEntry
	for _, spec := range r.specsBelow(q.Group) {
		if match, ok := q.Search.MatchSpec(spec); ok {
			e := &listEntry{Row: r.specRow(spec), spec: spec, rank: match.Rank}
			e.Match, e.HasMatchingRoute = match.Reason, match.IsRoute
			addRow(&list.Sum, &e.Row)
			list.Counts[e.Status]++
			if e.HarmsUsers {
				list.Harmful[e.Status]++
			}
			if len(e.Problems) > 0 {
				e.firstProblem = &e.Problems[0]
				list.WithProblems++
			}

			hasStatus := len(q.Search.Statuses) == 0 || slices.Contains(q.Search.Statuses, e.Status)
			if hasStatus && (!q.Search.OnlyProblems || e.firstProblem != nil) {
				found = append(found, e)
			}
		}
	}
	if note := describeOtherProblems(q.Search.Statuses, list.Counts); note != "" {
		list.Notes = append(slices.Clone(list.Notes), note)
	}
	if !q.Flat && q.Search.IsEmpty() {
		list.Attention = r.attentionRows(found)
		found = r.children(q.Group, found)
	}

	compare := func(a, b *listEntry) int {
		result := cmp.Or(order(a, b), cmp.Compare(a.ID, b.ID))
		if reverse {
			return -result
		}
		return result
	}
	slices.SortFunc(found, compare)
	if q.Members && len(found)+list.Sum.Apps <= r.Limit {
		found = expandGroups(found, compare)
	}

	found, list.Page = paginate(r, found)
	for _, e := range found {
		list.Rows = append(list.Rows, r.completeRow(e))
	}

	if q.Dependencies {
		list.Dependencies = r.dependencyGraph(q.Group)
	}
	if word := q.Search.FirstWord(); list.Sum.Apps == 0 && word != "" {
		list.Similar = r.similarIDs(core.PathID(word).Name())
		r.addDeletedMatches(list, q.Group, word)
	}
	return list, nil
}

// describeOtherProblems returns a note about the apps that need attention although the filter is:failing omits them, or "".
// Users take that filter for everything that is broken, so an empty result would look like good news.
func describeOtherProblems(selected []core.Status, counts map[core.Status]int) string {
	if !slices.Contains(selected, core.StatusFailing) {
		return ""
	}

	omitted := 0
	var filters []string
	for _, status := range core.Statuses {
		if status.NeedsAttention() && counts[status] > 0 && !slices.Contains(selected, status) {
			omitted += counts[status]
			filters = append(filters, status.Filter())
		}
	}
	if omitted == 0 {
		return ""
	}

	return "The filter omits " + format.Count(omitted, "app") + " with other problems. " +
		"Add " + strings.Join(filters, " ") + " to the search."
}

func kindOf(spec core.RunSpec) types.Kind {
	if spec.IsPod() {
		return types.KindPod
	}
	return types.KindApp
}

// workloadOf returns the value of Row.Workload.
func (r *Reader) workloadOf(spec core.RunSpec) types.Workload {
	switch {
	case spec.IsResident():
		return types.WorkloadDatabase
	case observed.HasRoutes(spec), observed.MayGetRequests(r.View, spec) && routing.MaySpeakHTTP(spec):
		return types.WorkloadWeb
	}
	return types.WorkloadWorker
}

// specRow returns the row of an app or pod without its texts.
func (r *Reader) specRow(spec core.RunSpec) types.Row {
	status, tally := explain.StatusOf(r.View, &r.Offers, spec, r.Now)
	desired := spec.InstanceCount()
	perInstance := core.RequestedResources(spec)
	serving := min(tally.Serving, desired)

	// The number of serving instances stays as the scheduler sees it, because commands wait for it.
	verdict := r.verdict(spec)
	if verdict.Degradation != nil {
		tally = r.tallyWithRequests(spec.SpecID())
	}
	if status == core.StatusRunning && verdict.IsInMaintenance {
		status = core.StatusMaintenance
	}

	// The deployment of a suspended app still waits for its promotion, but the app has no canaries to show.
	if status == core.StatusCanary && desired == 0 {
		status = core.StatusSuspended
	}

	row := types.Row{
		ID:       spec.SpecID(),
		Kind:     kindOf(spec),
		Status:   status,
		Apps:     1,
		Serving:  serving,
		Desired:  desired,
		Tally:    tally,
		CPUs:     perInstance.CPUs * float64(desired),
		Mem:      perInstance.Mem * float64(desired),
		Changed:  types.NewChangeInfo(spec.SpecVersion(), spec.SpecVersionInfo().By),
		Usage:    r.embeddedSpecUsage(spec.SpecID()),
		Requests: verdict.Summary,
	}

	row.Problems = r.problems(spec, &row)
	deciding := decidingProblem(row.Problems)
	row.Status, row.HarmsUsers = cmp.Or(deciding.Status, status), deciding.HarmsUsers
	return row
}

// completeRow returns the row of an entry with its texts.
func (r *Reader) completeRow(e *listEntry) types.Row {
	if n := slices.IndexFunc(e.members, isOnlyUnserved); n >= 0 {
		e.Sentence = "Some routes, ports or names of " + string(e.members[n].ID) + " may not work."
	}
	if e.spec == nil || e.Version != "" {
		return e.Row
	}

	e.Version = format.Version(e.spec)
	e.Versions, e.Workload = r.countVersions(e.spec), r.workloadOf(e.spec)

	// A check that has failed only briefly is no problem yet, but explains why a deployment is slow.
	isFailingCheck := e.Status == core.StatusDeploying && explain.FirstWithFailedCheck(r.View, e.ID, r.Now) != nil
	hasSuspendedRelease := e.Status == core.StatusSuspended && r.View.Release(e.ID).NeedsPromotion()
	if e.Status.NeedsAttention() || isFailingCheck || hasSuspendedRelease {
		if explanation, _ := r.explainRow(e.spec, &e.Row, r.CanView); explanation.Diagnosis != nil {
			e.Sentence = explanation.Diagnosis.Sentence
			e.Rollback = explanation.Diagnosis.FindAdvice(core.AdviceRollback)
			e.Promote = explanation.Diagnosis.FindAdvice(core.AdvicePromote)
			if advice := explanation.Diagnosis.Advice; len(advice) > 0 {
				e.Advice = &advice[0]
			}
		}
	} else {
		r.describeProblems(e.spec, &e.Row, nil)
	}

	e.Unserved = types.MessagesOf(e.Problems, types.ProblemUnserved)
	e.WasRolledBack = len(types.MessagesOf(e.Problems, types.ProblemRolledBack)) > 0
	if len(e.Problems) > 0 {
		e.Sentence = cmp.Or(e.Sentence, e.Problems[0].Message)
	}
	if e.Sentence == "" {
		e.Sentence = explain.FindRecentFailures(r.View, e.spec, r.Now).Describe(r.Now)
	}
	if e.Sentence == "" {
		e.Sentence = r.describeOldSecrets(e.spec)
	}
	return e.Row
}

// describeOldSecrets returns a sentence that names the secrets of which an instance still has an old value, or "" if there are none.
func (r *Reader) describeOldSecrets(spec core.RunSpec) string {
	var sources []string
	for _, use := range r.secretUses(spec) {
		if use.OutdatedCount > 0 && !slices.Contains(sources, use.Source) {
			sources = append(sources, use.Source)
		}
	}

	switch len(sources) {
	case 0:
		return ""
	case 1:
		return "Runs with an old value of the secret " + sources[0] + " until it is restarted."
	}
	return "Runs with old values of the secrets " + format.List(sources, maxListed) + " until it is restarted."
}

// isOnlyUnserved reports whether something of an entry is not served although its status does not show a problem.
func isOnlyUnserved(e *listEntry) bool {
	return e.firstProblem != nil && e.firstProblem.Kind == types.ProblemUnserved
}

// addRow adds a row to the totals of its group.
func addRow(sum, row *types.Row) {
	sum.Apps += row.Apps
	sum.Serving += row.Serving
	sum.Desired += row.Desired
	sum.CPUs += row.CPUs
	sum.Mem += row.Mem
	sum.Tally = sum.Tally.Plus(row.Tally)
	sum.Requests = sum.Requests.Plus(row.Requests)
	sum.HarmsUsers = sum.HarmsUsers || row.HarmsUsers
	if row.Usage != nil {
		if sum.Usage == nil {
			sum.Usage = &types.Usage{}
		}
		addUsage(sum.Usage, *row.Usage)
	}
	if severity(row.Status) < severity(sum.Status) {
		sum.Status = row.Status
	}
	if row.Changed.At > sum.Changed.At {
		sum.Changed = row.Changed
	}
}

// attentionRows returns the rows with the most urgent problems, up to MaxListedProblems.
func (r *Reader) attentionRows(all []*listEntry) (rows []types.Row) {
	var problems []*listEntry
	for _, e := range all {
		if e.firstProblem != nil {
			problems = append(problems, e)
		}
	}
	slices.SortFunc(problems, compareUrgency)

	for _, e := range problems[:min(len(problems), MaxListedProblems)] {
		rows = append(rows, r.completeRow(e))
	}
	return rows
}

// children returns the direct children of a group. Each subgroup becomes one entry with the totals of its contents.
func (r *Reader) children(group core.PathID, all []*listEntry) (children []*listEntry) {
	groups := map[core.PathID]*listEntry{}
	for g := range r.View.GroupsBelow(group) {
		if g.ID.Parent() == group && r.CanViewBelow(g.ID) {
			groups[g.ID] = &listEntry{Row: types.Row{ID: g.ID, Kind: types.KindGroup}, rank: -1}
			children = append(children, groups[g.ID])
		}
	}

	for job := range r.jobsBelow(group) {
		id := job.Key.ID()
		child := childContaining(group, id)
		if child == id {
			continue
		}

		if groups[child] == nil && r.hasGroup(child) {
			groups[child] = &listEntry{Row: types.Row{ID: child, Kind: types.KindGroup}, rank: -1}
			children = append(children, groups[child])
		}
		if sum := groups[child]; sum != nil {
			sum.Jobs++
		}
	}

	for _, e := range all {
		if sum := groups[childContaining(group, e.ID)]; sum != nil {
			addRow(&sum.Row, &e.Row)
			sum.members = append(sum.members, e)
			if e.firstProblem != nil && compareUrgency(e, sum) < 0 {
				sum.firstProblem = e.firstProblem
			}
		} else {
			children = append(children, e)
		}
	}
	return children
}

// childContaining returns the direct child of a group that equals or contains an ID below that group.
func childContaining(group, id core.PathID) core.PathID {
	for id.Parent() != group {
		id = id.Parent()
	}
	return id
}

// expandGroups inserts the sorted members of each group after the group.
func expandGroups(entries []*listEntry, compare func(a, b *listEntry) int) (expanded []*listEntry) {
	for _, e := range entries {
		slices.SortFunc(e.members, compare)
		expanded = append(expanded, e)
		expanded = append(expanded, e.members...)
	}
	return expanded
}

// countVersions returns the value of Row.Versions.
func (r *Reader) countVersions(spec core.RunSpec) []types.VersionTally {
	_, isDeploying := r.View.DeploymentOf(spec.SpecID())
	if !isDeploying && r.View.OutdatedCount(spec.SpecID()) == 0 {
		return nil
	}

	current := types.VersionTally{Version: format.Version(spec), Stamp: spec.SpecVersion()}
	outdated := map[string]types.VersionTally{}
	classifier := explain.NewClassifier(r.View, &r.Offers, spec.SpecID(), r.Now)
	for i := range r.View.InstancesOf(spec.SpecID()) {
		if spec.SpecVersionInfo().IsUpToDate(i.Version) {
			current.Tally.Count(r.instanceStatus(classifier, i))
			continue
		}

		if _, isStored := r.View.SpecOf(i); !isStored {
			continue
		}
		name := VersionName(r.View, spec.SpecID(), i.Version)
		entry := cmp.Or(outdated[name], types.VersionTally{Version: name, Stamp: i.Version})
		entry.Tally.Count(r.instanceStatus(classifier, i))
		if entry.Tally.Total() > 0 {
			outdated[name] = entry
		}
	}
	if len(outdated) == 0 {
		return nil
	}

	byAge := func(a, b types.VersionTally) int { return cmp.Compare(a.Stamp, b.Stamp) }
	return append(slices.SortedFunc(maps.Values(outdated), byAge), current)
}
