package machine

import "stadion/core"

// The leader assumes that its own network is at fault only if at least this many instances and apps are silent.
const (
	minOutageInstances = 5
	minOutageApps      = 2
)

// checkTracker tracks the health checks that the server runs against the tasks of one engine. Its purpose is to
// distinguish failing tasks from an outage, in which the leader cannot reach the tasks. A check is silent if its last
// probe could not reach the host. A check is tracked only after its first response, so a new version that hangs does not
// look like an outage.
//
// The checks are counted by group, because a user can create any number of checks, instances and apps.
type checkTracker struct {
	checks    map[probeKey]trackedCheck
	instances checkGroups[core.InstanceID]
	agents    checkGroups[string]
	apps      checkGroups[core.PathID]
	teams     checkGroups[core.Team]
	operators checkGroups[bool] // the group true has the checks of apps that no restricted user owns

	lastResponse core.Timestamp // when any check on the engine last got a response
	outageSince  core.Timestamp // 0 unless the engine is in safe mode for silent checks
	recoveredAt  core.Timestamp // when the last outage ended because the checks got responses again
}

// trackedCheck is one check of one instance.
type trackedCheck struct {
	agent       string
	app         core.PathID
	team        core.Team
	silentSince core.Timestamp // time of the first probe without a response since the last response, or 0
}

// checkCount counts the tracked checks of a group, and the silent checks among them.
type checkCount struct{ all, silent int }

func (c checkCount) isAllSilent() bool    { return c.silent > 0 && c.silent == c.all }
func (c checkCount) isMostlySilent() bool { return 2*c.silent > c.all }

// checkGroups counts the checks in each group of one kind, such as agents.
type checkGroups[K comparable] struct {
	counts map[K]checkCount // has no empty groups
	silent int              // number of silent groups
}

// add changes the counts of a group. isSilent must be the same function in every call.
func (g *checkGroups[K]) add(key K, delta checkCount, isSilent func(checkCount) bool) {
	if g.counts == nil {
		g.counts = make(map[K]checkCount)
	}

	count := g.counts[key]
	if isSilent(count) {
		g.silent--
	}

	count.all += delta.all
	count.silent += delta.silent
	if isSilent(count) {
		g.silent++
	}

	g.counts[key] = count
	if count.all == 0 {
		delete(g.counts, key)
	}
}

func (g *checkGroups[K]) isMostlySilent() bool { return 2*g.silent > len(g.counts) }

// count adds a check to its groups if sign is 1, and removes it if sign is -1. One response proves that an instance and
// its agent are reachable. Apps and teams are spread over agents, of which an outage may affect only a part.
func (t *checkTracker) count(k probeKey, check trackedCheck, sign int) {
	delta := checkCount{all: sign}
	if check.silentSince != 0 {
		delta.silent = sign
	}

	t.instances.add(k.instance, delta, checkCount.isAllSilent)
	t.agents.add(check.agent, delta, checkCount.isAllSilent)
	t.apps.add(check.app, delta, checkCount.isMostlySilent)
	t.teams.add(check.team, delta, checkCount.isMostlySilent)
	t.operators.add(!check.team.IsRestricted, delta, checkCount.isMostlySilent)
}

func (t *checkTracker) put(k probeKey, check trackedCheck) {
	t.remove(k)
	t.checks[k] = check
	t.count(k, check, 1)
}

func (t *checkTracker) remove(k probeKey) {
	if check, isTracked := t.checks[k]; isTracked {
		t.count(k, check, -1)
		delete(t.checks, k)
	}
}

// isOutage reports whether most agents and most teams are silent. One agent or the apps of one restricted user are
// never enough.
func (t *checkTracker) isOutage() bool {
	isLargeEnough := t.instances.silent >= minOutageInstances && t.apps.silent >= minOutageApps && t.agents.silent >= minFailedAgents
	isWidespread := t.agents.isMostlySilent() && t.teams.isMostlySilent()
	exceedsOneRestrictedTeam := t.teams.silent > 1 || t.operators.counts[true].isMostlySilent()

	return isLargeEnough && isWidespread && exceedsOneRestrictedTeam
}

