package alerts

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"stadion/core"
	"stadion/core/state"
)

// teamRateLimit is the maximum number of messages about one team's alerts within rateWindow, to all receivers together.
// The limit of a receiver is not enough, because users choose the receivers.
const teamRateLimit = 30

// teamOf returns the team that owns the subject of an alert. The subject may have been deleted.
func teamOf(snap *state.Snapshot, a *core.Alert) core.Team {
	owner := core.WholeTree
	if e, isJob := snap.Job(a.Job); isJob {
		owner = e.State.Scope
	} else if versions := snap.SpecVersions(a.Path); len(versions) > 0 {
		owner = versions[len(versions)-1].SpecVersionInfo().Owner.Scope
	}
	return core.TeamAt(a.Subject(), owner)
}

// teamsOf returns the teams for whose sake a message is sent. These are the teams of the alerts that have changed or
// resolved, or of all alerts if the message is a reminder.
func teamsOf(snap *state.Snapshot, m *message) (teams []core.Team) {
	alerts := slices.Concat(m.firing[:m.changed], m.resolved)
	if len(alerts) == 0 {
		alerts = m.firing
	}

	isListed := map[core.Team]bool{}
	for _, a := range alerts {
		if team := teamOf(snap, a); !isListed[team] {
			isListed[team] = true
			teams = append(teams, team)
		}
	}
	return teams
}

// interleaveTeams sorts alerts so that the teams take turns. A message that is too long for all alerts then still names
// the first alerts of every team.
func interleaveTeams(snap *state.Snapshot, alerts []*core.Alert) {
	counts := map[core.Team]int{}
	turns := make(map[*core.Alert]int, len(alerts))
	for _, a := range alerts {
		team := teamOf(snap, a)
		turns[a] = counts[team]
		counts[team]++
	}
	slices.SortStableFunc(alerts, func(a, b *core.Alert) int { return cmp.Compare(turns[a], turns[b]) })
}

// teamLimiter counts the recent messages of each team. It is safe for concurrent use, and its zero value is ready.
type teamLimiter struct {
	mu        sync.Mutex
	sentAt    map[core.Team][]core.Timestamp // oldest first; at most teamRateLimit entries per team
	isLimited map[core.Team]bool             // teams that have had a message withheld since they last had no recent messages
}

// expire forgets the messages that were sent at least window before now.
func (l *teamLimiter) expire(now core.Timestamp, window time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.sentAt == nil {
		l.sentAt = map[core.Team][]core.Timestamp{}
		l.isLimited = map[core.Team]bool{}
	}

	for team, times := range l.sentAt {
		l.sentAt[team] = slices.DeleteFunc(times, func(at core.Timestamp) bool { return now.Sub(at) >= window })
	}
	maps.DeleteFunc(l.sentAt, func(_ core.Team, times []core.Timestamp) bool { return len(times) == 0 })
	maps.DeleteFunc(l.isLimited, func(team core.Team, _ bool) bool { return l.sentAt[team] == nil })
}

// permit is the result of teamLimiter.acquire.
type permit struct {
	team      core.Team
	isGranted bool
	isFirst   bool // this is the team's first withheld message
}

// acquire charges a message to the team with the fewest recent messages among the given teams, of which there must be at
// least one. A team at its limit therefore does not delay a message that also concerns another team.
func (l *teamLimiter) acquire(teams []core.Team, now core.Timestamp) permit {
	l.mu.Lock()
	defer l.mu.Unlock()

	team := slices.MinFunc(teams, func(a, b core.Team) int { return cmp.Compare(len(l.sentAt[a]), len(l.sentAt[b])) })
	if len(l.sentAt[team]) >= teamRateLimit {
		isFirst := !l.isLimited[team]
		l.isLimited[team] = true
		return permit{team: team, isFirst: isFirst}
	}
	l.sentAt[team] = append(l.sentAt[team], now)
	return permit{team: team, isGranted: true}
}

// release returns the permit of a message that was not sent.
func (l *teamLimiter) release(p permit) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.isGranted {
		l.sentAt[p.team] = l.sentAt[p.team][:len(l.sentAt[p.team])-1]
	}
}
