package queue

import (
	"stadion/core"
	"stadion/offers"
)

// templateKey identifies the job runs that have the same requirements.
type templateKey struct {
	job     core.JobKey
	version core.Timestamp
	role    string
	engine  string // the job's stored engine
	task    *core.JobTask
}

// runTemplate holds the compiled requirements that the waiting runs of one job or workflow step share. Without this
// sharing, every waiting run would hold its own copy of the task's labels, variables and patterns.
type runTemplate struct {
	key      templateKey
	spec     core.RunSpec
	compiled *offers.Compiled
	refs     int
}

// newNeed compiles the requirements of a waiting instance. It returns false if the definition is unknown.
func (q *Queue) newNeed(pending *pendingSpec, inst *core.Instance) (*offers.Need, bool) {
	spec, known := q.planner.Spec(inst)
	if !known {
		return nil, false
	}

	pending.usesSecretVolumes = pending.usesSecretVolumes || offers.NeedsSecretVolumes(spec)

	n := &offers.Need{Spec: spec, EnforceRole: q.enforcesRole(inst.Spec)}
	run, isRun := q.state.LiveRun(inst.Spec)
	if !isRun {
		n.Target, _ = core.TargetOf(spec)
		n.Compiled = offers.Compile(&q.cfg.Offers, spec)
		return n, true
	}

	q.releaseTemplate(pending)
	key := templateKey{run.Job, inst.Version, inst.Role, spec.SpecVersionInfo().Engine, q.state.SharedTaskOf(run)}
	pending.template = q.templates[key]
	if pending.template == nil {
		pending.template = &runTemplate{key: key, spec: spec, compiled: offers.Compile(&q.cfg.Offers, spec)}
		q.templates[key] = pending.template
	}

	pending.template.refs++
	n.IsOnVolumes = inst.VolumesOf != ""
	n.Spec = pending.template.spec
	n.Compiled = pending.template.compiled
	n.LaunchSpec = func() core.RunSpec { return q.planner.LaunchSpec(n.Instance) }
	return n, true
}

// releaseTemplate drops the template of a run if no other waiting run uses it.
func (q *Queue) releaseTemplate(pending *pendingSpec) {
	t := pending.template
	if t == nil {
		return
	}

	t.refs--
	if t.refs == 0 {
		delete(q.templates, t.key)
	}
	pending.template = nil
}
