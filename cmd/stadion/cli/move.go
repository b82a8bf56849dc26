package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/pflag"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/checks/assess"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

type moveOptions struct {
	releaseOptions
	to                    string
	anyway                bool
	parallel, maxFailures int
}

func (o *moveOptions) addFlags(f *pflag.FlagSet) {
	f.StringVar(&o.to, "to", "", "Target `ENGINE`: mesos or kubernetes")
	f.BoolVar(&o.dryRun, "dry-run", false, "Show what would move without moving anything")
	f.BoolVar(&o.anyway, "anyway", false, "Also move apps that need attention")
	f.IntVar(&o.parallel, "parallel", 5, "Move up to `N` apps at the same time")
	f.IntVar(&o.maxFailures, "max-failures", 3, "Stop starting moves after `N` have failed")
	f.DurationVar(&o.timeout, "timeout", 0, "`TIME` after which the move of an app is rolled back")
	o.addRollbackFlag(f)
}

// move moves an app, a pod, a job or all members of a group to another engine.
func (c *invocation) move(o *moveOptions, args []string) error {
	if o.to == "" || o.parallel < 1 || o.maxFailures < 1 {
		return exitErrorf(exitUsage, "--to is required, and --parallel and --max-failures must be at least 1.")
	}
	if o.to != core.Mesos.String() && o.to != kubernetesEngine {
		return exitErrorf(exitUsage, "--to must be mesos or kubernetes. To run an app on another agent, change its constraints.")
	}

	id, err := c.resolveMoveTarget(args[0])
	if err != nil {
		return err
	}

	m := &mover{
		commonFlags:  c.commonFlags,
		relay:        c.relay,
		api:          c.api,
		out:          c.out,
		log:          c.log,
		target:       o.to,
		dryRun:       o.dryRun,
		parallel:     o.parallel,
		maxFailures:  o.maxFailures,
		timeout:      o.timeout,
		rollback:     o.rollback,
		logExcerpt:   c.logExcerpt,
		pollInterval: time.Second,
		confirm:      func(question string) error { return o.confirm(c, question, "") },
	}
	if m.gate, err = c.fetchMoveGate(o, id); err != nil {
		return err
	}
	return m.run(c.ctx, id)
}

// resolveMoveTarget returns the ID of an app, pod or group, or the path of a job. A path within /jobs selects
// only jobs.
func (c *invocation) resolveMoveTarget(ref string) (core.PathID, error) {
	if key, err := c.resolveJob(ref); err != nil || key != "" {
		return key.Path(), err
	}

	d, err := c.resolveExact(ref)
	if err == nil {
		return d.ID, nil
	}

	if id := core.PathID(ref); id.IsWithin(core.JobsRoot) {
		_, err := c.api.Engines(c.ctx, id)
		return id, err
	}
	return "", err
}

// moveRollbackWait limits the wait for the rollback of a failed move.
const moveRollbackWait = 10 * time.Minute

type mover struct {
	commonFlags
	api          *client.Client
	out, log     io.Writer
	target       string
	gate         moveGate
	dryRun       bool
	parallel     int
	maxFailures  int
	timeout      time.Duration // for each app; 0 if there is none
	rollback     string        // the policy as the server receives it
	relay        func(message string) string
	logExcerpt   func(core.TaskID) []string
	confirm      func(question string) error
	pollInterval time.Duration // time between two requests for a deployment's status
	waiting      atomic.Int32  // the number of deployments that are being polled
}

// movePlan describes how one app, pod or job is moved.
type movePlan struct {
	dependentSpec // for a job, an empty app whose ID is the job's path
	member        types.EngineMember
	blocker       string   // the reason why it cannot be moved, or empty
	onTarget      bool     // already on the target engine
	erasedData    []string // the server's warnings about data that the move erases
}

func (p *movePlan) isJob() bool { return p.member.Kind == types.MemberJob }

// name returns the ID by which the user knows the app, pod or job.
func (p *movePlan) name() core.PathID {
	if p.isJob() {
		return core.PathInGroup(p.SpecID())
	}
	return p.SpecID()
}

// describe returns a phrase for the things that the move affects, such as "2 instances" for an app or "later runs" for
// a job.
func (p *movePlan) describe() string {
	if p.isJob() {
		return "later runs"
	}
	return format.Count(p.InstanceCount(), "instance")
}

