// Package ordered provides sorted maps and sets that can be copied in constant time, and a queue without duplicates.
//
// The maps and sets are thin wrappers around tidwall/btree. Go compiles all methods of a generic type again for each type
// argument, in every package that can reach the type. state.View has dozens of maps, and dozens of packages reach it.
// Map therefore has functions instead of methods, and hides the generic B-tree; see untyped.go.
package ordered

import "iter"

// Map is a map that is sorted by its string keys. The zero value is an empty map. Concurrent reads are safe, and a map
// must not be modified during an iteration. An assignment does not create an independent map; use Copy.
type Map[K ~string, V any] struct {
	entries untypedMap
}

// Len returns the number of entries.
func Len[K ~string, V any](m *Map[K, V]) int { return m.entries.count() }

// Get returns the value of a key, and whether the key exists.
func Get[K ~string, V any](m *Map[K, V], key K) (V, bool) {
	stored, exists := m.entries.get(string(key))
	value, _ := stored.(V)
	return value, exists
}

// Put stores a value. It returns the previous value, and whether the key existed.
func Put[K ~string, V any](m *Map[K, V], key K, value V) (V, bool) {
	stored, existed := m.entries.put(string(key), value)
	previous, _ := stored.(V)
	return previous, existed
}

// Delete removes a key. It returns the previous value, and whether the key existed.
func Delete[K ~string, V any](m *Map[K, V], key K) (V, bool) {
	stored, existed := m.entries.remove(string(key))
	previous, _ := stored.(V)
	return previous, existed
}

// Copy returns an independent copy in constant time. It counts as a modification of m.
func Copy[K ~string, V any](m *Map[K, V]) Map[K, V] { return Map[K, V]{m.entries.clone()} }

// All yields the entries in ascending order.
func All[K ~string, V any](m *Map[K, V]) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) { Ascend(m, "", yield) }
}

// Backward yields the entries in descending order.
func Backward[K ~string, V any](m *Map[K, V]) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		highest, _, _ := Max(m)
		Descend(m, highest, yield)
	}
}

// Ascend calls visit for the entries whose keys are at least from, in ascending order, until visit returns false.
func Ascend[K ~string, V any](m *Map[K, V], from K, visit func(K, V) bool) {
	m.entries.ascend(string(from), func(key string, stored any) bool {
		value, _ := stored.(V)
		return visit(K(key), value)
	})
}

// Descend calls visit for the entries whose keys are at most from, in descending order, until visit returns false.
func Descend[K ~string, V any](m *Map[K, V], from K, visit func(K, V) bool) {
	m.entries.descend(string(from), func(key string, stored any) bool {
		value, _ := stored.(V)
		return visit(K(key), value)
	})
}

// Min returns the entry with the lowest key, or false if the map is empty.
func Min[K ~string, V any](m *Map[K, V]) (K, V, bool) {
	key, stored, exists := m.entries.first()
	value, _ := stored.(V)
	return K(key), value, exists
}

// Max returns the entry with the highest key, or false if the map is empty.
func Max[K ~string, V any](m *Map[K, V]) (K, V, bool) {
	key, stored, exists := m.entries.last()
	value, _ := stored.(V)
	return K(key), value, exists
}

// Keys returns a new slice with the keys in ascending order.
func Keys[K ~string, V any](m *Map[K, V]) []K {
	keys := make([]K, 0, Len(m))
	for key := range All(m) {
		keys = append(keys, key)
	}
	return keys
}

// Values returns a new slice with the values in the order of their keys.
func Values[K ~string, V any](m *Map[K, V]) []V {
	values := make([]V, 0, Len(m))
	for _, value := range All(m) {
		values = append(values, value)
	}
	return values
}

// NewCursor returns a function that looks up keys in ascending order, starting at from. It returns the zero value for a missing key.
// It is faster than Get if most keys of a range are looked up.
func NewCursor[K ~string, V any](m *Map[K, V], from K) func(K) V {
	lookUp := m.entries.newCursor(string(from))
	return func(key K) V {
		value, _ := lookUp(string(key)).(V)
		return value
	}
}
