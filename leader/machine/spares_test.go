package machine

import (
	"testing"

	"stadion/core"
)

// residentWithSpare runs /db with two instances and scales it to one.
func (r *rig) residentWithSpare() (current, spare core.InstanceID) {
	r.t.Helper()
	current = r.resident(db)
	r.scaleResident("/db", "2")
	for _, id := range r.ids("/db") {
		if id != current {
			spare = id
		}
	}

	r.sendOffers(r.dbOffer("b"))
	r.sendOffers(r.dbOffer("b", spare))
	r.status(spare, "TASK_RUNNING")

	r.scaleResident("/db", "1")
	if r.get(current).Goal == core.GoalStopped {
		current, spare = spare, current
	}
	return current, spare
}

func TestResumedAppWaitsForItsUnreachableVolume(t *testing.T) {
	r := newRig(t)
	current, spare := r.residentWithSpare()
	r.status(spare, "TASK_KILLED")

	r.status(current, "TASK_UNREACHABLE")
	r.scaleResident("/db", "0")
	r.scaleResident("/db", "1")
	if r.get(spare).Goal != core.GoalStopped {
		t.Fatal("the app resumed on its outdated volume")
	}

	r.status(current, "TASK_KILLED")
	if r.get(current).Goal != core.GoalRunning {
		t.Error("the app did not resume when its current volume became free")
	}
}

func TestCopyOfASpareIsASpare(t *testing.T) {
	r := newRig(t)
	cmd := r.prepareSwitch()
	source := r.get(cmd.Copies[0].Source).Clone()
	source.SpareSince = 1
	r.m.putInstance(source)

	r.mustRequest(cmd)
	for _, id := range r.ids("/db") {
		if got := r.get(id).SpareSince; got != source.SpareSince {
			t.Errorf("%s has been a spare since %d, want %d", id, got, source.SpareSince)
		}
	}
}
