package server

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/core/state"
	"stadion/leader/machine"
)

// A health check that cannot connect may have failed because of the leader's own network. That includes a refused connection,
// because a firewall can cause it. Each such failure therefore triggers a connect test, and the task is not killed before a test
// has finished or while any server can connect. The first failure never kills, so the test usually delays nothing.
//
// While another server connects to a task that the leader cannot connect to, the tests also measure which agents each server
// reaches. The leader resigns if a standby reaches more (reachability.go).

const (
	opinionInterval = 500 * time.Millisecond // minimum time between two connect tests
	// opinionLifetime is how long a connection protects a task after its server has stopped responding. It covers a restart.
	opinionLifetime = time.Minute
	maxNamedAgents  = 3
)

// checkID identifies one health check of one task.
type checkID struct {
	instance core.InstanceID
	task     core.TaskID
	index    int
}

// doubt is a health check whose latest probe could not connect.
type doubt struct {
	address  string
	isSilent bool      // the connection was not even refused
	isDue    bool      // the check has failed since its last test
	testedAt time.Time // zero before the first test
	// localError is the reason why the probe was not sent, or "" if it was.
	localError string

	reachedBy  string // a server that has connected, or ""
	reachedAt  time.Time
	isDisputed bool // another server has connected in a test in which the leader has not
}

// secondOpinion finds out during one term whether the tasks that the leader cannot connect to accept other servers.
type secondOpinion struct {
	identity string
	test     func(context.Context, []string) (results connectResults, hasStandbys bool, err error) // see connectTester.run

	mu      sync.Mutex
	doubts  map[checkID]*doubt // at most one for each running check
	isAlone bool               // the latest test has found no standby
	reach   agentReach         // nil unless a doubt is disputed
	problem string

	surveyedAt time.Time // when the witnesses were last selected; used only by run
}

func newSecondOpinion(tester connectTester) *secondOpinion {
	return &secondOpinion{identity: tester.identity, test: tester.run, doubts: map[checkID]*doubt{}}
}

// seekSecondOpinions runs the term's connect tests and makes their results known, until ctx is canceled.
func (t *term) seekSecondOpinions(ctx context.Context) {
	t.front.health.opinion.Store(t.opinion)
	defer t.front.health.opinion.CompareAndSwap(t.opinion, nil)

	t.opinion.run(ctx, t.loop.Snapshot)
}

