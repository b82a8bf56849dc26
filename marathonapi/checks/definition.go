package checks

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/marathonapi/checks/mounts"
	"stadion/marathonapi/checks/schema"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/definitions/editable"
	"stadion/marathonapi/definitions/specdiff"
	"stadion/marathonapi/status/reach"
	"stadion/marathonapi/types"
	"stadion/offers"
)

// This file has the checks that also work without a cluster.

var jobKinds = map[core.Dialect]schema.Kind{core.Metronome: schema.Job, core.Chronos: schema.ChronosJob, core.Workflows: schema.Workflow}

// encode returns the definition in the format in which a user writes it.
func (d Definition) encode() (schema.Kind, editable.Definition) {
	switch {
	case d.job != nil:
		return jobKinds[d.job.Key.Dialect()], editable.Definition(d.job.Definition)
	case d.spec.IsPod():
		return schema.Pod, editable.Definition(specdiff.Definition(d.spec))
	}
	return schema.App, editable.Definition(specdiff.Definition(d.spec))
}

// findMisleadingValues reports misspelled STADION_* names, unexpanded variables and other strings that cannot work as intended.
func findMisleadingValues(d Definition, _ *Cluster) (findings []types.Warning) {
	kind, encoded := d.encode()
	for _, m := range schema.FindMistakes(kind, encoded.Map(), nil).Values {
		w := d.finding(m.Field, m.Message, m.Remedy)
		w.Reference = m.Reference
		findings = append(findings, w)
	}
	return findings
}

func findAmbiguousSchedule(d Definition, _ *Cluster) []types.Warning {
	if d.job == nil || d.job.Schedule == nil {
		return nil
	}

	field := "schedules"
	if d.job.Workflow != nil {
		field = "schedule"
	}
	if message, remedy := schema.CronWarning(d.job.Schedule.Cron); message != "" {
		return []types.Warning{d.finding(field, message, remedy)}
	}
	return nil
}

// findScratchVolumes reports the volumes that are written like the named volumes and relative mounts of Docker Compose.
func findScratchVolumes(d Definition, _ *Cluster) (findings []types.Warning) {
	for _, task := range d.tasks {
		for _, m := range mounts.FindUnprovided(task) {
			if path.Clean(m.HostPath) == "." { // The sandbox itself is mounted on purpose.
				continue
			}

			field, remedy := m.Field, "add a persistent volume at that path, fetch the file, or use an absolute path"
			if d.job != nil {
				field, remedy = jobVolumeFields[d.job.Key.Dialect()], "fetch the file, or use an absolute path"
			}
			w := d.finding(field, fmt.Sprintf("the relative host path %.100q is a new, empty directory for each task, so its data "+
				"is lost at every restart", m.HostPath), remedy)
			w.LosesData = true
			findings = append(findings, w)
		}
	}
	return findings
}

var jobVolumeFields = map[core.Dialect]string{core.Metronome: "run.volumes", core.Chronos: "container.volumes", core.Workflows: "steps"}

// findSecretVariables reports the secret variables that "stadion dev" accepts, although a server with default flags rejects them.
func findSecretVariables(d Definition, c *Cluster) (findings []types.Warning) {
	production := offers.SecretPolicy{Providers: []string{offers.ProviderStadion}}
	for _, task := range d.tasks {
		if !c.mayHideRejectedVariables(task) {
			continue
		}

		for _, v := range production.CheckVariablesOnMesos(task) {
			w := d.finding(strings.ReplaceAll(strings.TrimPrefix(v.Path, "/"), "/", "."),
				"secret variables would be rejected by a production cluster on Mesos, because every user on the agent can see them",
				"use a secret volume, a DOCKER container or a pod, or start the servers with --secrets_in_process_arguments")
			w.IsNote = c == nil // The cluster may have that flag, or run on Kubernetes.
			findings = append(findings, w)
		}
	}
	return findings
}

// mayHideRejectedVariables reports whether the secret variables of a task can pass here and fail in production. c may be nil.
func (c *Cluster) mayHideRejectedVariables(task core.RunSpec) bool {
	if c == nil {
		engine, hasEngine := task.SpecLabels()[core.LabelEngine]
		return !hasEngine || core.ParseEngine(engine) == core.Mesos
	}

	policy := c.Offers.Secrets
	return policy != nil && policy.WarnsOfProcessArguments && c.Offers.EngineOf(task) == core.Mesos
}

// findInvalidLabels reports the STADION_* labels that the API would reject, but that an imported definition can have.
func findInvalidLabels(d Definition, _ *Cluster) (findings []types.Warning) {
	problems := slices.Concat(definitions.InvalidLabels(d.spec.SpecLabels()), definitions.IgnoredBindingLabel(d.spec),
		definitions.IgnoredAutoscaleLabel(d.spec))
	for _, problem := range problems {
		findings = append(findings, d.finding("labels", "a label is ignored: "+problem, "correct or remove the label"))
	}
	return findings
}

// maxDNSLabelLength is the limit of RFC 1035 for the part of a name between two dots.
const maxDNSLabelLength = 63

// findUnresolvableVIPs reports the VIPs whose names are valid in Marathon, but not in DNS.
func findUnresolvableVIPs(d Definition, _ *Cluster) (findings []types.Warning) {
	for _, vip := range discovery.VIPsOf(d.spec) {
		if slices.ContainsFunc(strings.Split(vip.Name, "."), func(label string) bool { return len(label) > maxDNSLabelLength }) {
			findings = append(findings, d.finding(PortsField(d.spec), fmt.Sprintf("no client can resolve the VIP %s, because DNS "+
				"allows only %d characters between two dots", vip.Name, maxDNSLabelLength), "shorten its name"))
		}
	}
	return findings
}

// PortsField returns the field in which a definition declares its ports.
func PortsField(spec core.RunSpec) string {
	app, isApp := spec.(*core.App)
	switch {
	case !isApp:
		return "containers"
	case app.HostNetworking():
		return "portDefinitions"
	}
	return "container.portMappings"
}

func findRoutingLabels(d Definition, c *Cluster) []types.Warning {
	gateways := &reach.Cluster{}
	if c != nil {
		gateways = c.Reach
	}
	return d.fromProblems(gateways.CheckLabels(d.spec))
}

// findUnserved reports the routes, ports and DNS names that nothing serves.
func findUnserved(d Definition, c *Cluster) (findings []types.Warning) {
	switch {
	case d.job == nil && c == nil:
		return d.fromProblems(reach.CheckOffline(d.spec))
	case d.job == nil:
		return d.fromProblems(c.Reach.Check(d.spec))
	case c == nil:
		return nil
	}

	for _, task := range d.tasks {
		findings = append(findings, d.fromProblems(c.Reach.CheckNames(task))...)
	}
	return findings
}

func (d Definition) fromProblems(problems []reach.Problem) (findings []types.Warning) {
	for _, p := range problems {
		w := d.finding(p.Field, p.Message, p.Remedy)
		w.MissingName, w.AffectsAccess = p.MissingName, p.AffectsAccess
		findings = append(findings, w)
	}
	return findings
}
