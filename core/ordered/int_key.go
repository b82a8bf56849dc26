package ordered

import "encoding/binary"

// IntMap is like Map, but has integer keys.
type IntMap[K ~int | ~int64, V any] struct {
	entries Map[string, V]
}

// Flipping the sign bit sorts negative numbers before positive ones.
const signBit = 1 << 63

func encodeInt(n int64) string {
	var encoded [8]byte
	binary.BigEndian.PutUint64(encoded[:], uint64(n)^signBit)
	return string(encoded[:])
}

func decodeInt(encoded string) int64 {
	return int64(binary.BigEndian.Uint64([]byte(encoded)) ^ signBit)
}

// Len returns the number of entries.
func (m *IntMap[K, V]) Len() int { return Len(&m.entries) }

// Get returns the value of a key, and whether the key exists.
func (m *IntMap[K, V]) Get(key K) (V, bool) { return Get(&m.entries, encodeInt(int64(key))) }

// Set stores a value. It returns the previous value, and whether the key existed.
func (m *IntMap[K, V]) Set(key K, value V) (V, bool) {
	return Put(&m.entries, encodeInt(int64(key)), value)
}

// Delete removes a key. It returns the previous value, and whether the key existed.
func (m *IntMap[K, V]) Delete(key K) (V, bool) { return Delete(&m.entries, encodeInt(int64(key))) }

// Copy returns an independent copy in constant time. It counts as a modification of m.
func (m *IntMap[K, V]) Copy() IntMap[K, V] { return IntMap[K, V]{Copy(&m.entries)} }

// Scan calls visit for all entries in ascending order, until visit returns false.
func (m *IntMap[K, V]) Scan(visit func(K, V) bool) {
	Ascend(&m.entries, "", func(key string, value V) bool { return visit(K(decodeInt(key)), value) })
}

// Reverse calls visit for all entries in descending order, until visit returns false.
func (m *IntMap[K, V]) Reverse(visit func(K, V) bool) {
	Descend(&m.entries, encodeInt(signBit-1), func(key string, value V) bool { return visit(K(decodeInt(key)), value) })
}

// Min returns the entry with the lowest key, or false if the map is empty.
func (m *IntMap[K, V]) Min() (key K, value V, exists bool) {
	for k, v := range m.Scan {
		return k, v, true
	}
	return key, value, false
}

// Max returns the entry with the highest key, or false if the map is empty.
func (m *IntMap[K, V]) Max() (key K, value V, exists bool) {
	for k, v := range m.Reverse {
		return k, v, true
	}
	return key, value, false
}
