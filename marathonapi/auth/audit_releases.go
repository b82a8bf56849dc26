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
	changes := map[core.Timestamp][]core.SpecChange{}
	for root := range v.Roots() {
		if root.Version >= oldest {
			changes[root.Version] = slices.Clip(root.Specs)
		}
	}

	// A removal that waits for the other steps of its deployment is not in the tree yet.
	for d := range v.Deployments() {
		for _, c := range d.Specs {
			if c.IsDeferred && d.Version >= oldest {
				changes[d.Version] = append(changes[d.Version], c)
			}
		}
	}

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
