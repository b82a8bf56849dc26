package store

import (
	"testing"

	"stadion/core"
	"stadion/leader/store/etcdtest"
)

func TestCompatVersionSurvivesLoadAndRestore(t *testing.T) {
	open := NewMemory().Open
	s := open(Options{})
	st := load(t, s)
	if st.HasCompatVersion() || st.CompatVersion() != core.CompatNewest {
		t.Fatalf("an empty store has compatibility version %v", st.CompatVersion())
	}
	st.SetCompatVersion(core.Compat1_6)
	commit(t, s, 1, st)
	saved, snapshot := backup(t, s), st.Snapshot(1, 1, stamp)
	st.SetCompatVersion(core.Compat1_9)
	commit(t, s, 2, st)
	if got := snapshot.CompatVersion(); got != core.Compat1_6 {
		t.Errorf("version in the earlier snapshot = %v, want 1.6", got)
	}

	s = open(Options{})
	if got := load(t, s).CompatVersion(); got != core.Compat1_9 {
		t.Errorf("loaded version = %v, want 1.9", got)
	}
	if _, err := s.Restore(etcdtest.Context(t), archive(t, saved)); err != nil {
		t.Fatal(err)
	}
	if got := load(t, s).CompatVersion(); got != core.Compat1_6 {
		t.Errorf("restored version = %v, want 1.6", got)
	}
}
