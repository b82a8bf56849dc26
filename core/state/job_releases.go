package state

import (
	"errors"
	"iter"

	"stadion/core"
	"stadion/core/ordered"
)

// TableJobRelease holds the pending, previous and deleted definitions of jobs, by job key.
var TableJobRelease = declareTable("job-releases", schema[*core.JobRelease]{
	key:   func(r *core.JobRelease) string { return string(r.Key) },
	check: checkJobRelease,
	load:  func(s *State, _ string, r *core.JobRelease) { s.setJobRelease(r) },
	rows:  func(v *View, add func(string, *core.JobRelease)) { addAll(&v.jobs.releases, add) },
})

func checkJobRelease(r *core.JobRelease) error {
	if r.Previous != nil {
		if err := checkJob(r.Previous); err != nil {
			return err
		}
	}

	if r.Deleted != nil {
		if r.Deleted.Job == nil {
			return errors.New("deleted job has no definition")
		}
		if err := checkJob(r.Deleted.Job); err != nil {
			return err
		}
	}

	for _, p := range []*core.PendingJob{r.Staged, r.Pending} {
		if p == nil {
			continue
		}
		if p.Job == nil {
			return errors.New("pending job has no definition")
		}
		if err := checkJob(p.Job); err != nil {
			return err
		}
	}
	return nil
}

// JobRelease returns a copy of the release record of a job. Only its key is set if there is no such record.
func (v *View) JobRelease(key core.JobKey) core.JobRelease {
	if r, exists := ordered.Get(&v.jobs.releases, key); exists {
		return *r
	}
	return core.JobRelease{Key: key}
}

// JobReleases iterates over the release records of all jobs, ordered by key.
func (v *View) JobReleases() iter.Seq[*core.JobRelease] {
	return valuesWithPrefix(&v.jobs.releases, "")
}

// PutJobRelease stores the release record of a job, or deletes it if only its key is set.
func (s *State) PutJobRelease(r core.JobRelease) {
	old, existed := ordered.Delete(&s.jobs.releases, r.Key)
	if existed && old.Deleted != nil {
		s.jobs.deleted.remove(old.Deleted)
	}

	if r != (core.JobRelease{Key: r.Key}) {
		s.setJobRelease(&r)
		s.record(TableJobRelease, string(r.Key), &r)
	} else if existed {
		s.record(TableJobRelease, string(r.Key), nil)
	}
}

func (s *State) setJobRelease(r *core.JobRelease) {
	ordered.Put(&s.jobs.releases, r.Key, r)
	if r.Deleted != nil {
		s.jobs.deleted.add(r.Deleted)
	}
}
