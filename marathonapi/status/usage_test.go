package status

import (
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

// fixedUsage reports 10 MiB for each instance, and has a total from the last collection.
type fixedUsage struct{ total types.MeasuredTotal }

func (fixedUsage) Latest(*core.Instance) (types.Amount, core.Timestamp, string) {
	return types.Amount{Mem: 10}, 1, ""
}

func (fixedUsage) IsStarting(*core.Instance) bool { return false }

func (u fixedUsage) Totals() map[core.PathID]types.MeasuredTotal {
	return map[core.PathID]types.MeasuredTotal{"/web": u.total}
}

func TestRowUsesOnlyATotalOfAllRunningInstances(t *testing.T) {
	st := state.New()
	for _, name := range []string{"a", "b"} {
		st.PutInstance(&core.Instance{
			ID: core.NewInstanceID("/web", name), Spec: "/web", Condition: core.Running, Agent: &core.AgentInfo{ID: "agent"},
			Tasks: []core.Task{{Condition: core.Running, Status: &core.TaskStatus{State: "TASK_RUNNING"}}},
		})
	}

	// The total has 1 or 3 instances if the app has been scaled since the collection.
	for measured, wantMem := range map[int]float64{1: 20, 2: 99, 3: 20} {
		total := types.MeasuredTotal{Used: types.Amount{Mem: 99}, Measured: measured}
		reader := &Reader{View: &st.View, EmbedUsage: true, Usage: fixedUsage{total}}

		if got := reader.embeddedSpecUsage("/web"); got.Used.Mem != wantMem || got.Running != 2 || got.Measured != 2 {
			t.Errorf("with a total of %d instances, got %+v and %v MiB, want 2 instances and %v MiB", measured, got, got.Used.Mem, wantMem)
		}
	}
}
