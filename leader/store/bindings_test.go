package store

import (
	"testing"

	"stadion/leader/store/etcdtest"
)

// The binding is stored with the launch.
func TestBindingSurvivesLoadAndRestore(t *testing.T) {
	open := NewMemory().Open
	s := open(Options{})
	st := load(t, s)
	worker := instance("/worker", 1)
	worker.BoundTo = instance("/server", 2).Tasks[0].ID
	st.PutInstance(worker)
	commit(t, s, 1, st)
	saved := backup(t, s)
	st.RemoveInstance(worker.ID)
	commit(t, s, 2, st)

	s = open(Options{})
	load(t, s)
	if _, err := s.Restore(etcdtest.Context(t), archive(t, saved)); err != nil {
		t.Fatal(err)
	}
	if got, ok := load(t, s).Instance(worker.ID); !ok || got.BoundTo != worker.BoundTo {
		t.Errorf("restored instance = %+v, want one that is bound to %s", got, worker.BoundTo)
	}
}
