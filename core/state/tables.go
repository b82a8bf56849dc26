package state

import (
	"errors"
	"slices"

	"stadion/core"
	"stadion/core/ordered"
)

// TableSpec holds the current version of each spec, by spec ID.
var TableSpec = declareTable("specs", schema[core.Timestamp]{
	load: func(s *State, key string, version core.Timestamp) {
		ordered.Put(&s.specs, core.PathID(key), core.RunSpec(pendingSpec{id: core.PathID(key), version: version}))
	},
	rows: func(v *View, add func(string, core.Timestamp)) {
		for spec := range valuesWithPrefix(&v.specs, "") {
			add(string(spec.SpecID()), spec.SpecVersion())
		}
	},
})

// TableVersion holds the definitions of apps and pods, by "<ID>@<version>".
var TableVersion = declareTable("versions", schema[core.RunSpec]{
	load: func(s *State, _ string, r core.RunSpec) {
		ordered.Put(&s.versions, versionKey(r.SpecID(), r.SpecVersion()), r)
	},
	rows: func(v *View, add func(string, core.RunSpec)) { addAll(&v.versions, add) },
})

// TableGroup holds the current groups, by ID.
var TableGroup = declareTable("groups", schema[*core.Group]{
	load: func(s *State, _ string, g *core.Group) { ordered.Put(&s.groups, g.ID, g) },
	rows: func(v *View, add func(string, *core.Group)) { addAll(&v.groups, add) },
})

// TableRoot holds the changes that each update of the tree made, by version.
var TableRoot = declareTable("roots", schema[*core.RootVersion]{
	key:  func(r *core.RootVersion) string { return r.Version.String() },
	load: func(s *State, _ string, r *core.RootVersion) { s.setRoot(r) },
	rows: func(v *View, add func(string, *core.RootVersion)) {
		for _, r := range ordered.All(&v.roots) {
			add(r.Version.String(), r)
		}
	},
})

// TableInstance holds the instances that have had an agent, by ID.
var TableInstance = declareTable("instances", schema[*core.Instance]{
	load: func(s *State, _ string, i *core.Instance) { s.setInstance(i) },
	rows: func(v *View, add func(string, *core.Instance)) {
		for i := range valuesWithPrefix(&v.instances, "") {
			if i.IsDurable() {
				add(string(i.ID), i)
			}
		}
	},
})

// TableHealth holds whether each instance was alive at its last health check, by instance ID.
var TableHealth = declareTable("health", schema[bool]{
	load: func(s *State, key string, alive bool) { ordered.Put(&s.lastAlive, core.InstanceID(key), alive) },
	rows: func(v *View, add func(string, bool)) { addAll(&v.lastAlive, add) },
})

// TableDeployment holds the running deployments.
var TableDeployment = declareTable("deployments", schema[*core.Deployment]{
	key:  func(d *core.Deployment) string { return d.ID },
	load: func(s *State, _ string, d *core.Deployment) { s.setDeployment(d) },
	rows: func(v *View, add func(string, *core.Deployment)) { addAll(&v.deployments, add) },
})

// TableFailure holds the last task failure of each spec, by spec ID.
var TableFailure = declareTable("failures", schema[*core.TaskFailure]{
	load: func(s *State, key string, f *core.TaskFailure) {
		ordered.Put(&s.failures, core.PathID(key), f)
		s.markChanged(core.PathID(key))
	},
	rows: func(v *View, add func(string, *core.TaskFailure)) { addAll(&v.failures, add) },
})

// TableDrain holds the drains, by agent ID.
var TableDrain = declareTable("drains", schema[*core.Drain]{
	key:  func(d *core.Drain) string { return d.AgentID },
	load: func(s *State, key string, d *core.Drain) { ordered.Put(&s.drains, key, d) },
	rows: func(v *View, add func(string, *core.Drain)) { addAll(&v.drains, add) },
})

// TableSafeMode holds the mass losses, one per engine. A new leader detects the other causes of safe mode by itself.
var TableSafeMode = declareTable("safe-mode", schema[*MassLoss]{
	key:  func(l *MassLoss) string { return massLossKey(l.Engine) },
	load: func(s *State, key string, l *MassLoss) { ordered.Put(&s.massLosses, key, l) },
	rows: func(v *View, add func(string, *MassLoss)) { addAll(&v.massLosses, add) },
})

