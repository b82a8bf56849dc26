package store

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/ordered"
	"stadion/core/state"
	"stadion/leader/store/etcdtest"
)

func backup(t *testing.T, s *Store) []byte {
	t.Helper()
	var b bytes.Buffer
	_, n, _, err := s.Backup(etcdtest.Context(t), &b)
	if err != nil || n == 0 {
		t.Fatalf("backup of %d keys: %v", n, err)
	}
	return b.Bytes()
}

func archive(t *testing.T, raw []byte) *Archive {
	t.Helper()
	a, err := ReadBackup(bytes.NewReader(raw))
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// sameRestoredState checks that a restore has raised the incarnation of every instance and changed nothing else.
func sameRestoredState(t *testing.T, got *state.State, want *state.View) {
	t.Helper()
	for old := range want.Instances() {
		i, ok := got.Instance(old.ID)
		if !ok {
			continue
		}
		if i.Incarnation <= old.Incarnation {
			t.Errorf("incarnation of %s = %d, want more than %d", i.ID, i.Incarnation, old.Incarnation)
		}
		i = i.Clone()
		i.Incarnation = old.Incarnation
		got.PutInstance(i)
	}
	sameState(t, &got.View, want)
}

// change modifies the state from fill so that some rows are unchanged, some are replaced and some are new.
func change(st *state.State) {
	st.PutSpec(app("/later", stamp+1))
	st.PutSpec(app("/g/old.dotted", stamp+2))
	for n := range 30 {
		st.PutInstance(instance("/later", n+100))
	}
	st.SetFrameworkID(core.Mesos, "f-2")
}

// A restore undoes all changes since the backup, whether it uses one transaction or the redo log.
func TestBackupAndRestore_Slow(t *testing.T) {
	for _, ops := range []int{DefaultMaxTxnOps, 8} {
		forEachBackend(t, func(t *testing.T, open func(Options) *Store) {
			o := Options{PageSize: 3, MaxTxnOps: ops}
			s := open(o)
			st := load(t, s)
			if empty, err := open(o).IsEmpty(etcdtest.Context(t)); err != nil || empty {
				t.Errorf("a store with a schema is empty: %v %v", empty, err)
			}
			s = open(o)
			load(t, s)
			fill(st)
			commit(t, s, 1, st)
			raw := backup(t, s)
			change(st)
			commit(t, s, 7, st)

			s = open(o)
			if _, err := s.Restore(etcdtest.Context(t), archive(t, raw)); err != nil {
				t.Fatal(err)
			}
			if err := s.Commit(etcdtest.Context(t), 9, nil); err == nil {
				t.Error("committed on a state that was not loaded")
			}
			want := state.New()
			fill(want)
			want.Flush()
			again := load(t, s)
			sameRestoredState(t, again, &want.View)
			if s.Seq() <= 7 {
				t.Errorf("batches count backwards: %d after 7", s.Seq())
			}
			if string(backup(t, s)) == "" || len(s.Quarantined()) > 0 {
				t.Errorf("quarantined: %v", s.Quarantined())
			}
		})
	}
}

func TestRestoreIntoEmptyStore(t *testing.T) {
	forEachBackend(t, func(t *testing.T, open func(Options) *Store) {
		s := open(Options{})
		st := load(t, s)
		fill(st)
		commit(t, s, 1, st)
		raw := backup(t, s)
		other := Options{Prefix: "/elsewhere"}
		s = open(other)
		if empty, err := s.IsEmpty(etcdtest.Context(t)); err != nil || !empty {
			t.Fatalf("IsEmpty() on a new store is false or failed: %v", err)
		}
		if _, err := s.Restore(etcdtest.Context(t), archive(t, raw)); err != nil {
			t.Fatal(err)
		}
		again := load(t, s)
		sameRestoredState(t, again, &st.View)
	})
}

// A crash at any point of a restore leaves either the old state or the new state.
func TestRestoreIsAtomic(t *testing.T) { // F1, R2
	o := Options{MaxTxnOps: 8}
	for n := 1; ; n++ {
		m := NewMemory()
		s := m.Open(o)
		st := load(t, s)
		fill(st)
		commit(t, s, 1, st)
		raw := backup(t, s)
		change(st)
		commit(t, s, 2, st)

		s = m.Open(o)
		dead := errors.New("dead")
		c := &countingBackend{backend: m, beforeEachTxn: func(i int) error {
			if i >= n {
				return dead
			}
			return nil
		}}
		s.db = c
		_, err := s.Restore(context.Background(), archive(t, raw))
		next := m.Open(o)
		again := load(t, next)
		if q := next.Quarantined(); len(q) > 0 {
			t.Fatalf("quarantined: %v", q)
		}
		before := dump(&st.View)
		then := state.New()
		fill(then)
		then.Flush()
		if got := fmt.Sprint(dump(&again.View)); len(dump(&again.View)) == len(before) {
			sameState(t, &again.View, &st.View)
			if err == nil {
				t.Fatalf("restored without an effect: %s", got)
			}
		} else {
			sameRestoredState(t, again, &then.View)
		}
		if t.Failed() {
			t.Fatalf("the failure followed a crash before transaction %d", n)
		}
		if err == nil {
			if n < 5 {
				t.Fatalf("got only %d transactions, want at least 5", n)
			}
			return
		}
	}
}

func TestRestoreNeedsTheFence(t *testing.T) { // R8
	forEachBackend(t, func(t *testing.T, open func(Options) *Store) {
		s := open(Options{})
		st := load(t, s)
		fill(st)
		commit(t, s, 1, st)
		raw := backup(t, s)
		open(Options{})
		if _, err := s.Restore(etcdtest.Context(t), archive(t, raw)); err != nil && !errors.Is(err, ErrFenced) {
			t.Errorf("restore: %v", err)
		}
		if err := s.PutRuntimeConfig(etcdtest.Context(t), RuntimeConfig{Backup: "x"}); !errors.Is(err, ErrFenced) {
			t.Errorf("runtime configuration: %v, want ErrFenced", err)
		}
	})
}

// A backup that is taken during a large batch contains the whole batch.
func TestBackupInsideALargeBatch(t *testing.T) {
	m := NewMemory()
	o := Options{MaxTxnOps: 8}
	s := m.Open(o)
	st := load(t, s)
	fill(st)
	commit(t, s, 1, st)
	change(st)
	writes := st.Flush()
	var raw []byte
	s.db = &countingBackend{backend: m, beforeEachTxn: func(int) error {
		if _, marked := m.Keys()[s.root+keyRedo]; marked && raw == nil {
			raw = backup(t, m.Join(o))
		}
		return nil
	}}
	if err := s.Commit(context.Background(), 2, writes); err != nil || raw == nil {
		t.Fatalf("no backup was created: %v", err)
	}
	s = NewMemory().Open(o)
	if _, err := s.Restore(context.Background(), archive(t, raw)); err != nil {
		t.Fatal(err)
	}
	again := load(t, s)
	sameRestoredState(t, again, &st.View)
}

// A damaged backup is rejected before anything is changed.
func TestDamagedBackups(t *testing.T) {
	s := NewMemory().Open(Options{})
	st := load(t, s)
	fill(st)
	commit(t, s, 1, st)
	raw := backup(t, s)
	for n := range raw {
		bad := bytes.Clone(raw)
		bad[n] ^= 0x40
		if a, err := ReadBackup(bytes.NewReader(bad)); err == nil {
			// Some bytes do not affect the contents, such as the header's timestamp or a back-reference into a run of
			// zeros.
			if !reflect.DeepEqual(a, archive(t, raw)) {
				t.Errorf("byte %d of %d changed: accepted", n, len(raw))
			}
		}
		if _, err := ReadBackup(bytes.NewReader(raw[:n])); err == nil {
			t.Errorf("ReadBackup() accepted a backup truncated to %d of %d bytes", n, len(raw))
		}
	}
	for name, edit := range map[string]func(h *tar.Header, data []byte) (*tar.Header, []byte){
		"newer format": func(h *tar.Header, d []byte) (*tar.Header, []byte) {
			return h, bytes.Replace(d, []byte(`"format":1`), []byte(`"format":2`), 1)
		},
		"changed value": func(h *tar.Header, d []byte) (*tar.Header, []byte) {
			return h, bytes.Replace(d, []byte(`f-1`), []byte(`f-9`), 1)
		},
		"row left out": func(h *tar.Header, d []byte) (*tar.Header, []byte) {
			if strings.HasSuffix(h.Name, keyFramework) {
				return nil, nil
			}
			return h, d
		},
		"no checksum": func(h *tar.Header, d []byte) (*tar.Header, []byte) {
			if h.Name == backupChecksum {
				return nil, nil
			}
			return h, d
		},
		"no manifest": func(h *tar.Header, d []byte) (*tar.Header, []byte) {
			if h.Name == backupManifest {
				return nil, nil
			}
			return h, d
		},
	} {
		if _, err := ReadBackup(bytes.NewReader(rewrite(t, raw, edit))); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	if _, err := ReadBackup(strings.NewReader("{}")); err == nil {
		t.Error("ReadBackup() accepted plain JSON, want an error")
	}
}

// A backup with a newer schema is rejected (UP2).
func TestBackupOfANewerSchema(t *testing.T) {
	m := NewMemory()
	s := m.Open(Options{})
	load(t, s)
	m.Set("/marathon/v1/schema", []byte(`{"version":99}`))
	if _, err := ReadBackup(bytes.NewReader(backup(t, s))); !errors.Is(err, ErrNewerSchema) {
		t.Errorf("%v, want ErrNewerSchema", err)
	}
}

// A backup preserves foreign keys, and the unknown fields of rows that a newer release wrote.
func TestBackupKeepsUnknownData(t *testing.T) { // UP4, F14
	m := NewMemory()
	s := m.Open(Options{})
	load(t, s)
	m.Set("/marathon/v1/specs/x", []byte(`{"version":"2026-01-01T00:00:00.000Z","later":[1]}`))
	m.Set("/marathon/v1/foreign/key", []byte{0, 1, 2, 255})
	m.Set("/marathon/v1/zero\x00key", []byte("left out"))
	m.Set("/marathon/v1/runtime-config", []byte(`{}`))
	var b bytes.Buffer
	// the schema and two rows
	if _, n, left, err := s.Backup(context.Background(), &b); err != nil || left != 1 || n != 3 {
		t.Fatalf("%d keys, %d left out: %v", n, left, err)
	}
	to := NewMemory()
	if _, err := to.Open(Options{}).Restore(context.Background(), archive(t, b.Bytes())); err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"/marathon/v1/specs/x", "/marathon/v1/foreign/key"} {
		have, _ := ordered.Get(&to.data, key)
		want, _ := ordered.Get(&m.data, key)
		if !bytes.Equal(have, want) {
			t.Errorf("%s: %q, want %q", key, have, want)
		}
	}
}

func TestRuntimeConfigurationIsTakenOnce(t *testing.T) {
	forEachBackend(t, func(t *testing.T, open func(Options) *Store) {
		ctx := etcdtest.Context(t)
		want := RuntimeConfig{Backup: "file:///a"}
		if err := open(Options{}).PutRuntimeConfig(ctx, want); err != nil {
			t.Fatal(err)
		}
		s := open(Options{})
		if got, err := s.TakeRuntimeConfig(ctx); err != nil || got != want {
			t.Errorf("%+v %v, want %+v", got, err, want)
		}
		if got, err := s.TakeRuntimeConfig(ctx); err != nil || got != (RuntimeConfig{}) {
			t.Errorf("a second time: %+v %v", got, err)
		}
		if err := s.PutRuntimeConfig(ctx, want); err != nil {
			t.Fatal(err)
		}
		load(t, s)
		if len(s.Quarantined()) > 0 {
			t.Errorf("the request counts as a row: %v", s.Quarantined())
		}
	})
}

// rewrite returns a copy of an archive with edit applied to each entry.
func rewrite(t *testing.T, raw []byte, edit func(*tar.Header, []byte) (*tar.Header, []byte)) []byte {
	t.Helper()
	packed, err := gzip.NewReader(bytes.NewReader(raw))
	if err != nil {
		t.Fatal(err)
	}
	in := tar.NewReader(packed)
	var b bytes.Buffer
	zip := gzip.NewWriter(&b)
	out := tar.NewWriter(zip)
	for {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		data, err := io.ReadAll(in)
		if err != nil {
			t.Fatal(err)
		}
		if h, data = edit(h, data); h == nil {
			continue
		}
		h.Size = int64(len(data))
		if err := out.WriteHeader(h); err != nil {
			t.Fatal(err)
		}
		if _, err := out.Write(data); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(out.Close(), zip.Close()); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// A small redo log that begins with a deletion is not mistaken for a compressed one.
func TestLogThatBeginsWithADeletion(t *testing.T) { // F1
	for _, kind := range []opKind{opPut, opDelete, opDeletePrefix} {
		ops := []op{{kind, "/p/v1/a", []byte{}}, {opPut, "/p/v1/b", []byte("b")}}
		raw, err := compress(encodeOps(ops, len("/p/v1/")))
		if err != nil {
			t.Fatal(err)
		}
		if raw, err = decompress(raw); err != nil {
			t.Fatal(err)
		}
		got, err := decodeOps(raw, "/p/v1/")
		if err != nil || !reflect.DeepEqual(got, ops) {
			t.Errorf("kind %d: decodeOps = %+v, %v; want the original operations", kind, got, err)
		}
	}
}

// TestRestoreKeepsVolumes checks that restoring a backup older than a resident app does not destroy the app's volumes.
// Their instances are kept as orphaned, pending releases stay pending, and instances without data are removed.
func TestRestoreKeepsVolumes(t *testing.T) {
	forEachBackend(t, func(t *testing.T, open func(Options) *Store) {
		s := open(Options{})
		st := load(t, s)
		fill(st)
		commit(t, s, 1, st)
		raw := backup(t, s)
		put := func(n int, change func(*core.Instance)) core.InstanceID {
			i := instance("/young", n)
			i.Reservation = &core.Reservation{ID: string(i.ID),
				Volumes: []core.Volume{{ID: "young#data#1", ContainerPath: "data", Size: 10}}}
			change(i)
			st.PutInstance(i)
			return i.ID
		}
		st.SetFrameworkID(core.Mesos, "f-2")
		runs := put(1, func(*core.Instance) {})
		wiped := put(2, func(i *core.Instance) { i.Goal = core.GoalDecommissioned })
		unused := put(3, func(i *core.Instance) {
			i.Reservation.IsUnused = true
			i.Condition = core.Scheduled
		})
		commit(t, s, 2, st)

		s = open(Options{})
		if kept, err := s.Restore(etcdtest.Context(t), archive(t, raw)); err != nil || kept != 1 {
			t.Fatalf("%d volumes kept: %v", kept, err)
		}
		again := load(t, s)
		if i, ok := again.Instance(runs); !ok || !i.IsOrphaned() || i.Reservation.Framework != "f-2" ||
			i.Reservation.Volumes[0].Size != 10 {
			t.Errorf("running instance after the restore = %+v, want it orphaned with its volume", i)
		}
		if i, ok := again.Instance(wiped); !ok || i.Goal != core.GoalDecommissioned || i.Reservation.OrphanedAt != 0 {
			t.Errorf("wiped instance after the restore = %+v, want it decommissioned and not orphaned", i)
		}
		if _, ok := again.Instance(unused); ok {
			t.Error("a reservation without data is kept")
		}
	})
}

// I6: a restore does not revive a request to destroy volumes, or the knowledge that a volume is empty.
func TestRestoreRevivesNoDestruction(t *testing.T) {
	memory := NewMemory()
	s := memory.Open(Options{})
	st := load(t, s)
	put := func(n int, change func(*core.Instance)) core.InstanceID {
		i := instance("/db", n)
		i.Reservation = &core.Reservation{ID: string(i.ID), Volumes: []core.Volume{{ID: "db#data#1"}, {ID: "db#log#1"}}}
		change(i)
		st.PutInstance(i)
		return i.ID
	}
	wipe := func(i *core.Instance) {
		*i = *i.WithDeleteRequested(func(core.Volume) bool { return true })
		i.Goal = core.GoalDecommissioned
	}
	reusedSince := put(1, wipe)
	stillWiped := put(2, wipe)
	filledSince := put(3, func(i *core.Instance) {
		i.Reservation.IsUnused = true
		i.Condition = core.Scheduled
	})
	partlyMarked := put(4, func(i *core.Instance) { i.Reservation.Volumes[1].DeleteRequested = true })
	st.PutDeployment(&core.Deployment{ID: "removal", DestroyRequest: core.SpecDeleted})
	commit(t, s, 1, st)
	s = memory.Open(Options{})
	st = load(t, s)
	if d, ok := st.Deployment("removal"); !ok || d.DestroyRequest != core.SpecDeleted {
		t.Errorf("deployment after a failover = %+v, want its request to destroy volumes", d)
	}
	marked, ok := st.Instance(partlyMarked)
	if !ok || marked.Reservation.Volumes[0].DeleteRequested || !marked.Reservation.Volumes[1].DeleteRequested {
		t.Errorf("instance after a failover = %+v, want only its second volume marked", marked)
	}
	raw := backup(t, s)
	put(1, func(*core.Instance) {})
	put(3, func(*core.Instance) {})
	commit(t, s, 2, st)

	s = memory.Open(Options{})
	if _, err := s.Restore(etcdtest.Context(t), archive(t, raw)); err != nil {
		t.Fatal(err)
	}
	restored := load(t, s)
	for _, id := range []core.InstanceID{reusedSince, filledSince} {
		if i, ok := restored.Instance(id); !ok || !i.IsOrphaned() || !i.HoldsData() {
			t.Errorf("instance %s = %+v, want it orphaned", id, i)
		}
	}
	if i, ok := restored.Instance(stillWiped); !ok || !i.IsDestructionDue() {
		t.Errorf("instance = %+v, want its current request to remain in force", i)
	}
	if i, ok := restored.Instance(partlyMarked); !ok || i.Reservation.Volumes[1].DeleteRequested {
		t.Errorf("instance = %+v, want no marked volume", i)
	}
	if d, ok := restored.Deployment("removal"); !ok || d.DestroyRequest != core.NoDestroyRequest {
		t.Errorf("deployment = %+v, want it without a request to destroy volumes", d)
	}
}

// TestRestoreKeepsTheFramework checks that restoring a backup from before the first registration keeps the framework
// ID. A server does not start if it has instances but no framework ID.
func TestRestoreKeepsTheFramework(t *testing.T) {
	forEachBackend(t, func(t *testing.T, open func(Options) *Store) {
		s := open(Options{})
		st := load(t, s)
		st.PutSpec(app("/web", stamp))
		commit(t, s, 1, st)
		raw := backup(t, s)
		st.SetFrameworkID(core.Mesos, "f-2")
		commit(t, s, 2, st)
		s = open(Options{})
		if _, err := s.Restore(etcdtest.Context(t), archive(t, raw)); err != nil {
			t.Fatal(err)
		}
		if got := load(t, s).Connection(core.Mesos).FrameworkID; got != "f-2" {
			t.Errorf("framework %q", got)
		}
	})
}
