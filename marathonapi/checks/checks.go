// Package checks finds the likely mistakes in valid definitions of apps, pods and jobs. The server runs its table for dry runs, for
// the status and for /explain, so every command and the web UI report the same findings. Without a server, the command line runs
// the table without the facts about a cluster.
//
// To add a check, add an entry to table. If it needs a new fact, add a field to Cluster and set it in clusterFacts of
// the package handlers.
//
// Two kinds of warnings are found elsewhere. Unknown fields need the source text, so clients find them with the package schema.
// The effects of a whole change, such as the placement of all its instances, are computed by its dry run.
package checks

import (
	"slices"
	"strings"
	"sync"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/observed"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/status/reach"
	"stadion/marathonapi/types"
	"stadion/offers"
)

// check is an entry of the table.
type check struct {
	kind string
	// find need not set the ID and the kind of its findings. The cluster is nil if it is unknown.
	find         func(Definition, *Cluster) []types.Warning
	needsCluster bool
	skipsJobs    bool
	// isForecast marks a reason why new tasks would not start. It concerns every change, whichever fields that change has. It is
	// not reported for a stored definition, whose diagnosis says what has really happened.
	isForecast bool
}

const kindRoutingLabel = "routing-label"

var table = []check{
	{kind: "value", find: findMisleadingValues},
	{kind: "schedule", find: findAmbiguousSchedule},
	{kind: "scratch-volume", find: findScratchVolumes},
	{kind: "secret-variable", find: findSecretVariables},
	{kind: "invalid-label", find: findInvalidLabels, skipsJobs: true},
	{kind: "vip-name", find: findUnresolvableVIPs, skipsJobs: true},
	{kind: kindRoutingLabel, find: findRoutingLabels, skipsJobs: true},
	{kind: "unserved", find: findUnserved},
	{kind: "alert-receiver", find: findUnavailableReceivers, needsCluster: true},
	{kind: "engine-label", find: findOverriddenEngine, needsCluster: true, skipsJobs: true},
	{kind: "shared-name", find: findSharedNames, needsCluster: true, skipsJobs: true},
	{kind: types.WarningDependency, find: findMissingDependencies, needsCluster: true, skipsJobs: true},
	{kind: "revert", find: findRevertObstacles, needsCluster: true, skipsJobs: true},
	{kind: "unavailable-secret", find: findUnavailableSecrets, needsCluster: true, isForecast: true},
	{kind: "binding", find: findMissingTarget, needsCluster: true, skipsJobs: true, isForecast: true},
	{kind: "orphaned-volume", find: findUnusableOrphans, needsCluster: true, skipsJobs: true, isForecast: true},
	{kind: "first-file", find: findUntriedDownload, needsCluster: true, skipsJobs: true, isForecast: true},
}

// maxFindings limits the findings of one check for one definition, apart from those that affect access.
const maxFindings = 50

// Cluster holds the facts about a cluster as one user sees it. All fields must be set.
type Cluster struct {
	View   *state.View
	Tree   core.Tree // in a dry run, the tree that the change would produce
	Offers *offers.Config
	Reach  *reach.Cluster

	MayView func(core.PathID) bool
	// SharedNames describes the hosts, ports and other names that an app or pod shares with another team.
	SharedNames func(core.RunSpec) []types.Warning
	// UnavailableReceivers describes the alert receivers in the labels to which the server cannot deliver.
	UnavailableReceivers func(labels map[string]string) []string
	// RevertObstacles returns a clause for each reason why an app or pod could not be handed back to Marathon.
	RevertObstacles func(core.RunSpec) []string
	// SecretProblem returns the reason why a secret cannot be read, or "" if none is known.
	SecretProblem func(offers.SecretSource) string
}

// Definition is a normalized app, pod or job.
type Definition struct {
	id    core.PathID
	spec  core.RunSpec   // nil for a job
	job   *core.Job      // nil for an app or pod
	tasks []core.RunSpec // the spec, or the tasks of the job
}

// Spec returns the Definition of an app or pod.
func Spec(spec core.RunSpec) Definition {
	return Definition{id: spec.SpecID(), spec: spec, tasks: []core.RunSpec{spec}}
}

