package handlers

import (
	"fmt"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/leader/observed"
	"stadion/marathonapi/explain"
	"stadion/marathonapi/types"
	"stadion/offers"
	"stadion/offers/inspect"
)

const (
	maxWarnings = 50 // maximum number of warnings about placement, and of other warnings, in one plan
	// maxFitEffort limits the work that one request spends checking whether definitions fit on agents. Comparing one
	// definition with one agent costs 1 unit, and each microsecond of matching constraint patterns costs 1 more unit.
	// Once the limit is reached, the remaining definitions are not checked.
	maxFitEffort = 1_000_000
)

// findWarnings returns warnings about likely mistakes in the definitions of a change. It also checks definitions that
// the change resubmits unchanged. The argument target is the tree that the change would produce.
func (s *Server) findWarnings(r *request, ch core.Change, target core.Tree) (warnings []types.Warning) {
	hasRoom := func() bool { return len(warnings) < maxWarnings }
	checkDependencies := func(id core.PathID, dependencies []core.PathID) {
		for _, dependency := range dependencies {
			if !isInTree(target, dependency) && r.mayView(dependency) && hasRoom() {
				warnings = append(warnings, types.MissingDependency(id, dependency))
			}
		}
	}

	warnings = remainingSecretWarnings(r, ch, target)
	for _, g := range ch.PutGroups {
		checkDependencies(g.ID, g.Dependencies)
	}

	specs := slices.Clone(ch.Put)
	for _, id := range ch.Unchanged {
		if spec, ok := target.Spec(id); ok {
			specs = append(specs, spec)
		}
	}

	shared := s.sharedNameWarnings(r, specs)
	warnings = append(warnings, shared[:min(len(shared), maxWarnings-len(warnings))]...)

	var secretUses []observed.SecretUse
	for _, spec := range specs {
		if r.mayView(spec.SpecID()) {
			secretUses = append(secretUses, observed.SecretUsesOf(spec, s.cfg.Offers.Secrets)...)
		}
	}
	warnings = append(warnings, s.secretWarnings(r, secretUses, maxWarnings-len(warnings))...)

	for _, spec := range specs {
		checkDependencies(spec.SpecID(), spec.DependsOn())
		if w, ok := missingTargetWarning(target, spec); ok && r.mayView(w.Dependency) && hasRoom() {
			warnings = append(warnings, w)
		}
		for i := range r.snap.InstancesOf(spec.SpecID()) {
			isUnusableOrphan := i.IsOrphaned() && !i.IsRetained() && !offers.FitsOrphan(spec, i)
			if isUnusableOrphan && hasRoom() {
				warnings = append(warnings, types.Warning{ID: i.Spec, Message: string(i.Spec) + ": " + explain.DescribeOrphan(spec, i)})
			}
		}
		if ch.Kind == core.ChangeRollback && r.mayView(spec.SpecID()) && hasRoom() {
			warnings = append(warnings, failedVersionWarnings(&r.snap.View, spec)...)
		}
		if w, ok := overriddenLabelWarning(target, spec); ok && hasRoom() {
			warnings = append(warnings, w)
		}
	}
	return slices.Concat(warnings, firstFileWarnings(r, ch.Put), s.unservedWarnings(r, specs, target))
}

// firstFileWarnings returns a warning for each app with volumes that would be stopped for files that may not arrive.
func firstFileWarnings(r *request, specs []core.RunSpec) (warnings []types.Warning) {
	for _, spec := range specs {
		id := spec.SpecID()
		if !r.mayView(id) || len(warnings) == maxWarnings {
			continue
		}

		if host := observed.UntriedDownloadHost(&r.snap.View, spec); host != "" {
			warnings = append(warnings, types.Warning{ID: id, Field: "container", Message: fmt.Sprintf("%s gets its first file, and "+
				"stays down unless agent %s reaches the servers and trusts their CA; first run another DOCKER app with a file there",
				id, host)})
		}
	}
	return warnings
}

// failedVersionWarnings returns one warning if the server has rolled back the configuration that a user wants to restore.
func failedVersionWarnings(view *state.View, restored core.RunSpec) []types.Warning {
	id := restored.SpecID()
	isRestored := func(version core.Timestamp) bool {
		stored, exists := view.SpecAt(id, version)
		return exists && deployments.HasSameConfig(stored, restored)
	}

	// A configuration that works can have failed once, for example in a restart.
	if versions := view.Stable(id); isRestored(versions.Stable) || isRestored(versions.Previous) {
		return nil
	}

	for d := range view.EndedDeploymentsOf(id) {
		if f := d.Failure; f != nil && f.Spec == id && isRestored(f.Candidate) {
			return []types.Warning{{ID: id, Message: fmt.Sprintf("%s: this version was rolled back before: %s. "+
				"If it fails again, it is not rolled back automatically", id, explain.DescribeRollback(d))}}
		}
	}
	return nil
}

