package store

import "testing"

func TestRestoreContinuesTheLineageOfTheBackup(t *testing.T) {
	begin := func(s *Store) Summary {
		t.Helper()
		if err := s.BeginLineage(t.Context()); err != nil {
			t.Fatal(err)
		}
		summary, err := s.Summary(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return summary
	}

	lost := NewMemory().Open(Options{})
	load(t, lost)
	want := begin(lost)
	fresh := NewMemory().Open(Options{})
	if begin(fresh).Continues(want) {
		t.Fatalf("a new store continues the lineage %q", want.Lineage)
	}

	if _, err := fresh.Restore(t.Context(), archive(t, backup(t, lost))); err != nil {
		t.Fatal(err)
	}
	if got := begin(fresh); got != want {
		t.Errorf("Summary() = %+v after a restore, want %+v", got, want)
	}
}
