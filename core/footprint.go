package core

import "reflect"

// Footprint estimates the memory usage of a value in bytes, including everything that the value refers to. Shared data
// is counted once per reference, and unexported fields are not followed. The value must not contain cycles.
func Footprint(value any) int { return referencedBytes(reflect.ValueOf(value)) }

// referencedBytes returns the memory that v refers to, excluding the size of v itself.
func referencedBytes(v reflect.Value) (n int) {
	switch v.Kind() {
	case reflect.String:
		return v.Len()
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			return int(v.Elem().Type().Size()) + referencedBytes(v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Field(i); field.CanInterface() {
				n += referencedBytes(field)
			}
		}
	case reflect.Slice:
		element := v.Type().Elem()
		n = v.Len() * int(element.Size())
		for i := 0; i < v.Len() && element.Kind() != reflect.Uint8; i++ {
			n += referencedBytes(v.Index(i))
		}
	case reflect.Map:
		if v.Len() == 0 {
			return 0
		}

		const minSlots = 8 // A map allocates at least this many slots and keeps about half of them free.
		n = max(2*v.Len(), minSlots) * int(v.Type().Key().Size()+v.Type().Elem().Size())
		for entry := v.MapRange(); entry.Next(); {
			n += referencedBytes(entry.Key()) + referencedBytes(entry.Value())
		}
	}
	return n
}

// PatternFootprint estimates the memory usage in bytes of the compiled LIKE and UNLIKE patterns of the constraints. The
// length of a pattern is not a good estimate, because a short pattern such as .{1000} compiles to a large program.
func PatternFootprint(constraints []Constraint) int {
	const bytesPerStep = 64
	p := PatternBudget{limitFactor: storedLimitFactor}
	for _, c := range constraints {
		if c.HasPattern() {
			_ = p.Add(c.Value) // An invalid pattern is not compiled and adds no steps.
		}
	}
	return bytesPerStep * min(p.steps, storedLimitFactor*MaxPatternSteps)
}

// PathUsage is the number of bytes of the state budget that are used at and below a path.
type PathUsage struct {
	Path  PathID `json:"path"`
	Bytes int    `json:"bytes"`
}