// Job returns the Definition of a job. The engine is the one that is stored for the job or its group, or "".
func Job(job *core.Job, engine string) Definition {
	d := Definition{id: job.Key.ID(), job: job}
	for _, app := range job.Apps() {
		d.tasks = append(d.tasks, core.WithEngine(app, engine))
	}
	return d
}

func (d Definition) secretUses(policy *offers.SecretPolicy) []observed.SecretUse {
	if d.job != nil {
		return observed.SecretUsesOfJob(d.job, policy)
	}
	return observed.SecretUsesOf(d.spec, policy)
}

// Run returns the findings of a definition. The cluster is nil if it is unknown.
func Run(d Definition, c *Cluster) (findings []types.Warning) {
	for _, k := range table {
		if !k.isForecast {
			findings = append(findings, distinct(k.run(d, c))...)
		}
	}
	return findings
}

// Change is the submission of a definition.
type Change struct {
	From, To      Definition // From is the zero value if the definition is new
	Before, After *Cluster
}

// Run returns the findings of the submitted definition, and marks those that the stored definition has too.
func (ch Change) Run() (findings []types.Warning) {
	for _, k := range table {
		found := k.run(ch.To, ch.After)
		if len(found) > 0 && ch.From.id != "" && !k.isForecast {
			markExisting(found, slices.DeleteFunc(k.run(ch.From, ch.Before), ch.editsLabelOf))
			ch.markLostRoutes(found)
		}
		findings = append(findings, distinct(found)...)
	}
	return findings
}

// markLostRoutes marks the mistakes in edited labels that take a route from the app. A deliberate removal has no such finding.
func (ch Change) markLostRoutes(findings []types.Warning) {
	losesRoute := sync.OnceValue(func() bool {
		return routing.LosesRoute(routing.StateWithoutTasks(ch.From.spec), routing.StateWithoutTasks(ch.To.spec))
	})

	for n, w := range findings {
		isEditedLabel := w.Kind == kindRoutingLabel && ch.editsLabelOf(w)
		if isEditedLabel && routing.MayDefineRoute(strings.TrimPrefix(w.Field, "labels.")) && losesRoute() {
			findings[n].AffectsAccess = true
		}
	}
}

// editsLabelOf reports whether the change gives the label of a finding a new value. A user who narrows a misspelled allow list
// expects an effect, so the finding counts as new although its message is the same.
func (ch Change) editsLabelOf(w types.Warning) bool {
	label, isLabel := strings.CutPrefix(w.Field, "labels.")
	return isLabel && !slices.EqualFunc(ch.From.tasks, ch.To.tasks, func(from, to core.RunSpec) bool {
		return from.SpecLabels()[label] == to.SpecLabels()[label]
	})
}

func (k check) run(d Definition, c *Cluster) (findings []types.Warning) {
	lacksCluster := k.needsCluster && c == nil
	if lacksCluster || (k.skipsJobs && d.job != nil) {
		return nil
	}

	for _, w := range k.find(d, c) {
		if len(findings) < maxFindings || w.AffectsAccess {
			w.ID, w.Kind = d.id, k.kind
			findings = append(findings, w)
		}
	}
	return findings
}

func markExisting(findings, stored []types.Warning) {
	for n, w := range findings {
		findings[n].IsExisting = slices.Contains(stored, w)
	}
}

// distinct keeps one of the findings that differ only in their fields. It prefers one that is new.
func distinct(findings []types.Warning) (kept []types.Warning) {
	for _, w := range findings {
		n := slices.IndexFunc(kept, func(other types.Warning) bool { return other.Message == w.Message })
		if n < 0 {
			kept = append(kept, w)
		} else if kept[n].IsExisting && !w.IsExisting {
			kept[n] = w
		}
	}
	return kept
}

// finding returns a finding whose message is the given clause after the definition's ID.
func (d Definition) finding(field, clause, remedy string) types.Warning {
	return types.Warning{Field: field, Remedy: remedy}.WithMessage(string(d.id)+":", clause)
}

// statement is like finding for a message whose grammatical subject is the ID.
func (d Definition) statement(field, predicate, remedy string) types.Warning {
	return types.Warning{Field: field, Remedy: remedy}.WithMessage(string(d.id), predicate)
}
