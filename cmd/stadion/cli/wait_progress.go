package cli

import (
	"cmp"
	"fmt"
	"time"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

// A good release also fails its first checks, and may wait briefly for an agent. These durations keep it quiet.
const (
	longWait       = 30 * time.Second // without a further ready instance, after which any wait is explained
	briefProblem   = 5 * time.Second  // after which a problem other than a failing check is explained
	deadlineNotice = 10 * time.Second // before the deadline of a release, from which any wait is explained
)

const failingRequestsText = "the instances are running, but their requests fail"

// progressOf summarizes a running deployment.
func progressOf(d *types.DeploymentStatus) *progress {
	p := &progress{text: "waiting for the instances of " + string(d.Title) + " to stop"}
	if d.Desired > 0 {
		p.text = formatRatio(d.Ready, d.Desired) + " new instances ready"
	}

	old := 0
	for _, s := range d.Steps {
		old += s.Old.Serving
	}
	if old > 0 && d.Desired > 0 {
		p.text += ", " + format.Count(old, "old instance") + " available"
	}
	return p.explain(d.Diagnosis)
}

// explain adds a diagnosis, which may be nil, and returns p.
func (p *progress) explain(d *core.Diagnosis) *progress {
	if d == nil {
		return p
	}

	p.reason, p.outlook = d.Sentence, d.Outlook
	if d.HasProblem {
		p.fix = cmp.Or(d.FindAdvice(core.AdvicePromote), d.FindAdvice(core.AdviceRollback))
	} else if d.Reason == "kill" { // The server's sentence names one instance after another.
		p.reason = "Waiting for old instances to finish their requests and stop."
	}
	return p
}

// steadyProgress describes what an app or pod is still waiting for. It returns nil once all instances have served for the
// duration given by --steady.
func (w *changeWatcher) steadyProgress(s *watchedSpec) *progress {
	switch {
	case s.StatusDetail == nil:
		return &progress{text: "checking the members of " + w.title}
	case isStartingBesideCanaries(s.StatusDetail):
		return &progress{subject: s.ID, text: format.Count(s.Tally.Starting, "instance") + " starting"}
	case s.servingSince.IsZero():
		p := &progress{subject: s.ID, text: formatRatio(s.Serving, s.Desired) + " instances available"}
		return p.explain(s.Diagnosis)
	case w.failsRequests(s.StatusDetail):
		return &progress{subject: s.ID, text: failingRequestsText}
	case s.Desired > 0 && s.provenFor < w.steady && time.Since(s.servingSince) < w.steady:
		return &progress{text: "all instances have started and must stay up for " + format.Duration(w.steady), isSettling: true}
	}
	return nil
}

// progressRows returns one row for each watched app and pod. The deployment is nil unless it is running.
func (w *changeWatcher) progressRows(d *types.DeploymentStatus) (rows []*progress) {
	if d != nil {
		for _, step := range d.Steps {
			rows = append(rows, w.progressRow(step, d.Deadline))
		}
		return rows
	}

	for _, id := range w.ids() {
		if s := w.specs[id]; s.StatusDetail != nil {
			step := types.DeploymentStep{Spec: id, State: "Done", Desired: s.Desired, New: s.Tally}
			step.New.Serving = max(step.New.Serving, s.Serving) // An instance whose requests fail is still ready.
			step.New.Failing -= step.New.Serving - s.Tally.Serving
			rows = append(rows, w.progressRow(step, core.ReleaseDeadline{}))
		}
	}
	return rows
}

// progressRow describes one app or pod. Its state is coarse, so that the length of a log does not grow with the number of instances.
func (w *changeWatcher) progressRow(step types.DeploymentStep, deadline core.ReleaseDeadline) *progress {
	s := cmp.Or(w.specs[step.Spec], &watchedSpec{})
	ready := min(step.New.Serving, step.Desired)
	row := &progress{subject: step.Spec, bar: instanceBar(step.New, step.Desired)}

	noun := "instances"
	if w.isRollback {
		noun = "restored instances"
	} else if s.isReleased {
		noun = "new instances"
	}
	row.text = formatRatio(ready, step.Desired) + " " + noun + " ready"

	hasStarted := step.New.Total() > 0
	switch {
	case step.State == "Next" && !hasStarted:
		row.text = "waiting for other apps"
		return row
	case step.Desired == 0 && step.State == "Done":
		row.text, row.isSettling = "stopped", true
	case step.Desired == 0:
		row.text = "stopping"
	case ready < step.Desired && s.StatusDetail != nil && s.Diagnosis.FindAdvice(core.AdvicePromote) != nil:
		row.state = w.deployment + " canaries " + row.text // The number stays until the promotion.
	case ready < step.Desired:
		row.state = w.deployment + " starting"
	case w.failsRequests(s.StatusDetail):
		row.text = failingRequestsText
	default:
		row.state, row.isSettling = w.deployment+" ready", true
		if w.steady > 0 {
			row.text += ", watching for failures"
		}
	}

	// An app that has finished its step only waits for the others, which have their own rows.
	isFinished := row.isSettling && step.State == "Done"
	if s.StatusDetail == nil || isFinished {
		return row
	}

	hasDeadline := !row.isSettling && deadline.At != 0 && isProtected(s.StatusDetail)
	remaining := deadline.At.Sub(w.now())
	isUnusual := s.recordProgress(ready) || (hasDeadline && remaining <= deadlineNotice)
	if !isUnusual || s.Diagnosis == nil {
		return row
	}

	if hasDeadline {
		consequence := "rolled back"
		if deadline.WillRetry {
			consequence = "retried on another agent"
		}
		row.deadline = fmt.Sprintf("If this continues, the release is %s by its deadline in %s.", consequence, format.Duration(remaining))
	}
	return row.explain(s.Diagnosis)
}

// recordProgress records the number of ready instances, and reports whether the wait has become unusual.
func (s *watchedSpec) recordProgress(ready int) (isUnusual bool) {
	if ready > s.mostReady || s.advancedAt.IsZero() {
		s.mostReady, s.advancedAt = ready, time.Now()
	}

	d := s.Diagnosis
	isChecking := d != nil && (d.Reason == "health" || d.Reason == "readiness")
	if d == nil || !d.HasProblem || isChecking {
		s.problemSince = time.Time{}
	} else if s.problemSince.IsZero() {
		s.problemSince = time.Now()
	}

	hasLastingProblem := !s.problemSince.IsZero() && time.Since(s.problemSince) >= briefProblem
	return hasLastingProblem || time.Since(s.advancedAt) >= longWait
}