// TableFramework holds the framework IDs, by engine.
var TableFramework = declareTable("framework", schema[string]{
	load: func(s *State, key string, id string) { s.mutableConnection(core.ParseEngine(key)).FrameworkID = id },
	rows: func(v *View, add func(string, string)) {
		for _, c := range v.connections {
			if c.FrameworkID != "" {
				add(c.Engine.String(), c.FrameworkID)
			}
		}
	},
})

// TableEndedDeployment holds the most recently finished deployments and their results.
var TableEndedDeployment = declareTable("ended-deployments", schema[*core.EndedDeployment]{
	key:  EndedDeploymentKey,
	load: func(s *State, _ string, d *core.EndedDeployment) { s.setEndedDeployment(d) },
	rows: func(v *View, add func(string, *core.EndedDeployment)) {
		for _, d := range ordered.All(&v.history.deployments) {
			add(EndedDeploymentKey(d), d)
		}
	},
})

// TableEndedInstance holds the most recent instance terminations of each spec.
var TableEndedInstance = declareTable("ended-instances", schema[*core.EndedInstance]{
	key: EndedInstanceKey,
	check: func(e *core.EndedInstance) error {
		if len(e.Tasks) == 0 {
			return errors.New("terminated instance has no tasks")
		}
		return nil
	},
	load: func(s *State, _ string, e *core.EndedInstance) { s.setEndedInstance(e) },
	rows: func(v *View, add func(string, *core.EndedInstance)) {
		for _, e := range slices.Concat(ordered.Values(&v.history.instances)...) {
			add(EndedInstanceKey(e), e)
		}
	},
})

// TableJob holds the current version of each job.
var TableJob = declareTable("jobs", schema[*core.Job]{
	key:   func(j *core.Job) string { return string(j.Key) },
	check: checkJob,
	load: func(s *State, _ string, j *core.Job) {
		s.entryForLoad(j.Key).Job = j
		s.indexJob(j)
	},
	rows: func(v *View, add func(string, *core.Job)) {
		for e := range v.Jobs("") {
			add(string(e.Key), e.Job)
		}
	},
})

// TableJobVersion holds the earlier versions of jobs that runs still need.
var TableJobVersion = declareTable("job-versions", schema[*core.Job]{
	key:   JobVersionKey,
	check: checkJob,
	load: func(s *State, _ string, j *core.Job) {
		e := s.entryForLoad(j.Key)
		e.Versions = append(e.Versions, j)
	},
	rows: func(v *View, add func(string, *core.Job)) {
		for e := range v.Jobs("") {
			for _, j := range e.Versions {
				add(JobVersionKey(j), j)
			}
		}
	},
})

// TableJobState holds the counters and the schedule progress of each job, by job key.
var TableJobState = declareTable("job-state", schema[*core.JobState]{
	load: func(s *State, key string, st *core.JobState) { s.entryForLoad(core.JobKey(key)).State = *st },
	rows: func(v *View, add func(string, *core.JobState)) {
		for e := range v.Jobs("") {
			add(string(e.Key), &e.State)
		}
	},
})

// TableRun holds the runs of jobs and the elements of workflows.
var TableRun = declareTable("runs", schema[*core.Run]{
	key:  (*core.Run).Key,
	load: (*State).loadRun,
	rows: func(v *View, add func(string, *core.Run)) {
		for e := range v.Jobs("") {
			for _, r := range append(e.Active(), e.History...) {
				add(r.Key(), r)
			}
		}
		addAll(&v.jobs.elements, add)
	},
})

// TableStep holds the steps of workflow runs.
var TableStep = declareTable("steps", schema[*core.StepRun]{
	key: (*core.StepRun).Key,
	load: func(s *State, key string, step *core.StepRun) {
		ordered.Put(&s.jobs.steps, key, step)
		s.countStep(step, 1)
	},
	rows: func(v *View, add func(string, *core.StepRun)) { addAll(&v.jobs.steps, add) },
})
