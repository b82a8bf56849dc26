package state

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"stadion/core/ordered"
)

// Table is the name of a durable table. Most tables are declared in tables.go.
type Table string

// schema describes a durable table whose rows have values of type V. The store validates loaded rows with the key and
// check functions, unless the store has its own decoder for the table.
type schema[V any] struct {
	key   func(V) string // optional: derives the key from the value
	check func(V) error  // optional: rejects values that the machine cannot handle
	load  func(s *State, key string, value V)
	rows  func(v *View, add func(key string, value V))
}

// anySchema is the interface of schema[V] for any V.
type anySchema interface {
	valueType() reflect.Type
	checkRow(w Write) error
	loadRow(s *State, w Write) error
	appendRows(to []Write, v *View, t Table) []Write
}

var schemas = map[Table]anySchema{} // only declareTable writes to it

func declareTable[V any](name Table, s schema[V]) Table {
	schemas[name] = s
	return name
}

// Tables returns the durable tables, sorted by name.
func Tables() []Table { return slices.Sorted(maps.Keys(schemas)) }

// ValueType returns the type of the table's values.
func (t Table) ValueType() reflect.Type { return schemas[t].valueType() }

// Check returns an error if a stored row is unusable or if its value does not match its key. The value must have the
// table's type.
func (w Write) Check() error { return schemas[w.Table].checkRow(w) }

// Load adds a stored row to a new state without recording it in the journal. Rows may be loaded in any order. Call
// FinishLoad after the last one.
func (s *State) Load(w Write) error {
	t, ok := schemas[w.Table]
	if !ok {
		return fmt.Errorf("unknown table %q", w.Table)
	}
	return t.loadRow(s, w)
}

// DurableRows returns all durable rows with their current values. These are the rows that a new leader would load.
func (v *View) DurableRows() (rows []Write) {
	for _, t := range Tables() {
		rows = schemas[t].appendRows(rows, v, t)
	}
	return rows
}

func (schema[V]) valueType() reflect.Type { return reflect.TypeFor[V]() }

func (t schema[V]) checkRow(w Write) error {
	v := w.Value.(V)
	switch {
	case t.key != nil && t.key(v) != w.Key:
		return fmt.Errorf("value belongs to key %q", t.key(v))
	case t.check != nil:
		return t.check(v)
	}
	return nil
}

func (t schema[V]) loadRow(s *State, w Write) error {
	v, ok := w.Value.(V)
	if !ok {
		return fmt.Errorf("table %s: unexpected value type %T", w.Table, w.Value)
	}

	t.load(s, w.Key, v)
	s.account(rowKey{w.Table, w.Key}, v)
	return nil
}

func (t schema[V]) appendRows(to []Write, v *View, name Table) []Write {
	t.rows(v, func(key string, value V) { to = append(to, Write{name, key, value}) })
	return to
}

// addAll implements schema.rows for a map whose entries are stored unchanged.
func addAll[K ~string, V any](m *ordered.Map[K, V], add func(string, V)) {
	for key, value := range entriesWithPrefix(m, "") {
		add(string(key), value)
	}
}
