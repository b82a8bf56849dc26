package dryrun

import (
	"fmt"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/checks"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/status/gateways"
	"stadion/marathonapi/status/overview"
	"stadion/marathonapi/types"
	"stadion/offers"
	"stadion/offers/inspect"
)

const (
	maxWarnings = 50   // maximum number of warnings about placement in one plan
	maxFindings = 1000 // maximum number of other warnings in one plan, apart from those that affect access
	// maxFitEffort limits the work that one request spends checking whether definitions fit on agents. Comparing one
	// definition with one agent costs 1 unit, and each microsecond of matching constraint patterns costs 1 more unit.
	// Once the limit is reached, the remaining definitions are not checked.
	maxFitEffort = 1_000_000

	// PlacementRemedy is the advice in a warning about instances that fit no agent.
	PlacementRemedy = "change the definition, or add agents"
)

// findWarnings runs the table of checks for the definitions of a change, including those that it resubmits unchanged. The
// argument target is the tree that the change would produce.
func (s *Service) findWarnings(r access.Request, ch core.Change, target core.Tree) []types.Warning {
	warnings := overview.RemainingSecretWarnings(r, ch, target)
	add := func(found []types.Warning) {
		for _, w := range found {
			if len(warnings) < maxFindings || w.AffectsAccess {
				warnings = append(warnings, w)
			}
		}
	}

	before := s.Facts()
	after := new(*before)
	after.Tree, after.Reach = target, gateways.ReachAfter(before.Reach, target, before.MayView)
	for _, g := range ch.PutGroups {
		add(checks.RunForGroup(g.ID, g.Dependencies, before, after))
	}

	submitted := slices.Clone(ch.Put)
	for _, id := range ch.Unchanged {
		if spec, ok := target.Spec(id); ok {
			submitted = append(submitted, spec)
		}
	}

	hosts := hostIndex{request: r, stored: s.RouteUsers, target: target, written: ch.Put}
	for _, written := range submitted {
		spec, exists := target.Spec(written.SpecID())
		if !exists || !r.MayView(spec.SpecID()) {
			continue
		}

		change := checks.Change{To: checks.Spec(spec), Before: before, After: after}
		stored, isStored := r.Snap.Spec(spec.SpecID())
		if isStored {
			change.From = checks.Spec(stored)
		}

		// A stored definition does not record who chose its ports, but a new number in a request comes from the user.
		after.Reach.IsChosenPort = func(port int) bool {
			isNew := gateways.HasServicePort(written, port) && !gateways.HasServicePort(stored, port)
			return isNew || before.Reach.IsChosenPort(port)
		}

		add(change.Run())
		add(replacedPortWarnings(written, spec))
		add(hosts.warnings(stored, spec))
		add(hosts.vipWarnings(stored, spec))
		if isStored && len(s.Reader.Traffic.Recent(spec.SpecID(), core.NewTimestamp(s.Now()))) > 0 {
			add(hosts.abandonedRouteNotes(stored, spec))
		}
		if !isStored {
			add(SharedIDWarnings(r, spec.SpecID(), string(spec.SpecID()), ""))
		}
		if isStored {
			add(haltWarnings(&r.Snap.View, ch, stored, spec))
		}
		if ch.Kind == core.ChangeRollback {
			add(failedVersionWarnings(&r.Snap.View, written))
		}
	}
	return warnings
}

// replacedPortWarnings returns a warning for each service port of a restored version that another app has taken in the meantime.
func replacedPortWarnings(written, planned core.RunSpec) (warnings []types.Warning) {
	requested, isApp := written.(*core.App)
	assigned, isStillApp := planned.(*core.App)
	if !isApp || !isStillApp {
		return nil
	}

	ports := assigned.ServicePorts()
	for n, port := range requested.ServicePorts() {
		if port == 0 || n >= len(ports) || ports[n] == port {
			continue
		}

		w := types.Warning{ID: assigned.ID, Kind: "replaced-service-port", Remedy: "update the clients that use that port"}
		problem := fmt.Sprintf("gets the service port %d, because another app has taken %d", ports[n], port)
		warnings = append(warnings, w.WithMessage(string(w.ID), problem))
	}
	return warnings
}

// haltWarnings returns one warning if a change adds instances to a spec whose release is halted. They do not get the version that
// the spec's definition shows.
func haltWarnings(view *state.View, ch core.Change, stored, spec core.RunSpec) []types.Warning {
	halt := view.HaltOf(spec.SpecID())
	if halt == nil || ch.Kind != core.ChangeScaling || spec.InstanceCount() <= stored.InstanceCount() {
		return nil
	}

	w := types.Warning{ID: spec.SpecID(), Kind: "halted-release"}
	text := explain.DescribeHalt(stored, halt) + " " + explain.DescribeHaltOutlook(view, stored, halt)
	return []types.Warning{w.WithMessage(string(spec.SpecID())+":", strings.TrimSuffix(text, "."))}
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
			w := types.Warning{ID: id, Kind: "failed-version", Remedy: "if it fails again, you must roll it back yourself"}
			verb := "this version was " + strings.ToLower(string(d.Result)) + " before: "
			return []types.Warning{w.WithMessage(string(id)+":", verb+explain.DescribeRollback(d))}
		}
	}
	return nil
}

// ExplainNoFit explains why an instance would not fit on any of the agents, even if the agents were empty. It returns
// the responsible field of the definition and the reason. The reason is empty in three cases: the instance fits, its
// engine has no agents, or *effort exceeds maxFitEffort.
func ExplainNoFit(spec core.RunSpec, compiled *offers.Compiled, agents []inspect.Agent,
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

		if field, _, _ := needs.FindShortage(a.Total); field == "" {
			return "", ""
		}
		allowed++
		largest = largest.Max(a.Total)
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

	if field, needed, available := needs.FindShortage(largest); field != "" {
		return field, fmt.Sprintf("an instance needs %s, but the largest %s has %s",
			describeAmount(field, needed), agentPhrase, describeAmount(field, available))
	}
	return "", fmt.Sprintf("no %s has enough of all resources together (%s)", agentPhrase,
		strings.Join(describeNeeds(needs), ", "))
}

// describeAmount formats an amount of the resource with the given field name, as in "2 GiB of memory".
func describeAmount(field string, amount float64) string {
	switch field {
	case "cpus":
		return format.Count(amount, "CPU")
	case "gpus":
		return format.Count(amount, "GPU")
	case "mem":
		return format.Size(amount) + " of memory"
	}
	return format.Size(amount) + " of disk"
}

func describeNeeds(needs core.Resources) (amounts []string) {
	for _, field := range []string{"cpus", "mem", "disk", "gpus"} {
		if amount := *needs.Field(field); amount > 0 {
			amounts = append(amounts, describeAmount(field, amount))
		}
	}
	return amounts
}
