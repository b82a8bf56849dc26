package watch

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"stadion/core"
	"stadion/marathonapi/routing"
)

// savedApps is the state of a gateway that writes to dir.
type savedApps struct {
	t      *testing.T
	dir    string
	writer stateWriter
	apps   map[core.PathID]*routing.AppState
}

func newSavedApps(t *testing.T, count int) *savedApps {
	s := &savedApps{t: t, dir: t.TempDir(), apps: map[core.PathID]*routing.AppState{}}
	for n := range count {
		s.set(n, 1)
	}
	s.save()
	return s
}

func (s *savedApps) set(n, instances int) {
	id := core.PathID(fmt.Sprint("/app", n))
	s.apps[id] = &routing.AppState{ID: id, Instances: instances, Definition: &routing.Definition{}}
}

func (s *savedApps) path() string { return filepath.Join(s.dir, stateFile) }

// save saves the apps, checks that they can be read, and returns the size of the file.
func (s *savedApps) save() int64 {
	s.t.Helper()
	if err := s.writer.save(s.dir, &savedState{Format: stateFormat, Apps: slices.Collect(maps.Values(s.apps))}); err != nil {
		s.t.Fatal(err)
	}
	s.check(s.apps)
	return s.writer.file.Size()
}

func (s *savedApps) check(want map[core.PathID]*routing.AppState) {
	s.t.Helper()
	saved, err := readStateFile(s.path())
	if err != nil {
		s.t.Fatal(err)
	}
	if got := indexApps(saved.Apps); !reflect.DeepEqual(got, want) {
		s.t.Fatalf("saved apps = %v, want %v", got, want)
	}
}

// T-07.
func TestStateFileFollowsChangesWithinItsLimit(t *testing.T) {
	const apps = 20
	s := newSavedApps(t, apps)
	first := s.writer.file.Size()

	s.set(0, 2)
	if growth := s.save() - first; growth <= 0 || growth > first/5 {
		t.Errorf("one change has added %d bytes to %d, want only its app appended", growth, first)
	}

	random := rand.New(rand.NewPCG(1, 2))
	for range 60 {
		s.set(random.IntN(apps), random.IntN(10))
		delete(s.apps, core.PathID(fmt.Sprint("/app", random.IntN(2*apps))))
		if size := s.save(); size > 3*first {
			t.Fatalf("the file has grown from %d to %d bytes, want a rewrite", first, size)
		}
	}
}

// T-07.
func TestStateFileSurvivesInterference(t *testing.T) {
	s := newSavedApps(t, 20)
	before := maps.Clone(s.apps)

	// A crash or a full disk leaves a part of the last change.
	s.set(0, 2)
	if err := os.Truncate(s.path(), s.save()-5); err != nil {
		t.Fatal(err)
	}
	s.check(before)
	s.set(1, 2)
	s.save()

	if err := os.RemoveAll(s.dir); err != nil {
		t.Fatal(err)
	}
	s.set(2, 2)
	s.save()
}

// TestReleasedStateFiles checks that the state of a released gateway opens whole. Never edit or regenerate these files.
func TestReleasedStateFiles(t *testing.T) {
	files, err := filepath.Glob("testdata/*/" + stateFile)
	if err != nil || len(files) == 0 {
		t.Fatalf("found no state files from released versions: %v", err)
	}

	for _, name := range files {
		raw, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}

		// A gateway ignores the fields that it does not know, so a renamed field would be lost in silence.
		want := map[core.PathID]*routing.AppState{}
		strict := json.NewDecoder(bytes.NewReader(raw))
		strict.DisallowUnknownFields()

		// A gateway that was killed leaves its changes as further values.
		for strict.More() {
			var value savedState
			if err := strict.Decode(&value); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			maps.Copy(want, indexApps(value.Apps))
			for _, id := range value.Removed {
				delete(want, id)
			}
		}

		got, err := readStateFile(name)
		if err != nil || len(want) == 0 || !reflect.DeepEqual(indexApps(got.Apps), want) {
			t.Errorf("readStateFile(%s) = %+v, %v; want its %d apps", name, got, err, len(want))
		}
	}
}