// findMembers returns a plan for each app, pod and job that an ID selects. The apps and pods are in dependency order,
// and the jobs come last.
func (m *mover) findMembers(ctx context.Context, id core.PathID) (plans []*movePlan, err error) {
	status, err := m.api.Engines(ctx, id)
	if isNotFound(err) {
		return nil, exitErrorf(exitUsage, "There is no app, pod, group or job %s.", id)
	}
	if err != nil {
		return nil, err
	}

	var jobs []*movePlan
	members := make(map[core.PathID]types.EngineMember)
	for _, member := range status.Members {
		if member.Kind == types.MemberJob {
			jobs = append(jobs, &movePlan{dependentSpec: dependentSpec{RunSpec: &core.App{ID: member.ID}}, member: member})
		} else {
			members[member.ID] = member
		}
	}
	if len(members) == 0 {
		return jobs, nil
	}

	specs, err := findWithDependencies(ctx, m.api, id)
	for _, s := range specs {
		plans = append(plans, &movePlan{dependentSpec: s, member: members[s.SpecID()]})
	}
	return append(plans, jobs...), err
}

// run moves all apps, pods and jobs that an ID selects. If all of them reach the target engine, run also stores that
// engine for the ID itself. For a group, this makes new members start on the target engine.
func (m *mover) run(ctx context.Context, id core.PathID) error {
	plans, err := m.findMembers(ctx, id)
	if err != nil {
		return err
	}

	todo, blocked, err := m.planAll(ctx, plans)
	if err != nil {
		return err
	}

	moved := 0
	if !m.dryRun {
		if err := m.confirm(fmt.Sprintf("Move %s to %s", core.PathInGroup(id), m.target)); err != nil {
			return err
		}
		moved = m.moveAll(ctx, todo)
	}

	remaining := len(todo) - moved
	fmt.Fprintf(m.log, "%d moved, %d already on the engine, %d cannot be moved, %d remaining\n",
		moved, len(plans)-len(todo)-blocked, blocked, remaining)
	switch {
	case ctx.Err() != nil:
		return exitErrorf(exitInterrupt, "Interrupted. The server finishes or rolls back the moves in progress. "+
			"Run the command again to resume.")
	case blocked > 0:
		return exitErrorf(exitFailed, "Some apps, pods or jobs cannot be moved to %s as they are. Apply the remedies above, "+
			"and then run the command again.", m.target)
	case !m.dryRun && remaining > 0:
		m.printGatewayProblem(ctx)
		return exitErrorf(exitFailed, "Some apps, pods or jobs are not on %s. Run the command again to resume.", m.target)
	case m.dryRun:
		return nil
	}
	return m.storeEngine(ctx, id)
}

// printGatewayProblem prints the problem of the first gateway that has one. A firewall between the engines also cuts off the
// gateway in Kubernetes, and the log of a failed instance then shows only that a name did not resolve.
func (m *mover) printGatewayProblem(ctx context.Context) {
	gateways, _ := m.api.Gateways(ctx) // The user may lack the permission, and the failure has already been reported.
	for _, g := range gateways {
		if g.Problem != "" {
			fmt.Fprintln(m.log, "Warning:", g.Problem)
			return
		}
	}
}

// storeEngine stores the target engine for an ID whose members have all moved.
func (m *mover) storeEngine(ctx context.Context, id core.PathID) error {
	result, err := m.api.SetEngine(ctx, id, m.request())
	if err != nil || result.Deployment == "" {
		return err
	}

	d, err := m.awaitDeployment(ctx, result.Deployment, m.timeout)
	if err == nil && d.Successor != "" {
		return exitErrorf(exitFailed, "The engine of %s was not stored: %s.", id,
			cmp.Or(d.Reason, "the deployment was canceled"))
	}
	return err
}

