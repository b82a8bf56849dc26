package status

import (
	"regexp"

	"stadion/core"
	"stadion/core/explain"
	"stadion/core/state"
	"stadion/offers"
)

// Rows of a page, unless the client says otherwise, and at most (U-04).
const (
	DefaultLimit = 50
	MaxLimit     = 1000
)

// maxMatched is after how many offers, each matched again in about 0.1 ms, an answer names no more nearest agents.
const maxMatched = 200

// Reader makes the answers to one request.
type Reader struct {
	View      *state.View
	Offers    offers.Config // of the machine
	Now       core.Timestamp
	Sees      func(core.PathID) bool // whether the client may know of an app or pod
	SeesBelow func(core.PathID) bool // or of anything in a group
	Secret    *regexp.Regexp         // names of variables and labels whose values are hidden; nil: none
	Offset    int
	Limit     int

	matched int // offers
	told    int // bytes of fields
}

// page cuts the rows that are asked for out of all.
func page[T any](r *Reader, all []T) ([]T, Page) {
	from := min(r.Offset, len(all))
	return append([]T{}, all[from:min(from+r.Limit, len(all))]...), Page{Offset: from, Total: len(all)}
}

// spec is an app or pod of the tree that the client may see.
func (r *Reader) spec(id core.PathID) (core.RunSpec, bool) {
	if !r.Sees(id) {
		return nil, false
	}
	return r.View.Spec(id)
}

// specsBelow are those of a group that the client may see.
func (r *Reader) specsBelow(group core.PathID) (all []core.RunSpec) {
	for spec := range r.View.SpecsBelow(group) {
		if r.Sees(spec.SpecID()) {
			all = append(all, spec)
		}
	}
	return all
}

func (r *Reader) hasGroup(id core.PathID) bool {
	_, ok := r.View.Group(id)
	return ok && (id == core.Root || r.SeesBelow(id))
}

// answer tells why a spec is not as wanted; nil where it is.
func (r *Reader) answer(spec core.RunSpec) *explain.Answer {
	how := explain.Explain
	if r.matched >= maxMatched {
		how = explain.Briefly
	}
	e := how(r.View, r.Offers, spec, r.Now, r.Sees)
	r.matched += e.Agents
	return e.Answer
}

func changed(at core.Timestamp, by core.Author) Changed {
	return Changed{At: at, By: by.Name(), With: string(by.Client)}
}

func notFound(text string) error { return &core.Error{Kind: core.NotFound, Message: text} }

func badRequest(text string) error { return &core.Error{Kind: core.BadRequest, Message: text} }
