package status

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/leader/preview/outcome"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/types"
	"stadion/offers"
)

// The maximum numbers of IDs that one sentence of a plan lists.
const (
	maxListed       = 3
	maxOthersListed = 10 // of apps that the user has not named, and may not know to be affected
)

// PlanInput is the result of a dry run.
type PlanInput struct {
	Effects []Effect
	Others  []SideEffect
	Groups  GroupEffects
	// Conflicts lists the running deployments that block the change and that a forced change would cancel. RolledBack lists those
	// that a rollback replaces even without force.
	Conflicts, RolledBack []string
	EstimateReason        string // see preview.Result
	// Steps holds types.PlannedApp.Step for the apps and pods on which a deployment acts.
	Steps map[core.PathID]int
}

// Effect is the result of a dry run for one app or pod.
type Effect struct {
	*outcome.Effect
	ID           core.PathID
	To           core.RunSpec  // nil if it is deleted
	Release      *core.Release // after the change; nil if there is none
	IsKill       bool          // the request kills instances, and changes no definition
	Rolling      bool          // instances are replaced according to the upgrade strategy
	HasNoWayBack bool          // the release could not be rolled back
	Destroyed    int           // number of persistent volumes that are destroyed
	Discarded    int           // number of the destroyed volumes whose data is kept for some time
	Orphaned     int           // number of persistent volumes that are kept although the spec is removed
	Unsupported  string
}

// digestInput returns the effect's contribution to the plan's digest. It omits the instance IDs. During a crash loop,
// these IDs change so quickly that the digest would be outdated before the user could confirm the plan.
func (e Effect) digestInput(from core.RunSpec) string {
	text := fmt.Sprint(e.ID, " ", e.Destroyed)
	if from != nil {
		text += " from " + from.SpecVersion().String()
	}
	if e.To != nil {
		text += fmt.Sprint(" to ", e.To.InstanceCount(), e.To.SpecLabels()[offers.LabelEngine], e.To.SpecVersionInfo().Engine)
	}
	return text
}

// planTotals sums up the effects of a change.
type planTotals struct {
	restored                                []string // deleted specs that a rollback brings back
	created, deleted, rescaled, unsupported []string
	moved                                   []string // specs that change their engine
	replaced, started, stopped, kept        int
	stoppedServing                          int // serving instances that stop without a replacement
	unchecked                               int // replacements that have no health check
	destroyed, orphaned                     int
	// waiting counts the new instances that cannot start yet, and stillWaiting those that were already waiting.
	waiting, stillWaiting int
	// canaries is the number of new instances that run until the promotion, and oldDuringCanary is the number of old
	// instances that keep running during that time.
	canaries, oldDuringCanary int
	needsPromotion            bool // some instances are replaced only after a promotion
	fields                    []types.Field

	apps      []types.PlannedApp
	replacing []types.PlannedApp // the apps in which new instances take the place of old ones
}

// Plan describes a change for the user, given its effects. It mentions groups only if no app or pod changes.
func (r *Reader) Plan(in PlanInput) *types.Plan {
	effects, groups := in.Effects, in.Groups
	p := &types.Plan{}
	var t planTotals
	var title core.PathID
	var earlierCandidates []string
	var uncompared int
	touched := map[core.PathID]bool{}
	digest := sha256.New()
	for _, e := range effects {
		touched[e.ID] = true
		title = commonAncestor(title, e.ID)
		from, exists := r.View.Spec(e.ID)
		fmt.Fprintln(digest, e.digestInput(from), r.View.Release(e.ID).NeedsPromotion())

		p.Title = string(e.ID)
		isVisibleUpdate := exists && e.To != nil && r.CanView(e.ID)
		if isVisibleUpdate && len(p.Differences) == MaxSteps {
			uncompared++
		} else if isVisibleUpdate {
			if earlier := r.describeEarlierCandidate(from, e); earlier != "" {
				earlierCandidates = append(earlierCandidates, earlier)
			}
			if fields := r.changedFields(from, e.To, completeLines); len(fields) > 0 {
				p.Title += " " + describeTransition(from, e.To)
				p.Differences = append(p.Differences, types.Difference{A: e.ID, B: e.ID, Fields: fields})
				t.fields = append(t.fields, fields...)
			}
		}
		r.addEffect(&t, e, from, in.Steps[e.ID])
		p.Destroys += e.Destroyed + len(r.lostClaims(e))
	}
	if len(effects) > 1 {
		p.Title = fmt.Sprintf("%s in %s", format.Count(len(effects), "app"), title)
	}

	if in.EstimateReason != "" { // An estimate promises no instance.
		t.kept = 0
	}

	p.Apps, p.Steps = sortPlannedApps(t.apps)
	p.Stops = t.replaced + t.stopped
	sentences, movement, implied := t.sentences()
	p.Movement = strings.Join(movement, " ")

	// Work in progress only makes the change smaller than its numbers suggest, so it is no reason for caution.
	inProgress := describeWorkInProgress(effects)
	implied = append(implied, inProgress...)

	p.Effects = slices.Concat(sentences, describeUndone(t.apps), r.describeMembers(effects), describeVolumes(effects),
		r.describeData(effects), describeEnd(effects), inProgress, r.DescribeSideEffects(in.Others), earlierCandidates)
	if uncompared > 0 {
		p.Effects = append(p.Effects, "Does not compare the fields of "+format.Count(uncompared, "other app")+".")
	}
	p.Subjects = listedIDs(t.created, t.restored, t.deleted)
	if len(p.Effects) == 0 {
		p.Effects, p.Subjects = r.groupSentences(groups)
	}
	if sentence := r.describeDependents(effects, groups.Removed); sentence != "" {
		p.Effects = append(p.Effects, sentence)
	}
	for _, sentence := range groups.Other {
		p.Effects = append(p.Effects, sentence)
		fmt.Fprintln(digest, sentence)
	}
	if len(p.Effects) == 0 {
		p.Effects = []string{types.NoChanges}
	}
	if p.Effects[0] != types.NoChanges {
		p.Effects = append(p.Effects, DescribeAssumptions(effects)...)
	}
	p.Summary = strings.Join(p.Effects, " ")
	p.Digest = fmt.Sprintf("%.8x", digest.Sum(nil))
	if t.kept > 0 && (p.Stops > 0 || len(t.fields) > 0) {
		untouched := "Leaves " + format.Count(t.kept, "instance") + " untouched."
		p.Effects, implied = append(p.Effects, untouched), append(implied, untouched)
	}
	if in.EstimateReason != "" && len(effects) > 0 {
		p.Effects = append(p.Effects, "This is only an estimate, because "+in.EstimateReason+".")
	}
	p.Cautions = slices.DeleteFunc(slices.Clone(p.Effects), func(sentence string) bool { return slices.Contains(implied, sentence) })

	for _, id := range slices.Concat(in.Conflicts, in.RolledBack) {
		if d, ok := r.View.Deployment(id); ok {
			c := r.describeConflict(d, touched)
			c.RolledBack = slices.Contains(in.RolledBack, id)
			p.Conflicts = append(p.Conflicts, c)
		}
	}
	return p
}

