package definitions

import "stadion/core"

// CheckTask holds the task of a job to the rules of apps that protect server and agents: sizes, constraints and their
// cost, what is fetched, labels that steer. Paths are those of an app.
func (c *Config) CheckTask(t *core.JobTask) core.Violations {
	var v violations
	a := t.App(core.JobsRoot)
	ruleSizes(c, a, &v)
	ruleFetch(c, a, &v)
	c.checkSteering(a.Labels, &v)
	if n := len(a.Constraints); n > MaxConstraints {
		v.Add("/constraints", tooMany(n, "constraints", MaxConstraints))
		return v
	}
	check := constraintChecks()
	for _, con := range a.Constraints {
		if _, text := makeConstraint([]string{con.Field, con.Operator, con.Value}, check); text != "" {
			v.Add("/constraints", con.Field+": "+text)
		}
	}
	if text, err := core.EncodeJSON(t); err == nil && len(text) > c.maxBytes() {
		v.Add("/", tooMany(len(text), "bytes", c.maxBytes()))
	}
	return v
}
