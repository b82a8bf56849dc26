package machine

import (
	"strconv"

	"stadion/core"
	"stadion/deployments"
)

// reverts tells whether a deployment takes back another one; nothing takes that back by itself.
func reverts(d *core.Deployment) bool { return d.Settings != nil && d.Settings.Revert }

// armDeadline sets the timer of the earliest deadline that a spec of the deployment sets.
func (m *Machine) armDeadline(d *core.Deployment) {
	if reverts(d) {
		return
	}
	for _, a := range d.AffectedSpecs() {
		if s, ok := m.st.SpecAt(a.Spec, a.Version); ok {
			if n := deployments.RolloutOf(s).Deadline; n > 0 {
				m.timers.ensure(timerDeadline, d.ID, d.StartedAt.Add(ms(int64(n)*1000)))
			}
		}
	}
}

// deadlinePassed takes back a deployment that ran too long.
func (m *Machine) deadlinePassed(id string) {
	if d, ok := m.st.Deployment(id); ok {
		m.takeBack(d, "its deadline has passed")
	}
}

// countFailure counts the failure of an instance of the version that a deployment brings in, and takes the deployment
// back at the number that the spec's label names.
func (m *Machine) countFailure(c *core.Instance) {
	if !c.Condition.IncreasesBackoff() {
		return
	}
	d, ok := m.st.DeploymentOf(c.Spec)
	if !ok || reverts(d) {
		return
	}
	spec, ok := m.st.Spec(c.Spec)
	if !ok || !spec.Stamps().UpToDate(c.Version) {
		return
	}
	limit := deployments.RolloutOf(spec).Failures
	if limit == 0 {
		return
	}
	n := *d
	r := core.Rollout{}
	if d.Settings != nil {
		r = *d.Settings
	}
	r.Failures++
	n.Settings = &r
	m.st.PutDeployment(&n)
	if r.Failures >= limit {
		m.takeBack(&n, strconv.Itoa(r.Failures)+" new instances failed")
	}
}

// takeBack reverts a deployment as a client could (behaviour.md 2.5).
func (m *Machine) takeBack(d *core.Deployment, why string) {
	if _, err := m.revert(d, core.Author{Client: core.ClientServer}, why); err != nil {
		m.log(true, "", "deployment %s cannot be taken back, although %s: %v", d.ID, why, err)
		return
	}
	m.log(true, "", "deployment %s is taken back: %s", d.ID, why)
}
