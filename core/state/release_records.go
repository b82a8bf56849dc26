package state

import (
	"iter"

	"stadion/core"
	"stadion/core/ordered"
)

// The limits on the stored release records. A record that still has jobs or deletions to apply is kept beyond them.
const (
	MaxReleaseRecords = 1000
	MaxReleaseMembers = 100_000 // apps, pods, jobs and deletions in all records
)

// TableReleaseRecord holds the unfinished and the most recent releases, by version.
var TableReleaseRecord = declareTable("release-records", schema[*core.ReleaseRecord]{
	key:  func(r *core.ReleaseRecord) string { return r.Version.String() },
	load: func(s *State, _ string, r *core.ReleaseRecord) { s.jobs.records.put(r) },
	rows: func(v *View, add func(string, *core.ReleaseRecord)) {
		for _, r := range ordered.All(&v.jobs.records.all) {
			add(r.Version.String(), r)
		}
	},
})

type releaseRecords struct {
	all, unfinished ordered.Map[ordered.IntKey, *core.ReleaseRecord]
	members         int // the total size of all records
}

func (t *releaseRecords) copy() releaseRecords {
	return releaseRecords{all: ordered.Copy(&t.all), unfinished: ordered.Copy(&t.unfinished), members: t.members}
}

func (t *releaseRecords) put(r *core.ReleaseRecord) {
	t.remove(r.Version)
	t.members += r.Size()

	ordered.Put(&t.all, ordered.KeyOf(r.Version), r)
	if !r.Phase.HasEnded() {
		ordered.Put(&t.unfinished, ordered.KeyOf(r.Version), r)
	}
}

func (t *releaseRecords) remove(version core.Timestamp) {
	if old, existed := ordered.Delete(&t.all, ordered.KeyOf(version)); existed {
		t.members -= old.Size()
		ordered.Delete(&t.unfinished, ordered.KeyOf(version))
	}
}

// ReleaseRecord returns the record with the given version.
func (v *View) ReleaseRecord(version core.Timestamp) (*core.ReleaseRecord, bool) {
	return ordered.Get(&v.jobs.records.all, ordered.KeyOf(version))
}

// ReleaseRecords iterates over all records, newest first.
func (v *View) ReleaseRecords() iter.Seq[*core.ReleaseRecord] {
	return func(yield func(*core.ReleaseRecord) bool) {
		for _, r := range ordered.Backward(&v.jobs.records.all) {
			if !yield(r) {
				return
			}
		}
	}
}

// UnfinishedReleases iterates over the records that have not ended, oldest first.
func (v *View) UnfinishedReleases() iter.Seq[*core.ReleaseRecord] {
	return valuesWithPrefix(&v.jobs.records.unfinished, "")
}

// LastReleaseVersion returns the version of the newest record, or 0 if there is none.
func (v *View) LastReleaseVersion() core.Timestamp {
	if _, newest, exists := ordered.Max(&v.jobs.records.all); exists {
		return newest.Version
	}
	return 0
}

// StagedFor returns the definition of one of a record's jobs that the record has yet to save, or nil.
func (v *View) StagedFor(r *core.ReleaseRecord, key core.JobKey) *core.PendingJob {
	staged := v.JobRelease(key).Staged
	if staged == nil || staged.Record > r.Version || r.Phase.HasEnded() || r.Skipped[string(key)] != "" {
		return nil
	}
	return staged
}

// ExpiredReleaseRecord returns the oldest record that may be dropped, if the records exceed their limits.
func (v *View) ExpiredReleaseRecord() (core.Timestamp, bool) {
	t := &v.jobs.records
	if ordered.Len(&t.all) <= MaxReleaseRecords && t.members <= MaxReleaseMembers {
		return 0, false
	}

	newest := v.LastReleaseVersion() // Its client has yet to read the result.
	for _, r := range ordered.All(&t.all) {
		hasWork := !r.Phase.HasEnded() && len(r.Jobs)+len(r.Deletions) > len(r.Skipped)
		if !hasWork && r.Version != newest {
			return r.Version, true
		}
	}
	return 0, false
}

// PutReleaseRecord stores a record.
func (s *State) PutReleaseRecord(r *core.ReleaseRecord) {
	s.jobs.records.put(r)
	s.record(TableReleaseRecord, r.Version.String(), r)
}

// RemoveReleaseRecord deletes a record.
func (s *State) RemoveReleaseRecord(version core.Timestamp) {
	s.jobs.records.remove(version)
	s.record(TableReleaseRecord, version.String(), nil)
}
