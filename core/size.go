package core

// Size holds the resources of a reservation that may change. The units are thousandths of a CPU and of a MiB, which is the
// precision of Mesos. No amount is negative.
type Size struct{ MilliCPUs, MilliMem int64 }

// IsZero reports whether s holds nothing.
func (s Size) IsZero() bool { return s == Size{} }

// Covers reports whether s has at least as much of both resources as other.
func (s Size) Covers(other Size) bool { return other.Minus(s).IsZero() }

// Plus returns the sum of two sizes.
func (s Size) Plus(other Size) Size {
	return Size{s.MilliCPUs + other.MilliCPUs, s.MilliMem + other.MilliMem}
}

// Minus returns the amounts by which s exceeds other.
func (s Size) Minus(other Size) Size {
	return Size{max(0, s.MilliCPUs-other.MilliCPUs), max(0, s.MilliMem-other.MilliMem)}
}

// Max returns the smallest size that covers both s and other.
func (s Size) Max(other Size) Size { return s.Plus(other.Minus(s)) }

// Resources converts s to CPUs and MiB.
func (s Size) Resources() Resources {
	return Resources{CPUs: float64(s.MilliCPUs) / 1000, Mem: float64(s.MilliMem) / 1000}
}
