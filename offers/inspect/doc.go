// Package inspect says what people may ask of an engine beside scheduling: its agents, and the logs, the files and a
// shell of a task (U-20, U-21, U-25).
//
// None of it passes through the loop and no decision rests on it: the API asks the adapter of the present term, in the
// goroutine of the request, so an agent that hangs holds up nobody but who asked.
package inspect
