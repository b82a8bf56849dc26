package simulation

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/state"
)

// storeModel holds the committed rows as values that never passed through the codec.
type storeModel struct{ rows map[string]state.Write }

func newStoreModel() *storeModel { return &storeModel{rows: map[string]state.Write{}} }

func rowKey(w state.Write) string { return string(w.Table) + "/" + w.Key }

func (s *storeModel) put(writes []state.Write) {
	for _, wr := range writes {
		if wr.Value == nil {
			delete(s.rows, rowKey(wr))
		} else {
			s.rows[rowKey(wr)] = wr
		}
	}
}

func (s *storeModel) instance(id core.InstanceID) *core.Instance {
	if wr, ok := s.rows[string(state.TableInstance)+"/"+string(id)]; ok {
		return wr.Value.(*core.Instance)
	}
	return nil
}

// spec returns a stored version of a spec, or nil if there is none.
func (s *storeModel) spec(id core.PathID, version core.Timestamp) core.RunSpec {
	for _, wr := range s.rows {
		if spec, ok := wr.Value.(core.RunSpec); ok && spec.SpecID() == id && spec.SpecVersion() == version {
			return spec
		}
	}
	return nil
}

// keysOf returns the sorted keys of a table.
func (s *storeModel) keysOf(t state.Table) (out []string) {
	for k := range s.rows {
		if strings.HasPrefix(k, string(t)+"/") {
			out = append(out, k)
		}
	}
	slices.Sort(out)
	return out
}

// diff describes the differences between the model and rows, or returns "" if there are none. The root group may
// exist without a row.
func (s *storeModel) diff(rows []state.Write) string {
	if s.equals(rows) {
		return ""
	}

	left := maps.Clone(s.rows)
	var out []string
	for _, wr := range rows {
		k := rowKey(wr)
		have, ok := left[k]
		switch {
		case !ok && k == string(state.TableGroup)+"/"+string(core.Root):
		case !ok:
			out = append(out, "+"+k)
		case !sameValue(reflect.ValueOf(have.Value), reflect.ValueOf(wr.Value)):
			out = append(out, fmt.Sprintf("%s: %+v instead of %+v", k, wr.Value, have.Value))
		}
		delete(left, k)
	}

	for _, k := range slices.Sorted(maps.Keys(left)) {
		out = append(out, "-"+k)
	}
	return strings.Join(out, "; ")
}

// equals reports whether the model matches rows, without describing the differences.
func (s *storeModel) equals(rows []state.Write) bool {
	n := 0
	for _, wr := range rows {
		key := rowKey(wr)
		have, ok := s.rows[key]
		if !ok && wr.Table == state.TableGroup && wr.Key == string(core.Root) {
			continue
		}
		if !ok {
			return false
		}

		n++
		a := reflect.ValueOf(have.Value)
		b := reflect.ValueOf(wr.Value)
		if a.Kind() == reflect.Pointer && have.Value == wr.Value {
			continue
		}
		if !sameValue(a, b) {
			return false
		}
		s.rows[key] = wr // Rows are immutable, so comparing the pointers is enough from now on.
	}
	return n == len(s.rows)
}

// sameValue compares two values deeply. It treats nil and empty slices and maps as equal.
func sameValue(a, b reflect.Value) bool {
	if !a.IsValid() || !b.IsValid() || a.Type() != b.Type() {
		return !a.IsValid() && !b.IsValid()
	}

	switch a.Kind() {
	case reflect.Pointer, reflect.Interface:
		if a.IsNil() || b.IsNil() {
			return a.IsNil() == b.IsNil()
		}
		isSamePointer := a.Kind() == reflect.Pointer && a.Pointer() == b.Pointer()
		return isSamePointer || sameValue(a.Elem(), b.Elem())

	case reflect.Struct:
		for i := range a.NumField() {
			if !sameValue(a.Field(i), b.Field(i)) {
				return false
			}
		}
		return true

	case reflect.Slice:
		if a.Len() != b.Len() {
			return false
		}
		for i := range a.Len() {
			if !sameValue(a.Index(i), b.Index(i)) {
				return false
			}
		}
		return true

	case reflect.Map:
		if a.Len() != b.Len() {
			return false
		}
		for _, k := range a.MapKeys() {
			if !sameValue(a.MapIndex(k), b.MapIndex(k)) {
				return false
			}
		}
		return true
	}
	return a.Equal(b)
}
