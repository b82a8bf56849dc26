package ordered

import "encoding/binary"

// IntKey is the key of a Map that is sorted by integers.
type IntKey string

// KeyOf returns the key of an integer. Keys sort like their integers.
func KeyOf[N ~int | ~int64](n N) IntKey {
	// Flipping the sign bit sorts negative numbers before positive ones.
	const signBit = 1 << 63

	var encoded [8]byte
	binary.BigEndian.PutUint64(encoded[:], uint64(n)^signBit)
	return IntKey(encoded[:])
}
