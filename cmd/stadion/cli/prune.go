package cli

import (
	"fmt"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

// planPruning adds the apps, pods and jobs that the files no longer define to the release. It does nothing without --prune. The
// request names their versions, so it never deletes anything that the user has not seen.
func (r *release) planPruning() error {
	if r.prune == "" {
		return nil
	}

	group, err := parseID(r.prune)
	if err != nil {
		return err
	}

	isGroupUsed := slices.ContainsFunc(r.apps, func(d document) bool { return d.ID(core.Root).IsBelow(group) }) ||
		slices.ContainsFunc(r.jobFiles, func(d document) bool { return d.jobKey().ID().IsBelow(group) })
	switch {
	case r.body.Group != nil:
		return exitErrorf(exitUsage, "--prune cannot be used with a group file, which already deletes the apps that it omits.")
	case !isGroupUsed:
		return exitErrorf(exitUsage, "The files define nothing in %s, so --prune would empty it. Nothing was changed.", group).
			withHint("Check the group and the variables. To delete the whole group: %s", r.commandf("delete %s", group))
	}

	r.prune = string(group)
	r.body.ForcesDeletions = r.force
	query, body := r.change, *r.body
	body.Prune = r.prune
	query.body, query.query = body, fmt.Sprint("force=", r.force, r.releaseQuery())
	p, err := r.fetchPreview(query)
	if err != nil {
		return r.explainRejection(err)
	}

	var jobs []string
	for _, d := range p.Release.Deletions {
		r.body.Delete = append(r.body.Delete, d.ReleaseDeletion)
		if d.Job == "" {
			r.obsolete = append(r.obsolete, d.Name)
		} else {
			jobs = append(jobs, d.Name)
		}
	}
	r.obsolete = append(r.obsolete, jobs...)

	for _, kept := range p.Release.Kept {
		r.explainKept(kept)
	}
	return nil
}

func (r *release) explainKept(kept types.KeptMember) {
	switch {
	case kept.HasVolumes:
		r.suggest("%s is not pruned, because it has persistent volumes. Delete it with its data: %s", kept.Name,
			r.commandf("delete %s", kept.Name))
	case kept.ActiveRuns > 0:
		r.log.PrintLine("%s is not pruned, because it has %s.", kept.Name, format.Count(kept.ActiveRuns, "active run"))
	default:
		r.warn("--prune", 0, fmt.Sprintf("%s is not pruned, because %s depends on it; restore its file or remove the dependency",
			kept.Name, kept.NeededBy))
	}
}

// confirmPruning prints the deletions and prompts for confirmation.
func (r *release) confirmPruning() error {
	if len(r.obsolete) == 0 {
		return nil
	}

	r.log.PrintLine("%s: Deletes %s, which no file defines.", r.clusterName(), strings.Join(r.obsolete, ", "))
	if r.dryRun {
		return nil
	}
	if err := r.confirm(r.invocation, "Deploy and delete", r.prune); err != nil {
		return err
	}

	r.yes = true // The user is not prompted twice.
	return nil
}