// describeEarlierCandidate returns a sentence with all fields that a promotion would release, if a new candidate replaces
// another one. Otherwise, it returns "".
func (r *Reader) describeEarlierCandidate(from core.RunSpec, e Effect) string {
	to := e.To
	replacesCandidate := r.View.Release(e.ID).NeedsPromotion() && e.Release.NeedsPromotion()
	if !replacesCandidate || from.SameConfig(to) {
		return ""
	}

	stable := core.PromotedVersion(r.View, from)
	var names []string
	for _, field := range r.changedFields(stable, to, summaryLines) {
		names = append(names, field.Name)
	}
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("Promoting %s releases all changes since %s: %s.", to.SpecID(), format.Version(stable), strings.Join(names, ", "))
}

func (r *Reader) addEffect(t *planTotals, e Effect, from core.RunSpec, step int) {
	switch {
	case from == nil && e.To != nil && e.To.SpecVersionInfo().RestoredFrom != 0:
		t.restored = append(t.restored, string(e.ID))
	case from == nil && e.To != nil:
		t.created = append(t.created, string(e.ID))
	case from != nil && e.To == nil:
		t.deleted = append(t.deleted, string(e.ID))
	case from != nil && from.InstanceCount() != e.To.InstanceCount():
		t.rescaled = append(t.rescaled, fmt.Sprintf("%s from %d to %d", e.ID, from.InstanceCount(), e.To.InstanceCount()))
	}

	isMove := from != nil && e.To != nil && from.SpecVersionInfo().Engine != e.To.SpecVersionInfo().Engine
	if isMove {
		t.moved = append(t.moved, fmt.Sprintf("%s to %s", e.ID, explain.DescribeStoredEngine(e.To)))
	}

	if e.Unsupported != "" {
		t.unsupported = append(t.unsupported, fmt.Sprintf("%s (%s)", e.ID, e.Unsupported))
	}

	classifier := explain.NewClassifier(r.View, &r.Offers, e.ID, r.Now)
	var serving, kept int
	for i := range r.View.InstancesOf(e.ID) {
		_, stops := slices.BinarySearch(e.Stopped, i.ID)
		isServing := classifier.Status(i).IsServing()
		switch {
		case isServing && stops:
			serving++
		case isServing:
			kept++
		}
	}

	replaced := 0
	if e.Rolling {
		replaced = min(e.Started, len(e.Stopped))
	}

	app := r.plannedApp(e, from, serving+kept, step)
	t.apps = append(t.apps, app)
	if replaced > 0 {
		t.replacing = append(t.replacing, app)
	}

	if e.IsPromoted {
		t.needsPromotion = true
		t.canaries += e.Canaries
		t.oldDuringCanary += e.BesideCanaries
	}

	// Promise no instance that a blocked deployment will replace later, or whose fate depends on an assumption.
	if e.IsBlocked && e.Outdated > 0 || e.HasTimeout || e.HasLostAgent {
		kept = 0
	}

	if replaced > 0 && !e.To.HasHealthChecks() {
		t.unchecked += replaced
	}
	if e.Started+e.Waiting > replaced {
		t.stillWaiting += e.StillWaiting
	}
	t.waiting += e.Waiting
	t.replaced += replaced
	t.started += e.Started - replaced
	t.stopped += len(e.Stopped) - replaced
	t.stoppedServing += max(0, serving-replaced)
	t.kept += kept
	t.destroyed += e.Destroyed - e.Discarded
	t.orphaned += e.Orphaned
}