// planAll checks whether each app, pod and job can be moved, and prints the result. It returns the plans to carry out
// and the number of plans that are blocked.
func (m *mover) planAll(ctx context.Context, plans []*movePlan) (todo []*movePlan, blocked int, err error) {
	for _, p := range plans {
		if err := m.planMove(ctx, p); err != nil {
			return nil, 0, err
		}

		switch {
		case p.onTarget:
			fmt.Fprintf(m.out, "%s is on %s\n", p.name(), m.target)
		case p.blocker != "":
			blocked++
			fmt.Fprintf(m.out, "%s was not moved: %s\n%s", p.name(), m.relay(p.blocker), m.relay(m.gate.findings(p.SpecID())))
		default:
			todo = append(todo, p)
			if m.dryRun {
				fmt.Fprintf(m.out, "%s would be moved (%s)\n%s", p.name(), p.describe(), m.relay(m.gate.findings(p.SpecID())))
			}
			for _, warning := range p.erasedData {
				fmt.Fprintln(m.log, "Warning:", warning)
			}
			if p.member.StopsFirst && len(p.member.Instances) > 0 {
				fmt.Fprintf(m.log, "Warning: %s must never run twice, so it is unavailable until its new instance has "+
					"started.\n", p.SpecID())
			}
		}
	}

	items := m.gate.itemsOf(todo)
	if m.dryRun {
		fmt.Fprint(m.out, assess.FormatNotes(items), assess.FormatSetup(items))
	} else {
		// The move breaks callers if one of these steps is missing, so show them before the confirmation.
		fmt.Fprint(m.log, assess.FormatSetup(items))
	}
	return todo, blocked, nil
}

// planMove determines whether an app, pod or job must be moved and whether the move is possible, and records the result
// in p. It submits the move as a dry run, because the target engine may reject the definition or lack a feature that
// the definition uses.
func (m *mover) planMove(ctx context.Context, p *movePlan) error {
	switch {
	case p.member.IsOn(m.target):
		p.onTarget = true
		return nil
	case p.member.Move != "" && p.member.Engine == m.target:
		return nil
	case p.IsResident() && m.target != kubernetesEngine:
		p.blocker = fmt.Sprintf("its persistent volumes cannot be copied to Mesos; to return to its old data and lose the newer "+
			"data, suspend it and run: %s",
			m.commandf("volume rollback %s", p.SpecID()))
		return nil
	case p.IsResident():
		p.blocker = fmt.Sprintf("its persistent volumes must be copied; suspend it and run: %s",
			m.commandf("volume move %s --to %s", p.SpecID(), m.target))
		return nil
	}

	p.blocker = m.gate.blocker(p.SpecID())
	if p.blocker != "" {
		return nil
	}

	var preview struct {
		Changes []struct {
			Unsupported string `json:"unsupported"`
		} `json:"changes"`
	}
	path := urlPath("/v2/engines", p.SpecID()) + "?dryRun=true"
	err := m.api.Do(ctx, http.MethodPut, path, m.request(), &preview)
	p.erasedData = types.ListErasedData(err)

	if len(p.erasedData) > 0 {
		if !m.gate.anyway {
			p.blocker = "it needs attention; save its data and use --anyway\n  " + strings.Join(p.erasedData, "\n  ")
			return nil
		}
		err = m.api.Do(ctx, http.MethodPut, path+"&anyway=true", m.request(), &preview)
	}
	if isKind(err, core.Invalid) {
		p.blocker = err.Error()
		return nil
	}

	for _, c := range preview.Changes {
		p.blocker = cmp.Or(p.blocker, c.Unsupported)
	}
	return err
}

func (m *mover) request() types.EngineRequest { return types.EngineRequest{Engine: m.target} }

// moveAll moves up to m.parallel specs at a time, each after its dependencies. It returns the number of successful
// moves.
func (m *mover) moveAll(ctx context.Context, todo []*movePlan) (moved int) {
	type result struct {
		*movePlan
		err error
	}
	results := make(chan result)
	waiting := slices.Clone(todo)
	var active []*movePlan
	failures := 0

	// An app or pod must wait until all its dependencies have moved, so it never starts if one of them fails to move. A
	// job must wait for all apps and pods, because it may call any of them.
	isBlocked := func(p *movePlan) bool {
		return slices.ContainsFunc(todo, func(o *movePlan) bool {
			isPending := !o.onTarget && !o.isJob()
			return isPending && (p.isJob() || p.dependsOn(o.SpecID()))
		})
	}
	mayStartMore := func() bool {
		return len(active) < m.parallel && failures < m.maxFailures && ctx.Err() == nil
	}

	for {
		for n := 0; n < len(waiting) && mayStartMore(); n++ {
			if p := waiting[n]; !isBlocked(p) {
				waiting = slices.Delete(waiting, n, n+1)
				n--
				active = append(active, p)
				fmt.Fprintf(m.log, "Moving %s (%s)\n", p.name(), p.describe())
				go func() { results <- result{p, m.move(ctx, p)} }()
			}
		}

		if len(active) == 0 {
			return moved
		}

		r := <-results
		active = slices.DeleteFunc(active, func(p *movePlan) bool { return p == r.movePlan })
		if r.err != nil {
			failures++
			fmt.Fprintf(m.out, "%s was not moved: %s\n", r.name(), m.relay(r.err.Error()))
			continue
		}
		moved++
		r.onTarget = true
		fmt.Fprintf(m.out, "%s is on %s\n", r.name(), m.target)
	}
}

