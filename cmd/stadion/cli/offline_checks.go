package cli

import (
	"time"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/marathonapi/checks"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/checks/schema"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/types"
)

// decodedSpec is an app or pod in a document.
type decodedSpec struct {
	member
	spec core.RunSpec
}

// decodeSpecs returns the apps and pods of a document. It skips invalid definitions, which the validation reports.
func (d document) decodeSpecs() (specs []decodedSpec) {
	if d.schemaKind.IsJob() {
		return nil
	}

	config := &definitions.Config{}
	for _, m := range d.members(core.Root) {
		if m.schemaKind == schema.Group {
			continue
		}

		read := config.ImportApp
		if m.schemaKind == schema.Pod {
			read = config.ImportPod
		}
		definition := m.definition
		definition.Set("id", string(m.id))
		if imported, err := read(definition.JSON()); err == nil {
			specs = append(specs, decodedSpec{m, imported.Spec})
		}
	}
	return specs
}

// definedNames returns the DNS names that the documents would create, in the form of discovery.CalledAs.
func definedNames(all []document) map[string]bool {
	names := map[string]bool{}
	for _, d := range all {
		for _, s := range d.decodeSpecs() {
			for _, name := range discovery.CalledAs(s.spec) {
				names[name] = true
			}
		}
	}
	return names
}

// offlineWarnings runs the table of checks for a document, without the facts about a cluster.
func (d document) offlineWarnings() (warnings []types.Warning) {
	if d.schemaKind.IsJob() {
		job, err := jobfile.Decode(d.definition, d.offlineConfig(), core.NewTimestamp(time.Now()))
		if err != nil {
			return nil
		}
		return checks.Run(checks.Job(job, ""), nil)
	}

	for _, s := range d.decodeSpecs() {
		warnings = append(warnings, checks.Run(checks.Spec(s.spec), nil)...)
	}
	return warnings
}

// noteMissingRoles prints a note for each app or pod with a persistent volume and no role. It does not count for --strict, because
// --mesos_role, an existing group and Kubernetes each provide a role.
func (c *invocation) noteMissingRoles(d document) {
	enforcesRole := d.Get("enforceRole").Bool()
	for _, s := range d.decodeSpecs() {
		hasRole := s.Has("role") || enforcesRole
		engine, hasEngine := s.spec.SpecLabels()[core.LabelEngine]
		mayRunOnMesos := !hasEngine || core.ParseEngine(engine) == core.Mesos
		if s.spec.IsResident() && !hasRole && mayRunOnMesos {
			c.log.PrintLine("note: %s: %s has a persistent volume but no role, which a server on Mesos "+
				`rejects by default; set "role" to the name of its top-level group, or to the server's --mesos_role`, d.file, s.id)
		}
	}
}