// sentences returns the sentences about the totals. The result movement describes only the instances that start and stop, and
// implied has the sentences that only repeat the plan's numbers and changed fields.
func (t *planTotals) sentences() (all, movement, implied []string) {
	add := func(n int, format string, args ...any) {
		if n > 0 {
			all = append(all, fmt.Sprintf(format, args...))
		}
	}

	fields := slices.DeleteFunc(slices.Clone(t.fields), func(f types.Field) bool {
		return f.Name == "instances" || f.Name == "scaling.instances"
	})

	add(len(t.rescaled), "Scales %s.", format.List(t.rescaled, maxListed))
	implied = slices.Clone(all)
	add(len(t.moved), "Moves %s.", format.List(t.moved, maxListed))

	afterMoves := len(all)
	add(len(t.created), "Creates %s.", format.List(t.created, maxListed))
	add(len(t.restored), "Restores %s.", format.List(t.restored, maxListed))
	add(len(t.deleted), "Deletes %s.", format.List(t.deleted, maxListed))

	headlines := len(all)
	replaces := "Replaces"
	if t.needsPromotion {
		replaces = "After the promotion, replaces"
	}
	add(t.canaries, "Starts %s beside %s.", format.Count(t.canaries, "canary instance"),
		format.Count(t.oldDuringCanary, "old instance"))
	add(t.replaced, "%s %s%s.", replaces, format.Count(t.replaced, "instance"), t.describeReplacement())
	stops := len(all)
	add(t.stopped, "Stops %s%s.", t.describeStopped(), t.describeKept())
	add(t.started, "Starts %s.", format.Count(t.started, "instance"))
	movement, implied = slices.Clone(all[headlines:]), append(implied, all[afterMoves:]...)

	// The movement is shown beside the app's minimum, which already says how many instances are kept.
	if t.stopped > 0 {
		movement[stops-headlines] = "Stops " + t.describeStopped() + "."
	}

	add(t.waiting, "Leaves %s waiting to start.", format.Count(t.waiting, "instance"))
	add(t.stillWaiting, "%s %s still waiting to start.", format.Count(t.stillWaiting, "earlier instance"), format.IsAre(t.stillWaiting))

	afterWaiting := len(all)
	all = append(all, t.describeAvailability()...)
	add(len(fields), "Changes %s.", fieldNames(fields))
	implied = append(implied, all[afterWaiting:]...)

	add(t.destroyed, "Permanently destroys %s, including all data.", format.Count(t.destroyed, "persistent volume"))
	add(t.orphaned, "Keeps the data of %s as orphaned.", format.Count(t.orphaned, "persistent volume"))

	// The preview has the reason for each app, and a few of many reasons would only make the summary unreadable.
	if len(t.unsupported) > maxListed {
		return append(all, format.Count(len(t.unsupported), "app")+" cannot run."), movement, implied
	}
	add(len(t.unsupported), "Cannot run: %s.", format.List(t.unsupported, maxListed))
	return all, movement, implied
}

// describeStopped describes the instances that stop without a replacement, and how that affects availability.
func (t *planTotals) describeStopped() string {
	if t.stoppedServing > 0 {
		return fmt.Sprintf("%s (%d currently available)", format.Count(t.stopped, "instance"), t.stoppedServing)
	}
	return format.Count(t.stopped, "unavailable instance")
}

// describeKept returns a clause about the available instances of a change that stops only unavailable ones, or "".
func (t *planTotals) describeKept() string {
	// A sum over several apps would say nothing about any of them.
	if t.stoppedServing > 0 || t.kept == 0 || len(t.apps) != 1 {
		return ""
	}
	return " and keeps " + format.Count(t.kept, "available instance") + " running"
}

func (r *Reader) describeConflict(active *core.Deployment, touched map[core.PathID]bool) types.Conflict {
	d, visible := r.runningDeployment(active, core.Root)
	if !visible {
		return types.Conflict{Deployment: active.ID, Sentence: "Another deployment is in progress."}
	}

	r.setStatus(d)
	r.setProgress(d)

	isUntouched := func(a core.Action) bool { return !touched[a.Spec] }
	return types.Conflict{
		Deployment: d.ID,
		Sentence: fmt.Sprintf("%s is deploying %s (%d of %d ready).", cmp.Or(d.Started.By, "Another user"),
			d.Title, d.Ready, d.Desired),
		Replaceable: d.Status.NeedsAttention() && !slices.ContainsFunc(active.AffectedSpecs(), isUntouched),
	}
}
