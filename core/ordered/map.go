// Package ordered provides sorted maps and sets that can be copied in constant time, and a queue without duplicates.
//
// The maps and sets are thin wrappers around tidwall/btree. Go compiles all methods of a generic type again for each type
// argument, in every package that can reach the type. The wrappers therefore store their values as any, so that all
// maps share the same B-tree code.
package ordered

import "github.com/tidwall/btree"

// Map is a map that is sorted by its string keys. The zero value is an empty map. Concurrent reads are safe, and a map
// must not be modified during an iteration.
type Map[K ~string, V any] struct {
	tree btree.Map[string, any]
}

// Len returns the number of entries.
func (m *Map[K, V]) Len() int { return m.tree.Len() }

// Get returns the value of a key, and whether the key exists.
func (m *Map[K, V]) Get(key K) (V, bool) {
	stored, exists := m.tree.Get(string(key))
	value, _ := stored.(V)
	return value, exists
}

// Set stores a value. It returns the previous value, and whether the key existed.
func (m *Map[K, V]) Set(key K, value V) (V, bool) {
	stored, existed := m.tree.Set(string(key), value)
	previous, _ := stored.(V)
	return previous, existed
}

// Delete removes a key. It returns the previous value, and whether the key existed.
func (m *Map[K, V]) Delete(key K) (V, bool) {
	stored, existed := m.tree.Delete(string(key))
	previous, _ := stored.(V)
	return previous, existed
}

// Scan calls visit for all entries in ascending order, until visit returns false.
func (m *Map[K, V]) Scan(visit func(K, V) bool) { Ascend(m, "", visit) }

// The following operations are functions instead of methods, so that they are compiled only where they are called.

// Copy returns an independent copy in constant time. It counts as a modification of m.
func Copy[K ~string, V any](m *Map[K, V]) Map[K, V] { return Map[K, V]{*m.tree.Copy()} }

// Ascend calls visit for the entries whose keys are at least from, in ascending order, until visit returns false.
func Ascend[K ~string, V any](m *Map[K, V], from K, visit func(K, V) bool) {
	m.tree.Ascend(string(from), func(key string, stored any) bool {
		value, _ := stored.(V)
		return visit(K(key), value)
	})
}

// Descend calls visit for the entries whose keys are at most from, in descending order, until visit returns false.
func Descend[K ~string, V any](m *Map[K, V], from K, visit func(K, V) bool) {
	m.tree.Descend(string(from), func(key string, stored any) bool {
		value, _ := stored.(V)
		return visit(K(key), value)
	})
}

// Min returns the entry with the lowest key, or false if the map is empty.
func Min[K ~string, V any](m *Map[K, V]) (K, V, bool) {
	key, stored, exists := m.tree.Min()
	value, _ := stored.(V)
	return K(key), value, exists
}

// Keys returns a new slice with the keys in ascending order.
func Keys[K ~string, V any](m *Map[K, V]) []K {
	keys := make([]K, 0, m.Len())
	for key := range m.Scan {
		keys = append(keys, key)
	}
	return keys
}

// Values returns a new slice with the values in the order of their keys.
func Values[K ~string, V any](m *Map[K, V]) []V {
	values := make([]V, 0, m.Len())
	for _, value := range m.Scan {
		values = append(values, value)
	}
	return values
}

// Cursor looks up keys in ascending order. It is faster than Map.Get if most keys of a range are looked up.
type Cursor[K ~string, V any] struct {
	position btree.MapIter[string, any]
	hasEntry bool
}

// NewCursor returns a cursor for the keys of m that are at least from.
func NewCursor[K ~string, V any](m *Map[K, V], from K) *Cursor[K, V] {
	c := &Cursor[K, V]{position: m.tree.Iter()}
	c.hasEntry = c.position.Seek(string(from))
	return c
}

// Get returns the value of a key, or the zero value. The key must not be lower than that of the previous call.
func (c *Cursor[K, V]) Get(key K) V {
	for c.hasEntry && c.position.Key() < string(key) {
		c.hasEntry = c.position.Next()
	}

	var value V
	if c.hasEntry && c.position.Key() == string(key) {
		value, _ = c.position.Value().(V)
	}
	return value
}
