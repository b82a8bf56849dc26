package machine

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"stadion/core"
	"stadion/offers"
)

func dbWithMem(mem int) string { return fmt.Sprintf(`{"id":"/db","mem":%d,%s}`, mem, volume) }

// resizeRig runs a database with 128 MiB on an agent that applies the operations on memory.
type resizeRig struct {
	*rig
	id              core.InstanceID
	total, reserved float64 // MiB on the agent
	dropsOperations bool
	operations      int
}

func newResizeRig(t *testing.T, total float64) *resizeRig {
	r := &resizeRig{rig: newRig(t), total: total, reserved: 128}
	r.id = r.resident(db)
	r.wait(time.Minute)
	return r
}

func (r *resizeRig) mem() float64 {
	spec, _ := r.m.state.SpecOf(r.get(r.id))
	return core.RequestedResources(spec).Mem
}

// offerFor sends the agent's offer once a second.
func (r *resizeRig) offerFor(seconds int) {
	for range seconds {
		o := r.dbOffer("a")
		o.Resources = reservedFor(r.get(r.id))
		o.Resources[1].Value = r.reserved
		if r.get(r.id).IsLaunched() {
			o.Resources = o.Resources[1:2]
			o.Resources[0].Value -= r.mem()
		}
		o.Resources = append(o.Resources, offers.Resource{Name: "mem", Value: r.total - r.reserved, AllocationRole: "db"})
		o.Resources = slices.DeleteFunc(o.Resources, func(res offers.Resource) bool { return res.Value == 0 })

		for _, accept := range calls[offers.Accept](r.sendOffers(o)) {
			for _, op := range accept.Operations {
				r.apply(op)
			}
		}
		r.wait(time.Second)
	}
}

func (r *resizeRig) apply(op offers.Operation) {
	r.operations++
	if r.dropsOperations {
		return
	}

	for _, res := range op.Reserve {
		r.reserved += res.Value
	}
	for _, res := range op.Unreserve {
		r.reserved -= res.Value
	}
}

// relaunch terminates the task and lets its successor run.
func (r *resizeRig) relaunch(terminalState string) {
	r.t.Helper()
	r.status(r.id, terminalState)
	r.offerFor(5)
	if !r.get(r.id).IsLaunched() {
		r.t.Fatalf("the database did not return: %s", r.explain("/db").Text)
	}
	r.status(r.id, "TASK_RUNNING")
}

func (r *resizeRig) want(goal core.Goal, mem, reserved float64) {
	r.t.Helper()
	if i := r.get(r.id); i.Goal != goal || r.mem() != mem || r.reserved != reserved {
		r.t.Fatalf("goal %s with %v of %v MiB, want %s with %v of %v MiB", i.Goal, r.mem(), r.reserved, goal, mem, reserved)
	}
}

func TestResizeWaitsForRoom(t *testing.T) {
	r := newResizeRig(t, 200)
	r.put(dbWithMem(256))
	r.offerFor(20)
	r.want(core.GoalRunning, 128, 128)

	// The database returns at its old size, even after a launch that never started.
	r.status(r.id, "TASK_FAILED")
	r.offerFor(5)
	r.relaunch("TASK_DROPPED")
	r.want(core.GoalRunning, 128, 128)

	r.total = 256
	r.offerFor(2)
	r.want(core.GoalStopped, 128, 256)
	r.relaunch("TASK_KILLED")
	r.want(core.GoalRunning, 256, 256)
}

func TestRejectedResizeIsRetriedSlowly(t *testing.T) {
	r := newResizeRig(t, 1000)
	r.dropsOperations = true
	r.put(dbWithMem(256))
	r.offerFor(60)

	r.want(core.GoalRunning, 128, 128)
	if r.operations != 5 {
		t.Errorf("%d operations in a minute, want 5", r.operations)
	}
}

func TestCanceledResizeIsReleasedAfterFailover(t *testing.T) {
	r := newResizeRig(t, 1000)
	res, _ := r.put(dbWithMem(256))
	r.offerFor(1)
	r.mustRequest(CancelDeployment{ID: res.Deployment})
	r.crash()
	if !r.m.volumes.hasPendingResize("db") {
		t.Error("the new leader requests no offers for the unconfirmed reservation")
	}

	r.offerFor(10)
	r.want(core.GoalRunning, 128, 128)
	if r.m.volumes.hasPendingResize("db") {
		t.Error("offers are still requested")
	}
}

func TestOversizedChangeDuringStopRestoresOldSize(t *testing.T) {
	r := newResizeRig(t, 300)
	r.put(dbWithMem(256))
	r.offerFor(2)
	r.force(dbWithMem(5000))

	r.relaunch("TASK_KILLED")
	r.want(core.GoalRunning, 128, 256)
}

func TestShrinkKeepsRoomUntilNewSizeWorks(t *testing.T) {
	r := newResizeRig(t, 128)
	r.put(dbWithMem(64))
	r.relaunch("TASK_KILLED")
	for range 4 {
		r.offerFor(3)
		r.relaunch("TASK_FAILED")
	}
	r.want(core.GoalRunning, 64, 128)

	r.offerFor(20)
	r.want(core.GoalRunning, 64, 64)
}

func TestShrinkKeepsRoomForMarathon(t *testing.T) {
	r := newResizeRig(t, 128)
	r.m.volumes.cfg.KeptSizes = map[string]core.Size{r.get(r.id).Reservation.Volumes[0].ID: {MilliMem: 96_000}}

	r.put(dbWithMem(64))
	r.relaunch("TASK_KILLED")
	r.offerFor(30)
	r.want(core.GoalRunning, 64, 96)
}

func TestResizeWhileSuspended(t *testing.T) {
	r := newResizeRig(t, 1000)
	r.put(`{"id":"/db","instances":0,` + volume + `}`)
	r.status(r.id, "TASK_KILLED")
	r.wait(time.Second)

	r.put(dbWithMem(256))
	r.want(core.GoalRunning, 256, 128)
	r.offerFor(2)
	if !r.get(r.id).IsLaunched() {
		t.Errorf("the database did not return: %s", r.explain("/db").Text)
	}
}