// acceptFailures ends an outage although the checks are still silent. It stops tracking those checks, so their
// instances are killed as usual.
func (t *checkTracker) acceptFailures() {
	for k, check := range t.checks {
		if check.silentSince != 0 {
			t.remove(k)
		}
	}

	t.outageSince = 0
}

// markResponding starts tracking a check, or records that it gets responses again.
func (m *Machine) markResponding(i *core.Instance, k probeKey) {
	t := &m.connectionOf(i).checks
	if check, isTracked := t.checks[k]; isTracked && check.silentSince == 0 {
		return
	}

	if spec, exists := m.state.Spec(i.Spec); exists {
		t.put(k, trackedCheck{agent: i.Agent.ID, app: i.Spec, team: core.TeamOf(spec)})
	} else {
		t.remove(k)
	}
}

// trackCheck records the result of a health check that the server ran.
func (m *Machine) trackCheck(i *core.Instance, k probeKey, outcome ProbeOutcome) {
	c := m.connectionOf(i)
	if outcome != ProbeUnanswered {
		c.checks.lastResponse = m.now
		m.markResponding(i, k)
	} else if check, isTracked := c.checks.checks[k]; isTracked && check.silentSince == 0 {
		check.silentSince = m.now
		c.checks.put(k, check)
	}

	m.updateCheckOutage(c)
}

// untrackCheck stops tracking a check that is no longer run.
func (m *Machine) untrackCheck(k probeKey) {
	for _, c := range m.connections {
		c.checks.remove(k)
		m.updateCheckOutage(c)
	}
}

// updateCheckOutage enters or leaves safe mode, depending on whether the tracked checks indicate an outage.
func (m *Machine) updateCheckOutage(c *connection) {
	t := &c.checks
	isOutage := t.isOutage() && m.cfg.SafeModeTimeoutMs > 0
	wasOutage := t.outageSince != 0
	if isOutage == wasOutage {
		return
	}

	if isOutage {
		t.outageSince = m.now
	} else {
		t.outageSince = 0
		t.recoveredAt = m.now
	}

	m.publishSafeModes()
}

// canKillUnhealthy reports whether an instance may be killed now that one of its checks has failed too often. The
// outcome is that of the last probe. If the result is false, the decision is made again at the next failure.
func (m *Machine) canKillUnhealthy(i *core.Instance, k probeKey, hc core.HealthCheck, outcome ProbeOutcome) bool {
	c := m.connectionOf(i)
	t := &c.checks
	spec, _ := m.specFor(i)
	switch {
	case !c.canKill(): // the kill would be sent later, when the task may be healthy again
		return false
	case m.inMassLoss(c) && m.state.HasWaiting(i.Spec): // the remaining agents may have no room for a replacement
		return false
	case !m.canLaunch(m.withCurrentEngine(spec, i)): // the task may still recover
		return false
	case outcome != ProbeUnanswered: // any response shows that the leader's network is not the cause
		return true
	case t.outageSince != 0:
		return false
	}

	// A check that never got a response, or that has been silent for as long as safe mode lasts, gets no more time.
	since := t.checks[k].silentSince
	if since == 0 || m.now >= m.safeModeDeadline(since) {
		return true
	}

	// After an outage, allow enough time for every check to run once over the restored network.
	if m.now < t.recoveredAt.Add(ms(int64(hc.IntervalSeconds+hc.TimeoutSeconds)*1000)) {
		return false
	}

	// An outage is detected only after most checks are silent, and a check with a short interval can reach its failure
	// limit before then. Kill the instance only if another check has got a response since this check became silent,
	// because that shows that the network works.
	isOutagePossible := len(t.instances.counts) >= minOutageInstances && len(t.agents.counts) >= minFailedAgents
	return !isOutagePossible || t.lastResponse >= since
}
