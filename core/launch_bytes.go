package core

import "reflect"

// LaunchBytes estimates the bytes of string data that are sent to the engine for each instance of a spec. A pod's
// environment and labels are counted again for each container.
func LaunchBytes(s RunSpec) int {
	n := textBytes(reflect.ValueOf(s))
	if p, ok := s.(*Pod); ok {
		n += len(p.Containers) * (textBytes(reflect.ValueOf(p.Environment)) + textBytes(reflect.ValueOf(p.Labels)))
	}
	return n
}

// textBytes returns the total length of all strings in a value. It uses reflection so that new fields are counted
// automatically.
func textBytes(v reflect.Value) (n int) {
	switch v.Kind() {
	case reflect.String:
		return v.Len()
	case reflect.Pointer, reflect.Interface:
		return textBytes(v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			n += textBytes(v.Field(i))
		}
	case reflect.Slice:
		for i := range v.Len() {
			n += textBytes(v.Index(i))
		}
	case reflect.Map:
		for entry := v.MapRange(); entry.Next(); {
			n += textBytes(entry.Key()) + textBytes(entry.Value())
		}
	}
	return n
}
