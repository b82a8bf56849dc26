package explorer

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http/httptest"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/handlers"
	"stadion/marathonapi/restoration"
	"stadion/marathonapi/types"
	"stadion/offers"
	"stadion/offers/inspect"
)

// frozenAPI serves the real handlers from one snapshot of a run. It records commands instead of submitting them.
type frozenAPI struct {
	handlers.Leadership
	handlers.Backups
	inspect.Engine
	snapshot *state.Snapshot
	agents   []inspect.Agent
	server   *handlers.Server
	backup   *state.View // the contents of every uploaded backup
	command  machine.Command
}

func (a *frozenAPI) Snapshot() *state.Snapshot                       { return a.snapshot }
func (*frozenAPI) AwaitChange(context.Context, *state.Snapshot) bool { return false }
func (a *frozenAPI) Agents(context.Context) ([]inspect.Agent, error) { return a.agents, nil }
func (a *frozenAPI) Leader() (string, bool)                          { return "leader:8080", true }
func (a *frozenAPI) Leading() bool                                   { return true }

func (a *frozenAPI) VerifyBackup(context.Context, io.Reader) (*restoration.VerifiedBackup, error) {
	return &restoration.VerifiedBackup{State: a.backup}, nil
}

func (a *frozenAPI) Submit(_ context.Context, c machine.Command) (any, error) {
	if _, isReport := c.(machine.ReportFailedChange); !isReport {
		a.command = c
	}
	return nil, core.Errorf(core.BadRequest, "recorded")
}

func newFrozenAPI(r *run) *frozenAPI {
	a := &frozenAPI{snapshot: r.machine.State().Snapshot(1, 1, r.now), agents: r.listAgents()}
	cfg := machine.DefaultConfig()
	cfg.MesosRole, cfg.KillDelayMs, cfg.Offers.Principal = role, defaultKillDelayMs, "stadion"

	a.server = handlers.New(
		handlers.Config{Plan: cfg.Plan, Offers: cfg.Offers, Definitions: definitions.Config{MesosRole: role}},
		handlers.Deps{
			Loop:       a,
			Leadership: a,
			Backups:    a,
			Now:        func() time.Time { return a.snapshot.At.Time() },
			Engines:    func() map[core.Engine]inspect.Engine { return map[core.Engine]inspect.Engine{core.Mesos: a} },
		})
	return a
}

// listAgents describes the agents as a Mesos master does.
func (r *run) listAgents() (list []inspect.Agent) {
	sum := func(resources []offers.Resource) (amount core.Resources) {
		for _, resource := range resources {
			if field := amount.Field(resource.Name); field != nil {
				*field += resource.Value
			}
		}
		return amount
	}

	used := map[*agent][]offers.Resource{}
	for _, t := range slices.Concat(r.tasks, r.loss.tasks) {
		used[t.agent] = append(used[t.agent], t.resources...)
	}
	for _, a := range r.agents {
		all := offers.WithRole(slices.Concat(a.free, used[a]), "")
		list = append(list, inspect.Agent{AgentInfo: a.info, Total: sum(all), Used: sum(used[a]), Resources: all,
			Free: offers.WithRole(a.free, ""), Unreachable: r.isLost(a)})
	}
	return list
}

// apiRequest is a request without the parameters of a dry run. Its path has a query.
type apiRequest struct {
	method, path string
	body         any
}

func changeRequest(verb, id, value string) apiRequest {
	return apiRequest{"POST", "/v2/changes?", types.Change{Verb: verb, IDs: []string{id}, Value: value}}
}

// send returns the status and the body of the response to a request with further parameters.
func (a *frozenAPI) send(q apiRequest, query string) (int, []byte) {
	body, err := json.Marshal(q.body)
	if err != nil {
		panic(err)
	}

	request := httptest.NewRequest(q.method, q.path+"&"+query, bytes.NewReader(body))
	request.Header.Set("Content-Type", "application/json")
	if request.URL.Path == types.RestorePath {
		request.Header.Set("Content-Type", types.BackupContentType)
	}
	w := httptest.NewRecorder()
	a.command = nil
	a.server.Handler().ServeHTTP(w, request)
	return w.Code, w.Body.Bytes()
}

// previewResponse holds the fields of the responses to all dry runs.
type previewResponse struct {
	Changes []struct {
		ID          core.PathID
		Start, Stop int
		Stopped     []core.InstanceID
	}
	Plan types.Plan

	Sentence string // of a drain
	Warnings []any  // objects for a drain, and strings for a restore
}

// healer lets every task work that is launched while it observes the calls.
type healer struct{}

func (healer) checkLaunch(t *task)        { t.version, t.fault = firstVersion, "" }
func (healer) checkKill(*task)            {}
func (healer) checkRoutes(*task)          {}
func (healer) checkDestroy(string)        {}
func (healer) checkCreate(*agent, string) {}