// currentAgents returns the agents of all engines. It returns nil if the list would be incomplete.
func (s *Server) currentAgents(r *request) (all []inspect.Agent) {
	for name, engine := range s.inspectors() {
		if !r.snap.Connection(name).Connected {
			return nil
		}
		agents, err := s.cachedAgents(name, engine)
		if err != nil {
			return nil
		}
		all = append(all, agents...)
	}
	return all
}

// explainNoFit explains why an instance would not fit on any of the agents, even if the agents were empty. It returns
// the responsible field of the definition and the reason. The reason is empty in three cases: the instance fits, its
// engine has no agents, or *effort exceeds maxFitEffort.
func explainNoFit(spec core.RunSpec, compiled *offers.Compiled, agents []inspect.Agent,
	effort *int) (field, reason string) {
	needs := core.RequestedResources(spec)
	isAllowed := compiled.ConstraintFilter()
	var largest core.Resources
	onEngine, dedicated, allowed := 0, 0, 0

	for _, a := range agents {
		*effort += 1 + compiled.TakeCost()
		if *effort > maxFitEffort {
			return "", ""
		}

		if !compiled.RunsOn(a.Engine, &core.Instance{}) {
			continue
		}
		onEngine++
		if !isAllowed(a.AgentInfo) {
			continue
		}
		if compiled.IsSeparatedFrom(a.AgentInfo, &core.Instance{}) {
			dedicated++
			continue
		}

		if field, _, _ := findShortage(needs, a.Total); field == "" {
			return "", ""
		}
		allowed++
		largest = core.Resources{
			CPUs: max(largest.CPUs, a.Total.CPUs),
			Mem:  max(largest.Mem, a.Total.Mem),
			Disk: max(largest.Disk, a.Total.Disk),
			GPUs: max(largest.GPUs, a.Total.GPUs),
		}
	}

	if onEngine == 0 {
		return "", ""
	}
	if allowed == 0 && dedicated > 0 {
		return "constraints", "all agents that it could use are dedicated to jobs"
	}
	if allowed == 0 {
		var constraints []string
		for _, c := range spec.PlacementConstraints() {
			constraints = append(constraints, format.Truncate(c.Describe(), 100))
		}
		return "constraints", "none satisfies its constraints (" + format.List(constraints, 3) + ")"
	}

	agentPhrase := "agent"
	if dedicated > 0 {
		agentPhrase = "agent that it may use"
	} else if allowed < onEngine {
		agentPhrase = "agent that satisfies its constraints"
	}

	if field, needed, available := findShortage(needs, largest); field != "" {
		return field, fmt.Sprintf("an instance needs %s, but the largest %s has %s", needed, agentPhrase, available)
	}
	return "", fmt.Sprintf("no %s has enough of all resources together (%s)", agentPhrase,
		strings.Join(describeNeeds(needs), ", "))
}

// resourceFields lists each resource of an instance with the name of its field in a definition.
var resourceFields = []struct {
	name     string
	amount   func(core.Resources) float64
	describe func(float64) string
}{
	{"cpus", func(a core.Resources) float64 { return a.CPUs }, func(n float64) string { return format.Count(n, "CPU") }},
	{"mem", func(a core.Resources) float64 { return a.Mem },
		func(n float64) string { return format.Size(n) + " of memory" }},
	{"disk", func(a core.Resources) float64 { return a.Disk },
		func(n float64) string { return format.Size(n) + " of disk" }},
	{"gpus", func(a core.Resources) float64 { return a.GPUs }, func(n float64) string { return format.Count(n, "GPU") }},
}

// findShortage finds the first resource for which the needed amount exceeds the total. It returns the resource's field
// name and both amounts, formatted for display. The field name is empty if there is enough of every resource.
func findShortage(needs, total core.Resources) (field, needed, available string) {
	// tolerance absorbs floating-point error in the sum of a pod's container resources. It is half of the engines'
	// precision, which is 0.001.
	const tolerance = 0.0005
	for _, r := range resourceFields {
		if r.amount(needs) > r.amount(total)+tolerance {
			return r.name, r.describe(r.amount(needs)), r.describe(r.amount(total))
		}
	}
	return "", "", ""
}

func describeNeeds(needs core.Resources) (amounts []string) {
	for _, r := range resourceFields {
		if r.amount(needs) > 0 {
			amounts = append(amounts, r.describe(r.amount(needs)))
		}
	}
	return amounts
}

// overriddenLabelWarning returns a warning and true if a definition's engine label has no effect, because a different
// stored engine takes precedence over the label.
func overriddenLabelWarning(target core.Tree, spec core.RunSpec) (types.Warning, bool) {
	id := spec.SpecID()
	label := spec.SpecLabels()[core.LabelEngine]
	stored := storedEngine(target, id)
	if label == "" || stored == "" || label == stored {
		return types.Warning{}, false
	}

	message := fmt.Sprintf(`%s was moved to %s, so its label %s has no effect; to move it back, run "stadion move %s --to %s"`,
		id, stored, core.LabelEngine, id, label)
	return types.Warning{ID: id, Field: "labels." + core.LabelEngine, Message: message}, true
}
