package auth

import (
	"slices"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/state"
)

// unauditedPeriod is the longest time between the acceptance of a release and its line in the audit log.
const unauditedPeriod = time.Minute

// AuditLastReleases writes the members of the newest releases to the audit log. A new leader calls it, because a request is audited
// after its response, so the previous leader may have failed in between. The lines may repeat those of the requests.
func AuditLastReleases(log *zap.Logger, v *state.View) {
	oldest := v.LastReleaseVersion().Add(-unauditedPeriod)
	changes := changesSince(v, oldest)
	for r := range v.ReleaseRecords() {
		if r.Version < oldest {
			return
		}
		for part := range slices.Chunk(releaseEntries(r, changes[r.Version]), maxEntries) {
			log.Info("release accepted by an earlier leader", zap.String("user", MaskTokens(r.By.User)), zap.String("from", r.By.Address),
				zap.Stringer("release", r.Version), zap.Reflect("changes", part))
		}
	}
}

// changesSince returns the changes of apps and pods from a version on, by the version of their request.
func changesSince(v *state.View, oldest core.Timestamp) map[core.Timestamp][]core.SpecChange {
	roots := map[core.Timestamp]*core.RootVersion{}
	changes := map[core.Timestamp][]core.SpecChange{}
	for root := range v.Roots() {
		if root.Version >= oldest {
			roots[root.Version] = root
			changes[root.Version] = slices.Clip(root.Specs)
		}
	}

	// A removal that waits for the other steps of its deployment is not in the request's version of the tree.
	addRemovals := func(version core.Timestamp, specs []core.SpecChange) {
		root := roots[version]
		if root == nil {
			return
		}
		for _, c := range specs {
			if _, isListed := root.ChangeOf(c.ID); c.To == 0 && !isListed {
				changes[version] = append(changes[version], c)
			}
		}
	}
	for d := range v.Deployments() {
		addRemovals(d.Version, d.Specs)
	}

	// A leader of version 0.1.0 may have finished the deployment, and it audits no release.
	for d := range v.EndedDeployments() {
		addRemovals(d.Version, d.Specs)
	}
	return changes
}

// releaseEntries names each member of a release with the action of the request. A record does not store the changed fields.
func releaseEntries(r *core.ReleaseRecord, changes []core.SpecChange) (entries []Entry) {
	for _, c := range changes {
		if c.To != 0 || r.Action != core.ReleaseDeploy { // The record lists the deletions of a deployment.
			entries = append(entries, Entry{ID: c.ID, Change: string(r.Action)})
		}
	}
	for _, key := range r.Jobs {
		entries = append(entries, Entry{ID: key.ID(), Job: key, Change: string(r.Action)})
	}
	for _, d := range r.Deletions {
		entry := Entry{ID: d.ID, Job: d.Job, Change: "remove"}
		if d.Job != "" {
			entry.ID = d.Job.ID()
		}
		entries = append(entries, entry)
	}
	return entries
}
