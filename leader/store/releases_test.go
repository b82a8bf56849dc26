package store

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/secrets"
	"stadion/leader/store/etcdtest"
	"stadion/offers/fence"
)

// The files in testdata/releases come from released builds, so never edit or regenerate one. A store holds the keys and values of
// etcd. Each *.tar.gz is a backup. The files with "server" in their names are from a running server. Commit 0648300f is 0.1.0.
var writeRelease = flag.String("release", "", "write the store and the backup of this build to testdata/releases, under the given name")

// TestReleasedStores checks that a new leader loads every row that a release has stored (UP2, R14).
func TestReleasedStores(t *testing.T) {
	if *writeRelease != "" {
		writeReleasedFiles(t, "testdata/releases/"+*writeRelease)
	}

	for file, raw := range readReleasedFiles(t, "*.store.json") {
		var values map[string][]byte
		if err := json.Unmarshal(raw, &values); err != nil {
			t.Fatal(err)
		}

		m := NewMemory()
		s := m.Open(Options{})
		for key, value := range values {
			if err := s.applyOne(t.Context(), op{opPut, s.root + key, value}); err != nil {
				t.Fatal(err)
			}
		}
		checkReleasedState(t, file, m, values)

		if record, err := s.Generation(t.Context()); err != nil || record == (fence.Record{}) {
			t.Errorf("%s: Generation() = %+v, %v; want the stored record", file, record, err)
		}
		if defaults, err := s.Defaults(t.Context()); err != nil || defaults == (Defaults{}) {
			t.Errorf("%s: Defaults() = %+v, %v; want the stored defaults", file, defaults, err)
		}
	}
}

// TestReleasedBackups checks that a recovery brings back every row of a backup that a release has taken (UP2, R14).
func TestReleasedBackups(t *testing.T) {
	for file, raw := range readReleasedFiles(t, "*.tar.gz") {
		a := archive(t, raw)
		if skipped := a.SkipUnknownTables(); len(skipped) > 0 {
			t.Errorf("%s: the tables %q are unknown", file, skipped)
		}

		m := NewMemory()
		a.WithTokens = true
		if _, err := m.Open(Options{}).Restore(etcdtest.Context(t), a); err != nil {
			t.Fatalf("%s: %v", file, err)
		}

		// A recovery keeps the gateways that are registered now.
		maps.DeleteFunc(a.pairs, func(key string, _ []byte) bool { return isInTable(key, state.TableGateway) })
		checkReleasedState(t, file, m, a.pairs)
	}
}

// TestReleasedSecret checks that the key file of a released server still decrypts the secret in its backup.
func TestReleasedSecret(t *testing.T) {
	keys, err := secrets.ParseKeyring([]byte("a-key-that-only-the-test-data-of-0.1.0-uses"))
	if err != nil {
		t.Fatal(err)
	}

	for file, raw := range readReleasedFiles(t, "0648300f-server.tar.gz") {
		m := NewMemory()
		if _, err := m.Open(Options{}).Restore(etcdtest.Context(t), archive(t, raw)); err != nil {
			t.Fatalf("%s: %v", file, err)
		}

		secret, exists := load(t, m.Open(Options{})).Secret("shop/db")
		if !exists {
			t.Fatalf("%s: the loaded state lacks the secret shop/db", file)
		}
		if value, err := keys.Decrypt(secret); err != nil || string(value) != "hunter2" {
			t.Errorf("%s: Decrypt() = %q, %v; want hunter2", file, value, err)
		}
	}
}

func readReleasedFiles(t *testing.T, pattern string) map[string][]byte {
	t.Helper()
	files, err := filepath.Glob("testdata/releases/" + pattern)
	if err != nil || len(files) == 0 {
		t.Fatalf("found no files %s from released versions: %v", pattern, err)
	}

	contents := map[string][]byte{}
	for _, file := range files {
		if contents[file], err = os.ReadFile(file); err != nil {
			t.Fatal(err)
		}
	}
	return contents
}

// checkReleasedState loads a store, and checks that the state has each of the released rows.
func checkReleasedState(t *testing.T, file string, m *Memory, released map[string][]byte) {
	t.Helper()
	s := m.Open(Options{})
	st := load(t, s)
	for _, q := range s.Quarantined() {
		t.Errorf("%s: row %+v is quarantined, want it loaded", file, q)
	}
	if got, err := parseSchema([]byte(storedValue(m, keySchema))); err != nil || got.Version < currentSchema().Version {
		t.Errorf("%s: after a load the schema is %+v %v", file, got, err)
	}

	loaded := map[state.Write]bool{}
	for _, w := range st.DurableRows() {
		loaded[state.Write{Table: w.Table, Key: w.Key}] = true
	}
	for key, value := range released {
		if isReserved(key) {
			continue
		}

		w := checkReleasedRow(t, file, key, value)
		if !loaded[state.Write{Table: w.Table, Key: w.Key}] {
			t.Errorf("%s: the loaded state lacks the row %s", file, key)
		}
	}
}

