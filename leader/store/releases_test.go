package store

import (
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"stadion/core"
	"stadion/leader/store/etcdtest"
)

// writeRelease regenerates the test store of the current schema. Use it once per schema, before its release, and never
// afterward.
var writeRelease = flag.Bool("release", false, "write testdata/releases/schema-<version>.tar.gz")

// TestReleasedStores checks that every row of each released schema can be read and written back with all its fields
// (UP2, R14).
func TestReleasedStores(t *testing.T) {
	if *writeRelease {
		release(t)
	}
	files, err := filepath.Glob("testdata/releases/*.tar.gz")
	if err != nil || len(files) == 0 {
		t.Fatalf("found no stores from released versions: %v", err)
	}
	for _, file := range files {
		raw, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		a := archive(t, raw)
		m := NewMemory()
		if _, err := m.Open(Options{}).Restore(etcdtest.Context(t), a); err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		s := m.Open(Options{})
		st := load(t, s)
		for _, q := range s.Quarantined() {
			t.Errorf("%s: row %+v is quarantined, want it loaded", file, q)
		}
		if got, err := parseSchema([]byte(storedValue(m, keySchema))); err != nil || got.Version < currentSchema().Version {
			t.Errorf("%s: after a load the schema is %+v %v", file, got, err)
		}
		tables := map[string]int{}
		for key, value := range a.pairs {
			if !isReserved(key) && !strings.HasPrefix(key, dirParts) {
				tables[strings.SplitN(key, "/", 2)[0]]++
				checkReleasedRow(t, file, key, value)
			}
		}
		for _, table := range []string{"specs", "apps", "pods", "groups", "root", "instances", "deployments",
			"failures", "health", "framework-id"} {
			if tables[table] == 0 {
				t.Errorf("%s has no %s: %v", file, table, tables)
			}
		}
		if n := len(dump(&st.View)); n < 10 {
			t.Errorf("%s: loaded %d rows, want at least 10", file, n)
		}
	}
}

// checkReleasedRow checks that a row has no unknown fields and that re-encoding it preserves every field.
func checkReleasedRow(t *testing.T, file, key string, raw []byte) {
	t.Helper()
	w, unknown, err := decodeRow(key, raw)
	if err != nil || unknown != nil {
		t.Errorf("%s, %s: %v, unknown fields %v", file, key, err, unknown)
		return
	}
	again, err := encodeRow(w, nil)
	if err != nil {
		t.Errorf("%s, %s: %v", file, key, err)
		return
	}
	if _, ok := w.Value.(*core.Instance); ok {
		if back, _, err := decodeRow(key, again); err != nil || !reflect.DeepEqual(back.Value, w.Value) {
			t.Errorf("%s, %s: %+v becomes %+v (%v)", file, key, w.Value, back.Value, err)
		}
	}
	var was, is map[string]any
	if json.Unmarshal(raw, &was) != nil { // not an object, such as the framework ID or a health flag
		if string(again) != string(raw) {
			t.Errorf("%s, %s: %s becomes %s", file, key, raw, again)
		}
		return
	}
	if err := json.Unmarshal(again, &is); err != nil {
		t.Errorf("%s, %s: %v", file, key, err)
	}
	for field, v := range was {
		if !reflect.DeepEqual(is[field], v) {
			t.Errorf("%s, %s: %s was %v and becomes %v", file, key, field, v, is[field])
		}
	}
}

// release writes a store in which every field of every kind of row is set.
func release(t *testing.T) {
	t.Helper()
	m := NewMemory()
	s := m.Open(Options{})
	st := load(t, s)
	a, p, g, root, d, f, i := &core.App{}, &core.Pod{}, &core.Group{}, &core.RootVersion{}, &core.Deployment{},
		&core.TaskFailure{}, &core.Instance{}
	for _, v := range []any{a, p, g, root, d, f, i} {
		fillAll(reflect.ValueOf(v).Elem())
	}
	a.ID, p.ID, g.ID, f.AppID, i.ID, i.Spec, d.ID = "/g/a", "/g/p", "/g", "/g/a", "g_a.instance-1", "/g/a", "d-1"
	i.Tasks[0].ID, i.Tasks[0].Status.State = "g_a.instance-1.text.1", "TASK_FAILED"
	st.PutGroup(g)
	for _, spec := range []core.RunSpec{a, p, app("/plain", stamp), app("/plain", stamp+1), pod("/plainpod", stamp)} {
		st.PutSpec(spec)
	}
	for _, n := range []*core.Instance{i, fullInstance("/plain", 3), instance("/plain", 1), instance("/plain", 2)} {
		st.PutInstance(n)
		st.SetLastAlive(n.ID, n != i)
	}
	st.PutDeployment(d)
	st.PutFailure(f)
	st.SetRoot(root)
	st.SetFrameworkID(core.Mesos, "f-1")
	commit(t, s, 1, st)
	if err := os.WriteFile("testdata/releases/schema-"+layoutVersion+".tar.gz", backup(t, s), 0o600); err != nil {
		t.Fatal(err)
	}
}
