package store

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/state"
)

// table describes where and how the rows of one state table are stored.
type table struct {
	name state.Table
	dir  string
	// The key function returns the part of a row's etcd key that follows dir. The optional accepts function reports
	// whether a value belongs in this directory. A deletion has no value to check, so it applies to every directory of
	// the table.
	key     func(rowKey string) (string, error)
	accepts func(value any) bool
	// The decode function decodes a row. Its name argument is the part of the key that follows dir.
	decode func(name string, raw []byte) (state.Write, unknownFields, error)
}

// tables describes all stored keys except those in reservedKeys. Only tables with a special key or value format are
// listed here, and withDefaultTables adds the others.
var tables = withDefaultTables([]table{
	{state.TableInstance, dirInstances, infallibleKey(instanceName), nil, decodeInstance},
	{state.TableVersion, dirApps, versionName, isType[*core.App], decodeApp},
	{state.TableVersion, dirPods, versionName, isType[*core.Pod], decodePod},
	{state.TableSpec, dirSpecs, safeKey, nil, decodeCurrentVersion},
	{state.TableGroup, dirGroups, safeKey, nil, decodeGroup},
	jsonTable(state.TableRoot, dirRoots),
	{state.TableFailure, dirFailures, safeKey, nil, decodeFailure},
	{state.TableHealth, dirHealth, infallibleKey(instanceName), nil, decodeHealth},
	ringTable(state.TableEndedDeployment, dirEndedDeployments),
	ringTable(state.TableEndedInstance, dirEndedInstances),
	ringTable(state.TableHistoryRecord, dirHistoryRecords),
	{state.TableFramework, keyFramework, engineKey, nil, decodeFrameworkID},
})

func decodeCurrentVersion(name string, raw []byte) (state.Write, unknownFields, error) {
	v, unknown, err := decodeAs[currentVersionRow](raw)
	return state.Write{Table: state.TableSpec, Key: string(fromKeyName(name)), Value: v.Version}, unknown, err
}

func decodeGroup(name string, raw []byte) (state.Write, unknownFields, error) {
	v, unknown, err := decodeAs[core.Group](raw)
	w := state.Write{Table: state.TableGroup, Key: string(v.ID), Value: v}
	if err != nil {
		return w, unknown, err
	}
	return w, unknown, checkKeyMatches(toKeyName(v.ID), name)
}

func decodeFailure(name string, raw []byte) (state.Write, unknownFields, error) {
	v, unknown, err := decodeAs[core.TaskFailure](raw)
	return state.Write{Table: state.TableFailure, Key: string(fromKeyName(name)), Value: v}, unknown, err
}

func decodeHealth(name string, raw []byte) (state.Write, unknownFields, error) {
	v, _, err := decodeAs[bool](raw)
	return state.Write{Table: state.TableHealth, Key: instanceID(name), Value: *v}, nil, err
}

func decodeFrameworkID(name string, raw []byte) (state.Write, unknownFields, error) {
	v, _, err := decodeAs[string](raw)
	engine := core.ParseEngine(strings.TrimPrefix(name, "/"))
	return state.Write{Table: state.TableFramework, Key: engine.String(), Value: *v}, nil, err
}

// withDefaultTables adds the remaining state tables, each stored as JSON in a directory named after the table.
func withDefaultTables(all []table) []table {
	for _, name := range state.Tables() {
		if !slices.ContainsFunc(all, func(t table) bool { return t.name == name }) {
			all = append(all, jsonTable(name, string(name)+"/"))
		}
	}
	return all
}

// jsonTable returns a table that stores each row as JSON and uses the row's key unchanged. The row values must be
// pointers.
func jsonTable(name state.Table, dir string) table {
	row := name.ValueType().Elem()
	return table{name, dir, identityKey, nil, func(key string, raw []byte) (state.Write, unknownFields, error) {
		w := state.Write{Table: name, Key: key, Value: reflect.New(row).Interface()}
		unknown, err := decodeJSON(raw, w.Value)
		if err != nil {
			return w, unknown, err
		}
		return w, unknown, w.Check()
	}}
}

// ringTable returns a jsonTable for a ring buffer. It discards unknown fields, because a new row that reuses a key must
// not inherit the fields of the old row.
func ringTable(name state.Table, dir string) table {
	t := jsonTable(name, dir)
	decode := t.decode
	t.decode = func(key string, raw []byte) (state.Write, unknownFields, error) {
		w, _, err := decode(key, raw)
		return w, nil, err
	}
	return t
}

func identityKey(key string) (string, error) { return key, nil }
func safeKey(key string) (string, error)     { return toKeyName(core.PathID(key)), nil }

func infallibleKey(name func(string) string) func(string) (string, error) {
	return func(key string) (string, error) { return name(key), nil }
}

// engineKey returns the suffix of an engine's framework ID key. The suffix is empty for Mesos.
func engineKey(key string) (string, error) {
	if core.ParseEngine(key) == core.Mesos {
		return "", nil
	}
	return "/" + key, nil
}

func isType[T any](value any) bool {
	_, ok := value.(T)
	return ok
}

// mayHold reports whether the row of a write may be stored in the table's directory.
func (t *table) mayHold(w state.Write) bool {
	if t.name != w.Table {
		return false
	}
	isDeletion := w.Value == nil
	return isDeletion || t.accepts == nil || t.accepts(w.Value)
}

// appendKeys appends the keys under which a row may be stored. There is normally one key. A deleted version has two,
// because the write does not say whether the version belonged to an app or a pod.
func appendKeys(keys []string, w state.Write) ([]string, error) {
	before := len(keys)
	for n := range tables {
		t := &tables[n]
		if !t.mayHold(w) {
			continue
		}
		name, err := t.key(w.Key)
		if err != nil {
			return nil, err
		}
		keys = append(keys, t.dir+name)
	}

	if len(keys) == before {
		return nil, fmt.Errorf("unknown table %q", w.Table)
	}
	return keys, nil
}
