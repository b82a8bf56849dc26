package takeover

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"stadion/core/format"
)

// listWidth is the number of columns that a long list fills.
const listWidth = 120

// print prints the plan. The losses come last, so that they are on the screen when the operator confirms them.
func (p *revertPlan) print(out io.Writer) {
	p.printSummary(out)
	p.printWarnings(out)
	p.printLosses(out)

	effects := len(p.changes) + len(p.stadionTasks) + len(p.terminatedTasks) + len(p.unmanagedTasks) +
		len(p.outdatedVolumes) + len(p.resumed) + len(p.interrupted) + len(p.destroyedVolumes) + len(p.downgraded)
	if effects == 0 {
		fmt.Fprint(out, "Nothing has changed since the takeover, so no task will restart.\n\n")
	}
}

// printSummary counts the harmless consequences.
func (p *revertPlan) printSummary(out io.Writer) {
	var deleted, changed []string
	for _, it := range p.changes {
		switch wanted := p.wanted[it]; {
		case p.isDeleted(it):
			deleted = append(deleted, it.String())
		case wanted != nil && wanted.SpecVersionInfo().Number > 0:
			changed = append(changed, it.String()+": "+format.Version(wanted))
		default:
			changed = append(changed, it.String())
		}
	}

	printExamples(out, "Definitions that will be reapplied", changed)
	printExamples(out, "Definitions that will be deleted again", deleted)
	printExamples(out, "Apps that get the Docker parameter dns, and resolve names only on agents with a gateway", p.callers)

	advice := []string{"The revert can finish even if these apps do not recover, so check them afterwards."}
	if p.hasLapsedInstances() {
		advice = append(advice, fmt.Sprintf("It waits up to %.0f minutes for instances with failing checks, which may still serve.",
			lapsedTimeout.Minutes()))
	}
	printExamples(out, "Apps and pods that already lack healthy instances", p.degraded, advice...)
}

// printWarnings lists the consequences that may need preparation.
func (p *revertPlan) printWarnings(out io.Writer) {
	printList(out, "Scheduled jobs that will not run until the next takeover", p.stoppedJobs)
	printList(out, "Fields that this version of Marathon does not support", p.droppedFields)
	printList(out, "Secrets that may be missing or outdated in Marathon's secrets plugin (check them first)", p.doubtfulSecrets)
	printList(out, "Apps and pods that keep their current version, but return to their size from the takeover", p.resized)
	printList(out, "Canaries that will be replaced by the stable version (promote them first to keep them)", p.droppedCanaries)
	printList(out, "Stopped releases that will be replaced by the stable version", p.droppedHalts)
	printList(out, "Unfinished deployments that can cause an outage (let them finish or roll them back first)", p.unfinished)
	printList(out, "Apps and pods whose replacements need other agents, because their host ports are fixed", p.fixedPorts)
	printList(out, "Apps and pods that Marathon may briefly start in their version from the takeover", p.superseded)
	printExamples(out, "Apps and pods that run their version from the takeover if Marathon notices a lost task before replacing it",
		p.relapsing)
}

// printLosses lists the interruptions, and then the lasting damage.
func (p *revertPlan) printLosses(out io.Writer) {
	printExamples(out, "Apps and pods that will be interrupted unless Marathon delays its first reconciliation", p.atRisk,
		"Marathon kills these instances at that reconciliation, by default 15 seconds after its election, and runs the",
		"version from the takeover until it has processed an app's change. With hundreds of apps, expect a minute.",
		fmt.Sprintf("To avoid both, restart every Marathon standby with --reconciliation_initial_delay %d before the revert,",
			p.safeDelay.Milliseconds()),
		"or with a higher value if these apps need longer to start. The agents need room for both sets of instances.",
		"This plan cannot read that flag from a standby, so it lists these apps even if you have already set it.")
	printList(out, `Apps and pods whose relaunched instances stop at once (run "stadion restart" for them first)`, p.relaunched)
	printList(out, "Job runs that will be killed (suspend their jobs and let the runs finish to avoid this)", p.killedRuns)
	printList(out, "Unknown tasks that Marathon will kill without replacing them", p.unknownTasks)
	printList(out, "Apps and pods that will be interrupted, because their instances cannot run twice", p.interrupted,
		"These instances stop, and Marathon starts them again. A load balancer may skip them until Marathon's first",
		"reconciliation. Their version from the takeover starts if that reconciliation or Marathon's own health check",
		"notices the stop before a deployment has replaced the instance. Give every Marathon standby a",
		"--reconciliation_initial_delay of at least a minute.")
	printList(out, "Deleted volumes that Marathon will wait for until their instances are wiped", p.missingVolumes)

	printList(out, "Tasks that will keep running without a scheduler", p.unmanagedTasks)
	printList(out, "Deployments and launches from before the takeover that Marathon will resume", p.resumed)
	printList(out, "Apps and pods whose version from the takeover may start on newer data", p.upgraded,
		"A --reconciliation_initial_delay that covers the replacement of all their instances makes this unlikely, but",
		"cannot rule it out. Back up the data, resolve the other items, and add --force.")
	printList(out, "Definitions that Marathon would reject", p.rejected)
	printList(out, "Apps and pods that lose their current version with --force", p.downgraded)
	printList(out, "Secrets that Marathon cannot read from Stadion", p.missingSecrets,
		"Scale these apps and pods to 0 until Marathon's secrets plugin has the values. If the plugin already",
		"provides them under these sources, resolve the other items and add --force.")
	printList(out, "Reservations that are too small for Marathon", p.shrunk,
		"Deploy the size from the takeover, and scale up until these instances run. You can then scale down again.",
		"With --force, these instances keep their data, but stay down until the next takeover.")

	printList(out, "Unused volumes that Marathon may choose instead of the current ones", p.spareVolumes,
		`If nobody needs their data, destroy it with "stadion task kill TASK --wipe", and repeat the revert.`,
		"Otherwise, save this list, and scale these apps and pods to 0. After the revert, wipe the instances with these",
		"volumes in Marathon, which destroys their data, and scale up again. GET /v2/tasks and",
		"GET /v2/pods/::status show the volumes. Wipe with POST /v2/tasks/delete?wipe=true or",
		"DELETE /v2/pods/POD::instances/INSTANCE?wipe=true.")
	printList(out, "Volumes with outdated data that Marathon will use again", p.outdatedVolumes)
	printList(out, "Volumes that Marathon will destroy", p.destroyedVolumes)
}

