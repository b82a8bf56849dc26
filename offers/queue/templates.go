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
	task    *core.JobTask
}

// runTemplate holds the compiled requirements that the waiting runs of one job or workflow step share. Without it,
// every waiting run would hold its own copy of the task's labels, variables and patterns.
type runTemplate struct {
	key      templateKey
	spec     core.RunSpec
	compiled *offers.Compiled
	users    int
}

// newNeed compiles the requirements of a waiting instance. It returns false if the definition is unknown.
func (q *Queue) newNeed(d *pendingSpec, i *core.Instance) (*offers.Need, bool) {
	spec, known := q.planner.Spec(i)
	if !known {
		return nil, false
	}
	n := &offers.Need{Spec: spec, EnforceRole: q.enforces(i.Spec)}
	run, isRun := q.st.LiveRun(i.Spec)
	if !isRun {
		n.Compiled = offers.Compile(&q.cfg.Offers, spec)
		return n, true
	}
	q.releaseTemplate(d)
	key := templateKey{run.Job, i.Version, i.Role, q.st.SharedTaskOf(run)}
	if d.template = q.templates[key]; d.template == nil {
		d.template = &runTemplate{key: key, spec: spec, compiled: offers.Compile(&q.cfg.Offers, spec)}
		q.templates[key] = d.template
	}
	d.template.users++
	n.Spec, n.Compiled = d.template.spec, d.template.compiled
	n.LaunchSpec = func() core.RunSpec { return q.planner.LaunchSpec(n.Instance) }
	return n, true
}

// releaseTemplate drops the template of a run if no other waiting run uses it.
func (q *Queue) releaseTemplate(d *pendingSpec) {
	if t := d.template; t != nil {
		if t.users--; t.users == 0 {
			delete(q.templates, t.key)
		}
		d.template = nil
	}
}
