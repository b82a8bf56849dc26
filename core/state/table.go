package state

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/tidwall/btree"
)

// Table names a durable table; tables.go declares them.
type Table string

// schema declares a durable table whose rows have values of type V. The store uses key and check unless it has a
// decoder of its own for the table.
type schema[V any] struct {
	key   func(V) string // for values that hold their key
	check func(V) error  // optional: finds what the machine could not work with
	load  func(s *State, key string, value V)
	rows  func(v *View, add func(key string, value V))
}

// anySchema is a schema without the type of its values.
type anySchema interface {
	valueType() reflect.Type
	checkRow(w Write) error
	loadRow(s *State, w Write) error
	appendRows(to []Write, v *View, t Table) []Write
}

var schemas = map[Table]anySchema{} // written by declare alone

func declare[V any](name Table, s schema[V]) Table {
	schemas[name] = s
	return name
}

// Tables lists the durable tables by name.
func Tables() []Table { return slices.Sorted(maps.Keys(schemas)) }

// ValueType is the type of the values in a table.
func (t Table) ValueType() reflect.Type { return schemas[t].valueType() }

// Check reports a stored row that cannot be used, or that stands under the key of another. Its value has to be of
// the table's type.
func (w Write) Check() error { return schemas[w.Table].checkRow(w) }

// Load puts one stored row into an empty state without noting it. Rows may come in any order; Finish follows the last.
func (s *State) Load(w Write) error {
	t, ok := schemas[w.Table]
	if !ok {
		return fmt.Errorf("table %q is not known", w.Table)
	}
	return t.loadRow(s, w)
}

// Durable lists every durable row as it stands: what a new leader would load.
func (v *View) Durable() (rows []Write) {
	for _, t := range Tables() {
		rows = schemas[t].appendRows(rows, v, t)
	}
	return rows
}

func (schema[V]) valueType() reflect.Type { return reflect.TypeFor[V]() }

func (t schema[V]) checkRow(w Write) error {
	switch v := w.Value.(V); {
	case t.key != nil && t.key(v) != w.Key:
		return fmt.Errorf("the value is that of %q", t.key(v))
	case t.check != nil:
		return t.check(v)
	}
	return nil
}

func (t schema[V]) loadRow(s *State, w Write) error {
	v, ok := w.Value.(V)
	if !ok {
		return fmt.Errorf("table %s: value of type %T", w.Table, w.Value)
	}
	t.load(s, w.Key, v)
	s.account(rowKey{w.Table, w.Key}, v)
	return nil
}

func (t schema[V]) appendRows(to []Write, v *View, name Table) []Write {
	t.rows(v, func(key string, value V) { to = append(to, Write{name, key, value}) })
	return to
}

// addAll is schema.rows for a map that is stored as it is.
func addAll[K ~string, V any](m *btree.Map[K, V], add func(string, V)) {
	for key, value := range prefixed(m, "") {
		add(string(key), value)
	}
}