// healTasks removes the faults that the scheduler cannot know of yet, which no preview can predict.
func (r *run) healTasks() {
	for _, t := range r.tasks {
		id, _ := t.ids[0].Instance()
		if i, exists := r.view().Instance(id); exists && i.Healthy == core.Unhealthy {
			continue
		}

		wasHealthy := t.isHealthy()
		healer{}.checkLaunch(t)
		if !wasHealthy && t.startedAt != 0 {
			r.report(t, "TASK_RUNNING", "")
		}
	}
}

// deliverUnchecked is like deliverEvents, but checks no promise. It reports whether the scheduler has launched or killed a task.
func (r *run) deliverUnchecked() (hasActed bool) {
	for isFirst := true; isFirst || len(r.outbox) > 0 || r.machine.HasPendingWork(); isFirst = false {
		r.updateMajority()
		for _, event := range r.outbox {
			r.machine.Step(r.now, machine.EngineEvent{Event: event}, &r.batch)
		}
		r.outbox = r.outbox[:0]

		r.machine.Settle(r.now, &r.batch)
		for call := range r.batch.AllCalls() {
			switch call.(type) {
			case offers.Accept, offers.Kill:
				hasActed = true
			}
			r.handleCall(call, healer{})
		}
		r.recordMinServing()
		r.batch = machine.Batch{Seq: r.batch.Seq + 1, Writes: r.batch.Writes[:0], Events: r.batch.Events[:0]}
	}
	return hasActed
}

// recordMinServing lowers the values of minServing to the present counts. A task whose kill is only announced gets no more requests.
func (r *run) recordMinServing() {
	for _, e := range r.batch.Events {
		if body, isStop := e.Body.(core.InstanceStopping); isStop && r.findTask(body.TaskIDs[0]) != nil {
			r.findTask(body.TaskIDs[0]).beginToStop(healer{})
		}
	}

	for id, lowest := range r.minServing {
		r.minServing[id] = min(lowest, r.countTasks(id, (*task).isHealthy))

		// Members that need a stopping peer for their majority stay healthy only if another one happens to start in time.
		if a := r.findApp(id); r.hasMembers && a != nil && !r.hasMajority(a, func(t *task) bool { return !t.isStopping }) {
			r.minServing[id] = 0
		}
	}
}

// sendUnchecked passes a command to the scheduler, and returns its rejection.
func (r *run) sendUnchecked(c machine.Command) error {
	r.batch.Replies = nil
	r.machine.Step(r.now, machine.Request{Command: c}, &r.batch)
	if len(r.batch.Replies) == 0 { // A wipe replies later.
		return nil
	}
	return r.batch.Replies[0].Err
}

// The times without a launch or kill after which an unfinished run counts as being at rest.
const (
	quietMs       = 720_000
	canaryQuietMs = 40_000 // if nothing but a promotion is missing
)

// comeToRest runs the cluster until nothing happens any more. It promotes the canaries that did not exist in the given state.
func (r *run) comeToRest(before *state.View) {
	for lastActionAt := r.now; r.now <= lastActionAt+r.quietTime(); r.now += tickMs {
		hasActed := r.deliverUnchecked()
		for _, step := range []func(){r.terminateDueTasks, r.sendOffers, r.startStagingTasks} {
			step()
			hasActed = len(r.outbox) > 0 && r.deliverUnchecked() || hasActed
		}
		if r.hasGateway() {
			_ = r.sendUnchecked(machine.ReportGateway{ID: gatewayID, ServesAll: true, Applied: new(r.view().Gauges().LastStop)})
		}

		if hasActed || r.promoteNewCanaries(before) {
			lastActionAt = r.now
		}
	}
}

func (r *run) promoteNewCanaries(before *state.View) bool {
	for id, release := range r.view().Releases() {
		spec, _ := r.view().Spec(id)
		old, existed := before.Spec(id)
		isOld := existed && old.SameConfig(spec) && before.Release(id).NeedsPromotion()
		counts := r.view().Counts(id)
		d, isLocked := r.view().DeploymentOf(id)
		if release.Is(core.ReleaseCanary) && !isOld && isLocked && counts.Waiting+counts.Terminating == 0 {
			return r.sendUnchecked(machine.Promote{ID: d.ID, App: id}) == nil
		}
	}
	return false
}

// quietTime returns how long the cluster must be quiet before nothing can happen any more.
func (r *run) quietTime() core.Timestamp {
	isBusy := false
	for i := range r.view().Instances() {
		isBusy = isBusy || i.IsScheduled() || i.IsTerminating() || i.Goal == core.GoalDecommissioned || i.Healthy == core.Unhealthy
	}
	if r.view().Release(r.db.id).Is(core.ReleaseCanary) && !isBusy {
		return canaryQuietMs
	}

	for spec, counts := range r.view().SpecCounts() {
		isBusy = isBusy || counts.Running != spec.InstanceCount()
	}
	if isBusy || r.view().DeploymentCount() > 0 {
		return quietMs
	}
	return 2 * tickMs
}
