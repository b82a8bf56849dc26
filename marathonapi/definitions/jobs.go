package definitions

import "stadion/core"

// CheckTask checks the task of a job against the app rules that protect the server and the agents: size limits,
// constraints and their cost, fetch URIs, and Stadion's control labels. The violations use the field paths of an app.
func (c *Config) CheckTask(t *core.JobTask) core.Violations {
	var v violations
	a := appUnderCheck{App: t.App(core.JobsRoot)}
	ruleSizes(c, a, &v)
	ruleFetch(c, a, &v)
	c.checkSteering(a.Labels, &v)
	if v.Has("/constraints") {
		return v
	}
	check := constraintChecks()
	for _, con := range a.Constraints {
		con.HasValue = true
		if text := check(con); text != "" {
			v.Add("/constraints", con.Field+": "+text)
		}
	}
	if text, err := core.EncodeJSON(t); err == nil && len(text) > c.maxBytes() {
		v.Add("/", tooMany(len(text), "bytes", c.maxBytes()))
	}
	return v
}
