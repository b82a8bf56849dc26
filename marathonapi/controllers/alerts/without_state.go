package alerts

import (
	"context"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/marathonapi/types"
)

// RunWithoutState delivers one critical ClusterProblem alert until ctx is canceled. It is for a server without a scheduler,
// so it uses neither Options.API nor Options.Store.
func RunWithoutState(ctx context.Context, o Options, summary string) {
	o.API = fixedProblem(summary)
	o.Store = fixedProblem(summary)
	New(o, core.NewTimestamp(time.Now())).Run(ctx)
}

// fixedProblem is an API with one condition, and a Store that keeps nothing.
type fixedProblem string

func (p fixedProblem) AlertConditions(context.Context) (types.AlertConditions, error) {
	alert := core.Alert{Name: types.AlertClusterProblem, Path: core.Root, Severity: core.SeverityCritical, Summary: string(p)}
	return types.AlertConditions{Conditions: []types.AlertCondition{{Alert: alert}}}, nil
}

func (fixedProblem) Autoscalers(context.Context) ([]types.Autoscaler, error) { return nil, nil }
func (fixedProblem) App(context.Context, core.PathID, ...string) (types.App, error) {
	return types.App{}, nil
}
func (fixedProblem) Snapshot() *state.Snapshot                            { return state.New().Snapshot(0, 0, 0) }
func (fixedProblem) Submit(context.Context, machine.Command) (any, error) { return nil, nil }
