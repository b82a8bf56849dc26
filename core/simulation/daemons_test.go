package simulation

import (
	"slices"
	"time"

	"stadion/core"
	"stadion/core/state"
)

const seenDaemonTask = "daemon tasks"

// asRandomDaemon turns some apps into daemons. The choice is made for every new definition, so apps also gain and lose
// the label while they run.
func (c *client) asRandomDaemon(a *core.App) {
	if c.w.opt.Daemons && c.w.rnd.IntN(3) == 0 {
		a.Labels[core.LabelDaemon], a.Instances = "true", min(a.Instances, 1)
		a.RequirePorts, a.PortDefinitions[0].Port = false, 0 // Another task could take a fixed port as its random port.
	}
}

// isDaemonTask reports whether a task was launched with the definition of a daemon.
func (j *checker) isDaemonTask(t *Task) bool {
	for _, spec := range j.versions {
		if spec.SpecID() == t.Name.Spec && core.IsDaemon(spec) && spec.SpecVersion().String() == t.Version {
			return true
		}
	}
	return false
}

// checkDaemonLaunch checks that no agent runs two instances of one daemon (G-60, G-64). It is called for every launch.
func (j *checker) checkDaemonLaunch(t *Task) {
	if !j.w.opt.Daemons || !j.isDaemonTask(t) {
		return
	}
	// A daemon version may be relaunched anywhere once the label has been removed from the app.
	if l := j.w.leader; l.m != nil {
		if current, exists := l.m.State().Spec(t.Name.Spec); exists && !core.IsDaemon(current) {
			return
		}
	}
	j.w.Seen[seenDaemonTask]++
	for _, other := range t.agent.tasks {
		if other != t && other.Alive() && !other.foreign && other.Name.Spec == t.Name.Spec && j.isDaemonTask(other) {
			j.w.fail("G-60: agent %s runs both %s and %s", t.agent.info.ID, other.ID, t.ID)
		}
	}
}

// wantedTasks returns the number of tasks that a spec must have at the end. It counts the agents of a daemon itself,
// without relying on the scheduler's knowledge of them.
func (w *World) wantedTasks(spec core.RunSpec) (n int) {
	if !core.IsDaemon(spec) || spec.InstanceCount() == 0 {
		return spec.InstanceCount()
	}
	engine := spec.SpecLabels()[core.LabelEngine]
	if stored := spec.SpecVersionInfo().Engine; stored != "" {
		engine = stored
	}
	for _, a := range w.agents() {
		if !a.gone && !a.abandoned && a.info.Engine == core.ParseEngine(engine) {
			n++
		}
	}
	return n
}

// involvesDaemon reports whether a spec is a daemon in one of the views, or has an instance that was one. The limits of
// an ordinary upgrade do not apply to such a spec.
func involvesDaemon(id core.PathID, views ...*state.View) bool {
	return slices.ContainsFunc(views, func(v *state.View) bool {
		spec, _ := v.Spec(id)
		found := core.IsDaemon(spec)
		for i := range v.InstancesOf(id) {
			spec, _ = v.SpecOf(i)
			found = found || core.IsDaemon(spec)
		}
		return found
	})
}

// addFilter records that a role has declined the agent's resources for a number of seconds.
func (a *agent) addFilter(role string, now core.Timestamp, seconds float64) {
	until := now + core.Timestamp(seconds*1000)
	if seconds < time.Hour.Seconds() {
		a.filteredUntil = until
		return
	}
	if a.idleUntil == nil {
		a.idleUntil = map[string]core.Timestamp{}
	}
	a.idleUntil[role] = until
}
