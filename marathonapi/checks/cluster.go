package checks

import (
	"fmt"

	"stadion/core"
	"stadion/leader/observed"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/types"
	"stadion/offers"
)

// This file has the checks that need the facts about a cluster.

func findUnavailableReceivers(d Definition, c *Cluster) (findings []types.Warning) {
	for _, task := range d.tasks {
		for _, problem := range c.UnavailableReceivers(task.SpecLabels()) {
			findings = append(findings, d.finding("labels."+core.LabelAlert, "a label is ignored: "+problem,
				"configure the receiver, or choose another one"))
		}
	}
	return findings
}

// findOverriddenEngine reports an engine label that has no effect, because a move has stored another engine.
func findOverriddenEngine(d Definition, _ *Cluster) []types.Warning {
	label := d.spec.SpecLabels()[core.LabelEngine]
	stored := d.spec.SpecVersionInfo().Engine
	if label == "" || stored == "" || label == stored {
		return nil
	}

	return []types.Warning{d.statement("labels."+core.LabelEngine,
		fmt.Sprintf("was moved to %s, so its label %s has no effect", stored, core.LabelEngine),
		fmt.Sprintf(`to move it back, run "stadion move %s --to %s"`, d.id, label))}
}

func findSharedNames(d Definition, c *Cluster) []types.Warning { return c.SharedNames(d.spec) }

func findMissingDependencies(d Definition, c *Cluster) []types.Warning {
	return c.missingDependencies(d.id, d.spec.DependsOn())
}

func (c *Cluster) missingDependencies(id core.PathID, dependencies []core.PathID) (findings []types.Warning) {
	for _, dependency := range dependencies {
		_, isSpec := c.Tree.Spec(dependency)
		_, isGroup := c.Tree.Group(dependency)
		isMissing := !isSpec && !isGroup
		if isMissing && c.MayView(dependency) && len(findings) < maxFindings {
			findings = append(findings, types.MissingDependency(id, dependency))
		}
	}
	return findings
}

// RunForGroup is like Change.Run for a submitted group, which has only its dependencies to check.
func RunForGroup(id core.PathID, dependencies []core.PathID, before, after *Cluster) []types.Warning {
	findings := after.missingDependencies(id, dependencies)
	if stored, exists := before.Tree.Group(id); exists {
		markExisting(findings, before.missingDependencies(id, stored.Dependencies))
	}
	return findings
}

func findUnavailableSecrets(d Definition, c *Cluster) (findings []types.Warning) {
	for _, use := range d.secretUses(c.Offers.Secrets) {
		if problem := c.SecretProblem(use.Source); problem != "" {
			predicate := fmt.Sprintf("cannot start a task while the secret %s is unavailable: %s", use.Source, problem)
			findings = append(findings, d.statement("secrets", predicate, ""))
		}
	}
	return findings
}

// findMissingTarget reports a binding to an ID that is not an app.
func findMissingTarget(d Definition, c *Cluster) []types.Warning {
	target, isBound := core.TargetOf(d.spec)
	if !isBound || !c.MayView(target) {
		return nil
	}
	if _, isApp := core.Lookup[*core.App](c.Tree, target); isApp {
		return nil
	}

	w := d.statement("labels."+core.LabelBoundTo, "is bound to "+string(target)+" and will not start until that app exists",
		"deploy it, or correct the label")
	w.Dependency = target
	return []types.Warning{w}
}

// findUnusableOrphans reports the volumes of a deleted app or pod with the same ID that the definition cannot use again.
func findUnusableOrphans(d Definition, c *Cluster) (findings []types.Warning) {
	for i := range c.View.InstancesOf(d.id) {
		if i.IsOrphaned() && !i.IsRetained() && !offers.FitsOrphan(d.spec, i) {
			description, remedy := explain.DescribeOrphan(d.spec, i)
			findings = append(findings, d.finding("", description, remedy))
		}
	}
	return findings
}

// findUntriedDownload reports an app with volumes that would be stopped for files that may not arrive.
func findUntriedDownload(d Definition, c *Cluster) []types.Warning {
	host := observed.UntriedDownloadHost(c.View, c.Offers.Secrets, d.spec)
	if host == "" {
		return nil
	}

	return []types.Warning{d.statement("container",
		"gets its first file, and stays down unless agent "+host+" reaches the servers and trusts their CA",
		"first run another DOCKER app with a file there")}
}