// checkReleasedRow checks that a row has no unknown fields and that re-encoding it preserves every field.
func checkReleasedRow(t *testing.T, file, key string, stored []byte) state.Write {
	t.Helper()
	raw, err := decompress(stored)
	if err != nil {
		t.Fatalf("%s, %s: %v", file, key, err)
	}
	w, unknown, err := decodeRow(key, raw)
	if err != nil || unknown != nil {
		t.Fatalf("%s, %s: %v, unknown fields %v", file, key, err, unknown)
	}
	again, err := encodeRow(w, nil)
	if err != nil {
		t.Fatalf("%s, %s: %v", file, key, err)
	}

	var was, is any
	if json.Unmarshal(raw, &was) != nil || json.Unmarshal(again, &is) != nil || !containsJSON(is, was) {
		t.Errorf("%s, %s:\n%s becomes\n%s", file, key, raw, again)
	}
	return w
}

// containsJSON reports whether two decoded values are equal, apart from fields that only the first one has.
func containsJSON(whole, part any) bool {
	switch part := part.(type) {
	case map[string]any:
		object, isObject := whole.(map[string]any)
		for name, value := range part {
			if !containsJSON(object[name], value) {
				return false
			}
		}
		return isObject
	case []any:
		list, isList := whole.([]any)
		return isList && slices.EqualFunc(list, part, containsJSON)
	}
	return whole == part
}

// writeReleasedFiles writes a store in which every field of every kind of row is set, and its backup.
func writeReleasedFiles(t *testing.T, name string) {
	t.Helper()
	m := NewMemory()
	s := m.Open(Options{})
	st := load(t, s)
	putSampleSpecs(st)
	commit(t, s, 1, st)

	var writes []state.Write
	for _, table := range state.Tables() {
		if !slices.ContainsFunc(st.DurableRows(), func(w state.Write) bool { return w.Table == table }) {
			writes = append(writes, sampleRows(t, table)...)
		}
	}
	if err := s.Commit(t.Context(), 2, writes); err != nil {
		t.Fatal(err)
	}

	var record fence.Record
	fillAll(reflect.ValueOf(&record).Elem())
	if err := s.PutGeneration(t.Context(), record); err != nil {
		t.Fatal(err)
	}
	if err := s.PutDefaults(t.Context(), Defaults{Engine: "mesos", SecretsProvider: "stadion"}); err != nil {
		t.Fatal(err)
	}

	values := map[string][]byte{}
	err := s.scanAll(t.Context(), s.root, prefixEnd(s.root), func(p keyValue) error {
		values[strings.TrimPrefix(p.key, s.root)] = p.value
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	encoded, _ := json.MarshalIndent(values, "", " ")
	for suffix, contents := range map[string][]byte{".store.json": encoded, ".tar.gz": backup(t, s)} {
		if err := os.WriteFile(name+suffix, contents, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// putSampleSpecs adds the rows whose keys and values must fit each other.
func putSampleSpecs(st *state.State) {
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
}

// sampleRows returns rows of a table in which every field is set. The tables of jobs get one row for a job and one for a workflow.
func sampleRows(t *testing.T, table state.Table) (rows []state.Write) {
	t.Helper()
	for _, job := range []core.JobKey{core.Metronome.Key("report"), core.Workflows.Key("nightly")} {
		value := reflect.New(table.ValueType()).Elem()
		fillAll(value)
		assignToJob(value, job)

		// Only the error of the check reveals the key that belongs to a value.
		w := state.Write{Table: table, Key: "text", Value: value.Interface()}
		if table == state.TableJobState {
			w.Key = string(job)
		}
		if err := w.Check(); err != nil {
			_, _ = fmt.Sscanf(err.Error(), "value belongs to key %q", &w.Key)
		}
		if err := w.Check(); err != nil {
			t.Fatalf("the sample of the table %s is invalid: %v", table, err)
		}
		if len(rows) == 0 || rows[0].Key != w.Key {
			rows = append(rows, w)
		}
	}
	return rows
}

// assignToJob sets all keys of jobs in a value, and removes the parts that the job's dialect does not have.
func assignToJob(v reflect.Value, key core.JobKey) {
	switch {
	case v.Type() == reflect.TypeFor[core.JobKey]():
		v.SetString(string(key))
	case v.Kind() == reflect.Pointer && !v.IsNil():
		assignToJob(v.Elem(), key)
		if job, isJob := v.Interface().(*core.Job); isJob && key.Dialect() == core.Workflows {
			job.Task = nil
		} else if isJob {
			job.Workflow = nil
		}
	case v.Kind() == reflect.Struct:
		for n := range v.NumField() {
			if v.Field(n).CanSet() {
				assignToJob(v.Field(n), key)
			}
		}
	}
}