// describeNewLosses returns the losses of a later plan that the confirmation of p does not cover, or "" if there are none.
// An operator who has accepted an interruption has not accepted lasting damage to the same app, so each kind of that is compared
// separately.
func (p *revertPlan) describeNewLosses(later *revertPlan) string {
	// The instances of a crashing app come and go, so it is listed as interrupted only at some moments.
	accepted := slices.Concat(p.interrupted, p.relaunched, p.atRisk, p.spareVolumes, p.resumed, p.degraded)

	added := revertPlan{
		safeDelay:        later.safeDelay,
		atRisk:           withoutSubjects(later.atRisk, accepted),
		relaunched:       withoutSubjects(later.relaunched, accepted),
		interrupted:      withoutSubjects(later.interrupted, accepted),
		killedRuns:       withoutSubjects(later.killedRuns, p.killedRuns),
		resumed:          withoutSubjects(later.resumed, p.resumed),
		upgraded:         withoutSubjects(later.upgraded, p.upgraded),
		rejected:         withoutSubjects(later.rejected, p.rejected),
		downgraded:       withoutSubjects(later.downgraded, p.downgraded),
		missingSecrets:   withoutSubjects(later.missingSecrets, p.missingSecrets),
		shrunk:           withoutSubjects(later.shrunk, p.shrunk),
		spareVolumes:     withoutSubjects(later.spareVolumes, p.spareVolumes),
		outdatedVolumes:  withoutSubjects(later.outdatedVolumes, p.outdatedVolumes),
		destroyedVolumes: withoutSubjects(later.destroyedVolumes, p.destroyedVolumes),
	}

	var text strings.Builder
	added.printLosses(&text)
	return text.String()
}

// withoutSubjects returns the lines whose subject no confirmed line has. A subject ends at the first colon.
func withoutSubjects(lines, confirmed []string) []string {
	isConfirmed := map[string]bool{}
	for _, line := range confirmed {
		subject, _, _ := strings.Cut(line, ":")
		isConfirmed[subject] = true
	}

	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool {
		subject, _, _ := strings.Cut(line, ":")
		return isConfirmed[subject]
	})
}

// printPreparation explains how to keep the routes until Marathon's instances are healthy, and which clients to pause.
func (p *revertPlan) printPreparation(out io.Writer, isManaged bool) {
	printExamples(out, "Gateways that will keep their routes until Marathon's instances are healthy", p.gateways,
		"A gateway that you have started yourself needs Marathon's address in --marathon, and credentials",
		"that Marathon accepts. Otherwise it keeps routing to Stadion's tasks after they have been killed.")
	if isManaged {
		fmt.Fprint(out, "The gateways and agents of \"stadion setup\" will follow Marathon. If its URL has a password, they get it,\n"+
			"and so can anyone who has the join token for agents.\n\n")
	}

	fmt.Fprint(out, "At first, Marathon lists its old tasks without health results. Before you continue, pause every other\n"+
		"load balancer that reads Marathon's API, and the deployments of its apps. For marathon-lb, stop\n"+
		"marathon_lb.py and leave HAProxy running. This command prints when to resume them. Send marathon_lb.py\n"+
		"SIGHUP then and again at the end, because it can take five minutes to reconnect to Marathon.\n\n")

	if slices.ContainsFunc(p.batches, func(batch []item) bool { return len(batch) > 1 }) {
		fmt.Fprint(out, "The released apps share deployments in Marathon, so pause their pipelines. A forced change of one app cancels\n"+
			"the deployment for all, and their old versions can then run until this command has restarted them.\n\n")
	}
}

// printList prints a heading, all items and the lines of advice. It prints nothing for an empty list.
func printList(out io.Writer, heading string, items []string, advice ...string) {
	printSection(out, heading, len(items), items, advice)
}

// printExamples is like printList, but names only the first items.
func printExamples(out io.Writer, heading string, items []string, advice ...string) {
	shown := items
	if omitted := len(items) - maxListedItems; omitted > 0 {
		shown = append(slices.Clone(items[:maxListedItems]), fmt.Sprintf("and %d more", omitted))
	}
	printSection(out, heading, len(items), shown, advice)
}

// printSection gives each item of a short list its own line, and fills the lines of a long list.
func printSection(out io.Writer, heading string, count int, items, advice []string) {
	if count == 0 {
		return
	}

	lines := []string{fmt.Sprintf("%s (%d):", heading, count), "  " + items[0]}
	for _, text := range items[1:] {
		last := len(lines) - 1
		if joined := lines[last] + "; " + text; count > maxListedItems && len(joined) <= listWidth {
			lines[last] = joined
		} else {
			lines = append(lines, "  "+text)
		}
	}
	fmt.Fprint(out, strings.Join(append(lines, advice...), "\n"), "\n\n")
}
