package store

import (
	"bytes"
	"slices"
	"testing"

	"stadion/core"
)

func TestReadDefinitionsKeepsTheDeployableVersions(t *testing.T) {
	s := NewMemory().Open(Options{})
	st := load(t, s)
	fill(st)

	want := map[core.PathID][]core.Timestamp{
		"/a/settled":   {stamp + 2},
		"/a/halted":    {stamp + 1, stamp + 2},
		"/a/releasing": {stamp, stamp + 1, stamp + 2},
	}
	for id := range want {
		for version := stamp; version <= stamp+2; version++ {
			st.PutSpec(app(id, version))
		}
	}
	st.PutStable("/a/settled", core.StableVersions{Stable: stamp + 2, Previous: stamp + 1})
	st.PutStable("/a/halted", core.StableVersions{Stable: stamp + 1, Halt: &core.Halt{At: stamp}})
	st.PutRelease("/a/releasing", &core.Release{State: core.ReleaseCanary, Baseline: core.Baseline{Fallback: stamp}})
	commit(t, s, 1, st)

	a, err := ReadDefinitionsWithin(bytes.NewReader(backup(t, s)), maxBackupBytes)
	if err != nil {
		t.Fatal(err)
	}
	loaded, unreadable, err := a.Load(t.Context())
	if err != nil || len(unreadable) > 0 {
		t.Fatalf("Load() returned the unreadable rows %v and the error %v", unreadable, err)
	}

	for id, versions := range want {
		var got []core.Timestamp
		for _, spec := range loaded.SpecVersions(id) {
			got = append(got, spec.SpecVersion())
		}
		if !slices.Equal(got, versions) {
			t.Errorf("%s has the versions %v, want %v", id, got, versions)
		}
	}
	for spec := range st.SpecsBelow(core.Root) {
		if got, exists := loaded.Spec(spec.SpecID()); !exists || got.SpecVersion() != spec.SpecVersion() {
			t.Errorf("the current version of %s is missing", spec.SpecID())
		}
	}
	for i := range loaded.Instances() {
		t.Errorf("the instance %s was read", i.ID)
	}

	if _, err := s.Restore(t.Context(), a); err == nil {
		t.Error("Restore() accepted an archive without instances")
	}
}
