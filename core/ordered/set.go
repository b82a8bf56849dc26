package ordered

// Set is a sorted set of strings. The zero value is an empty set.
type Set[K ~string] struct {
	members Map[K, struct{}]
}

// Len returns the number of keys.
func (s *Set[K]) Len() int { return Len(&s.members) }

// Insert adds a key, unless it exists.
func (s *Set[K]) Insert(key K) { Put(&s.members, key, struct{}{}) }

// Delete removes a key, if it exists.
func (s *Set[K]) Delete(key K) { Delete(&s.members, key) }

// Contains reports whether a key exists.
func (s *Set[K]) Contains(key K) bool {
	_, exists := Get(&s.members, key)
	return exists
}

// Min returns the lowest key, or false if the set is empty.
func (s *Set[K]) Min() (K, bool) {
	key, _, exists := Min(&s.members)
	return key, exists
}

// PopMin removes and returns the lowest key, or returns false if the set is empty.
func (s *Set[K]) PopMin() (K, bool) {
	key, exists := s.Min()
	if exists {
		s.Delete(key)
	}
	return key, exists
}

// Keys returns a new slice with the keys in ascending order.
func (s *Set[K]) Keys() []K { return Keys(&s.members) }
