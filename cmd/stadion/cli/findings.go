package cli

import (
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/checks/schema"
	"stadion/marathonapi/types"
)

// maxIDsPerFinding is the number of further definitions that one warning names.
const maxIDsPerFinding = 20

// finding is a warning that has not been printed yet.
type finding struct {
	types.Warning
	position string // such as web.json:3; empty if the definition does not come from a file
}

// addFindings collects warnings for printFindings. If there are documents, it keeps only the warnings about them.
func (c *invocation) addFindings(all []document, warnings []types.Warning) {
	if all == nil {
		for _, w := range warnings {
			c.findings = append(c.findings, finding{Warning: w})
		}
	}

	byID := groupWarnings(warnings)
	for _, d := range all {
		for _, m := range d.members(core.Root) {
			own := byID[m.id]
			if d.schemaKind.IsJob() {
				own = warnings
			}

			for _, w := range own {
				if isEscaped := w.Reference != "" && strings.Contains(d.source, "$"+w.Reference); isEscaped {
					continue
				}

				c.findings = append(c.findings, finding{w, filePosition(d.file, m.location.LineOf(w.Field))})
				if w.CannotRun {
					c.unrunnable = append(c.unrunnable, string(w.ID))
				}
			}
		}
	}
}

func groupWarnings(warnings []types.Warning) map[core.PathID][]types.Warning {
	byID := map[core.PathID][]types.Warning{}
	for _, w := range warnings {
		byID[w.ID] = append(byID[w.ID], w)
	}
	return byID
}

// printFindings prints each collected finding once, with all definitions that have it, and counts it for --strict. It omits the
// findings that the stored definitions already have, unless withExisting is set.
func (c *invocation) printFindings(withExisting bool) {
	var distinct []finding
	ids := map[string][]string{}
	for _, f := range c.findings {
		if f.IsExisting && !withExisting {
			continue
		}
		if ids[f.Key()] == nil {
			distinct = append(distinct, f)
		}
		ids[f.Key()] = append(ids[f.Key()], string(f.ID))
	}
	c.findings = nil

	for _, f := range distinct {
		text := c.relay(f.String())
		if f.position != "" {
			text = f.position + ": " + text
		}
		if others := slices.Compact(ids[f.Key()])[1:]; len(others) > 0 {
			text += " (also for " + format.List(others, maxIDsPerFinding) + ")"
		}

		if f.IsNote {
			c.log.PrintLine("note: %s", text)
			continue
		}
		c.warnings++
		c.log.PrintLine("warning: %s", text)
	}
}

// reviewFindings prints the warnings of a change. It returns the objection that the user must confirm at a prompt, if any, or an
// error if the warnings forbid the change.
func (c *invocation) reviewFindings(o *changeOptions, ch change, p *preview) (*types.Objection, error) {
	c.addFindings(ch.documents, p.Plan.Warnings)
	if err := c.enforceStrict(ch.isStrict); err != nil {
		return nil, err
	}

	// No file defines a deleted app, so addFindings has skipped its warning. The files are correct, so --strict ignores it.
	for _, w := range p.Plan.Warnings {
		if ch.documents != nil && w.Kind == types.WarningRemainingSecret {
			c.log.PrintLine("warning: %s", c.relay(w.String()))
		}
	}

	willPrompt := c.isInteractive() && !o.dryRun
	objection := o.findObjection(ch, p)
	if willPrompt || objection == nil {
		return objection, nil
	}

	rejection := exitErrorf(exitUsage, "%s Nothing was changed.", objection.Reason)
	if ch.prunes {
		return nil, rejection.withHint("%s. To apply the change anyway, deploy it once with --yes and without --prune.",
			c.relay(objection.Remedy))
	}
	if ch.mayDelete() {
		return nil, rejection.withHint("%s. To apply the change anyway, confirm it in a terminal, or deploy the app from a file of "+
			"its own with --yes.", c.relay(objection.Remedy))
	}
	return nil, rejection.withHint("%s, or apply the change anyway: %s --yes", c.relay(objection.Remedy), c.commandLine())
}

// confirmMistakes prompts the user to apply a change despite an objection.
func (c *invocation) confirmMistakes(ch change, objection *types.Objection) error {
	c.log.PrintLine("%s", c.relay(objection.Reason))
	return new(confirmation).confirm(c, ch.verb+" anyway", c.nameToType(ch))
}

// findObjection returns the objection that the user must still accept, or nil if there is none.
func (o *changeOptions) findObjection(ch change, p *preview) *types.Objection {
	// A pipeline that may delete apps always has --yes, which is meant for the deletions.
	isAccepted := o.yes && !ch.mayDelete()

	// A rollback must work in an emergency, whatever mistakes the restored version has.
	if !ch.isEdit || isAccepted {
		return nil
	}

	// The server does not store a misspelled field, so the field counts as new whenever its definition changes. A group that has
	// misspelled its list of apps changes nothing, and is therefore always checked.
	warnings := slices.Clone(p.Plan.Warnings)
	var misspelled []string
	for _, d := range ch.documents {
		fields := d.mistakes().MisspelledFields
		if len(fields) > 0 && (p.changes(d.ID(core.Root)) || d.hasOnlyGroups()) {
			misspelled = append(misspelled, fields...)
		}
	}
	for _, job := range ch.jobs {
		if job.isChanged() {
			warnings = append(warnings, job.warnings...)
			misspelled = append(misspelled, job.mistakes().MisspelledFields...)
		}
	}
	return types.FindObjection(warnings, misspelled)
}

// mayDelete reports whether a change deletes the apps that its files omit, as --prune and the definition of a group do.
func (ch change) mayDelete() bool {
	return ch.prunes || slices.ContainsFunc(ch.documents, func(d document) bool { return d.schemaKind == schema.Group })
}

// hasOnlyGroups reports whether a document defines no app, pod or job.
func (d document) hasOnlyGroups() bool {
	return !slices.ContainsFunc(d.members(core.Root), func(m member) bool { return m.schemaKind != schema.Group })
}

// changes reports whether the change affects an app or pod with the given ID or in that group.
func (p *preview) changes(id core.PathID) bool {
	for _, s := range p.Changes {
		if s.ID.IsWithin(id) && s.Change != "none" {
			return true
		}
	}
	return false
}
