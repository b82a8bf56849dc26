package state

import (
	"iter"

	"stadion/core"
	"stadion/core/ordered"
)

// Binding describes a stored version of an app that is bound to another app. See core.LabelBoundTo.
type Binding struct {
	App     core.PathID
	Version core.Timestamp
	Target  core.PathID
}

// Bindings iterates over the bindings of all stored versions. It does not visit the versions that are not bound.
func (v *View) Bindings() iter.Seq[Binding] { return valuesWithPrefix(&v.bindings, "") }

func (s *State) indexBinding(spec core.RunSpec) {
	if target, isBound := core.TargetOf(spec); isBound {
		b := Binding{App: spec.SpecID(), Version: spec.SpecVersion(), Target: target}
		ordered.Put(&s.bindings, versionKey(b.App, b.Version), b)
	}
}
