// Package waiting repeats a check until an operation has finished, and shows its progress meanwhile.
//
// The caller's check decides what counts as finished, and describes the state as a [Progress]. A [Waiter] sets the pace,
// tolerates an outage of the server and enforces the timeout. It redraws the progress on a terminal. In the log of a pipeline,
// it prints a line only if that line says something new, or as a sign of life.
package waiting