// move starts the move of one app, pod or job unless it is already in progress, and waits for its outcome. If the move
// continues in another deployment, it waits for that deployment too.
func (m *mover) move(ctx context.Context, p *movePlan) error {
	id := p.member.Move
	if id == "" || p.member.Engine != m.target {
		var result types.EngineResult
		path := fmt.Sprintf("%s?anyway=%t&rollback=%s", urlPath("/v2/engines", p.SpecID()), m.gate.anyway, url.QueryEscape(m.rollback))
		err := m.api.Do(ctx, http.MethodPut, path, m.request(), &result)
		if err != nil || p.isJob() {
			return err
		}
		id = result.Deployment
	}

	d, err := m.awaitDeployment(ctx, id, m.timeout)
	if err != nil || d.Status == core.Status(core.ResultDone) {
		return err
	}

	status, err := m.api.Engines(ctx, p.SpecID())
	if err != nil {
		return err
	}
	if len(status.Members) > 0 {
		switch member := status.Members[0]; {
		case member.IsOn(m.target):
			return nil
		case member.Move != "" && member.Move != id && member.Engine == m.target:
			return m.move(ctx, &movePlan{dependentSpec: p.dependentSpec, member: member})
		}
	}

	if d.Status == core.Status(core.ResultReplaced) {
		return fmt.Errorf("its deployment %s was replaced by deployment %s, which changed the app", id, d.Successor)
	}
	if d.Failure == nil {
		return fmt.Errorf("its deployment %s was canceled", id)
	}

	cause := strings.Join(append([]string{d.Failure.Cause}, m.logExcerpt(d.Failure.Task)...), "\n")

	// The rollback locks the app or pod. Wait for it to finish, so that the user can retry the move immediately. If
	// this wait times out, the rollback continues on the server.
	if _, err := m.awaitDeployment(ctx, d.Successor, moveRollbackWait); err != nil {
		return fmt.Errorf("the rollback %s is still running: %s", d.Successor, cause)
	}
	return fmt.Errorf("rolled back: %s", cause)
}

// awaitDeployment waits until a deployment has ended, and returns its status. The status is empty if the deployment is
// no longer in the history. A timeout of 0 sets no limit.
func (m *mover) awaitDeployment(ctx context.Context, id string, timeout time.Duration) (types.DeploymentStatus, error) {
	m.waiting.Add(1)
	defer m.waiting.Add(-1)

	var timedOut <-chan time.Time
	if timeout > 0 {
		timedOut = time.After(timeout + verdictWait)
	}

	for {
		// Other errors are retried, because the leader may be changing.
		d, err := m.api.DeploymentStatus(ctx, id, "")
		hasEnded := err == nil && d.Ended != 0
		switch {
		case hasEnded || isNotFound(err):
			return d, nil
		case isKind(err, core.Forbidden):
			return d, err
		}

		// All waits together send at most four requests in one interval.
		pause := m.pollInterval * time.Duration(max(4, m.waiting.Load())) / 4
		select {
		case <-time.After(pause):
		case <-timedOut:
			return d, fmt.Errorf("deployment %s is still running after %s", id, format.Duration(timeout))
		case <-ctx.Done():
			return d, ctx.Err()
		}
	}
}

// printMoveProgress prints how many apps, pods, jobs and instances each engine has.
func (c *invocation) printMoveProgress(m types.MoveProgress) {
	if len(m) == 0 {
		return
	}

	c.out.PrintLine("\n%d of %d apps, pods and jobs are on Kubernetes.", m.Moved(), m.Total())
	t := &terminal.Table{Header: "ENGINE APPS PODS JOBS INSTANCES"}
	for _, u := range m {
		if !u.Enabled {
			u.Engine += " (not enabled)"
		}
		t.AddRow(u.Engine, u.Apps, u.Pods, u.Jobs, u.Instances)
	}
	c.out.PrintTable(t)
}
