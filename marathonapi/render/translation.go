package render

import (
	"stadion/core"
	"stadion/core/state"
)

// Translation converts encoded objects to the format of an older Marathon. The results must depend only on the input and on Version,
// because a Cache keeps them. A nil Translation selects the newest format.
type Translation interface {
	Version() core.CompatVersion
	// App converts an app with its embedded parts.
	App(encoded []byte) string
	// PodStatus converts the status of a pod.
	PodStatus(encoded []byte) string
	// Task converts an element of a task list, and reports whether the list includes it.
	Task(encoded []byte) (converted string, isListed bool)
}

// formOf returns the bits of an appForm that identify a translation.
func formOf(t Translation) appForm {
	if t == nil {
		return 0
	}
	return formVersion * appForm(t.Version())
}

// convert calls encode and replaces its output with the result of translate.
func (e *Encoder) convert(translate func([]byte) string, encode func()) {
	start := len(e.buf)
	e.captureDepth++
	encode()
	e.captureDepth--

	if e.err == nil {
		e.buf = append(e.buf[:start], translate(e.buf[start:])...)
	}
}

// convertedTask encodes a task of a list with opts.translation, unless that version omits the task.
func (e *Encoder) convertedTask(snap *state.Snapshot, i *core.Instance, t *core.Task, first *bool, opts TaskOptions) {
	start := len(e.buf)
	e.Task(snap, i, t, opts)
	converted, isListed := opts.translation.Task(e.buf[start:])
	e.buf = e.buf[:start]

	if isListed {
		e.Comma(first)
		e.Raw(converted)
	}
}
