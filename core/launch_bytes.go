package core

import "reflect"

// LaunchBytes is about how many bytes of text go to an engine with each instance of a spec. Each container of a pod
// gets the pod's environment and labels again.
func LaunchBytes(s RunSpec) int {
	n := textBytes(reflect.ValueOf(s))
	if p, ok := s.(*Pod); ok {
		n += len(p.Containers) * (textBytes(reflect.ValueOf(p.Environment)) + textBytes(reflect.ValueOf(p.Labels)))
	}
	return n
}

// textBytes is the length of all strings in a value. Walking the type keeps new fields from being forgotten.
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