// review records the result of a probe, and returns it with the other servers' opinion.
func (s *secondOpinion) review(input machine.Input) machine.Input {
	report, isHealthReport := input.(machine.HealthReport)
	if !isHealthReport {
		return input
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	id := checkID{instance: report.Instance, task: report.Task, index: report.Check}
	if report.FailedAddress == "" {
		delete(s.doubts, id)
		return report
	}

	d := s.doubts[id]
	if d == nil || d.address != report.FailedAddress {
		d = &doubt{address: report.FailedAddress}
		s.doubts[id] = d
	}
	d.isDue = true
	d.isSilent = report.Outcome == machine.ProbeUnanswered
	d.localError = ""
	if report.Outcome == machine.ProbeNotSent {
		d.localError = report.Cause
	}

	isAwaitingTest := d.testedAt.IsZero() && !s.isAlone
	report.IsInDoubt = isAwaitingTest || d.reachedBy != ""
	if d.isDisputed {
		report.Cause += "; the task is not killed, because the server " + d.reachedBy + " can connect to it"
	}
	return report
}

// run tests the doubts until ctx is canceled.
func (s *secondOpinion) run(ctx context.Context, snapshot func() *state.Snapshot) {
	_, hasStandbys, err := s.test(ctx, nil)
	s.mu.Lock()
	s.isAlone = err == nil && !hasStandbys
	s.mu.Unlock()

	// The interval is a minimum, which periodic.Sleep would not keep.
	for ctxtime.Sleep(ctx, opinionInterval) {
		s.runRound(ctx, &snapshot().View)
	}
}

// runRound runs one connect test if any is due.
func (s *secondOpinion) runRound(ctx context.Context, view *state.View) {
	isSurveyDue := time.Since(s.surveyedAt) >= reachInterval
	due := s.selectDue(view, isSurveyDue)
	var witnesses map[string][]witness
	if isSurveyDue {
		witnesses = s.survey(view)
		s.surveyedAt = time.Now()
	}

	var addresses []string
	for _, d := range due {
		addresses = append(addresses, d.address)
	}
	for _, list := range witnesses {
		for _, w := range list {
			addresses = append(addresses, w.address)
		}
	}
	if len(addresses) == 0 {
		return
	}

	slices.Sort(addresses)
	results, hasStandbys, err := s.test(ctx, slices.Compact(addresses))
	if err != nil {
		return // The doubts stay due. Without etcd, no kill could be stored anyway.
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.isAlone = !hasStandbys
	for _, d := range due {
		d.record(results, s.identity)
	}
	if witnesses != nil {
		s.reach = newAgentReach(witnesses, results)
	}
}

// selectDue forgets the doubts about tasks that no longer run, and returns the doubts for the next test. If they do not all fit,
// it prefers those whose last test is oldest. With isSurveyDue, it includes the protected tasks, so that the protection does not
// outlast its reason by a long check interval.
func (s *secondOpinion) selectDue(view *state.View, isSurveyDue bool) (due []*doubt) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for id, d := range s.doubts {
		i, exists := view.Instance(id.instance)
		if !exists || i.Condition != core.Running || i.Tasks[0].ID != id.task {
			delete(s.doubts, id)
			continue
		}

		// A starting task refuses connections, and its failures do not count. A new leader also grants the grace period to
		// tasks that have already served.
		health := view.Health(id.instance)
		hasCountedFailure := health != nil && id.index < len(health.Results) && health.Results[id.index].ConsecutiveFailures > 0
		shouldListen := hasCountedFailure || i.WasAvailable
		needsTest := d.isDue || (isSurveyDue && d.reachedBy != "")
		if shouldListen && needsTest {
			due = append(due, d)
		}
	}

	slices.SortFunc(due, func(a, b *doubt) int { return a.testedAt.Compare(b.testedAt) })
	return due[:min(len(due), maxConnectAddresses/2)]
}

// record stores the results of a test that has included the doubt.
func (d *doubt) record(results connectResults, leader string) {
	d.isDue = false
	d.testedAt = time.Now()

	for _, server := range slices.Sorted(maps.Keys(results)) {
		if results[server][d.address] {
			d.reachedBy = server
			d.reachedAt = d.testedAt
			d.isDisputed = !results[leader][d.address]
			return
		}
	}

	_, hasRevoked := results[d.reachedBy]
	if hasRevoked || time.Since(d.reachedAt) > opinionLifetime {
		d.reachedBy = ""
		d.isDisputed = false
	}
}

// survey updates the problem. It returns the witnesses by which the servers must be compared, or nil if no doubt is disputed.
func (s *secondOpinion) survey(view *state.View) map[string][]witness {
	unreached, hasDispute := s.unreachedChecks()
	var witnesses map[string][]witness
	if len(unreached) > 0 {
		witnesses = selectWitnesses(view)
	}

	var hosts []string
	for _, list := range witnesses {
		if !slices.ContainsFunc(list, func(w witness) bool { return !unreached[w.check] }) {
			hosts = append(hosts, list[0].instance.Agent.Host)
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.problem = strings.TrimSpace(s.describeUnsentChecks() + " " + describeUnreachedAgents(hosts))
	if !hasDispute || len(witnesses) == 0 {
		s.reach = nil
		return nil
	}
	return limitAgents(witnesses)
}

// unreachedChecks returns the checks that are silent or disputed, and reports whether any of them is disputed.
func (s *secondOpinion) unreachedChecks() (unreached map[checkID]bool, hasDispute bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	unreached = map[checkID]bool{}
	for id, d := range s.doubts {
		if d.isSilent || d.isDisputed {
			unreached[id] = true
		}
		hasDispute = hasDispute || d.isDisputed
	}
	return unreached, hasDispute
}

// describeUnsentChecks returns sentences about the checks whose latest probe was not sent, or "". The caller must hold s.mu.
func (s *secondOpinion) describeUnsentChecks() string {
	var causes []string
	for _, d := range s.doubts {
		if d.localError != "" {
			causes = append(causes, d.localError)
		}
	}
	if len(causes) == 0 {
		return ""
	}

	return fmt.Sprintf("The leader cannot send %d of its health checks: %s. The tasks keep their last results, and new tasks do not "+
		"become healthy. %s", len(causes), slices.Min(causes), localErrorAdvice)
}

func describeUnreachedAgents(hosts []string) string {
	if len(hosts) == 0 {
		return ""
	}

	slices.Sort(hosts)
	names := strings.Join(hosts[:min(len(hosts), maxNamedAgents)], ", ")
	if len(hosts) > maxNamedAgents {
		names += fmt.Sprintf(" and %d more agents", len(hosts)-maxNamedAgents)
	}
	return "The leader's health checks cannot reach the tasks on " + names + ". Check the network and the firewalls in between."
}

// agentReach returns which agents each server reaches. It returns nil unless another server reaches a task that the leader
// does not reach.
func (s *secondOpinion) agentReach() agentReach {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reach
}

// unreachedAgentsProblem returns a sentence that names the agents that this leader's checks do not reach, or "".
func (h *healthCheck) unreachedAgentsProblem() string {
	s := h.opinion.Load()
	if s == nil {
		return ""
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	return s.problem
}
